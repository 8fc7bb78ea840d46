import Base
import Membership
import Peer
import Replication
import Simulator
import Testing

private let blue = Scope.slice("blue")

private func path(_ name: String) -> String { "slice/blue/export/c1/shop/\(name)" }

/// The two registers of each export; a `port` of `nil` deletes them.
private func exports(_ names: [String], port: Int64? = 80) -> Peer.Input {
  .publish(
    names.flatMap { [path($0), path($0) + "/0"] }.map {
      LocalRegister(scope: blue, path: $0, value: port.map { ["port": .integer($0)] })
    })
}

private func names(_ prefix: String, _ count: Int) -> [String] {
  (0..<count).map { "\(prefix)-\($0)" }
}

extension SimulatedClusterSet {
  fileprivate mutating func slice(of clusters: [String]) -> Changeset {
    byRoot(
      writes: clusters.map {
        Write(path: "slice/blue/member/\($0)", value: 1, counter: 1, context: VersionVector())
      })
  }
}

extension ReplicatedState {
  fileprivate var exported: Set<String> {
    Set(paths(scope: blue).map { String($0.split(separator: "/")[5]) })
  }

  fileprivate var memory: QuotaUse? { quotas(of: "c1").first { $0.kind == .memory } }
}

/// Peers 0 and 1 of the cluster c1, and peer 2 of c2, in one slice.
private final class World: Observer {
  var set = SimulatedClusterSet()
  let simulation: Simulation
  let peers: [PeerConfiguration]
  /// The exports that peer 2 has to show, and not to show, after each of its inputs.
  var (staying, gone): (Set<String>, Set<String>) = ([], [])
  private(set) var faults: Set<String> = []
  /// The most memory that c1 has taken at peer 2.
  private(set) var peak = 0

  /// - Parameter stored: makes further changesets that all stores have, from the first peer and its grant.
  init(
    seed: UInt64 = 1, share: Int = 80 << 20,
    stored: (inout SimulatedClusterSet, Signer, Digest) -> [Changeset] = { _, _, _ in [] }
  ) {
    simulation = Simulation(seed: seed)
    peers = set.addCluster(1, peers: 2, seed: seed) + [set.addCluster(2, seed: seed)]
    let grant = set.history[0].id
    let disk = set.history + [set.slice(of: ["c1", "c2"])] + stored(&set, peers[0].signer, grant)
    var limits = StateLimits()
    limits.clusterBytes = share * limits.leastClusters
    for peer in peers {
      var state = ReplicatedState(
        genesis: set.genesis, crypto: SimulatedCrypto.crypto, cluster: peer.cluster, limits: limits)
      var changes = StateChanges()
      let now = Now(instant: .zero, wallMilliseconds: Simulation.epochMilliseconds)
      state.load(disk, now: now, changes: &changes)
      simulation.add(peer, disk: disk, state: state)
    }
    simulation.observers = [self]
    simulation.run(for: .seconds(1))
  }

  func handled(_ input: Peer.Input, _ effects: [Peer.Effect], at index: Int, _: Simulation) {
    guard index == 2, effects.contains(where: { if case .store = $0 { true } else { false } })
    else { return }
    peak = max(peak, state(2).memory?.used ?? 0)
    let shown = state(2).exported
    faults.formUnion(staying.subtracting(shown).union(gone.intersection(shown)))
  }

  func state(_ index: Int) -> ReplicatedState {
    guard let peer = simulation.peer(index) else { preconditionFailure("no peer stops here") }
    return peer.state
  }

  func send(_ input: Peer.Input, at index: Int = 0) {
    simulation.handle(input, at: index)
    simulation.run(for: .milliseconds(100))
  }

  /// Gives c2 the record of a release without abilities.
  func rollBackPeer2() {
    let path = "cluster/c2/info"
    let old = state(2).value(path, scope: .clusterset)
    let record: Value = [
      "ca": old?["ca"] ?? .null, "peers": old?["peers"] ?? .null, "version": "0.2.0",
    ]
    send(.publish([LocalRegister(scope: .clusterset, path: path, value: record)]), at: 2)
  }

