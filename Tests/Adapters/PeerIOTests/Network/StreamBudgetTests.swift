import Base
import NIOCore
import NIOPosix
import Testing

@testable import Fixtures
@testable import PeerIO

@Suite(.adapter) struct StreamBudgetTests {
  /// The member publishes the address of a third peer, and then moves to one of its own.
  @Test func anAddressThatIsNotTheMembersIsCalledLessOften() async throws {
    let (group, trust) = (MultiThreadedEventLoopGroup(numberOfThreads: 1), TestTrust())
    let peers = try ["a", "b", "c"].map { try TestPeer($0, trust: trust, on: group.next()) }
    for peer in peers { trust.admit(try await peer.listen()) }
    let (caller, member, third) = (peers[0], peers[1], peers[2])
    var isHeldBack = false
    for calls in 1...200 where !isHeldBack {
      caller.transport.connect(to: member.id, addresses: [third.address], of: "b")
      #expect(await caller.waitFor { $0.unreachable == calls })
      isHeldBack = caller.events.all.contains { event in
        guard case .unreachable(_, let reason, _) = event else { return false }
        return reason.contains("less often")
      }
    }
    #expect(isHeldBack)
    caller.transport.connect(to: member.id, addresses: [third.address, member.address], of: "b")
    #expect(await caller.waitFor { $0.opened.contains { $0.identity.node == member.id } })
    for peer in peers { await peer.transport.shutdown() }
    try await group.shutdownGracefully()
  }
}
