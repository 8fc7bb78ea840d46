import Base
import Controller
import Kubernetes
import NodeObjects
import Nodes
import Operator
import Replication
import Slices
import Testing

/// Cluster `a` has no node agents, and imports the service `web` of cluster `b`.
@Suite struct GatewayPathTests {
  private var world: NodeWorld
  private var remote: NodeWorld
  private static let types: Set<ResourceType> = [
    .nodeNetworks, .services, .endpointSlices, .serviceImports,
  ]
  private static let names = ["starling-gateway-0", "starling-gateway-1"]

  init() throws {
    (world, remote) = (try NodeWorld("a"), try NodeWorld("b"))
    world.peer = OperatorPeer("a", usesGatewayPath: true)
    world.objects[.deployments] = ObjectStore()
    for number in 0..<2 {
      world.node("node\(number)", "192.0.2.\(number + 1)")
      world.pod("client\(number)", "10.100.\(number).2", on: "node\(number)")
      world.gateway(number, "10.100.9.\(number + 1)")
      setReady(number, true)
    }
    world.pod("stranger", "10.100.0.3", on: "node0", in: "other")
    remote.node("node0", "192.0.2.1")
    remote.pod("web", "10.100.0.2", on: "node0")
    remote.export("web", "10.100.0.2", on: "node0")
    try settle()
  }

  private mutating func setReady(_ replica: Int, _ isReady: Bool) {
    world.put(
      .deployments, NodeWorld.namespace, Self.names[replica],
      labels: [ObjectNames.component: ObjectNames.gatewayComponent],
      ["status": ["readyReplicas": isReady ? 1 : 0]])
  }

  /// - Parameter slow: a gateway whose agent confirms nothing.
  private mutating func settle(slow: Int? = nil) throws {
    for _ in 0..<6 {
      try remote.settle()
      world.apply(remote.last.writes)
      try world.settle(Self.types)
      for (replica, name) in Self.names.enumerated() where replica != slow {
        world.acknowledge(name)
      }
    }
  }

  private func document(_ replica: Int = 0) throws -> NodeDocument {
    let address = try #require(IPAddress("10.100.9.\(replica + 1)"))
    return try #require(try world.document(of: .gateway(address)))
  }

  /// The endpoints that kube-proxy has for imports.
  private var proxied: Set<String> {
    Set(
      world.objects.all(.endpointSlices).filter(ObjectDiffer.isOurs).flatMap { object in
        let port = object.json["ports"]?.array?.first?["port"]?.integer ?? 0
        return (object.json["endpoints"]?.array ?? []).map {
          "\($0["addresses"]?.array?.first?.string ?? ""):\(port)"
        }
      })
  }

  @Test mutating func aStandInLeadsToTheGateways() throws {
    let gateways = proxied
    let path = SlicePath.section("bench", .dns).text
    world.apply([RegisterWrite(path: path, value: ["ordinaryNames": true])])
    try settle()
    let borrowed = world.objects.all(.endpointSlices).filter {
      $0.labels[ObjectNames.serviceName] == "web"
    }
    #expect(borrowed.map { K8s.EndpointSlice($0).endpoints.count(where: \.isReady) } == [2])
    #expect(proxied == gateways)
  }

  @Test mutating func theRemovalOfAnEndpointIsWrittenFirst() throws {
    remote.pod("next", "10.100.0.3", on: "node0")
    remote.export("web", "10.100.0.3", on: "node0")
    try remote.settle()
    world.apply(remote.last.writes)
    world.objects[.networkPolicies] = ObjectStore()
    world.apply([RegisterWrite(path: "slice/bench/isolation", value: ["enabled": true])])
    let types = world.plan([.nodeNetworks, .networkPolicies]).map(\.id.type)
    #expect(types == [.nodeNetworks, .nodeNetworks, .networkPolicies])
  }

  @Test mutating func ownPodsServeUntilTheGatewaysHaveThePort() throws {
    func prefer(_ affinity: String, slow: Int? = nil) throws -> Set<String> {
      var export = try #require(world.objects.all(.serviceExports).first)
      export.json["metadata"]?["annotations"] = .texts([ObjectNames.affinity: affinity])
      world.put(export, .serviceExports)
      for _ in 0..<2 {
        try world.settle(Self.types, after: .seconds(10))
        try settle(slow: slow)
      }
      let derived = ServiceName(namespace: "shop", name: "web").derivedName
      return Set(
        world.objects.all(.endpointSlices).filter { $0.labels[ObjectNames.serviceName] == derived }
          .flatMap { $0.json["endpoints"]?.array ?? [] }.compactMap {
            $0["addresses"]?.array?.first?.string
          })
    }
    world.export("web", "10.100.0.2", on: "node0")
    #expect(try prefer("local") == ["10.100.0.2"])
    #expect(try prefer("remote", slow: 1) == ["10.100.0.2"])
    #expect(try prefer("remote") == ["10.100.9.1", "10.100.9.2"])
  }

