import Base
import Kubernetes
import Replication
import Slices
import Testing

@testable import Operator

@Suite struct IsolationTests {
  private func world(
    _ overlay: SliceOverlay = .service, isolated: Bool = true, ports: Value = []
  ) throws -> MCSWorld {
    var world = try MCSWorld(overlay: overlay)
    world.apply([
      RegisterWrite(
        path: "slice/blue/isolation",
        value: ["enabled": .bool(isolated), "allowedNamespaces": ["monitoring"], "ports": ports])
    ])
    for type in [ResourceType.networkPolicies, .slices] {
      world.objects["a"]?[type] = ObjectStore()
    }
    world.put(.slices, "", "blue", in: "a")
    return world
  }

  private func planner(_ world: MCSWorld, imports: [IPAddress] = []) -> NetworkPolicyPlanner {
    NetworkPolicyPlanner(
      view: world.view, objects: world.objects["a"] ?? ClusterObjects(), cluster: "a",
      namespaces: ["shop": "blue", "other": "green"],
      addresses: ["blue": [ServiceName(namespace: "shop", name: "db"): imports]])
  }

  private func rules(_ direction: String, _ planner: NetworkPolicyPlanner) -> [JSON] {
    planner.desired.first?.object.spec[direction]?.array ?? []
  }

  private func blocks(_ rule: JSON?) -> [String] {
    ((rule?["to"] ?? rule?["from"])?.array ?? []).compactMap { $0.at("ipBlock", "cidr")?.string }
  }

  private func said(_ planner: NetworkPolicyPlanner) -> [String] {
    planner.statements.map { "\($0.about.key.name) \($0.reason)" }
  }

  private func declare(
    _ cluster: String, pods: [String], nodes: [String] = [], in world: inout MCSWorld
  ) {
    let ranges = ClusterRanges(
      pods: pods.compactMap { IPPrefix($0) }, nodes: nodes.compactMap { IPPrefix($0) })
    let info = ClusterInfo(certificateAuthority: [1], peers: [], ranges: ranges)
    world.apply([RegisterWrite(path: "cluster/\(cluster)/info", value: info.value)])
  }

