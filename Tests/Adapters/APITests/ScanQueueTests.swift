import Base
import Synchronization
import Testing

@testable import API
@testable import Fixtures
@testable import Identity

@Suite(.adapter) struct ScanQueueTests {
  final class Running: Sendable {
    let count = Mutex(0)
  }

  @Test func oneRequestScansAtATime() async throws {
    let (scans, running) = (ScanQueue(), Running())
    try await withThrowingTaskGroup(of: Void.self) { requests in
      for _ in 0..<100 {
        requests.addTask {
          try await scans.run(for: nil) {
            running.count.withLock { $0 += 1 }
            await Task.yield()
            let count = running.count.withLock { $0 }
            #expect(count == 1)
            running.count.withLock { $0 -= 1 }
          }
        }
      }
      try await requests.waitForAll()
    }
    #expect(scans.waitingCount == 0)
  }

  @Test func fewRequestsOfOneReaderWait() async throws {
    let scans = ScanQueue()
    let (a, b) = (Sodium.sha256([1]), Sodium.sha256([2]))
    let (begun, begin) = AsyncStream.makeStream(of: Void.self)
    let (ended, end) = AsyncStream.makeStream(of: Void.self)
    let first = Task {
      try await scans.run(for: a) {
        begin.finish()
        for await _ in ended {}
      }
    }
    for await _ in begun {}
    var waiting = (0..<ScanQueue.waitingLimit).map { _ in
      Task { try await scans.run(for: a) {} }
    }
    while scans.waitingCount < ScanQueue.waitingLimit { await Task.yield() }
    let refused = await #expect(throws: APIProblem.self) { try await scans.run(for: a) {} }
    #expect(refused?.status == 503)
    // Another reader is not affected.
    waiting.append(Task { try await scans.run(for: b) {} })
    while scans.waitingCount == ScanQueue.waitingLimit { await Task.yield() }
    end.finish()
    for request in [first] + waiting { try await request.value }
  }
}
