import Base
import Kubernetes
import NodeObjects
import Nodes
import Operator
import Rulesets
import Slices
import Testing

/// Connections go where the policy says, and the routes say where that is.
@Suite struct PolicyDeliveryTests {
  private static let web = ServiceName(namespace: "shop", name: "web")
  private static let outsider = IPAddress(v4: 0x0a64_0003)
  private static let newcomer = IPAddress(v4: 0x0a64_0004)
  private static let onlyB: Value = ["services": ["shop/web"], "order": ["cluster/b"]]

  private func world(
    _ platform: RouteWorld.Platform = .agents, _ kind: RouteWorld.Kind = .init(name: "web"),
    policy: Value? = nil
  ) throws -> RouteWorld {
    var world = try RouteWorld(platform, [kind])
    world.world.pod("visitor", "\(Self.outsider)", on: "node0", in: "other")
    world.setPolicy(policy)
    try world.settle(for: 20)
    return world
  }

  private func split(_ world: RouteWorld) throws -> TrafficSplit {
    try #require(world.world.peer.core.routes[Self.web]?.ordinary?.split)
  }

  private func warning(_ world: RouteWorld) -> String? {
    world.world.peer.core.warnings.first { $0.reason == "PolicyNotApplied" }?.note
  }

  private func obstacle(_ world: RouteWorld) -> PolicyObstacle? {
    ClustersetView(world.world.registers).slices["bench"]?.service(Self.web)?.export(of: "a")?
      .obstacle
  }

  // MARK: Weights

