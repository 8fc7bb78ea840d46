import Base
import Membership
import Peer
import Replication
import SetReconciliation
import Simulator
import Slices
import Testing

@Suite struct StateCopyTests {
  private var set = SimulatedClusterSet()
  private let now = Now(instant: .zero, wallMilliseconds: Simulation.epochMilliseconds)

  private func merged(_ trusted: [Changeset], _ found: [Changeset]) throws -> StateCopy {
    try StateCopy(
      merging: trusted, found, genesis: set.genesis, crypto: SimulatedCrypto.crypto, now: now)
  }

  private func value(_ path: String, in copy: StateCopy) -> Value? {
    var state = ReplicatedState(genesis: set.genesis, crypto: SimulatedCrypto.crypto)
    var changes = StateChanges()
    state.load(copy.changesets, now: now, changes: &changes)
    return state.value(path)
  }

  private func write(_ path: String, _ value: Value? = ["x": 1]) -> Write {
    Write(path: path, value: value, counter: 1, context: VersionVector())
  }

  @Test mutating func anOlderSideBringsBackNoDeletionAndNoRevokedChange() throws {
    let admin = SimulatedCrypto.signer(77)
    let grant = set.grant(to: admin)
    let old = [
      grant, set.byRoot(writes: [write("slice/deleted")]),
      set.signed(by: admin, under: grant.id, writes: [write("slice/revoked")]),
      set.byRoot(writes: [write("slice/old")]),
    ]
    var seen = VersionVector()
    seen.include(set.root.publicKey, 1)
    let later = [
      set.byRoot(writes: [Write(path: "slice/deleted", value: nil, counter: 2, context: seen)]),
      set.byRoot(floors: [Floor(grant: grant.id, time: .max, keep: [])]),
      set.byRoot(writes: [write("slice/new")]),
    ]
    let new = try merged(Array(old.dropLast()) + later, []).changesets
    #expect(!new.contains { $0.id == old[1].id || $0.id == old[2].id })
    let (one, other) = (try merged(old, new), try merged(new, old))
    #expect(one.changesets.map(\.id) == other.changesets.map(\.id))
    let present = ["deleted", "new", "old", "revoked"].filter {
      value("slice/\($0)", in: one) != nil
    }
    #expect(present == ["new", "old"])
  }

  @Test mutating func aForgedChangesetIsAnError() throws {
    var forged = set.byRoot(writes: [write("slice/blue")])
    forged.endorsements = set.byRoot(writes: [write("slice/red")]).endorsements
    let (suite, found) = (self, [forged])
    #expect(throws: StateCopy.Invalid.self) { try suite.merged([], found) }
  }

  @Test mutating func exportsAreLeftOut() throws {
    let peer = set.addCluster(1)
    let member = set.byRoot(writes: [write("slice/blue/member/c1")])
    let grant = set.history[0].id
    let export = set.signed(
      by: peer.signer, under: grant, scope: .slice("blue"),
      writes: [write("slice/blue/export/c1/shop/web")])
    let copy = try merged(set.history + [member, export], [])
    #expect(Set(copy.changesets.map(\.id)) == Set((set.history + [member]).map(\.id)))
    #expect(copy.peerCount == 1)
  }
}

/// Peers that know that they lack a part of the state.
@Suite struct MissingStateTests {
  private static let blue = Scope.slice("blue")
  private static let sibling = SimulatedCrypto.signer(77)
  private let export = LocalRegister(
    scope: Self.blue, path: "slice/blue/export/c1/shop/web", value: ["ports": 1])

  /// A peer of c1 that starts from a copy in which the first `clusters` are members of blue.
  private func restored(clusters: Int, hasSibling: Bool = false) -> BarePeer {
    BarePeer(isRestored: true, known: clusters * 2, missing: .slices) { set in
      let members = (1...clusters).map {
        Write(
          path: "slice/blue/member/c\($0)", value: ["x": 1], counter: 1, context: VersionVector())
      }
      let grant = Grant(subject: Self.sibling.publicKey, capabilities: [.own("c1")])
      return [set.byRoot(writes: members, grant: hasSibling ? grant : nil)]
    }
  }

  private func siblingAgrees(with bare: inout BarePeer) {
    let digests = [Scope.clusterset, Self.blue].map {
      ScopeDigest(scope: $0, digest: SetDigest(bare.peer.state.compared($0)))
    }
    let node = SimulatedCrypto.crypto.nodeID(of: Self.sibling.publicKey)
    bare.handle(.received(from: node, [.sync(.digests(digests, answer: true))]))
  }

