import Base
import Connections
import Kubernetes
import Nodes
import Rulesets
import Slices
import Standalone
import Testing

/// Compares what each kind of Service gets with `Tests/Golden/routes`, on each data path and in each state of its Pods.
@Suite struct RouteGoldenTests {
  private typealias Kind = RouteWorld.Kind

  private static let span = [ObjectNames.span: "true"]
  private static let door = [ObjectNames.frontDoor: "true"]
  private static let dns = [ServicePort(name: "dns", port: 53, transport: .udp, targetPort: 5353)]
  private static let admin = ServicePort(name: "admin", port: 81)

  static let kinds = [
    Kind(name: "plain"),
    Kind(name: "udp", ports: dns),
    Kind(name: "affinity", hasAffinity: true),
    Kind(name: "span", annotations: span),
    Kind(name: "door", spec: ["type": "LoadBalancer"], annotations: door),
    Kind(name: "headless", isHeadless: true),
    Kind(name: "stand-in", spec: nil),
    Kind(name: "span-udp", annotations: span, ports: dns, isExported: false),
    Kind(name: "balancer", spec: ["type": "LoadBalancer"]),
    Kind(name: "direct", annotations: ["cloud.google.com/neg-status": "{}"]),
    Kind(name: "node-local", spec: ["internalTrafficPolicy": "Local"]),
    Kind(name: "zones", spec: ["trafficDistribution": "PreferClose"]),
    Kind(
      name: "two-ports", ports: [ServicePort(name: "http", port: 80), admin], portsOfC: [admin]),
    Kind(name: "renumbered", spec: nil, portsOfC: [ServicePort(name: "http", port: 8080)]),
    Kind(name: "elsewhere", spec: nil, namespace: "far"),
  ]

  /// Takes a cluster through the states of its Pods and of the other clusters.
  static func stages(_ world: inout RouteWorld, _ record: (String, RouteWorld) throws -> Void)
    throws
  {
    func stage(_ name: String, for seconds: Int = 0, _ change: (inout RouteWorld) -> Void) throws {
      change(&world)
      try world.settle(for: seconds)
      try record(name, world)
    }
    let all = world.kinds.indices
    try stage("every cluster has ready Pods") { _ in }
    try stage("weights") {
      $0.setPolicy(["services": ["*"], "weights": ["a": 1, "b": 1]])
    }
    try stage("a is drained") {
      $0.setPolicy(nil)
      $0.set("cluster/a", ClusterAdmission(isDrained: true).value)
    }
    try stage("the drain has ended, and the last Pod terminates") {
      $0.set("cluster/a", ClusterAdmission().value)
      for number in all { $0.setPods(.terminating, of: number) }
    }
    try stage("the last Pod has gone") { for number in all { $0.setPods(.none, of: number) } }
    try stage("b is lost", for: 20) { $0.world.peer.heard = ["a", "c"] }
    try stage("the remote Pods fail their probes, and a Pod is ready") {
      for number in all {
        $0.export(number, from: "c") { $0.health = .failing }
        $0.setPods(.ready, of: number)
      }
    }
  }

  private static func routes(on platform: RouteWorld.Platform) throws -> [(
    stage: String, entries: [String: [String]]
  )] {
    var (world, out) = (try RouteWorld(platform, kinds), [(String, [String: [String]])]())
    try stages(&world) { out.append(($0, $1.routes)) }
    return out
  }

  private static let withAgents = Result { try routes(on: .agents) }

  @Test func endpointSlicesAndTableEntries() throws {
    var recording = Recording()
    for (stage, entries) in try Self.withAgents.get() { recording.add(stage, entries) }
    try recording.check(against: "agents")
  }

  @Test(arguments: RouteWorld.Platform.allCases.filter { $0 != .agents && $0 != .podOverlay })
  func differencesFromAgents(on platform: RouteWorld.Platform) throws {
    var recording = Recording()
    for (own, usual) in zip(try Self.routes(on: platform), try Self.withAgents.get()) {
      let all = usual.entries.mapValues { _ in ["none"] }.merging(own.entries) { $1 }
      recording.add(own.stage, all.filter { usual.entries[$0] != $1 }, absence: "as with agents")
    }
    try recording.check(against: "\(platform)")
  }

