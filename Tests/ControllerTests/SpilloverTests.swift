import Base
import Controller
import Replication
import Slices
import Testing

/// The clusters a, b and c export `shop/api` with four Pods each; the tests look from a.
@Suite struct SpilloverTests {
  private var world: World
  private let service = ServiceName(namespace: "shop", name: "api")

  init() throws {
    world = try World()
    world.pass(after: .seconds(1000))
    for cluster in ["a", "b", "c"] { try export(cluster, ready: 4) }
    _ = try selected()
  }

  private var now: UInt64 { world.now.wallMilliseconds }

  private mutating func set(_ path: String, _ value: Value, in scope: Scope = .clusterset) {
    world.set(path, value, in: scope)
  }

  private mutating func export(
    _ cluster: String, ready: Int, of listed: Int = 4, replicas: Int? = nil
  ) throws {
    let block = try #require(world.controller.view.slices["blue"]?.member(cluster)?.block)
    let endpoints = try (0..<listed).map {
      ServiceEndpoint(
        address: try #require(block.address(at: UInt128(100 + $0))), ready: $0 < ready)
    }
    let path = "slice/blue/export/\(cluster)/shop/api"
    var export = ServiceExport(cluster: cluster, service: service, ports: [ServicePort(port: 80)])
    export.replicas = replicas
    set(path, export.value, in: .slice("blue"))
    set(path + "/0", ExportShard(endpoints: endpoints).value, in: .slice("blue"))
  }

  private mutating func policy(_ fields: [String: Value]) {
    set(
      "slice/blue/traffic", ["policies": [.map(fields: fields.merging(["services": ["*"]]) { $1 })]]
    )
  }

  /// One letter for each selected endpoint.
  private mutating func selected(after seconds: UInt64 = 1) throws -> String {
    world.pass(after: .seconds(seconds))
    let slice = try #require(world.controller.view.slices["blue"])
    let imported = try #require(slice.service(service))
    let selection = EndpointSelection(
      imported, in: slice, reachability: try #require(world.controller.reachability["blue"]))
    return imported.exports.flatMap { export in
      selection.endpoints(of: export.cluster, among: export.endpoints).map { _ in export.cluster }
    }.joined()
  }

  @Test mutating func trafficSpillsOverAsPodsFail() throws {
    for (ready, expected) in [(3, "aaa"), (2, "aab"), (1, "abc"), (0, "bbbbcccc"), (4, "aaaa")] {
      try export("a", ready: ready)
      #expect(try selected() == expected)
    }
  }

  @Test mutating func flappingPodsKeepTheBorrowedEndpoints() throws {
    for (ready, expected) in [
      (1, "abc"), (4, "aaaa"), (1, "abc"), (4, "aaaabc"), (1, "abc"), (4, "aaaabc"),
    ] {
      try export("a", ready: ready)
      #expect(try selected() == expected)
    }
    let calm = now + 20_000
    #expect(world.nextPass() != nil)
    #expect(now == calm)
    #expect(try selected() == "aaaa")
    #expect(world.controller.nextDeadline == .distantFuture)
  }

  @Test mutating func growthAfterARecoveryIsNoLoss() throws {
    for (ready, listed) in [(3, 4), (4, 4), (3, 4), (4, 4), (5, 5), (10, 10)] {
      try export("a", ready: ready, of: listed)
      #expect(try Set(selected()) == ["a"])
    }
  }

  @Test mutating func aSmallerSizeBecomesUsualAndASurgeDoesNot() throws {
    try export("a", ready: 1, of: 1)
    #expect(try selected() == "abc")
    #expect(try selected(after: 300) == "a")
    for (ready, listed) in [(1, 2), (2, 2), (1, 1)] {
      try export("a", ready: ready, of: listed)
      #expect(try Set(selected()) == ["a"])
    }
    policy(["minReadyEndpoints": 5])
    #expect(try selected() == "abbcc")
  }

  @Test mutating func aRollingUpdateOfTwoPodsStaysLocalAndAFailureDoesNot() throws {
    try export("a", ready: 2, of: 2)
    _ = try selected()
    #expect(try selected(after: 300) == "aa")
    for (ready, listed) in [(2, 3), (3, 3), (2, 2), (2, 3), (3, 3), (2, 2), (2, 3)] {
      try export("a", ready: ready, of: listed)
      #expect(try Set(selected()) == ["a"])
    }
    try export("a", ready: 1, of: 3)
    #expect(try Set(selected()).count == 2)
  }

  @Test mutating func theSuccessorOfAnEvictedPodIsMissingUntilItIsReady() throws {
    try export("a", ready: 2, of: 2)
    _ = try selected()
    #expect(try selected(after: 300) == "aa")
    #expect(try selected(after: 60) == "aa", "the next recovery counts at once")
    try export("a", ready: 1, of: 1)
    #expect(try selected() == "a")
    for (ready, listed, clusters) in [(1, 2, 2), (2, 2, 1), (1, 1, 1), (1, 2, 2)] {
      try export("a", ready: ready, of: listed)
      #expect(try Set(selected()).count == clusters)
    }
  }

  private mutating func followReplicas() throws {
    set("slice/blue/traffic", ["followReplicas": true])
    try export("a", ready: 4, replicas: 4)
    #expect(try selected() == "aaaa")
  }

  @Test mutating func scalingDownAndUpAgainStaysLocal() throws {
    try followReplicas()
    for (ready, listed, replicas) in [
      (4, 4, 1), (2, 2, 1), (1, 1, 1), (1, 1, 4), (1, 4, 4), (4, 4, 4), (1, 1, 1),
    ] {
      try export("a", ready: ready, of: listed, replicas: replicas)
      #expect(try Set(selected()) == ["a"])
    }
    try export("a", ready: 0, of: 0, replicas: 0)
    #expect(try selected() == "bbbbcccc")
  }

  @Test(arguments: [1, 4]) mutating func wantedPodsAreMissingUntilTheCountFalls(listed: Int) throws
  {
    try followReplicas()
    try export("a", ready: 1, of: listed, replicas: 4)
    #expect(try [selected(), selected(after: 600)] == ["abc", "abc"])
    try export("a", ready: 1, of: 2, replicas: 2)
    #expect(try selected() == "ab")
    try export("a", ready: 1, of: 1, replicas: 1)
    #expect(try selected() == "a")
  }

  @Test mutating func aCountOfTheSurvivorsHidesNoLoss() throws {
    set("slice/blue/traffic", ["followReplicas": true])
    try export("a", ready: 1, of: 1, replicas: 1)
    #expect(try [selected(), selected(after: 300)] == ["abc", "a"])
  }

  @Test mutating func withoutTheSettingACountIsIgnored() throws {
    for (count, expected) in [(4, "aaaa"), (1, "abc")] {
      try export("a", ready: count, of: count, replicas: count)
      #expect(try selected() == expected)
    }
  }

  @Test mutating func ownPodsCountAsThePlatformSeesThem() throws {
    try followReplicas()
    try export("a", ready: 0, replicas: 4)
    for (ready, replicas, usual) in [(4, 4, nil), (1, 4, 4), (1, 1, nil)] {
      var own = LocalService(
        service: service, ports: [ServicePort(port: 80)],
        endpoints: (1...ready).map { .init(address: IPAddress(v4: UInt32($0))) },
        export: .init(slice: "blue"))
      own.export?.traits.replicas = replicas
      world.local.services = LocalServices(services: [own])
      world.local.readdressed = world.local.reached[service] == own.reached ? [] : [service]
      world.local.reached[service] = own.reached
      world.pass(after: .seconds(1))
      #expect(world.controller.reachability["blue"]?.capacities[service]?["a"]?.usual == usual)
    }
  }

  @Test mutating func theRegionLendsFirstUnlessItIsShortItself() throws {
    for cluster in ["a", "c"] { set("cluster/\(cluster)", ["labels": ["region": "eu"]]) }
    policy([:])
    try export("a", ready: 1)
    #expect(try selected() == "acc")
    try export("c", ready: 2)
    #expect(try selected() == "abb")
    policy(["order": ["local", "region"]])
    #expect(try selected() == "acc")
  }

  @Test mutating func theNearestClusterIgnoresJitter() throws {
    policy(["order": ["nearest"]])
    for (b, c, expected) in [(32, 30, "cccc"), (29, 33, "cccc"), (29, 60, "bbbb")] {
      world.roundTrips = ["b": .milliseconds(b), "c": .milliseconds(c)]
      #expect(try selected() == expected)
    }
  }

  @Test mutating func weightsYieldToCapacity() throws {
    policy(["weights": ["a": 75, "b": 25]])
    #expect(try selected() == "aaab")
    try export("a", ready: 1)
    #expect(try selected() == "abbc")
  }

  private mutating func tenPodsEach(weights: Value) throws {
    for cluster in ["a", "b", "c"] { try export(cluster, ready: 10, of: 10) }
    policy(["weights": weights])
    _ = try selected() + selected(after: 300)
  }

  @Test(arguments: [(95, "c", "b"), (80, "c", "b"), (95, "b", "c")])
  mutating func theReserveIsNotUsedWhileWeightedClustersSuffice(
    weight: Int, failing: String, other: String
  ) throws {
    try tenPodsEach(weights: ["b": .integer(Int64(weight)), "c": .integer(Int64(100 - weight))])
    try export(failing, ready: 0, of: 10)
    #expect(try selected() == String(repeating: other, count: 10))
  }

  @Test mutating func theReserveReplacesEndpointsThatCarriedTraffic() throws {
    try tenPodsEach(weights: ["b": 50, "c": 50])
    try export("c", ready: 0, of: 10)
    #expect(try selected() == "aaaabbbbbbbbbb")
    policy(["weights": ["b": 95, "c": 5], "minReadyEndpoints": 12])
    #expect(try selected() == "aabbbbbbbbbb")
  }

  @Test(arguments: ["b", "c"]) mutating func aDrainPrefersWeightedClusters(drained: String) throws {
    try tenPodsEach(weights: ["b": 95, "c": 5])
    var admission = ClusterAdmission(isDrained: true)
    admission.drainPeriod = now..<now + 9_000
    set("cluster/\(drained)", admission.value)
    for _ in 0..<10 {
      let letters = try selected()
      #expect(!letters.contains("a") && letters.count >= 10, "\(letters)")
    }
    #expect(try !selected().contains(drained))
  }

  @Test mutating func aDrainEmptiesAClusterInSteps() throws {
    var admission = ClusterAdmission(isDrained: true)
    admission.drainPeriod = now..<now + 9_000
    set("cluster/a", admission.value)
    for expected in ["aaab", "aabc", "aabc", "abbc", "bbbbcccc"] {
      #expect(try selected(after: 2) == expected)
    }
  }

  @Test mutating func aTinyHealthyClusterDoesNotTakeEverything() throws {
    try export("c", ready: 1, of: 1)
    _ = try selected() + selected(after: 300)
    try export("a", ready: 0)
    try export("b", ready: 2)
    #expect(try selected() == "bbc")
  }

  @Test mutating func trafficStaysIfNoRuleLetsItLeave() throws {
    set(
      "slice/blue/access/typo",
      ["name": "typo", "from": ["cluster": "a"], "to": ["service": "*", "ports": [81]]])
    set("slice/blue/access", ["mode": "Enforce"])
    try export("a", ready: 2)
    #expect(try selected() == "aa")
    set("cluster/a", ["drained": true, "drainStart": 0, "drainEnd": .integer(Int64(now) + 9_000)])
    #expect(try selected() == "aa")
  }
}