  @Test(arguments: [
    ([99, 1, 0], [2, 2, 1]), ([1, 99, 0], [2, 2, 1]), ([50, 50, 0], [1, 12, 1]),
    ([90, 9, 1], [1, 1, 12]),
    ([0, 999, 1], [3, 1, 1]), ([0, 97, 3], [0, 2, 2]),
  ])
  func weightsAreExact(weights: [Int], pods: [Int]) throws {
    let (clusters, total) = (["a", "b", "c"], Double(weights.reduce(0, +)))
    let fields = Dictionary(zip(clusters, weights.map { Value.integer(Int64($0)) })) { $1 }
    var world = try world(
      .agents, .init(name: "web", spec: pods[0] == 0 ? nil : [:]),
      policy: ["services": ["*"], "weights": .map(fields: fields)])
    world.setPods(.ready, of: 0, count: pods[0])
    for index in 1...2 { world.export(0, from: clusters[index], count: pods[index]) }
    // A smaller export counts as a loss for five minutes.
    try world.settle(for: 400)
    let (arrivals, split) = (try world.arrivals(), try split(world))
    for (cluster, weight) in zip(clusters, weights) {
      #expect(
        abs(arrivals[cluster, default: 0] - Double(weight) / total) < 0.002,
        "\(cluster): \(arrivals)")
      #expect(abs(split[cluster] - Double(weight) / total) < 0.002, "\(split.summary)")
    }
    #expect(warning(world) == nil)
  }

  @Test func gatewaysGetTheWeightsOfOtherClusters() throws {
    let world = try world(
      .gateways, .init(name: "web", spec: nil),
      policy: ["services": ["*"], "weights": ["b": 99, "c": 1]])
    let rules = try #require(try world.plans["gateway"]).rules.script
    #expect(rules.contains("numgen random mod 1000 < 990 dnat"), "\(rules)")
    #expect(try split(world).summary == ["b 99% (weight 99)", "c 1% (weight 1)"])
  }

  // MARK: An order without the own cluster

  @Test func theSlicesPodsNeverGetTheOwnPods() throws {
    var world = try world(policy: Self.onlyB)
    let waits = [RouteWorld.waits: 1.0]
    func clusters(_ arrivals: [String: Double]) -> Set<String> { Set(arrivals.keys) }
    #expect(clusters(try world.arrivals()) == ["b"])
    #expect(clusters(try world.arrivals(hasAgent: false)) == ["b"])
    #expect(clusters(try world.arrivals(stranded: ["bench"])) == ["b"])
    #expect(clusters(try world.arrivals(answering: [#require(IPPrefix("10.11.48.0/20"))])) == ["b"])
    #expect(try world.arrivals(from: Self.newcomer) == waits)
    #expect(try world.arrivals(from: Self.outsider) == ["a": 1])
    #expect(try world.arrivals(from: Self.outsider, ended: [Self.outsider]) == waits)

    world.export(0, from: "b", count: 0)
    try world.settle(for: 20)
    #expect(try world.arrivals() == waits)
    #expect(try split(world).clusters == [])
    world.export(0, from: "b")
    world.set("cluster/b", ClusterAdmission(isDrained: true).value)
    try world.settle(for: 20)
    #expect(try world.arrivals() == waits)
    #expect(try world.arrivals(from: Self.outsider) == ["a": 1])
    #expect(warning(world) == nil)
  }

  @Test(arguments: [true, false]) func theBlockPrecedesTheFirstOwnPod(isStandIn: Bool) throws {
    var world = try world(
      .agents, .init(name: "web", spec: isStandIn ? nil : [:]), policy: Self.onlyB)
    world.setPods(.none, of: 0)
    try world.settle(for: 60)
    #expect(try world.arrivals(from: Self.newcomer, hasAgent: false) == [RouteWorld.waits: 1])
    #expect(try world.arrivals(hasAgent: false).keys.sorted() == ["b"])
  }

  @Test func theOtherFamilyOfADualStackServiceIsBlockedToo() throws {
    let spec: [String: JSON?] = [
      "ipFamilies": ["IPv4", "IPv6"], "clusterIPs": ["10.96.0.1", "fd96::1"],
    ]
    let world = try world(.agents, .init(name: "web", spec: spec), policy: Self.onlyB)
    let diversions = try #require(try world.world.document(of: .node("node0"))).slices[0].diversions
    #expect(diversions.filter(\.isExclusive).map(\.targets.count).sorted() == [0, 2])
  }

  @Test func drainsAndWeightsExcludeNoCluster() throws {
    var world = try world(policy: ["services": ["*"], "weights": ["b": 1]])
    world.set("cluster/a", ClusterAdmission(isDrained: true).value)
    try world.settle(for: 20)
    #expect(try world.arrivals().keys.sorted() == ["b"])
    #expect(try world.arrivals(hasAgent: false) == ["a": 1])
    #expect(try world.arrivals(from: Self.newcomer) == ["a": 1])
    #expect(try world.world.document(of: .node("node0"))?.slices[0].outsiders == [])
  }

  @Test func olderCRDsGetNoNewFieldAndAWarning() throws {
    var world = try world(policy: Self.onlyB)
    world.report(nil)
    try world.settle(for: 20)
    let written = (world.world.objects.all(.nodeTables) + world.world.objects.all(.nodeNetworks))
      .map { "\($0.spec)" }
    #expect(!written.joined().contains(/exclusive|outsiders|confirmedAddresses/))
    #expect(try world.arrivals().keys.sorted() == ["b"])
    #expect(warning(world)?.contains("earlier release") == true)
  }

  // MARK: What nodes cannot deliver

  @Test(arguments: [RouteWorld.Platform.agents, .cilium])
  func theAgentsProbesDecide(platform: RouteWorld.Platform) throws {
    var world = try world(platform)
    world.set("cluster/a", ClusterAdmission(isDrained: true).value)
    world.report(.beforeAgent)
    try world.settle(for: 20)
    #expect(try split(world).summary == ["a 100% (local, against the policy)"])
    #expect(obstacle(world) == .translatedFirst)
    #expect(warning(world)?.hasSuffix("Let them call web.shop.svc.clusterset.local") == true)
    world.report(.afterAgent)
    try world.settle(for: 20)
    #expect(try split(world).clusters == ["b", "c"])
    #expect(obstacle(world) == nil && warning(world) == nil)
  }

  @Test(arguments: ["none", "plugin", "shop", "far"])
  func proxiesOfReadyEndpointsSeeNoGap(reader: String) throws {
    var world = try world()
    if reader == "plugin" { world.report(.withoutKubeProxy) }
    if reader == "far" {
      let member = SliceMember(cluster: "a", namespaces: ["far", "shop"], block: 1)
      world.set("slice/bench/member/a", member.value())
    }
    if ["shop", "far"].contains(reader) {
      world.world.put(
        .namespaces, "", reader,
        labels: [ObjectNames.slice: "bench", "istio.io/dataplane-mode": "ambient"])
    }
    try world.settle(for: 20)
    world.setPods(.terminating, of: 0)
    try world.settle()
    #expect(
      world.endpointSlices.flatMap(\.endpoints).contains(where: \.isReady) == (reader != "none"))
    // A mesh in another namespace costs callers outside of the slice nothing.
    if ["none", "far"].contains(reader) {
      #expect(try world.arrivals(from: Self.outsider) == ["a": 1])
    }
  }

  // MARK: Any policy

  @Test(arguments: 0..<5 as Range<UInt64>) func theRoutesSayWhereConnectionsArrive(seed: UInt64)
    throws
  {
    let kinds: [RouteWorld.Kind] = [
      .init(name: "web"), .init(name: "web", spec: nil),
      .init(name: "web", spec: ["type": "NodePort"]),
      .init(name: "web", annotations: [ObjectNames.span: "true"]),
      .init(
        name: "web", spec: ["type": "LoadBalancer"], annotations: [ObjectNames.frontDoor: "true"]),
    ]
    var (world, rng) = (try world(.agents, kinds[Int(seed)]), SeededGenerator(seed: seed))
    let places = ["local", "remote", "rest", "cluster/a", "cluster/b", "cluster/c"].map(
      Value.string)
    for step in 0..<25 {
      let order = Value.list(
        Array(places.shuffled(using: &rng).prefix(.random(in: 1...2, using: &rng))))
      let weights = ["a", "b", "c"].map {
        ($0, Value.integer([0, 1, 30, 99].randomElement(using: &rng) ?? 0))
      }
      let policy: Value =
        Bool.random(using: &rng)
        ? ["services": ["*"], "order": order]
        : ["services": ["*"], "weights": .map(fields: Dictionary(weights) { $1 })]
      world.setPolicy(policy)
      let pods =
        [RouteWorld.Pods.ready, .ready, .ready, .terminating, .none].randomElement(using: &rng)
        ?? .ready
      world.setPods(pods, of: 0, count: .random(in: 1...5, using: &rng))
      for cluster in ["b", "c"] {
        world.export(0, from: cluster, count: .random(in: 0...5, using: &rng))
      }
      for cluster in ["a", "b"] {
        world.set(
          "cluster/\(cluster)",
          ClusterAdmission(isDrained: Int.random(in: 0..<5, using: &rng) == 0).value)
      }
      world.report(Int.random(in: 0..<3, using: &rng) == 0 ? .beforeAgent : .afterAgent)
      try world.settle(for: 15)
      let (arrivals, split) = (try world.arrivals(), try split(world))
      for cluster in ["a", "b", "c"] {
        #expect(
          abs(arrivals[cluster, default: 0] - split[cluster]) < 0.002,
          "step \(step), \(policy), \(pods): \(arrivals), \(split.summary)")
      }
    }
  }
}
