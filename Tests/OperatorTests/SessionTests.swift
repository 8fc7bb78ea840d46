import Base
import Kubernetes
import NodeObjects
import Slices
import Testing

@testable import Operator

/// Cluster `a` has one Pod of `web`, and `b` gets more and more. With a small weight, only one of those is selected.
@Suite struct SessionTests {
  private var world: MCSWorld
  private static let web = ServiceName(namespace: "shop", name: "web")
  private static let both: JSON = [
    ["name": "http", "port": 443], ["name": "quic", "port": 443, "protocol": "UDP"],
  ]

  init() throws {
    world = try MCSWorld.withOrdinaryNames()
    var shop = KubernetesObject(.namespaces, ObjectKey(name: "shop"), [:])
    shop.json["metadata"]?["labels"] = .texts([ObjectNames.slice: "blue"])
    world.put(shop, .namespaces, in: "a")
  }

  private mutating func export(
    in clusters: [String] = ["b", "a"], ports: JSON = [["name": "http", "port": 80]],
    _ spec: [String: JSON?] = [:]
  ) {
    let spec = spec.merging(["clusterIPs": ["10.96.0.9"]]) { $1 }
    for cluster in clusters { world.export("web", in: cluster, ports: ports, spec: spec) }
    world.settle()
  }

  private mutating func weigh(a: Int64, b: Int64) {
    let weights: Value = ["a": .integer(a), "b": .integer(b)]
    world.set(.traffic, to: ["policies": [["services": ["shop/web"], "weights": weights]]])
    world.settleAndRestart()
  }

  private mutating func scale(_ cluster: String, to count: Int) {
    world.endpoints("web", in: cluster, (0..<count).map { ("192.168.0.\($0 + 1)", "", true) })
    world.settleAndRestart()
  }

  private var diversions: [Diversion] { world.planners["a"]?.routes[Self.web]?.diversions ?? [] }

  @Test mutating func onlyConnectionsThatWouldWorkWaitForKubeProxyInAnotherCluster() {
    func standbys(_ world: MCSWorld) -> [TransportProtocol] {
      (world.planners["a"]?.routes[Self.web]?.remoteOnlyDiversions ?? []).map(\.rule.transport)
    }
    export(ports: Self.both)
    #expect(standbys(world) == [.tcp])
    scale("a", to: 0)
    #expect(standbys(world) == [])
    scale("a", to: 1)
    #expect(standbys(world) == [.tcp])
    world.set(.access, to: ["mode": "Enforce", "rules": []])
    world.settleAndRestart()
    #expect(standbys(world) == [])
  }

  /// The remote endpoints that kube-proxy has for a port of a Service.
  private func listed(_ service: String, port: String) -> [K8s.EndpointSlice.Endpoint] {
    world.borrowedSlices(service).filter { $0.port(named: port) != nil }.flatMap(\.endpoints)
      .filter { world.cluster(of: $0.address, "web") == "b" }
  }

  @Test(arguments: ["ClusterIP", "LoadBalancer"])
  mutating func kubeProxyKeepsTheFlowsOfAClusterWithAShareAndSendsItNone(type: String) {
    export(ports: Self.both, ["type": .string(type)])
    #expect(listed("web", port: "quic").isEmpty)
    weigh(a: 90, b: 10)
    scale("b", to: 4)
    #expect(diversions.map(\.rule.targets.count) == [1, 1])
    let held = listed("web", port: "quic")
    #expect(held.count == 4 && listed("web", port: "http").isEmpty)
    #expect(held.allSatisfy { $0.isServing == true && !$0.isReady && !$0.isTerminating })

    let imported = listed(Self.web.derivedName, port: "quic")
    #expect(Set(imported.filter { $0.isServing != false }.map(\.address)).count == 4)
    #expect(Set(imported.filter(\.isReady).map(\.address)).count == 1)

    world.drained = ["b"]
    world.settleAndRestart()
    #expect(listed("web", port: "quic").isEmpty)
    #expect(listed(Self.web.derivedName, port: "quic").isEmpty)
  }

  @Test mutating func aNewPodDoesNotTakeThePlaceOfOneWithSessions() {
    export(["sessionAffinity": "ClientIP"])
    weigh(a: 90, b: 10)
    func selected() -> Set<IPAddress?> {
      Set(
        listed(Self.web.derivedName, port: "http").filter(\.isReady).map(\.address))
    }
    scale("b", to: 1)
    let first = selected()
    #expect(first.count == 1)
    for count in 2...8 {
      scale("b", to: count)
      #expect(
        selected() == first
          && diversions.map { $0.rule.targets.count + $0.rule.sessions.spares.count } == [count])
    }
  }

  @Test mutating func nodesKnowTheClientsOfAnAffinityBeforeAndAfterTheyShare() {
    let affinity: [String: JSON?] = [
      "sessionAffinity": "ClientIP", "sessionAffinityConfig": ["clientIP": ["timeoutSeconds": 60]],
    ]
    export(in: ["a"], affinity)
    #expect(
      diversions.map(\.rule.permille) == [0]
        && diversions.map(\.rule.sessions.affinitySeconds) == [60])
    export(in: ["b"], affinity)
    weigh(a: 50, b: 50)
    #expect(diversions.map(\.rule.permille) == [500])
    var nodes = NodeDiversions()
    _ = nodes.update(
      .all, [Self.web: ServiceRoutes(slice: "blue", diversions: diversions)], now: .zero)
    scale("a", to: 0)
    // A node with copies has only the handover.
    for (seconds, copies) in [(0, 1), (9, 1), (10, 0), (11, 0)] {
      _ = nodes.update(
        .all, [Self.web: ServiceRoutes(slice: "blue", diversions: diversions)],
        now: Instant.zero + .seconds(seconds))
      #expect(nodes.all(of: Self.web, in: "blue").map(\.permille) == [1000])
      #expect(nodes.copies(of: "blue", for: "old").count == copies)
    }
    #expect(nodes.deadline == nil)
  }
}
