import Base
import Replication
import Slices
import Synchronization
import Testing

@testable import API
@testable import Admin
@testable import Fixtures

@Suite(.adapter) struct DeliveryTests {
  @Test(arguments: [(true, 2), (false, 1), (nil, 1)] as [(Bool?, Int)])
  func onlyWhatMayBeAcceptedLaterIsSentAgain(_ mayRetry: Bool?, _ times: Int) async throws {
    var world = try AdminWorld()
    let made = try world.write("slice/blue", ["cidr": "10.11.0.0/16"])
    let clusterSet = world.genesis.id
    try await APIServerFixture.with { server in
      server.peer.pushResult.withLock {
        $0 = APIPushResult(
          id: made.id, outcome: .refused, reason: "too many changes", mayRetry: mayRetry)
      }
      let session = try AdminSession(
        AdminSession.Options(config: server.directory + "/admin/config.yaml"), environment: [:])
      let outbox = Outbox(session.context)
      try outbox.add(made)
      try await PeerClient.with(
        .unix(path: server.socket), authorities: nil, signer: nil
      ) { client in
        for _ in 0..<2 {
          try await Delivery(session).flush(outbox.changesets(of: clusterSet), to: client)
        }
      }
      #expect(server.peer.pushed.withLock { $0.count } == times)
      #expect(outbox.changesets(of: clusterSet) == (mayRetry == true ? [made] : []))
    }
  }

  @Test func aSilentPeerIsGivenUp() async throws {
    try await APIServerFixture.with { server in
      try await PeerClient.with(
        .unix(path: server.socket), authorities: nil, signer: nil, silence: .milliseconds(200)
      ) { client in
        let error = await #expect(throws: AdminError.self) {
          // The fake peer never ends this answer.
          _ = try await client.progress(of: server.peer.id, timeout: .milliseconds(1)) { _ in }
        }
        #expect(error?.status == .unreachable)
      }
    }
  }
}