  @Test func eachGatewayHasAllMembersAndTheImportLeadsToBoth() throws {
    #expect(world.networks.keys.sorted() == Self.names)
    let target = try #require(remote.published(by: "b").first).address
    for replica in 0..<2 {
      let document = try document(replica)
      let slice = try #require(document.slices.first)
      let sibling = try #require(try self.document(1 - replica).slices.first).nodeAddress
      #expect(document.translates && slice.nodes.contains { $0.address == sibling })
      // Tunnels let no datagram through to a gateway's own address.
      let closed = (0..<2).map { AddressAllocator.gateway($0, in: slice.block) }
      #expect(slice.nodeAddress != sibling && !closed.contains(slice.nodeAddress))
      #expect(slice.sources.map(\.description) == ["10.100.0.2", "10.100.1.2"])
      let item = try #require(slice.imports?.first)
      #expect(item.targets == [IPEndpoint(target, port: 80)])
      #expect(proxied == ["10.100.9.1:\(item.port)", "10.100.9.2:\(item.port)"])
    }
  }

  @Test mutating func aPodInTheNodesNetworkIsKnownByItsBridgeUnlessAPodHasThatAddress() throws {
    let status: JSON = ["addresses": [["type": "InternalIP", "address": "192.0.2.2"]]]
    world.put(.nodes, "", "node1", ["spec": ["podCIDRs": ["10.100.1.0/24"]], "status": status])
    try settle()
    #expect(!world.texts("sources", on: Self.names[0]).contains("10.100.1.1"))
    world.pod("host", "192.0.2.2", on: "node1", isHost: true)
    try settle()
    #expect(world.texts("sources", on: Self.names[0]).contains("10.100.1.1"))
    world.pod("first", "10.100.1.1", on: "node1", in: "other")
    try settle()
    #expect(!world.texts("sources", on: Self.names[0]).contains("10.100.1.1"))
  }

  @Test mutating func aGatewayThatIsNotReadyGetsNoCalls() throws {
    setReady(1, false)
    try settle()
    #expect(proxied.count == 1 && proxied.allSatisfy { $0.hasPrefix("10.100.9.1:") })
    world.remove(.pods, NodeWorld.namespace, "gateway-1")
    try settle()
    #expect(Array(world.networks.keys) == [Self.names[0]])
  }

  @Test mutating func aGatewayKeepsItsCallsButConfirmsNoPortAfterARestoreOfEtcd() throws {
    let before = proxied
    world.setStatus(NodeAcknowledgement(generation: 1_000).patch, of: Self.names[1])
    remote.export("api", "10.100.0.2", on: "node0")
    try settle(slow: 1)
    #expect(proxied == before && before.count == 2)
    // The feed writes this until its agent has applied the current document.
    world.setStatus(NodeAcknowledgement(generation: 0).patch, of: Self.names[1])
    try settle(slow: 1)
    #expect(proxied == before)
    try settle()
    #expect(proxied.count == 4)
  }

  @Test mutating func aNewPortIsUsedOnceAllGatewaysHaveIt() throws {
    let before = proxied
    remote.export("api", "10.100.0.2", on: "node0")
    try settle(slow: 1)
    #expect(try document(1).slices.first?.imports?.count == 2)
    #expect(proxied == before)
    try settle()
    #expect(proxied.count == 4 && proxied.isSuperset(of: before))
  }

  @Test mutating func aNewLeaderKeepsAPortThatItWouldNotHaveChosen() throws {
    let old = try #require(try document().slices.first?.imports?.first).port
    let moved = old == 20_000 ? 20_001 : 20_000
    for name in Self.names {
      var network = try #require(world.network(of: name))
      var slice = world.slice(on: name)
      var entry = try #require(slice["imports"]?.array?.first)
      entry["port"] = .integer(Int64(moved))
      slice["imports"] = [entry]
      network.json["spec"]?["slices"] = [slice]
      world.put(network, .nodeNetworks)
    }
    world.peer = OperatorPeer("a", usesGatewayPath: true)
    try settle()
    #expect(proxied == ["10.100.9.1:\(moved)", "10.100.9.2:\(moved)"])
  }

  @Test mutating func aPortOutlivesItsImportForKubeProxy() throws {
    remote.remove(.serviceExports, "shop", "web")
    try settle()
    #expect(proxied.isEmpty)
    #expect(try document().slices.first?.imports?.count == 1)
    try world.settle(Self.types, after: .seconds(6))
    #expect(try document().slices.first?.imports?.isEmpty == true)
  }

  @Test mutating func anEndpointIsReadyOnceAllReadyGatewaysServeIt() throws {
    world.export("api", "10.100.1.2", on: "node1")
    try settle(slow: 1)
    #expect(try document(1).slices.first?.endpoints.map(\.target.description) == ["10.100.1.2"])
    #expect(world.published(by: "a").map(\.ready) == [false])
    setReady(1, false)
    try settle(slow: 1)
    #expect(world.published(by: "a").map(\.ready) == [true])
  }

  @Test mutating func aHeadlessImportSaysThatItCannotBeReached() throws {
    remote.put(
      .services, "shop", "web",
      ["spec": ["ports": [["name": "http", "port": 80]], "clusterIP": "None"]])
    try settle()
    let key = ObjectKey(namespace: "shop", name: "web")
    let status = try #require(world.objects[ObjectID(.serviceImports, key)]).status
    #expect(status["conditions"]?.array?.first?["reason"] == "HeadlessNotSupported")
    #expect(proxied.isEmpty && !world.last.local.routesSliceAddresses)
  }
}
