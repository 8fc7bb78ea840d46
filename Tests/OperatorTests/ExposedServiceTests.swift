import Base
import Kubernetes
import Netlink
import NodeObjects
import Nodes
import Operator
import Rulesets
import Slices
import Testing

/// A load balancer is not told that the cluster serves clients that it refuses, and refused calls are counted.
@Suite struct ExposedServiceTests {
  private static let newcomer = IPAddress(v4: 0x0a64_0004)

  private func world(_ platform: RouteWorld.Platform = .agents, type: JSON = "LoadBalancer") throws
    -> RouteWorld
  {
    try RouteWorld(platform, [.init(name: "web", spec: ["type": type])])
  }

  private func warnings(_ world: RouteWorld) -> [String] {
    world.world.peer.core.warnings.map(\.reason).filter { $0.hasPrefix("OutsideClients") }
  }

  private func listed(_ world: RouteWorld) -> Int {
    world.endpointSlices.flatMap(\.endpoints).count { $0.isReady || $0.isDraining }
  }

  private func emptyPorts(_ world: RouteWorld) throws -> [SliceBorder.EmptyPort] {
    try #require(try world.plans["node"]).borders.flatMap(\.emptyPorts)
  }

  @Test func onlyTheSlicesPodsFailOver() throws {
    var world = try world()
    #expect(warnings(world) == [])
    world.setPods(.none, of: 0)
    for seconds in [0, 60] {
      try world.settle(for: seconds)
      #expect(listed(world) == 0)
      #expect(try world.arrivals().keys.sorted() == ["b", "c"])
      #expect(try world.arrivals(hasAgent: false).keys.sorted() == ["b", "c"])
      #expect(try world.arrivals(from: Self.newcomer) == [:])
    }
    #expect(warnings(world) == ["OutsideClientsUnserved"])
    #expect(try emptyPorts(world) == [])

    world.world.pod("starting", "", on: "node0")
    try world.settle()
    #expect(try world.arrivals(from: Self.newcomer) == [RouteWorld.waits: 1])
  }

  @Test func aNewPodGetsTheClientsWithoutAPeer() throws {
    var world = try world()
    world.setPods(.none, of: 0)
    try world.settle(for: 60)
    world.export(0, from: "b", count: 3)
    try world.settle()
    world.setPods(.ready, of: 0)
    #expect(try world.arrivals() == ["a": 1])
  }

  @Test func nodesLookForFlowsToPodsThatHaveGone() throws {
    let port = ServicePort(name: "main", port: 80, transport: .udp)
    var world = try RouteWorld(
      .agents, [.init(name: "web", spec: ["type": "NodePort"], ports: [port])])
    func sweeps(after change: (inout RouteWorld) -> Void) throws -> Bool {
      let old = try #require(try world.plans["node"]).flowTargets
      change(&world)
      try world.settle()
      return try #require(try world.plans["node"]).flowTargets.families(after: old) == [.v4]
    }
    #expect(try sweeps { $0.setPods(.none, of: 0) })
    #expect(try !sweeps { $0.export(0, from: "b", count: 3) })
    #expect(try sweeps { $0.export(0, from: "b", count: 1) })
  }

  @Test func theCallersKeepTryingSilentClusters() throws {
    var world = try world()
    world.setPods(.none, of: 0)
    try world.settle(for: 60)
    #expect(try world.arrivals(answering: []).keys.sorted() == ["b", "c"])
  }

  @Test func aKernelWithoutRandomNumbersFailsOverToo() throws {
    var world = try world()
    world.setPods(.none, of: 0)
    try world.settle()
    let table = try #require(try world.plans["node"]).diversionBlocks.table(
      DiversionLease(now: world.world.now))
    let terms = table.chains.flatMap(\.rules).joined().map { "\($0)" }
    #expect(terms.count { $0.hasPrefix("target") } == 1)
    #expect(!terms.contains { $0.hasPrefix("chance") || $0.hasPrefix("during") })
    #expect(table.chains.contains { $0.name == "pods-after-proxy" })
  }

  @Test(arguments: [TransportProtocol.tcp, .udp])
  func theDiversionOutlastsTheProxysNextPass(transport: TransportProtocol) throws {
    let port = ServicePort(name: "main", port: 80, transport: transport)
    var world = try RouteWorld(
      .agents, [.init(name: "web", spec: ["type": "NodePort"], ports: [port])])
    func targets() throws -> Int {
      let document = try #require(try world.world.document(of: .node("node0")))
      return document.slices[0].diversions.filter { $0.isAfterProxy || $0.permille == 1_000 }
        .flatMap(\.targets).count
    }
    world.setPods(.none, of: 0)
    try world.settle(for: 60)
    #expect(world.endpointSlices.flatMap(\.endpoints).isEmpty)
    world.setPods(.ready, of: 0)
    try world.settle()
    #expect(try targets() == 3)
    try world.settle(for: 60)
    #expect(try targets() == 0)
  }

  @Test(arguments: [
    RouteWorld.Platform.cilium, .gateways, .istio, .olderAgents, .unlabelled, .withoutKubeProxy,
  ])
  func otherClustersWarnBeforehand(platform: RouteWorld.Platform) throws {
    var world = try world(platform)
    #expect(warnings(world) == ["OutsideClientsAtRisk"])
    world.setPods(.none, of: 0)
    try world.settle(for: 20)
    #expect(listed(world) > 0)
    #expect(warnings(world) == ["OutsideClientsUnserved"])
  }

  @Test(arguments: ["ClusterIP", "LoadBalancer"] as [JSON])
  func nodesCountCallsToBothNamesWhileNoClusterHasAnEndpoint(type: JSON) throws {
    var world = try world(type: type)
    #expect(try emptyPorts(world) == [])
    world.setPods(.none, of: 0)
    for cluster in ["b", "c"] { world.export(0, from: cluster, count: 0) }
    try world.settle(for: 20)
    let services = world.world.objects.list(K8s.Service.self).filter { $0.namespace == "shop" }
    let ports = try emptyPorts(world)
    #expect(services.count == 2)
    #expect(ports.map(\.clusterIP.address).sorted() == services.flatMap(\.clusterIPs).sorted())
    #expect(ports.allSatisfy { "\($0.service)" == "shop/web" && !$0.isDropped })
    #expect(try world.plans["node"]?.diversionRules.isEmpty == true)
    world.export(0, from: "b")
    try world.settle(for: 20)
    #expect(try emptyPorts(world) == [])
  }
}