  /// It writes at once, and keeps its imports until the clusters have had the time to export again.
  private func expectWritableThenConfirmed(_ bare: inout BarePeer) {
    #expect(!bare.peer.isBare)
    bare.handle(.publish([export]))
    #expect(bare.peer.state.value(export.path, scope: Self.blue) == export.value)
    bare.advance(by: .seconds(29))
    #expect(!bare.peer.isConfirmed)
    #expect(bare.peer.nextDeadline <= bare.now.instant + .seconds(1))
    bare.advance(by: .seconds(1))
    #expect(bare.peer.isConfirmed)
    #expect(bare.peer.doubt.isEmpty)
    #expect(bare.effects.contains { if case .event(.doubtChanged) = $0 { true } else { false } })
  }

  @Test func aSecondPeerWithoutSeedsIsBareUntilItHasSynced() {
    var bare = BarePeer(known: 1, missing: .all)
    #expect(bare.peer.isBare)
    bare.handle(.introduced(1, Array(bare.set.history.dropFirst())))
    #expect(bare.peer.isBare)
    bare.saysTheSame(.clusterset)
    #expect(!bare.peer.isBare)
  }

  @Test func theOnlyPeerNeedsNoOther() {
    var bare = restored(clusters: 1)
    expectWritableThenConfirmed(&bare)
  }

  @Test func thePeersOfTheOnlyClusterConfirmEachOther() {
    var bare = restored(clusters: 1, hasSibling: true)
    #expect(bare.peer.isBare)
    siblingAgrees(with: &bare)
    expectWritableThenConfirmed(&bare)
  }

  /// A cluster that has not answered may hold this peer's earlier writes, and their counters.
  @Test func anEmptySliceNeedsTheOtherClusters() {
    var bare = restored(clusters: 3, hasSibling: true)
    siblingAgrees(with: &bare)
    for other in 0..<2 {
      bare.handle(.publish([export]))
      #expect(bare.peer.isBare)
      #expect(bare.peer.state.comparedCount(Self.blue) == 0)
      bare.saysTheSame(.clusterset, other: other)
      bare.saysTheSame(Self.blue, other: other)
    }
    expectWritableThenConfirmed(&bare)
  }

  @Test func earlierWritesOfThePeerAreReplacedWithoutAConflict() {
    var bare = restored(clusters: 2)
    let (signer, grant) = (bare.peer.configuration.signer, bare.set.history[0].id)
    let earlier = bare.set.signed(
      by: signer, under: grant, scope: Self.blue,
      writes: [Write(path: export.path, value: ["ports": 9], counter: 1, context: VersionVector())])
    bare.handle(.publish([export]))
    bare.handle(.received(from: bare.other, [.sync(.push([earlier]))]))
    bare.saysTheSame(.clusterset)
    bare.saysTheSame(Self.blue)
    #expect(bare.peer.state.value(export.path, scope: Self.blue) == export.value)
    #expect(bare.peer.state.conflictCount == 0)
    #expect(bare.peer.isConfirmed)
  }

  /// c2 is a member of blue, and c3 of red.
  @Test(arguments: [true, false])
  func anAbsentClusterStopsNothingInTheSlicesOfOthers(hasVolume: Bool) {
    var bare = BarePeer(isRestored: !hasVolume, missing: hasVolume ? nil : .slices) { set in
      let members = ["blue/member/c1", "blue/member/c2", "red/member/c1", "red/member/c3"].map {
        Write(path: "slice/\($0)", value: ["x": 1], counter: 1, context: VersionVector())
      }
      return [set.byRoot(writes: members)]
    }
    #expect(hasVolume ? !bare.peer.isBare : bare.peer.hasDefinitions)
    #expect(bare.peer.doubt.slices["blue"]?.awaited == ["c2"])
    bare.saysTheSame(.clusterset)
    bare.saysTheSame(Self.blue)
    #expect(!bare.peer.doubt.isReadOnly("blue"))
    bare.advance(by: .seconds(30))
    let doubt = bare.peer.doubt
    #expect(!doubt.covers("blue") && doubt.covers("unknown"))
    #expect(doubt.slices == ["red": .init(awaited: ["c3"], isReadOnly: !hasVolume)])
  }

  @Test func theRemovalOfALostClusterEndsTheWait() {
    var bare = restored(clusters: 2)
    #expect(bare.peer.isBare)
    let floor = Floor(grant: bare.set.history[2].id, time: .max, keep: [])
    let removal = bare.set.byRoot(floors: [floor])
    bare.handle(.submitted([removal], ticket: 1))
    expectWritableThenConfirmed(&bare)
  }
}