  @Test func onlyNamespacesOfAnIsolatedSliceGetAPolicy() throws {
    let planner = planner(try world(), imports: [try #require(IPAddress("10.96.0.7"))])
    #expect(planner.desired.map(\.id.key.description) == ["shop/starling-blue"])
    let ingress = rules("ingress", planner).first
    #expect(blocks(ingress) == ["10.11.0.0/16"])
    let terms = ingress?["from"]?.array?.first?.at("namespaceSelector", "matchExpressions")
    #expect(terms?.array?.first?["values"] == ["monitoring", "shop"])
    #expect(blocks(rules("egress", planner).first) == ["10.11.0.0/16", "10.96.0.7/32"])
    #expect(planner.statements.isEmpty)
    #expect(self.planner(try world(isolated: false)).desired.isEmpty)
  }

  @Test(arguments: [
    ("openshift-dns", JSON.string("dns"), JSON.integer(5353)), ("kube-system", 8053, 8053),
  ])
  func dnsPassesOnTheNodeAndAtItsPodsPort(namespace: String, target: JSON, port: JSON) throws {
    var world = try world(ports: [8080])
    let spec: JSON = ["ports": [["port": 53, "protocol": "UDP", "targetPort": target]]]
    for home in [namespace, "tenant"] { world.put(.services, home, "dns", ["spec": spec], in: "a") }
    let egress = rules("egress", planner(world))
    try #require(egress.count == 3)
    #expect(egress[1]["to"] == nil && egress[1]["ports"]?.array?.first?["port"] == 53)
    #expect(egress[2]["ports"]?.array?.first?["port"] == port)
    let labels = egress[2]["to"]?.array?.first?.at("namespaceSelector", "matchLabels")
    #expect(labels?["kubernetes.io/metadata.name"]?.string == namespace)
  }

  @Test func withoutAnOverlayMembersPassButOpenNothingLocal() throws {
    var world = try world(.none)
    declare("a", pods: ["10.1.0.0/16"], in: &world)
    #expect(said(planner(world)) == ["blue MemberIsolated"])
    declare("b", pods: ["10.2.0.0/16"], nodes: ["192.168.2.0/24"], in: &world)
    func admitted(_ direction: String) -> [String] {
      blocks(rules(direction, planner(world)).first).filter { $0 != "10.11.0.0/16" }
    }
    #expect(admitted("ingress") == ["10.2.0.0/16", "192.168.2.0/24"])
    #expect(admitted("egress") == admitted("ingress") && said(planner(world)).isEmpty)
    declare("b", pods: ["10.0.0.0/14"], nodes: ["128.0.0.0/1", "169.254.0.0/16"], in: &world)
    #expect(admitted("egress") == ["10.0.0.0/16", "10.2.0.0/15"])
    #expect(said(planner(world)) == ["blue MemberIsolated"])
  }

  @Test func theServicesPortInPlaceOfThePodsIsReported() throws {
    var world = try world(ports: [80])
    world.export("named", in: "a")
    world.export("shut", in: "a", ports: [["port": 90]])
    world.export("fine", in: "a", ports: [["name": "a", "port": 80], ["name": "b", "port": 90]])
    world.service(
      "local", in: "a", ports: [["port": 80, "targetPort": 8080]], spec: ["selector": ["a": "b"]])
    _ = world.pass("a")
    #expect(said(planner(world)) == ["local", "named", "shut"].map { "\($0) PortIsolated" })
    #expect(planner(world).statements.first?.note.contains("8080/TCP") == true)
  }

  @Test func aCallMayLeaveForTheServicePortOfAnAllowedPort() throws {
    var world = try world(ports: [8080])
    world.export(
      "web", in: "b", ports: [["name": "http", "port": 80], ["name": "b", "port": 90]])
    _ = world.pass("b")
    let rule = rules("egress", planner(world)).last
    #expect(rule?["ports"]?.array?.compactMap { $0["port"]?.integer } == [80])
    #expect(blocks(rule) == ["10.11.0.0/16"] && rule?["to"]?.array?.count == 1)
  }

  @Test(arguments: [512, 513, 2_000]) func everyImportPassesInABoundedPolicy(count: UInt32) throws {
    let range = try #require(IPPrefix("10.96.0.0/12"))
    let imports = (0..<count).map { IPAddress(v4: 0x0a60_0000 + $0 * 499) }
    let planner = planner(try world(), imports: imports)
    let listed = blocks(rules("egress", planner).first).dropFirst().compactMap { IPPrefix($0) }
    #expect(listed.count <= 512 && listed.allSatisfy { range.contains($0) })
    #expect(imports.allSatisfy { address in listed.contains { $0.contains(address) } })
    #expect(listed.allSatisfy { $0.length == 32 } == (count == 512))
    #expect(said(planner) == (count == 512 ? [] : ["blue IsolationInexact"]))
  }

  @Test func theAddressOfAnOrdinaryNamePasses() throws {
    var world = try world()
    world.service("db", in: "a", spec: ["clusterIPs": ["10.96.0.9", "fd00::9"]])
    #expect(
      blocks(rules("egress", planner(world)).first).suffix(2) == ["10.96.0.9/32", "fd00::9/128"])
  }

  @Test func policiesThatWidenOrAreWidenedAreReported() throws {
    var world = try world()
    func put(
      _ name: String, _ spec: JSON, in namespace: String = "shop", _ notes: [String: String] = [:]
    ) {
      world.put(.networkPolicies, namespace, name, annotations: notes, ["spec": spec], in: "a")
    }
    put("all", ["ingress": [.empty]])
    put("world", ["egress": [["to": [["ipBlock": ["cidr": "0.0.0.0/0"]]]]]])
    put("everywhere", ["ingress": [["from": [["namespaceSelector": .empty]]]]])
    put("one", ["ingress": [["from": [["podSelector": .empty]]]]])
    put("web", ["ingress": [["ports": [["port": 80]]]]])
    put("starling-blue", .empty)
    put("elsewhere", ["ingress": [.empty]], in: "other")
    put("accepted", .empty, ["starling.dev/widening": "accepted"])
    #expect(
      said(planner(world)) == [
        "all IsolationWidened", "everywhere IsolationWidened", "one PolicyWidened",
        "starling-blue IsolationWidened", "web PolicyWidened", "world IsolationWidened",
      ])
    put("deny", ["policyTypes": ["Egress"]])
    for name in ["shop", "ingress"] {
      let peer: JSON = [
        "namespaceSelector": ["matchLabels": ["kubernetes.io/metadata.name": .string(name)]]
      ]
      put("from-\(name)", ["policyTypes": ["Ingress"], "ingress": [["from": [peer]]]])
    }
    let warned = planner(world).statements.filter { $0.reason == "PolicyWidened" && $0.isWarning }
    #expect(warned.map(\.about.key.name) == ["deny", "from-shop", "one"])
  }

  @Test(arguments: [SliceOverlay.service, .pod, .none])
  func withoutIsolationOnlyTheSecondLinkWidensAPolicy(overlay: SliceOverlay) throws {
    var world = try world(overlay, isolated: false)
    world.put(.networkPolicies, "shop", "deny", in: "a")
    #expect(said(planner(world)) == (overlay == .pod ? ["deny PolicyWidened"] : []))
  }
}
