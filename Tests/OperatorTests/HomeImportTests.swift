import Base
import Controller
import Kubernetes
import Naming
import Operator
import Replication
import Slices
import Testing

/// Cluster `b` exports `shop/web` at port 80 with the target port 8080. Cluster `a` has only the namespace `other`.
@Suite struct HomeImportTests {
  private static let types: Set<ResourceType> = [
    .nodeNetworks, .services, .endpointSlices, .serviceImports,
  ]
  private static let gateway = "starling-gateway-0"
  private static let export = "slice/bench/export/b/shop/web"

  private func world(
    overlay: SliceOverlay = .service, usesGatewayPath: Bool = false, ordinaryNames: Bool = true
  ) throws -> NodeWorld {
    var world = try NodeWorld("a", overlay: overlay)
    world.peer = OperatorPeer("a", usesGatewayPath: usesGatewayPath)
    world.objects[.deployments] = ObjectStore()
    world.remove(.namespaces, "", "shop")
    world.node("node0", "192.0.2.1")
    world.gateway(0, "10.100.9.1")
    world.put(
      .deployments, NodeWorld.namespace, Self.gateway,
      labels: [ObjectNames.component: ObjectNames.gatewayComponent],
      ["status": ["readyReplicas": 1]])
    var ranges = ClusterRanges()
    ranges.pods = overlay == .none ? [try #require(IPPrefix("10.200.0.0/24"))] : []
    let export = ServiceExport(
      cluster: "b", service: ServiceName(namespace: "shop", name: "web"),
      ports: [ServicePort(port: 80, targetPort: 8080)])
    let address = overlay == .none ? "10.200.0.50" : "10.11.32.50"
    let endpoint = ServiceEndpoint(address: try #require(IPAddress(address)))
    world.apply([
      RegisterWrite(
        path: "cluster/b/info",
        value: ClusterInfo(certificateAuthority: [1], peers: [], ranges: ranges).value),
      RegisterWrite(
        path: SlicePath.member(slice: "bench", cluster: "a").text,
        value: ["namespaces": ["other", "shop"], "block": 1]),
      RegisterWrite(
        path: SlicePath.section("bench", .dns).text,
        value: ["ordinaryNames": .bool(ordinaryNames), "keepLast": true]),
      RegisterWrite(scope: .slice("bench"), path: Self.export, value: export.value),
      RegisterWrite(
        scope: .slice("bench"), path: Self.export + "/0",
        value: ExportShard(endpoints: [endpoint]).value),
    ])
    try settle(&world)
    return world
  }

  private func settle(_ world: inout NodeWorld) throws {
    for _ in 0..<6 {
      try world.settle(Self.types)
      world.acknowledge(Self.gateway)
    }
  }

  private func addresses(_ world: NodeWorld) throws -> [String] {
    let name = try #require(DomainName("web.shop.svc.slice.local"))
    let query = DNSMessage(id: 1, questions: [.init(name: name, type: RecordType.a)], edns: nil)
    let reply = Resolver(try #require(world.last.names))
      .answer(query.encoded(), from: IPAddress(v4: 1), over: .tcp)
    return try DNSMessage(reply).answers.compactMap {
      if case .address(let address) = $0.data { "\(address)" } else { nil }
    }
  }

  /// The endpoints of the Services in the peer's namespace.
  private func proxied(_ world: NodeWorld) -> [String] {
    world.objects.all(.endpointSlices).filter {
      $0.namespace == NodeWorld.namespace && $0.labels["kubernetes.io/service-name"] != nil
    }.flatMap {
      let port = $0.json["ports"]?.array?.first?["port"]?.integer ?? 0
      return K8s.EndpointSlice($0).endpoints.compactMap(\.address).map { "\($0):\(port)" }
    }
  }

  private func services(_ world: NodeWorld) -> Set<String> {
    Set(world.objects.all(.services).map(\.namespace))
  }

  @Test func withNodeAgentsClientsCallTheEndpoints() throws {
    let world = try world()
    #expect(try addresses(world) == ["10.11.32.50"])
    #expect(services(world).isEmpty)
  }

  @Test func withoutNodeAgentsAClusterIPLeadsToTheGateways() throws {
    let world = try world(usesGatewayPath: true)
    #expect(try addresses(world) == ["10.96.1.1"])
    let entry = try #require(world.slice(on: Self.gateway)["imports"]?.array?.first)
    #expect(entry["targets"] == ["10.11.32.50:8080"])
    #expect(proxied(world) == ["10.100.9.1:\(entry["port"]?.integer ?? 0)"])
  }

  @Test func withoutAnOverlayAClusterIPTranslatesThePort() throws {
    let world = try world(overlay: .none)
    #expect(try addresses(world) == ["10.96.1.1"])
    #expect(proxied(world) == ["10.200.0.50:8080"])
  }

  @Test func aSliceWithoutOrdinaryNamesGetsNoObjects() throws {
    #expect(services(try world(usesGatewayPath: true, ordinaryNames: false)).isEmpty)
  }

  @Test(arguments: ["namespace", "export", "membership"])
  func theObjectsGoWithTheirCause(_ change: String) throws {
    var world = try world(usesGatewayPath: true)
    #expect(services(world) == [NodeWorld.namespace])
    switch change {
    case "namespace": world.put(.namespaces, "", "shop")
    case "export":
      world.apply([RegisterWrite(scope: .slice("bench"), path: Self.export, value: nil)])
    default: world.remove(.namespaces, "", "other")
    }
    try settle(&world)
    #expect(services(world) == (change == "namespace" ? ["shop"] : []))
    #expect(proxied(world).isEmpty)
  }
}
