import Foundation

/// The threads of this process, as the kernel sees them.
enum ProcessThreads {
  /// Returns once no other thread has had work for several looks in a row.
  static func waitUntilIdle() async {
    await withCheckedContinuation { (waiter: CheckedContinuation<Void, Never>) in
      // Not a task: its timer would wake the very threads that it looks at.
      Thread {
        var idleLooks = 0
        while idleLooks < 3 {
          usleep(100_000)
          idleLooks = runnable > 1 ? 0 : idleLooks + 1
        }
        waiter.resume()
      }.start()
    }
  }

  /// proc_pid_stat(5): the state follows the name in parentheses. A thread that waits for a processor has `R` too.
  private static var runnable: Int {
    let threads = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/task")) ?? []
    return threads.count { thread in
      let line = try? FileHandle(forReadingAtPath: "/proc/self/task/\(thread)/stat")?.readToEnd()
      return String(decoding: line ?? Data(), as: UTF8.self).contains(") R ")
    }
  }
}
