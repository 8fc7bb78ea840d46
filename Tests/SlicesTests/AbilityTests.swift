import Base
import Replication
import Slices
import Testing

@testable import Planning

/// A peer of one cluster, which keeps the cluster's record as its release does.
private struct Sibling {
  let own: ClusterInfo
  private var wasRecorded = false

  init(_ number: UInt64, _ version: String, _ abilities: AbilitySet = []) {
    let peer = ClusterInfo.Peer(
      key: PublicKey(words: (0, 0, 0, number)), addresses: [], abilities: abilities)
    own = ClusterInfo(
      certificateAuthority: [1], peers: [peer], version: version,
      ranges: ClusterRanges(hosts: ["192.168.1.0/24"].compactMap { IPPrefix($0) }))
  }

  mutating func keep(_ record: Value?, admitted: Set<PublicKey>) throws -> Value {
    var out = ClusterRecordReconciler.desired(
      try record.map { try ClusterInfo($0) }, own: own, admitted: admitted, wasRecorded: wasRecorded
    )
    wasRecorded = true
    if own.peers[0].abilities.isEmpty {
      for index in out.peers.indices { out.peers[index].abilities = [] }
    }
    if own.version == "0.1.0" { out.ranges.hosts = [] }
    return out.value
  }
}

@Suite struct AbilityTests {
  private let all = Ability.allCases.map(\.name).sorted()

  /// Lets the peers write in turn, and expects that none has anything to write in the fourth round.
  private func settle(_ peers: inout [Sibling], _ record: inout Value?) throws -> ClusterAbilities {
    let admitted = Set(peers.map { $0.own.peers[0].key })
    for round in 1...4 {
      for index in peers.indices {
        let next = try peers[index].keep(record, admitted: admitted)
        let isSame = next == record
        #expect(round < 4 || isSame, "the peers undo one another")
        record = next
      }
    }
    let found = ClusterAbilities(record: record)
    return try #require(found)
  }

  @Test func namesAndBitsStay() {
    let released = [
      "sponsoredTokens", "findings", "accessRules", "exportRules", "trafficPolicies", "dualStack",
      "ordinaryNames", "spreads", "sliceDeclarations", "followReplicas", "rotationGrace",
      "compactionRounds", "furtherBlocks",
    ]
    #expect(released.indices.compactMap { Ability(rawValue: $0)?.name } == released)
    #expect(Ability.allCases.count <= 63)
  }

