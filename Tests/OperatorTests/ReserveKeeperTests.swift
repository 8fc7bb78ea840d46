import Base
import Kubernetes
import Slices
import Testing

@testable import Operator

/// Clusters `a` and `b` export `web`. The standby runs in `a`, whose peer acts only in `settle`.
@Suite struct ReserveKeeperTests {
  private var world: MCSWorld
  private static let ready: JSON = ["ready": true, "serving": true, "terminating": false]
  private static let draining: JSON = ["ready": false, "serving": true, "terminating": true]
  private static let unready: JSON = ["ready": false, "serving": false, "terminating": false]

  init() throws {
    world = try MCSWorld.withOrdinaryNames()
    world.hasKubeProxy = true
    label([:])
    for cluster in ["b", "a"] { world.export("web", in: cluster) }
    world.settle()
  }

  private mutating func label(_ labels: [String: String]) {
    var shop = KubernetesObject(.namespaces, ObjectKey(name: "shop"), [:])
    shop.json["metadata"]?["labels"] = .texts(labels.merging([ObjectNames.slice: "blue"]) { $1 })
    world.put(shop, .namespaces, in: "a")
  }

  private mutating func setPods(_ conditions: [JSON]) throws {
    var own = try #require(world[.endpointSlices, "web-x", in: "a"])
    own.json["endpoints"] = .array(
      conditions.enumerated().map {
        ["addresses": [.string("192.168.0.\($0 + 1)")], "conditions": $1]
      })
    world.put(own, .endpointSlices, in: "a")
  }

  private var seen: ClusterObjects {
    (world.objects["a"]?.all(.endpointSlices) ?? []).reduce(into: ClusterObjects()) {
      $0.put(ReserveKeeper.watched.reduce($1), .endpointSlices)
    }
  }

  /// Lets the peer's head start pass, and returns the number of the standby's requests.
  @discardableResult
  private mutating func runStandby() -> Int {
    var keeper = ReserveKeeper()
    let early = keeper.actions(seen, changed: .all, now: .zero)
    #expect(early.isEmpty)
    let actions = keeper.actions(seen, changed: .nothing, now: keeper.deadline ?? .zero)
    for action in actions { world.carryOut(action, "a") }
    return actions.count
  }

  @Test mutating func itFailsOverAndBackWithoutAPeer() throws {
    let steps: [([JSON], [String])] = [
      ([Self.draining], []), ([], ["b"]), ([Self.unready], ["b"]),
      ([Self.unready, Self.ready], []), ([Self.unready], ["b"]),
    ]
    for (pods, borrowed) in steps {
      try setPods(pods)
      runStandby()
      let serving = world.borrowedSlices("web").flatMap(\.endpoints).filter { $0.isServing == true }
      #expect(world.borrowed("web") == borrowed && serving.count == borrowed.count)
    }
  }

  @Test(arguments: ["plain", "balanced", "span", "mesh"], [false, true])
  mutating func itAgreesWithAPeerAndYieldsToTheFirstPod(kind: String, isDrained: Bool) throws {
    if kind == "balanced" { try world.edit("web") { $0["spec"]?["type"] = "LoadBalancer" } }
    if kind == "span" { try world.annotate("web", span: "true") }
    if kind == "mesh" { label(["istio-injection": "enabled"]) }
    if isDrained { world.drained = ["a"] }
    for pods in [[Self.ready], [Self.draining], [Self.unready], []] {
      try setPods(pods)
      world.settle()
      let requests = runStandby()
      #expect(requests == 0)
    }
    #expect(world.borrowed("web") == ["b"])
    try setPods([Self.ready])
    runStandby()
    #expect(world.borrowed("web") == [])
    world.settleAndRestart()
    #expect(world.borrowed("web") == (kind == "span" && isDrained ? ["b"] : []))
  }

  @Test(arguments: [false, true])
  mutating func itShowsKubeProxyWhatOnlyMeshesSaw(isDrained: Bool) throws {
    try world.annotate("web", span: "true")
    if isDrained { world.drained = ["a"] }
    world.settle()
    for (pods, isHidden) in [([Self.draining], true), ([], false)] {
      try setPods(pods)
      runStandby()
      #expect(world.borrowedSlices("web").map(\.isHiddenFromProxy) == [isHidden])
    }
    #expect(world.borrowed("web") == ["b"])
  }

  @Test mutating func aStandInYieldsToTheOwnersPods() {
    world.export("api", in: "b")
    world.settle()
    runStandby()
    #expect(world.borrowed("api") == ["b"])
    world.service("api", in: "a")
    runStandby()
    #expect(world.borrowed("api") == [])
  }

  @Test mutating func aServiceThatIsBeingReplacedDoesNotFailOver() {
    world.remove(.endpointSlices, "web-x", in: "a")
    runStandby()
    #expect(world.borrowed("web") == [])
  }

  @Test mutating func itWaitsForTheLastPageOfAList() throws {
    try setPods([])
    var (keeper, objects) = (ReserveKeeper(), seen)
    let counts = [true, true, false].map { isHalfListed in
      objects[.endpointSlices]?.isHalfListed = isHalfListed
      return keeper.actions(objects, changed: .all, now: keeper.deadline ?? .zero).count
    }
    #expect(counts == [0, 0, 1])
  }

  @Test mutating func itKeepsOneOwnEndpointOfEachKind() throws {
    try setPods(Array(repeating: Self.unready, count: 99) + [Self.ready])
    let own = seen.get(K8s.EndpointSlice.self, ObjectKey(namespace: "shop", name: "web-x"))
    #expect(own?.endpoints.map(\.isReady) == [false, true])
  }
}
