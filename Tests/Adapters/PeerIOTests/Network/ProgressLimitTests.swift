import Base
import Replication
import Testing

@testable import Fixtures
@testable import Peer
@testable import PeerIO

@Suite(.adapter) struct ProgressLimitTests {
  let directory = TemporaryDirectory()

  @Test func aClientHoldsItsSlotOnlyWhileItWaits() async throws {
    let engine = try await LoneEngine(directory.path).engine
    func wait(_ number: Int) async throws -> AsyncStream<PeerEngine.Confirmation>? {
      try await engine.progress(
        of: Digest(words: (UInt64(number), 0, 0, 0)), timeout: .seconds(600))
    }
    let limit = ApplyTracking.Options().tracked
    var clients: [AsyncStream<PeerEngine.Confirmation>] = []
    for number in 0..<limit { clients.append(try #require(try await wait(number))) }
    #expect(try await wait(limit) == nil)
    #expect(try await wait(0) != nil)
    clients.removeAll()
    #expect(try await eventually { try await engine.read { $0.tracking.awaited.isEmpty } })
    #expect(try await wait(limit) != nil)
  }
}
