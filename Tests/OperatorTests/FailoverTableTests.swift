import Base
import Kubernetes
import NodeObjects
import Nodes
import Replication
import Slices
import Testing

@testable import Operator

/// The entries with which nodes act by themselves, and the limits of those.
@Suite struct FailoverTableTests {
  private func fallbacks(
    _ exports: [ServiceExport], _ slice: SliceView, reachable: Set<String>, isDiverted: Bool = false
  ) throws -> [NodeFallback] {
    let service = try #require(ServiceImport(merging: exports))
    var inputs = ServiceInputs(ServiceIndex())
    inputs.follow([slice.name: Reachability(local: "a", reachable: reachable)], ClustersetView())
    let reader = ServiceReader(
      service.service, .init(cluster: "a", consent: .all), inputs, ClusterObjects(),
      ClustersetView(), now: WallTime(milliseconds: 0))
    return RoutePlanner(service, in: slice, reader, own: []).routes(borrower: nil).fallbacks(
      isDiverted: isDiverted)
  }

  private func tiers(order: [TrafficPolicy.Place], reachable: Set<String> = ["b", "c"]) throws
    -> [String]
  {
    let names = ["a", "b", "c"]
    let exports = names.enumerated().map { number, cluster in
      ServiceExport(
        cluster: cluster, service: ServiceName(namespace: "shop", name: "web"),
        ports: [ServicePort(port: 80)],
        endpoints: [ServiceEndpoint(address: IPAddress(v4: UInt32(number)))])
    }
    var slice = SliceView(name: "blue")
    slice.traffic.policies = [TrafficPolicy(services: ["*"], order: order)]
    let fallbacks = try fallbacks(exports, slice, reachable: reachable)
    return fallbacks.flatMap(\.tiers).map { $0.map { names[Int($0.address.bytes[3])] }.joined() }
  }

  @Test func theTiersFollowThePolicyAsFarAsTheOwnCluster() throws {
    #expect(try tiers(order: [.cluster("c"), .cluster("b"), .local]) == ["c", "b", "a"])
    #expect(try tiers(order: [.cluster("c"), .local, .rest]) == ["c", "a"])
    #expect(try tiers(order: [.remote]) == ["bc"])
    #expect(try tiers(order: [.local, .rest]) == [])
  }

  @Test func aFallbackOutlastsTheLossOfItsCluster() throws {
    #expect(try tiers(order: [.cluster("c"), .local], reachable: ["b"]) == ["a"])
  }

  /// `b` exports `http:80`, and `c` exports 8080. Without a name of its own, the cluster has a stand-in.
  @Test(
    arguments: [
      (nil, "http", true), ("http", "http", true), ("web", "web", true), ("", "http", false),
      ("http", "web", false),
    ] as [(String?, String, Bool)])
  func aPortThatMatchesByNameFailsOver(own: String?, nameInC: String, failsOver: Bool) throws {
    let kind = RouteWorld.Kind(
      name: "web", spec: own.map { ["ports": [["name": .string($0), "port": 80]]] },
      annotations: [ObjectNames.span: "true"], ports: [ServicePort(name: "http", port: 80)],
      portsOfC: [ServicePort(name: nameInC, port: 8080)], isExported: false)
    var world = try RouteWorld(.agents, [kind])
    world.setPods(.none, of: 0)
    try world.settle(for: 20)
    let plan = try #require(try world.plans["node without b"])
    let silent = TransportEndpoint(try #require(IPEndpoint("10.11.33.1:80")), .tcp)
    #expect(
      plan.failover.targets(for: silent)?.map(\.description)
        == (failsOver ? ["10.11.49.1:8080"] : nil))
  }

  @Test func theImportKeepsItsFallbackWhileAnOwnPortOfThatNameServesLocally() throws {
    let kind = RouteWorld.Kind(
      name: "web", spec: ["ports": [["name": "http", "port": 8080]]], isExported: false)
    var world = try RouteWorld(.agents, [kind])
    world.world.put(.serviceExports, "shop", "web")
    try world.settle(for: 20)
    let imported = try #require(
      ClustersetView(world.world.registers).slices["bench"]?.services.first)
    #expect(imported.ports.map(\.port) == [80] && imported.clusters == ["a", "b", "c"])
    let plan = try #require(try world.plans["node without b"])
    let silent = TransportEndpoint(try #require(IPEndpoint("10.11.33.1:8080")), .tcp)
    #expect(plan.failover.targets(for: silent)?.map(\.description) == ["10.11.49.1:8080"])
  }