  @Test func aVersionCountsOnlyForWhatAllItsBuildsCanDo() {
    #expect(
      Ability.allCases.allSatisfy { ClusterAbilities(version: "0.1.0").support(of: $0) == .absent })
    #expect(ClusterAbilities(version: "0.2.0").support(of: .accessRules) == .present)
    #expect(ClusterAbilities(version: "0.2.0").support(of: .spreads) == .unknown)
    for version in ["", "0.3.0", "9.0.0"] {
      #expect(ClusterAbilities(version: version).names.isEmpty)
    }
  }

  @Test(arguments: ["0.1.0", "0.2.0"], [[0], [0, 1], [1, 0], [1, 2, 0]])
  func aClusterIsAbleOnlyWhileAllItsPeersAreUpgraded(old: String, order: [Int]) throws {
    var peers = order.indices.map { Sibling(UInt64($0), old) }
    var record: Value?
    var found = try settle(&peers, &record)
    for index in order {
      #expect(found.support(of: .spreads) != .present)
      peers[index] = Sibling(UInt64(index), "0.3.0", .current)
      found = try settle(&peers, &record)
    }
    #expect(found.names == all && !found.isMixed)
    for index in order {
      peers[index] = Sibling(UInt64(index), old)
      found = try settle(&peers, &record)
      #expect(Set(found.names).isSubset(of: ClusterAbilities(version: old).names))
    }
  }

  @Test func abilitiesReturnWhenTheEarlierPeerIsRevoked() throws {
    var peers = [Sibling(0, "0.3.0", .current), Sibling(1, "0.2.0")]
    var record: Value?
    var found = try settle(&peers, &record)
    #expect(found.warning(without: .spreads, "")?.hasPrefix("has a peer of an earlier") == true)
    peers.removeLast()
    found = try settle(&peers, &record)
    #expect(found.names == all)
  }

  @Test func unknownAbilitiesStayInTheRecordAndCountForNothing() throws {
    let later = AbilitySet(rawValue: .max).subtracting(AbilitySet(of: [.spreads]))
    var peers = [Sibling(0, "0.4.0", later), Sibling(1, "0.3.0", .current)]
    var record: Value?
    let found = try settle(&peers, &record)
    #expect(found.names == all.filter { $0 != "spreads" })
    #expect(found.support(of: .spreads) == .absent && found.isMixed)
  }

  @Test(arguments: ["all", 255, ["spreads"], [.integer(-1)], [255, 255], .list([])] as [Value])
  func malformedAbilitiesCountAsNone(abilities: Value) throws {
    let peers = try #require(Sibling(0, "0.3.0").own.value["peers"])
    let record = Value.map(fields: ["peers": peers, "version": "0.3.0", "abilities": abilities])
    #expect(ClusterAbilities(record: record)?.names == [])
  }

  @Test func anOlderMemberJoinsASliceThatFollowsReplicas() throws {
    var world = World()
    world.set("cluster/b/info", Sibling(0, "0.3.0", AbilitySet(rawValue: 255)).own.value)
    var manifest = slice(members: [member("a"), member("b")])
    manifest.traffic.followsReplicas = true
    let plan = try SlicePlan(applying: manifest, to: world.table)
    #expect(plan.notes == ["b runs release 0.3.0, which ignores traffic.followReplicas"])
  }

  @Test func thePlanNamesMembersThatIgnoreAChosenGrace() throws {
    var world = World()
    world.set("cluster/b/info", Sibling(0, "0.2.0").own.value)
    var manifest = slice(members: [member("a"), member("b")])
    #expect(try SlicePlan(applying: manifest, to: world.table).notes == [])
    manifest.rotation.grace = .seconds(30 * 86_400)
    let plan = try SlicePlan(applying: manifest, to: world.table)
    #expect(plan.notes == ["b runs release 0.2.0, which ignores rotation.grace"])
  }

  @Test func thePlanSaysThatAnotherIntervalEndsTheGrace() throws {
    let world = World()
    var manifest = slice(members: [member("a"), member("b")])
    manifest.rotation = SliceRotation(interval: .seconds(43_200))
    let notes = try SlicePlan(applying: manifest, to: world.table).notes
    #expect(notes.count { $0.hasPrefix("with the interval 12h, rotation.grace is 0s") } == 1)
    manifest.rotation.grace = .seconds(3_600)
    let chosen = try SlicePlan(applying: manifest, to: world.table).notes
    #expect(!chosen.contains { $0.hasPrefix("with the interval") })
  }

  @Test func thePlanNamesMembersThatMayIgnoreASetting() throws {
    var world = World()
    world.set("cluster/a/info", Sibling(0, "0.1.0").own.value)
    world.set("cluster/b/info", Sibling(0, "0.2.0").own.value)
    var manifest = slice(members: [member("a"), member("b"), member("c")])
    #expect(try SlicePlan(applying: manifest, to: world.table).notes.isEmpty)
    manifest.access.mode = .enforce
    manifest.dns.ordinaryNames = true
    let expected = [
      "a runs release 0.1.0, which ignores access rules",
      "a runs release 0.1.0, which ignores dns.ordinaryNames",
      "b runs release 0.2.0, which does not publish its abilities; it may be a build that ignores dns.ordinaryNames",
    ]
    #expect(try SlicePlan(applying: manifest, to: world.table).notes == expected)
  }
}
