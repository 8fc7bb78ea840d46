import Base
import Kubernetes
import NodeObjects
import Slices
import Testing

@testable import Operator

/// Clusters `a` and `b` share the traffic of `web`, which has `span=true` in `a`.
@Suite struct SpanningTests {
  private var world: MCSWorld

  init() throws {
    world = try MCSWorld.withOrdinaryNames()
    world.hasKubeProxy = true
    world.put(.namespaces, "", "shop", labels: [ObjectNames.slice: "blue"], in: "a")
    let ports: JSON = [
      ["name": "http", "port": 80], ["name": "dns", "port": 53, "protocol": "UDP"],
    ]
    world.export("web", in: "b", ports: ports)
    world.export("web", in: "a", ports: ports, spec: ["clusterIPs": ["10.96.0.9"]])
    try world.annotate("web", span: "true")
    world.set(
      .traffic, to: ["policies": [["services": ["shop/web"], "weights": ["a": 50, "b": 50]]]])
  }

  private var diversions: [NodeDiversion] {
    world.planners["a"]?.routes.values.first?.diversions.map(\.rule) ?? []
  }
  private var proxied: [K8s.EndpointSlice] {
    world.borrowedSlices("web").filter { !$0.isHiddenFromProxy }
  }

  @Test mutating func besideAnOwnPodKubeProxyOnlyKeepsTheFlows() throws {
    world.settleAndRestart()
    #expect(world.borrowed("web") == ["b"])
    #expect(diversions.map(\.permille) == [500, 500] && diversions.flatMap(\.local).isEmpty)
    #expect(
      proxied.flatMap(\.endpoints).map { [$0.isReady, $0.isServing == true, $0.isTerminating] } == [
        [false, true, false]
      ])
    #expect(proxied.allSatisfy { $0.port(named: "http") == nil })
    world.endpoints("web", in: "a", [])
    world.settleAndRestart()
    #expect(proxied.flatMap(\.endpoints).map(\.isReady) == [true])
  }

  @Test mutating func theStandbyLeavesNoCopyThatIsNotReady() throws {
    world.settle()
    world.endpoints("web", in: "a", [])
    var (keeper, seen) = (ReserveKeeper(), ClusterObjects())
    for object in try #require(world.objects["a"]).all(.endpointSlices) {
      seen.put(ReserveKeeper.watched.reduce(object), .endpointSlices)
    }
    for _ in 0..<2 {
      for action in keeper.actions(seen, changed: .all, now: keeper.deadline ?? .zero) {
        world.carryOut(action, "a")
      }
    }
    #expect(proxied.flatMap(\.endpoints).map(\.isReady) == [true, true])
  }

  @Test mutating func aProgramInPlaceOfKubeProxyGetsTheEndpoints() {
    world.hasKubeProxy = false
    world.settleAndRestart()
    #expect(proxied.flatMap(\.endpoints).map(\.isReady) == [true])
    #expect(diversions.map(\.local.count) == [1, 1])
  }
}