  /// Makes exports that stay, one changeset for each.
  func settle(_ count: Int) {
    for name in names("stable", count) { send(exports([name])) }
    staying = Set(names("stable", count))
  }

  func churn(_ prefix: String, _ count: Int, at index: Int = 0) {
    for name in names(prefix, count) {
      send(exports([name]), at: index)
      send(exports([name], port: nil), at: index)
    }
  }

  func wait(minutes: Int) { simulation.run(for: .seconds(60 * minutes)) }

  /// All peers agree on these exports, and hold next to nothing else.
  func expectOnly(_ names: Set<String>, sourceLocation: SourceLocation = #_sourceLocation) {
    #expect(faults == [], sourceLocation: sourceLocation)
    for index in simulation.running {
      let state = state(index)
      #expect(state.exported == names, sourceLocation: sourceLocation)
      #expect(state.digest(blue) == self.state(2).digest(blue), sourceLocation: sourceLocation)
      let deleted = state.registers(scope: blue).count { $0.value == nil }
      #expect(deleted < 30 && state.conflictCount == 0, sourceLocation: sourceLocation)
    }
  }
}

@Suite struct CompactionTests {
  @Test func deletionsBehindLongLivedExportsGo() {
    let world = World()
    world.settle(40)
    let before = world.state(2).count
    world.churn("preview", 60)
    world.wait(minutes: 3)
    world.expectOnly(world.staying)
    #expect(world.state(2).count <= before)
    let digest = world.state(2).digest(blue)
    world.wait(minutes: 3)
    #expect(world.state(2).digest(blue) == digest, "compaction comes to an end")
  }

  @Test(arguments: 1...4 as ClosedRange<UInt64>)
  func aPeerThatWasCutOffLosesNoExportAndBringsNoneBack(seed: UInt64) {
    let world = World(seed: seed)
    world.settle(40)
    world.churn("early", 60)
    world.wait(minutes: 3)
    world.simulation.partition { $0 == 2 ? 1 : 0 }
    world.send(exports(["stable-7"], port: nil))
    world.staying.remove("stable-7")
    for round in 0..<2 {
      world.churn("late\(round)", 60)
      world.wait(minutes: 3)
    }
    #expect(world.state(0).register(path("stable-7"), scope: blue) == nil)
    world.simulation.heal()
    world.simulation.run(for: .seconds(30))
    world.expectOnly(world.staying)
  }

  @Test func peersThatTakeTurnsForgetWhatTheOtherDeleted() {
    let world = World()
    world.settle(20)
    for turn in 0..<4 {
      let batch = names("turn\(turn)", 40)
      for name in batch { world.send(exports([name]), at: turn % 2) }
      world.send(.relinquish, at: turn % 2)
      for name in batch { world.send(exports([name], port: nil), at: 1 - turn % 2) }
      world.gone.formUnion(batch)
      world.wait(minutes: 1)
    }
    world.wait(minutes: 5)
    world.expectOnly(world.staying)
  }

  @Test func aFollowerThatCompactsBehindACutUndoesNothing() {
    let world = World()
    world.settle(20)
    world.simulation.run(for: .seconds(10))
    world.churn("preview", 40)
    world.send(.relinquish)
    world.simulation.partition { $0 == 0 ? 1 : 0 }
    world.staying.remove("stable-3")
    world.send(exports(["stable-3"], port: nil), at: 1)
    world.gone = ["stable-3"]
    world.wait(minutes: 3)
    #expect(world.state(0).register(path("stable-3"), scope: blue)?.effective.counter == 2)
    world.simulation.heal()
    world.wait(minutes: 3)
    world.expectOnly(world.staying)
  }

  /// Earlier releases signed writes again in the changeset of the floor, which no later floor voids.
  @Test func aDeletionOutlastsAValueBesideAFloor() {
    let world = World { set, signer, grant in
      let writes = ["kept", "deleted"].map {
        Write(path: path($0), value: 1, counter: 1, context: VersionVector())
      }
      let floor = Floor(grant: grant, time: HybridTime(milliseconds: 1), keep: [])
      return [set.signed(by: signer, under: grant, scope: blue, writes: writes, floors: [floor])]
    }
    world.send(exports(["deleted"], port: nil))
    (world.staying, world.gone) = (["kept"], ["deleted"])
    for round in 0..<2 {
      world.churn("preview\(round)", 40)
      world.wait(minutes: 3)
    }
    world.expectOnly(["kept"])
    #expect(world.state(2).register(path("deleted"), scope: blue) == nil)
  }

