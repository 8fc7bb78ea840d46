import Base
import Controller
import Kubernetes
import NodeObjects
import Nodes
import Planning
import Replication
import Rulesets
import Slices
import Testing

@testable import Operator

/// What all nodes have to know stands once, and a change costs the same in a cluster of any size.
@Suite struct NodeTableTests {
  /// What a document makes the kernel do, whatever the order and the grouping of its lists.
  private struct Effect: Equatable {
    var nodes: Set<Neighbour>
    var diversions: Set<NodeDiversion>
    var filter: String
    /// The filter if no caller waited.
    private var permits: String

    /// Such a node cannot tell a new endpoint from a forbidden one.
    var withoutTables: Effect {
      var out = self
      out.filter = permits
      return out
    }

    init(_ large: LargeWorld, on node: String = "node1") throws {
      var document = try #require(try large.world.document(of: .node(node)))
      nodes = Set(document.slices.flatMap(\.nodes))
      diversions = Set(document.slices.flatMap(\.diversions))
      filter = NodePlan(document, nodeMTU: 1_500, dead: [:], attachments: []).accessRules.script
      for index in document.slices.indices { document.slices[index].access?.waiting = [] }
      permits = NodePlan(document, nodeMTU: 1_500, dead: [:], attachments: []).accessRules.script
    }
  }

  private func small(fillsNodeCopies: Bool = false) throws -> LargeWorld {
    try LargeWorld(nodes: 4, exports: 12, fillsNodeCopies: fillsNodeCopies)
  }

  private func uses(_ large: LargeWorld) -> [String] {
    large.world.networks.sorted { $0.key < $1.key }.map { $0.value["table"]?.string ?? "none" }
  }

  @Test func aReplacedPodCostsLittleAtTwoHundredNodes() throws {
    var large = try LargeWorld(nodes: 200, exports: 500)
    let effect = try Effect(large)
    #expect(effect.diversions.count == 500 && effect.nodes.flatMap(\.behind).count > 2_400)
    for service in 0..<4 {
      for cost in [try large.replaceLocalPod(of: service), try large.replaceRemotePod(of: service)]
      {
        #expect((1...10).contains(cost.writes) && cost.confirmations <= 4, "\(cost)")
        #expect(cost.mostBytes <= 30_000, "\(cost)")
      }
    }
  }

  @Test func aNodeWorksOutWhatCopiesWouldGiveIt() throws {
    var (shared, copied) = (try small(), try small(fillsNodeCopies: true))
    #expect(Set(uses(shared)) == ["Shared"] && Set(uses(copied)) == ["Copied"])
    #expect(shared.world.objects.all(.nodeTables).count > 4, "the table is split")
    #expect(shared.world.slice(on: "node1")["diversions"] == nil)
    for step in 0..<3 {
      _ = try (shared.replaceLocalPod(of: step), shared.replaceRemotePod(of: step))
      _ = try (copied.replaceLocalPod(of: step), copied.replaceRemotePod(of: step))
      #expect(try Effect(shared) == Effect(copied))
    }
    let own = try Effect(shared)
    #expect(own.diversions.count == 12 && own.filter.contains("10.11.32.91"))
    // A peer of an earlier release keeps no tables.
    copied.world.objects[.nodeTables] = nil
    copied.world.restart()
    try copied.settle()
    #expect(try Set(uses(copied)) == ["none"] && Effect(copied) == own.withoutTables)
  }

  @Test(arguments: [false, true])
  func aNodeWhoseCallersWaitKnowsTheForbiddenEndpoints(fillsNodeCopies: Bool) throws {
    var large = try small(fillsNodeCopies: fillsNodeCopies)
    for (namespace, service, waiting, open, closed) in [
      ("shop", "shop/service-3", ["shop"], 5, 55), ("shop", "shop/absent", ["shop"], 0, 60),
      ("other", "shop/*", [], 0, 0), ("shop", "*", [], 0, 0),
    ] as [(String, String, [String], Int, Int)] {
      let rule: Value = [
        "name": "shop", "from": ["cluster": "a", "namespace": .string(namespace)],
        "to": ["service": .string(service)],
      ]
      large.world.apply([RegisterWrite(path: "slice/bench/access/shop", value: rule)])
      try large.settle()
      let access = try #require(try large.world.document(of: .node("node1"))?.slices.first?.access)
      func count(isClosed: Bool) -> Int {
        access.outbound.filter { $0.isClosed == isClosed }
          .flatMap { $0.json["addresses"]?.array ?? [] }.count
      }
      #expect(access.waiting == waiting)
      #expect(count(isClosed: false) == open && count(isClosed: true) == closed)
    }
  }

