import Foundation
import Synchronization
import Testing

@testable import KubernetesIO

/// Every suite of adapters has this trait: its tests take turns, and each has a time limit.
///
/// Swift Testing starts all tests at once, on one thread for each core. Requests would then wait for a thread until the
/// programs' own timeouts end them. Its `timeLimit` does not serve here, because it counts the wait for a turn.
struct AdapterTrait: SuiteTrait, TestTrait, TestScoping {
  var blocks = false
  var seconds = 600
  var isRecursive: Bool { true }

  private static let turns = Turns(12)
  private static let cores = Task.detached { await ProcessThreads.waitUntilIdle() }
  @TaskLocal private static var clock: TestClock?

  private final class TestClock: Sendable {
    let isPaused = Atomic(false)
  }

  func provideScope(
    for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
  ) async throws {
    // The tests of the cores keep a thread for minutes, so they go first.
    await Self.cores.value
    try await Self.turns.take()
    defer { Self.turns.give() }
    try await limited(test, function)
  }

  /// Runs `body`. When the time is over, it records an issue and cancels `body`.
  func limited(_ test: Test, _ body: @Sendable () async throws -> Void) async throws {
    let clock = TestClock()
    let thread: (any TaskExecutor)? = blocks ? OwnThread() : nil
    var lastResort: Task<Void, any Error>?
    defer { lastResort?.cancel() }
    try await withoutActuallyEscaping(body) { body in
      try await withThrowingTaskGroup(of: Bool.self) { group in
        group.addTask(executorPreference: thread) {
          try await Self.$clock.withValue(clock) { try await body() }
          return true
        }
        group.addTask {
          var left = seconds
          while left > 0 {
            try await Task.sleep(for: .seconds(1))
            if !clock.isPaused.load(ordering: .relaxed) { left -= 1 }
          }
          return false
        }
        defer { group.cancelAll() }
        guard try await group.next() == false else { return }
        Issue.record("it did not end within \(seconds) s", sourceLocation: test.sourceLocation)
        lastResort = Task {
          try await Task.sleep(for: .seconds(120))
          fatalError("\(test.id) hangs and ignores its cancellation")
        }
      }
    }
    withExtendedLifetime(thread) {}
  }

  /// Waits for something that tests share. That time does not count against the current test's limit.
  static func wait(for shared: Turns) async throws {
    clock?.isPaused.store(true, ordering: .relaxed)
    defer { clock?.isPaused.store(false, ordering: .relaxed) }
    try await shared.take()
  }
}

extension Trait where Self == AdapterTrait {
  static var adapter: Self { AdapterTrait() }
  /// For tests that wait in system calls. Each gets a thread, and leaves the shared ones to the others.
  static var blockingAdapter: Self { AdapterTrait(blocks: true) }
}

private final class OwnThread: TaskExecutor {
  private let queue = DispatchQueue(label: "blocking test")

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
  }
}
