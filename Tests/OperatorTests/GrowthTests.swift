import Base
import Kubernetes
import Operator
import Planning
import Replication
import Slices
import Testing

/// Returns the paths of the stored properties that still mention a text, however deep in a value.
private func mentions(of text: String, in value: Any, at path: String = "") -> Set<String> {
  if let string = value as? String { return string.contains(text) ? [path] : [] }
  return Mirror(reflecting: value).children.reduce(into: []) { found, child in
    found.formUnion(
      mentions(of: text, in: child.value, at: path + (child.label.map { ".\($0)" } ?? "")))
  }
}

/// The controller and the operator forget everything about services, Pods, nodes and slices that are gone.
@Suite struct GrowthTests {
  private var world: NodeWorld

  init() throws {
    world = try NodeWorld()
    world.objects[.deployments] = ObjectStore()
    world.node("node0", "192.0.2.1")
  }

  private mutating func settle(after duration: Duration = .seconds(1)) throws {
    for _ in 0..<4 {
      try world.settle(
        [.nodeNetworks, .services, .endpointSlices, .serviceImports, .serviceExports],
        after: duration)
      for node in world.networks.keys { world.acknowledge(node) }
    }
  }

  /// A local service on a node of its own, a remote service, and a slice: all are named `passing`.
  private mutating func add() throws -> [RegisterWrite] {
    world.node("passing", "192.0.2.2")
    world.pod("passing", "10.100.1.2", on: "passing")
    world.export("passing", "10.100.1.2", on: "passing", pod: "passing")
    let export = ServiceExport(
      cluster: "b", service: ServiceName(namespace: "shop", name: "passing-remote"),
      type: .clusterSetIP, ports: [ServicePort(name: "http", port: 80)])
    let shard = ExportShard(endpoints: [
      ServiceEndpoint(address: try #require(IPAddress("10.11.32.20")))
    ])
    let path = "slice/bench/export/b/shop/passing-remote"
    let slice = SliceManifest(
      name: "passing", network: SliceNetwork(cidr: IPPrefix("10.12.0.0/16"), maxClusters: 16),
      members: ["a", "b"].map { SliceMember(cluster: $0, namespaces: ["other"]) })
    let writes =
      try SlicePlan(applying: slice, to: world.registers).writes + [
        RegisterWrite(scope: .slice("bench"), path: path, value: export.value),
        RegisterWrite(scope: .slice("bench"), path: path + "/0", value: shard.value),
      ]
    world.apply(writes)
    return writes
  }

  @Test(arguments: [false, true]) mutating func nothingRemainsOfWhatIsGone(usesGatewayPath: Bool)
    throws
  {
    world.peer = OperatorPeer("a", usesGatewayPath: usesGatewayPath)
    world.gateway(0, "10.100.9.1")
    try settle()
    let writes = try add()
    try settle()
    #expect(!mentions(of: "passing", in: world.peer).isEmpty)
    world.apply(writes.map { RegisterWrite(scope: $0.scope, path: $0.path, value: nil) })
    for type in [ResourceType.serviceExports, .services, .pods] {
      world.remove(type, "shop", "passing")
    }
    world.remove(.endpointSlices, "shop", "passing-x")
    world.remove(.nodes, "", "passing")
    try settle()
    try settle(after: .seconds(3_600))
    #expect(mentions(of: "passing", in: world.objects) == [])
    #expect(mentions(of: "passing", in: world.peer).sorted() == [])
  }
}