  @Test func aFeedThatFollowsEveryWriteAlwaysHasAWholeTable() throws {
    var large = try small()
    var (composer, reader) = (NodeComposer(.node("node1")), DocumentReader())
    _ = try composer.compose(large.world.objects, changed: .all)
    // More nodes split the shards, and the rule gets other callers.
    for node in 4..<60 { large.world.node("node\(node)", "192.168.7.\(node)") }
    large.allow(from: ["cluster": "a", "service": "shop/service-0"])
    var last: NodeDocument?
    for _ in 0..<6 {
      for action in large.world.plan([.nodeNetworks, .nodeTables]) {
        try large.world.carryOut(action)
        let bytes = try #require(
          try composer.compose(large.world.objects, changed: .only([action.id]))
        ).bytes
        last = try reader.read(bytes)
        let part = try #require(last?.slices.first)
        #expect(part.diversions.count == 12)
        let outbound = part.access?.json["outbound"]?.array ?? []
        #expect(outbound.flatMap { $0["addresses"]?.array ?? [] }.count == 60)
      }
    }
    #expect(
      try last == large.world.document(of: .node("node1")) && last?.slices.first?.nodes.count == 59)
    let tables = large.world.objects.all(.nodeTables)
    #expect(tables.count { $0.spec["rules"] != nil } == 1)
    #expect(tables.allSatisfy { $0.spec.bytes.count < 2 * ShardPlanner.limit })
  }

  @Test func aMissingShardChangesNoNodeUntilItIsBack() throws {
    var large = try small()
    let before = try Effect(large)
    for table in large.world.objects.all(.nodeTables) {
      large.world.remove(.nodeTables, "", table.name)
      #expect(try large.world.document(of: .node("node1")) == nil)
      let cost = try large.settle()
      #expect(try cost.writes == 1 && Effect(large) == before)
    }
    for table in large.world.objects.all(.nodeTables) {
      large.world.remove(.nodeTables, "", table.name)
    }
    #expect(try large.settle().confirmations == 0 && Effect(large) == before)
  }

  @Test func anotherPeerAgreesWithTheWrittenShards() throws {
    var large = try small()
    large.world.restart(keeping: false)
    #expect(try large.settle().writes == 0)
  }

  @Test func aNodeConfirmsNewSettingsOnlyWithTheirTable() throws {
    var large = try small()
    var composer = NodeComposer(.node("node1"))
    let old = try composer.compose(large.world.objects, changed: .all)?.generation
    large.world.apply([RegisterWrite(path: "slice/bench/dns", value: ["ordinaryNames": false])])
    let actions = large.world.plan([.nodeNetworks, .nodeTables])
    for action in actions.filter({ $0.id.type == .nodeNetworks }) {
      try large.world.carryOut(action)
    }
    #expect(try composer.compose(large.world.objects, changed: .all)?.generation == old)
    #expect(composer.awaited == ["bench"] && large.world.last.report.isLagging)
    try large.settle()
    #expect(try composer.compose(large.world.objects, changed: .all)?.generation != old)
    #expect(try Effect(large).diversions.isEmpty)
  }

  @Test(arguments: [true, false])
  func anOldDocumentConfirmsNothingOfARecreatedOrRestoredObject(isRecreated: Bool) throws {
    var large = try small()
    var composer = NodeComposer(.node("node1"))
    func compose(uid: String, generation: Int64) throws -> Int64? {
      var objects = large.world.objects
      var network = try #require(large.world.network(of: "node1"))
      network.json["metadata"]?["uid"] = .string(uid)
      network.json["metadata"]?["generation"] = .integer(generation)
      objects.put(network, .nodeNetworks)
      return try composer.compose(objects, changed: .all)?.generation
    }
    #expect(try compose(uid: "first", generation: 8) == 8)
    large.world.apply([RegisterWrite(path: "slice/bench/dns", value: ["ordinaryNames": false])])
    for action in large.world.plan([.nodeNetworks, .nodeTables])
    where action.id.type == .nodeNetworks {
      try large.world.carryOut(action)
    }
    let uid = isRecreated ? "second" : "first"
    #expect(try compose(uid: uid, generation: isRecreated ? 8 : 2) == 0)
    #expect(try compose(uid: uid, generation: 9) == 0)
    try large.settle()
    #expect(try compose(uid: uid, generation: 9) == 9)
  }

  @Test func anOldStateKeepsTheTableOfASliceThatItLacks() throws {
    var large = try small()
    let before = try Effect(large)
    var oldest = RegisterTable()
    for path in large.world.registers.paths(withPrefix: "cluster/", in: .clusterset) {
      oldest[path] = large.world.registers[path]
    }
    large.world.restart()
    large.world.registers = oldest
    (large.world.peer.standing, large.world.peer.doubt) = (.unconfirmed, .everything)
    #expect(try large.settle().shared == 0 && Effect(large) == before)
  }

  @Test func theTablesGoWithTheRulesAndTheSlice() throws {
    var large = try small()
    large.world.apply([RegisterWrite(path: "slice/bench/access", value: nil)])
    try large.settle()
    #expect(
      large.world.objects.all(.nodeTables).allSatisfy {
        $0.spec["rules"] == nil && $0.spec["remotes"] == nil
      })
    large.world.apply(
      try SlicePlan(deleting: "bench", from: large.world.registers, force: true).writes)
    try large.settle()
    #expect(large.world.objects.all(.nodeTables).isEmpty)
  }

  // MARK: Older feeds

  @Test func aNodeHasCopiesWhileItsFeedIsAnOlderOne() throws {
    var large = try small()
    let before = try Effect(large)
    func uses(after change: (inout NodeWorld) -> Void) throws -> String {
      change(&large.world)
      try large.world.settle()
      #expect(try Effect(large) == before && self.uses(large)[0] == "Shared")
      return self.uses(large)[1]
    }
    func confirmAsOlderFeed(_ world: inout NodeWorld) {
      world.setStatus(
        ["observedGeneration": .integer(world.network(of: "node1")?.generation ?? 0)], of: "node1")
    }
    // A feed takes its confirmation back when it stops.
    #expect(try uses { $0.setStatus([:], of: "node1") } == "Shared")
    #expect(try uses(after: confirmAsOlderFeed) == "Copied")
    #expect(large.world.slice(on: "node1")["diversions"]?.array?.count == 12)
    #expect(try uses { $0.setStatus([:], of: "node1") } == "Copied")
    #expect(try uses { $0.acknowledge("node1") } == "Shared")
    // The feed was killed, so its confirmation stays. The Pod of the older one has not started yet.
    let labels = [ObjectNames.program: ObjectNames.agentProgram]
    #expect(
      try uses { $0.pod("agent", on: "node1", in: NodeWorld.namespace, labels: labels) } == "Copied"
    )
    #expect(try uses { $0.remove(.pods, NodeWorld.namespace, "agent") } == "Shared")
  }

  @Test func aRollbackAsksForCopiesOnAllNodes() throws {
    var large = try small()
    let before = try Effect(large)
    var home = KubernetesObject(.namespaces, ObjectKey(name: NodeWorld.namespace))
    home.json["metadata"]?["annotations"] = [ObjectNames.nodeCopies: "rollback"]
    large.world.put(home, .namespaces)
    try large.settle()
    // The peer loses the right to write tables before it goes, so no node may depend on them.
    for table in large.world.objects.all(.nodeTables) {
      large.world.remove(.nodeTables, "", table.name)
    }
    #expect(try Set(uses(large)) == ["none"] && Effect(large) == before.withoutTables)
  }

  @Test func aNodeWithoutAnAgentsPodKeepsTheCopiesThatItHas() throws {
    var large = try small(fillsNodeCopies: true)
    var network = try #require(large.world.network(of: "node1"))
    network.json["status"] = nil
    large.world.put(network, .nodeNetworks)
    large.world.peer = OperatorPeer("a")
    for _ in 0..<3 { try large.world.settle(after: .seconds(4)) }
    #expect(uses(large) == ["Shared", "Copied", "Shared", "Shared"])
  }

  // MARK: Limits

  @Test func manyRulesAreNotRepeatedForEveryShard() throws {
    var large = try LargeWorld(nodes: 2, exports: 200)
    large.world.apply(
      (0..<800).map { number in
        let name = String(repeating: "r", count: 58) + "\(number)"
        let rule: Value = [
          "name": .string(name), "from": ["cluster": "a"], "to": ["service": "shop/*"],
        ]
        return RegisterWrite(path: "slice/bench/access/\(name)", value: rule)
      })
    for _ in 0..<2 { try large.world.settle() }
    let access = try #require(try large.world.document(of: .node("node1"))?.slices.first?.access)
    let outbound = access.json["outbound"]?.array ?? []
    #expect(outbound.map { $0["addresses"]?.array?.count } == [1_000])
    #expect(outbound.first?["permits"]?.array?.count ?? 0 > 800)
  }

  @Test func noExporterPushesAnotherOutOfTheTable() {
    func remotes(_ name: String, _ count: Int) -> [RemoteEndpoint] {
      let ports = (1...100).map { ServicePort(port: $0) }
      return (0..<UInt32(count)).map {
        RemoteEndpoint(
          address: IPAddress(v4: $0), service: .init(namespace: "shop", name: name), ports: ports)
      }
    }
    let (flood, web) = (
      ServiceName(namespace: "shop", name: "flood"), ServiceName(namespace: "shop", name: "web")
    )
    var table = TableRemotes()
    _ = table.update([flood: ["b": remotes("flood", 2_000)]])
    let kept = table.update([web: ["c": remotes("web", 100)]])
    #expect(kept[web]?.count == 100 && (1_000..<1_100).contains(kept[flood]?.count ?? 0))
    #expect(table.truncated == ["b"])
    #expect(
      table.update([flood: ["b": remotes("flood", 5)]])[flood]?.count == 5
        && table.truncated.isEmpty)
  }
}