  @Test func nodesMayProbeUnlessThePolicyKnowsBetter() throws {
    func probed(isDiverted: Bool = true, _ change: (inout ServiceExport, inout SliceView) -> Void)
      throws -> [Bool]
    {
      var export = ServiceExport(
        cluster: "b", service: ServiceName(namespace: "shop", name: "web"),
        ports: [ServicePort(port: 80)], endpoints: [ServiceEndpoint(address: IPAddress(v4: 1))])
      var slice = SliceView(name: "blue")
      export.answeredPorts = [80]
      change(&export, &slice)
      return try fallbacks([export], slice, reachable: ["b"], isDiverted: isDiverted).map(
        \.isProbed)
    }
    #expect(try probed { _, _ in } == [true])
    #expect(try probed(isDiverted: false) { _, _ in } == [])
    #expect(try probed { _, slice in slice.traffic.skipsProbes = ["shop/*"] } == [false])
    let passive = TrafficPolicy(services: ["shop/web"], order: [.cluster("b"), .cluster("a")])
    #expect(try probed { _, slice in slice.traffic.policies = [passive] } == [false])
    #expect(try probed { export, _ in export.answeredPorts = [] } == [false])
    #expect(try probed { export, _ in export.endpoints[0].health = .failing } == [false])
  }

  @Test func closedDoorsWithoutRoomAreReportedAndGetRoomLater() throws {
    var world = try NodeWorld()
    world.put(.namespaces, "", "shop", labels: [ObjectNames.slice: "bench"])
    world.put(.slices, "", "bench")
    world.node("node0", "192.168.0.1")
    world.gateway(0, "10.99.0.1")
    world.apply([RegisterWrite(path: "slice/bench/dns", value: ["ordinaryNames": true])])
    let ports = (1...25).map { ServicePort(name: "p\($0)", port: $0) }
    let listed = ports.map {
      JSON.object(["name": .string($0.name), "port": .integer(Int64($0.port))])
    }
    for (number, name) in ["one", "three", "two"].enumerated() {
      world.put(
        .services, "shop", name,
        ["spec": ["ports": .array(listed), "clusterIP": .string("10.96.0.\(number + 1)")]])
      world.put(.serviceExports, "shop", name)
      let export = ServiceExport(
        cluster: "b", service: ServiceName(namespace: "shop", name: name), ports: ports)
      let endpoints = (0..<32).map {
        ServiceEndpoint(address: IPAddress(v4: 0x0a0b_2020 + UInt32(32 * number + $0)))
      }
      let path = "slice/bench/export/b/shop/\(name)"
      world.apply([
        RegisterWrite(scope: .slice("bench"), path: path, value: export.value),
        RegisterWrite(
          scope: .slice("bench"), path: path + "/0", value: ExportShard(endpoints: endpoints).value),
      ])
    }
    func settled() throws -> (doors: [String], notes: [String]) {
      for _ in 0..<4 { try world.settle([.nodeNetworks, .serviceImports], after: .seconds(3)) }
      let doors = try world.document(of: .node("node0"))?.slices.flatMap(\.doors) ?? []
      let notes = world.peer.core.warnings.filter { $0.reason == "DataPathLimited" }
      return (doors.map(\.service.name).sorted(), notes.map(\.note))
    }
    let full = try settled()
    #expect(full.doors == ["one", "three"] && full.notes.contains { $0.contains("shop/two") })
    world.remove(.serviceExports, "shop", "one")
    let later = try settled()
    #expect(later.doors == ["three", "two"] && later.notes.isEmpty)
  }

  @Test func aNodeThatProbesAllItMayIsReported() throws {
    var world = try NodeWorld()
    world.put(.slices, "", "bench")
    world.node("node0", "192.168.0.1")
    world.gateway(0, "10.99.0.1")
    for _ in 0..<2 { try world.settle() }
    for count in [ProbeResults.limit, 1] {
      let names = (0..<count).map { IPEndpoint(IPAddress(v4: 0x0a0b_1000 + UInt32($0)), port: 80) }
      let results = ProbeResults(Dictionary(uniqueKeysWithValues: names.map { ($0, .answered) }))
      var status = NodeAcknowledgement(generation: world.network(of: "node0")?.generation)
      status.probes = results.json
      world.setStatus(status.patch, of: "node0")
      try world.settle()
      let isReported = world.peer.core.warnings.contains { $0.note.hasPrefix("node0 probes 2048") }
      #expect(isReported == (count > 1))
    }
  }
}
