import Base
import Replication
import Slices
import Testing

@testable import Planning

/// Slice blue of a, b and c, in which b exports shop/web and c exports pay/db.
@Suite struct TrafficLossTests {
  var world = World(clusters: ["a", "b", "c", "d"])
  let members: [Value] = [
    ["cluster": "a", "namespaces": ["shop"]], ["cluster": "b", "namespaces": ["shop"]],
    ["cluster": "c", "namespaces": ["pay", "shop"]],
  ]

  init() throws {
    try world.apply(manifest([:]))
    try export("shop", "web", from: "b")
    try export("pay", "db", from: "c")
  }

  private func manifest(_ fields: [String: Value]) throws -> SliceManifest {
    let standard: [String: Value] = ["cidr": "10.11.0.0/16", "members": .list(members)]
    return try SliceManifest(document(.map(fields: standard.merging(fields) { $1 })))
  }

  private mutating func export(
    _ namespace: String, _ name: String, from cluster: String, health: EndpointHealth = .answering
  ) throws {
    let block = world.view.slices["blue"]?.member(cluster)?.block
    let address = try #require(block?.address(at: 40))
    let path = "slice/blue/export/\(cluster)/\(namespace)/\(name)"
    let export = ServiceExport(
      cluster: cluster, service: ServiceName(namespace: namespace, name: name),
      ports: [ServicePort(port: 80)])
    world.set(path, export.value, in: .slice("blue"))
    var endpoint = ServiceEndpoint(address: address)
    endpoint.health = health
    world.set(
      "\(path)/0", ExportShard(endpoints: [endpoint]).value, in: .slice("blue"))
  }

  private func loss(_ plan: SlicePlan) -> [String] {
    TrafficLoss.of(["blue"], by: plan.writes, in: world.table).flatMap(\.services).map { service in
      let ending = service.exporters.filter(\.ends).map(\.cluster).joined()
      return "\(service.name) ends in [\(ending)] for [\(service.clients.joined())]"
    }
  }

  private func loss(_ fields: [String: Value]) throws -> [String] {
    loss(try SlicePlan(applying: manifest(fields), to: world.table))
  }

  @Test func withoutMembersAllServicesEnd() throws {
    let all = ["pay/db ends in [c] for [abc]", "shop/web ends in [b] for [abc]"]
    #expect(try loss(["members": []]) == all)
    #expect(loss(try SlicePlan(deleting: "blue", from: world.table, force: true)) == all)
  }

  @Test func aMemberThatLeavesLosesTheServicesOfOthers() throws {
    let lost = try loss(["members": [members[0], members[2]]])
    #expect(lost == ["pay/db ends in [] for [b]", "shop/web ends in [b] for [abc]"])
  }

  @Test func aNamespaceTakesItsExportsAndItsClients() throws {
    let narrow: Value = ["cluster": "c", "namespaces": ["shop"]]
    let lost = try loss(["members": [members[0], members[1], narrow]])
    #expect(lost == ["pay/db ends in [c] for [abc]", "shop/web ends in [] for [c]"])
  }

  @Test func anotherBlockEndsConnections() throws {
    let used = world.view.slices["blue"]?.members.compactMap(\.blockIndex) ?? []
    let free = try #require((0..<16).first { !used.contains($0) })
    let moved: Value = ["cluster": "b", "namespaces": ["shop"], "block": .integer(Int64(free))]
    let lost = try loss(["members": [members[0], moved, members[2]]])
    #expect(lost == ["pay/db ends in [] for [b]", "shop/web ends in [] for [abc]"])
  }

  @Test func aLinkThatGoesCutsItsEnds() throws {
    let lost = try loss(["topology": ["mode": "Custom", "links": [["a", "b"], ["b", "c"]]]])
    #expect(lost == ["pay/db ends in [] for [a]"])
    #expect(try loss(["topology": ["mode": "HubAndSpoke", "hubs": ["a"]]]) == [])
  }

  @Test func exportRulesAndTrafficPoliciesCount() throws {
    let rules: Value = ["rules": [["services": ["pay/*"], "clusters": ["a"]]]]
    #expect(try loss(["exports": rules]) == ["pay/db ends in [c] for [abc]"])
    let policies: Value = ["policies": [["services": ["shop/web"], "order": ["local"]]]]
    #expect(try loss(["traffic": policies]) == ["shop/web ends in [] for [ac]"])
  }

  @Test mutating func aPolicyThatLeavesOnlyFailingEndpointsCounts() throws {
    let policies: Value = ["policies": [["services": ["shop/web"], "order": ["cluster/c"]]]]
    try export("shop", "web", from: "c")
    #expect(try loss(["traffic": policies]) == [])
    try export("shop", "web", from: "c", health: .failing)
    #expect(try loss(["traffic": policies]) == ["shop/web ends in [] for [ab]"])
    // They may still carry the traffic, so their loss counts too.
    try export("shop", "web", from: "b", health: .failing)
    let local: Value = ["policies": [["services": ["shop/web"], "order": ["local"]]]]
    #expect(try loss(["traffic": local]) == ["shop/web ends in [] for [a]"])
  }

  @Test mutating func theDefaultsOfInstallCountOnlyWhereADoorIsInUse() throws {
    try world.apply(manifest(["traffic": ["followReplicas": true, "frontDoor": true]]))
    let plan = try SlicePlan(applying: manifest([:]), to: world.table)
    #expect(TrafficLoss.of(["blue"], by: plan.writes, in: world.table).isEmpty)
    var export = try #require(world.view.slices["blue"]?.exports.first { $0.cluster == "b" })
    export.outside = .frontDoor
    world.set("slice/blue/export/b/shop/web", export.value, in: .slice("blue"))
    #expect(loss(plan) == ["shop/web ends in [] for [b]"])
  }

  @Test mutating func accessRulesCutWhatTheyStopAllowing() throws {
    let web: Value = ["name": "web", "from": ["cluster": "*"], "to": ["service": "shop/web"]]
    let db: Value = [
      "name": "db", "from": ["cluster": "a"], "to": ["service": "pay/*", "ports": [80]],
    ]
    #expect(try loss(["access": ["mode": "DryRun", "rules": []]]) == [])
    #expect(try loss(["access": ["rules": [web, db]]]) == ["pay/db ends in [] for [b]"])
    try world.apply(manifest(["access": ["rules": [web, db]]]))
    #expect(try loss(["access": ["rules": [web]]]) == ["pay/db ends in [] for [a]"])
    let all: Value = ["name": "all", "from": ["cluster": "*"], "to": ["service": "*"]]
    #expect(try loss(["access": ["rules": [all]]]) == [])
  }

  @Test func additionsLoseNothing() throws {
    let wide: Value = ["cluster": "a", "namespaces": ["*"]]
    let new: Value = ["cluster": "d", "namespaces": ["shop"]]
    let next = try manifest(["members": [wide, members[1], members[2], new], "dns": ["ttl": "4s"]])
    let plan = try SlicePlan(applying: next, to: world.table)
    #expect(plan.writes.count == 3)
    #expect(TrafficLoss.of(["blue"], by: plan.writes, in: world.table).isEmpty)
  }

  @Test func aPeerWithoutTheExportsStillSeesThatTrafficCanEnd() throws {
    var stranger = World()
    try stranger.apply(manifest([:]))
    let plan = try SlicePlan(applying: manifest(["members": []]), to: stranger.table)
    let losses = TrafficLoss.of(["blue"], by: plan.writes, in: stranger.table)
    #expect(losses.map(\.members) == [["a", "b", "c"]])
    #expect(losses.flatMap(\.services).isEmpty)
  }
}