  /// The store is several times above a share that has shrunk since.
  @Test(arguments: [0, 1], [false, true])
  func aFullStoreRecovers(leader: Int, besideEarlierRelease: Bool) {
    let world = World(share: 256 << 10) { set, signer, grant in
      (names("stable", 40) + names("preview", 600)).map { name in
        let value: Value? = name.hasPrefix("stable") ? 1 : nil
        let write = Write(path: path(name), value: value, counter: 1, context: VersionVector())
        return set.signed(by: signer, under: grant, scope: blue, writes: [write])
      }
    }
    if besideEarlierRelease { world.rollBackPeer2() }
    world.staying = Set(names("stable", 40).dropFirst())
    world.send(
      .publish([
        LocalRegister(scope: blue, path: path("new"), value: 1),
        LocalRegister(scope: blue, path: path("stable-0"), value: nil),
      ]), at: leader)
    #expect(world.state(2).exported == world.staying, "the deletion passes at once")
    #expect(world.state(leader).memory?.isFull == true)
    world.wait(minutes: 3)
    world.expectOnly(world.staying.union(["new"]))
    #expect(world.state(leader).memory?.isFull == false)
  }

  @Test func deletionsMakeRoomInAShareFullOfLiveExports() {
    let world = World(share: 256 << 10)
    let all = names("live", 240)
    for start in stride(from: 0, to: all.count, by: 8) {
      world.send(exports(Array(all[start..<start + 8])))
    }
    let published = world.state(2).exported
    #expect(published.count < all.count && world.state(0).memory?.isFull == true)
    world.send(exports(["live-1"], port: 81))
    #expect(world.state(2).value(path("live-1"), scope: blue) == ["port": 81])
    let deleted = stride(from: 0, to: all.count, by: 2).map { all[$0] }
    for name in deleted { world.send(exports([name], port: nil)) }
    #expect(world.state(2).exported.isDisjoint(with: deleted))
    world.wait(minutes: 4)
    world.expectOnly(Set(all).subtracting(deleted))
  }

  /// Such a release refuses all that is more than an eighth above a quota.
  @Test(arguments: [false, true])
  func aFullShareRecoversWithinTheRoomOf(earlierRelease: Bool) throws {
    let live = names("live", 200)
    func world(share: Int) -> World {
      World(share: share) { set, signer, grant in
        (live + names("preview", 600)).map { name in
          let value: Value? = name.hasPrefix("live") ? 1 : nil
          let write = Write(path: path(name), value: value, counter: 1, context: VersionVector())
          return set.signed(by: signer, under: grant, scope: blue, writes: [write])
        }
      }
    }
    let share = try #require(world(share: 80 << 20).state(2).memory).used
    let full = world(share: share)
    if earlierRelease { full.rollBackPeer2() }
    full.staying = Set(live.prefix(10))
    for name in live.dropFirst(10) {
      let deletion = LocalRegister(scope: blue, path: path(name), value: nil)
      full.simulation.handle(.publish([deletion]), at: 1)
      full.simulation.run(for: .milliseconds(1))
    }
    full.wait(minutes: 6)
    full.expectOnly(full.staying)
    #expect((full.peak <= share + share / 8) == earlierRelease)
  }

  /// All live writes have to be signed again, which makes them larger, before a floor frees anything.
  @Test func aShareRecoversBesideAnEarlierReleaseIfOnlyTheNewestExportsGo() {
    let world = World(share: 256 << 10)
    world.rollBackPeer2()
    let all = names("live", 240)
    for start in stride(from: 0, to: all.count, by: 8) {
      world.send(exports(Array(all[start..<start + 8])))
    }
    let deleted = all.dropFirst(100).filter { !$0.hasSuffix("0") }
    for name in deleted.reversed() { world.send(exports([name], port: nil)) }
    world.wait(minutes: 8)
    world.expectOnly(Set(all).subtracting(deleted))
    #expect(world.state(0).memory?.isFull == false)
  }

