import Base
import Membership
import Replication
import SetReconciliation
import Simulator
import Slices
import Testing

@testable import Peer

@Suite struct ConfirmationTests {
  private var bare = BarePeer()

  private mutating func ping(isSynced: Bool, isSame: Bool = true) throws {
    let name = try #require(bare.peer.held[.clusterset]?.name)
    let digest = SetDigest(isSame ? bare.peer.state.compared(.clusterset) : [bare.other])
    var attachment = ScopeAttachment()
    let bytes = attachment.next([.clusterset], digest: { _ in digest }) { _ in
      ScopeAttachment.name(name, isSynced: isSynced)
    }
    bare.peer.compare(bytes, from: bare.other, now: bare.now, effects: &bare.effects)
  }

  @Test mutating func aPeerThatWasAwayTooConfirmsNothing() throws {
    bare.saysTheSame(.clusterset)
    try ping(isSynced: false)
    #expect(!bare.peer.isConfirmed)
    // It has synced meanwhile, and holds more than it did when both agreed.
    try ping(isSynced: true, isSame: false)
    #expect(!bare.peer.isConfirmed)
  }

  @Test mutating func oneSyncedPeerConfirms() throws {
    try ping(isSynced: true)
    #expect(bare.peer.isConfirmed)
  }

  @Test mutating func afterARestartOfAllPeersTheyConfirmOneAnother() {
    bare.saysTheSame(.clusterset, other: 0)
    bare.saysTheSame(.clusterset, other: 1)
    #expect(bare.peer.isConfirmed)
    #expect(bare.peer.doubt.isEmpty)
    #expect(bare.effects.contains { if case .event(.doubtChanged) = $0 { true } else { false } })
  }

  @Test func theOnlyClusterWaitsForNoOther() {
    #expect(BarePeer(known: 1).peer.isConfirmed)
  }
}