  @Test(arguments: [RouteWorld.Platform.agents, .podOverlay, .gateways])
  func packetRules(on platform: RouteWorld.Platform) throws {
    var (world, recording) = (try RouteWorld(platform, Array(Self.kinds.prefix(7))), Recording())
    world.set("slice/bench/access", ["mode": "Enforce"])
    let source: Value = ["cluster": "*", "namespace": "shop"]
    world.set(
      "slice/bench/access/shop", ["name": "shop", "from": source, "to": ["service": "shop/*"]])
    try world.settle(for: 10)
    var kernels: [String: (ScriptedKernel, TableLoader<String>)] = [:]
    try Self.stages(&world) { stage, world in
      recording.add(stage, try world.rules)
      for (place, plan) in try world.plans {
        var (kernel, loader) = kernels[place] ?? (ScriptedKernel(), TableLoader())
        for table in plan.textTables { try loader.load(table) { kernel.run($0.script) } }
        // A replacement of the access table leaves its former chains and sets behind, without a rule that names them.
        let whole = ScriptedKernel(plan.textTables.map(\.script).joined()).entries
        let edited = kernel.entries.filter { whole[$0.key] != nil || !$0.key.contains("-access ") }
        #expect(edited == whole, "\(place): \(stage)")
        kernels[place] = (kernel, loader)
      }
    }
    try recording.check(against: "rules-\(platform)")
  }

  @Test(arguments: [RouteWorld.Platform.agents, .podOverlay, .gateways])
  func aChangedPodEditsElements(on platform: RouteWorld.Platform) throws {
    var world = try RouteWorld(platform, [Self.kinds[0]])
    let before = try world.plans
    world.setPods(.ready, of: 0, count: 2)
    try world.settle()
    for (place, plan) in try world.plans {
      let script = try #require(plan.rules.changes(from: before[place]?.rules)).script
      #expect(
        script.split(separator: "\n").allSatisfy { $0.hasPrefix("add element ") }, "\(script)")
    }
  }

  @Test func packetRulesOfAHost() throws {
    func address(_ text: String) throws -> IPAddress { try #require(IPAddress(text)) }
    let (cidr, block) = (
      try #require(IPPrefix("10.11.0.0/16")), try #require(IPPrefix("10.11.16.0/20"))
    )
    var slice = HostSlice(
      slice: "blue", device: "sl-blue", gatewayAddress: try address("10.11.16.1"), cidr: cidr,
      block: block, nodeAddress: try address("10.11.16.9"), sources: [try address("192.168.0.2")],
      endpoints: [])
    var recording = Recording()
    func record(_ stage: String) {
      slice.findMembers(in: nil, withdrawn: []) { $0.isLoopback || "\($0)" == "192.168.0.1" }
      let guards = GuardTable.script(
        ranges: [cidr: "sl-blue"], attached: [], inlets: [.init(.v4, device: "br0")],
        bridges: ["br0"], stranded: slice.sources)
      let flows = FlowRules.table(slice.borders, hasPrograms: true).script
      recording.add(stage, ScriptedKernel(HostSliceRules.script([slice]) + guards + flows).entries)
    }
    record("no endpoint")
    let endpoints = [
      ("a guest", "192.168.0.2", Self.kinds[0].ports, ""), ("a member", "192.168.0.3", [], "db-0"),
      ("UDP on the host", "192.168.0.1", Self.dns, ""), ("loopback", "127.0.0.1", [Self.admin], ""),
    ]
    for (number, (stage, target, ports, hostname)) in endpoints.enumerated() {
      slice.endpoints.append(
        ExportedEndpoint(
          slice: "blue", service: ServiceName(namespace: "shop", name: "web\(number)"),
          address: try address("10.11.16.\(32 + number)"), target: try address(target),
          ports: ports, hostname: hostname))
      record(stage)
    }
    slice.sourceRanges = [try #require(IPPrefix("172.17.0.0/16"))]
    slice.ipv6Cidr = IPPrefix("fd11::/96")
    slice.access = AccessFilter(["enforced": true, "groups": ["_all": ["192.168.0.2"]]])
    record("a range of sources, IPv6 and access rules")
    try recording.check(against: "rules-host")
  }
}