  @Test func roundsWaitForAnAbsentEarlierReleaseUntilMemoryIsShort() throws {
    let world = World(share: 1 << 20)
    world.rollBackPeer2()
    world.settle(40)
    world.simulation.partition { $0 == 2 ? 1 : 0 }
    world.wait(minutes: 2)
    func isSignedAgain() -> Bool {
      world.state(0).register(path("stable-0"), scope: blue)?.effective.counter != 1
    }
    world.churn("early", 60)
    world.wait(minutes: 3)
    #expect(!isSignedAgain())
    for round in 0..<20 where !isSignedAgain() {
      world.churn("late\(round)", 60)
      world.wait(minutes: 1)
      #expect(world.state(0).memory?.isFull == false)
    }
    #expect(isSignedAgain())
    world.simulation.heal()
    world.wait(minutes: 4)
    world.expectOnly(world.staying)
  }

  @Test func aClockThatIsSetBackAfterACompactionStillPublishes() {
    let world = World()
    world.simulation.machines[0].clockOffset = .seconds(86_400)
    world.settle(5)
    world.churn("preview", 40)
    world.wait(minutes: 3)
    world.simulation.machines[0].clockOffset = .zero
    world.send(exports(["new"]))
    world.expectOnly(world.staying.union(["new"]))
  }

  /// Fifty exports come and fifty go each day, in groups of all sizes, beside forty that stay.
  @Test func twoYearsLeaveNoMoreThanAMonth() throws {
    var set = SimulatedClusterSet()
    let configuration = set.addCluster(1)
    var now = Now(instant: .zero, wallMilliseconds: Simulation.epochMilliseconds)
    var state = ReplicatedState(genesis: set.genesis, crypto: SimulatedCrypto.crypto, cluster: "c1")
    var changes = StateChanges()
    let history = set.history + [set.slice(of: ["c1"])]
    state.load(history, now: now, changes: &changes)
    var peer = Peer(configuration, state: state, crypto: SimulatedCrypto.crypto)
    var disk = Dictionary(uniqueKeysWithValues: history.map { ($0.id, $0.body.count) })
    func handle(_ input: Peer.Input, after seconds: UInt64 = 1) {
      now.instant = now.instant + .seconds(seconds)
      now.wallMilliseconds += seconds * 1_000
      var effects: [Peer.Effect] = []
      peer.handle(input, now: now, effects: &effects)
      for effect in effects {
        switch effect {
        case .store(let changesets):
          for changeset in changesets { disk[changeset.id] = changeset.body.count }
          handle(.stored(changesets.map(\.id)), after: 0)
        case .forget(let ids): for id in ids { disk[id] = nil }
        case .event(.cannotPublish(let reason)): Issue.record("\(reason)")
        default: break
        }
      }
    }
    handle(.start)
    for name in names("stable", 40) { handle(exports([name])) }
    var sizes: [(memory: Int, disk: Int)] = []
    for day in 0..<730 {
      for group in [0..<1, 1..<3, 3..<8, 8..<20, 20..<50] {
        handle(exports(group.map { "preview-\(day)-\($0)" }))
        handle(exports(group.map { "preview-\(day - 1)-\(49 - $0)" }, port: nil))
        // A real peer has a round each minute.
        for seconds in [60, 60, 17_158] as [UInt64] { handle(.tick, after: seconds) }
      }
      sizes.append((try #require(peer.state.memory).used, disk.values.reduce(0, +)))
    }
    #expect(peer.state.exported == Set(names("stable", 40) + names("preview-729", 50)))
    #expect(disk.count == peer.state.count)
    let month = sizes[29]
    let largest: (memory: Int, disk: Int) = sizes[30...].reduce(month) {
      (max($0.0, $1.memory), max($0.1, $1.disk))
    }
    #expect(largest.memory * 2 <= month.memory * 3 && largest.disk * 2 <= month.disk * 3)
  }
}
