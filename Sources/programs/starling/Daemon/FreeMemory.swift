internal import CLinux
internal import Host

/// The memory that the process has freed and the C library still holds, such as that of a burst of handshakes.
enum FreeMemory {
  /// Lets the threads share a few heaps. By default each has its own, and keeps what it has freed (mallopt(3)).
  static func shareHeaps() { mallopt(M_ARENA_MAX, 2) }

  /// Gives it back to the kernel now and then (malloc_trim(3)), until the task is cancelled.
  static func keepReleased() async {
    while (try? await Task.sleep(for: .seconds(15))) != nil { malloc_trim(0) }
  }

  /// Also gives back what a large answer has needed, a moment after it was sent.
  static func release(after answers: AsyncStream<Void>) async {
    for await _ in answers where (try? await Task.sleep(for: .seconds(1))) != nil {
      malloc_trim(0)
      CodePages.release()
    }
  }
}
