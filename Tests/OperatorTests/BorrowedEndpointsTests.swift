import Base
import Kubernetes
import NodeObjects
import Slices
import Testing

@testable import Operator

/// Clusters `a` and `b` export `web` with two Pods each.
@Suite struct BorrowedEndpointsTests {
  private var world: MCSWorld
  private static let web = ServiceName(namespace: "shop", name: "web")
  private static let pods = ["192.168.0.1", "192.168.0.2"]
  private static let addresses: [String: JSON?] = ["clusterIPs": ["10.96.0.9"]]

  init() throws {
    world = try MCSWorld.withOrdinaryNames()
    var shop = KubernetesObject(.namespaces, ObjectKey(name: "shop"), [:])
    shop.json["metadata"]?["labels"] = .texts([ObjectNames.slice: "blue"])
    world.put(shop, .namespaces, in: "a")
    world.export("web", in: "b", pods: Self.pods)
    world.export("web", in: "a", pods: Self.pods, spec: Self.addresses)
    world.settle()
  }

  private var diversions: [NodeDiversion] {
    (world.planners["a"]?.routes[Self.web]?.diversions ?? []).filter { !$0.isHandover }.map(\.rule)
  }

  private var listed: Int { world.borrowedSlices("web").flatMap(\.endpoints).count }

  private mutating func weigh(a: Int64, b: Int64) {
    let weights: Value = ["a": .integer(a), "b": .integer(b)]
    world.set(.traffic, to: ["policies": [["services": ["shop/web"], "weights": weights]]])
    world.settleAndRestart()
  }

  @Test mutating func otherClustersAreAReserveUntilNoOwnPodIsReady() {
    #expect(world.borrowed("web") == [] && world.borrowed("web", ready: false) == ["b", "b"])
    let reserve = world.borrowedSlices("web")
    #expect(reserve.flatMap(\.endpoints).allSatisfy { $0.isServing == false && $0.isTerminating })
    #expect(diversions == [])
    let service = world[.services, "web", in: "a"]

    world.endpoints("web", in: "a", [])
    world.settleAndRestart()
    #expect(world.borrowed("web") == ["b", "b"] && diversions == [])
    #expect(world.borrowedSlices("web").map(\.name) == reserve.map(\.name))
    let exported = world.view.slices["blue"]?.service(Self.web)?.export(of: "a")?.endpoints
    #expect(exported == [], "remote endpoints are not exported")

    world.endpoints("web", in: "a", [("192.168.0.3", "", true)])
    world.settleAndRestart()
    #expect(world.borrowed("web") == [] && world[.services, "web", in: "a"] == service)
  }

  private mutating func terminate() throws {
    var own = try #require(world[.endpointSlices, "web-x", in: "a"])
    let conditions: JSON = ["ready": false, "serving": true, "terminating": true]
    own.json["endpoints"] = [["addresses": ["192.168.0.1"], "conditions": conditions]]
    world.put(own, .endpointSlices, in: "a")
    let first = world.pass("a")
    for action in first { world.carryOut(action, "a") }
  }

  @Test mutating func aLastResortIsNoReserveThatServes() {
    world.put(.namespaces, "", "shop", in: "a")
    world.set(.dns, to: ["ordinaryNames": true, "keepLast": true])
    world.settleAndRestart()
    #expect(world.borrowedSlices("web").flatMap(\.endpoints).map(\.isServing) == [true, true])
    world.reachable["a"] = []
    world.settleAndRestart()
    #expect(listed == 0)
    world.endpoints("web", in: "a", [])
    world.settleAndRestart()
    #expect(world.borrowed("web") == ["b", "b"])
  }

  @Test mutating func onlyPodsOfTheSliceLeaveATerminatingPod() throws {
    try terminate()
    #expect(world.borrowedSlices("web").flatMap(\.endpoints).map(\.isServing) == [false, false])
    #expect(diversions.map(\.permille) == [1000])
    world.endpoints("web", in: "a", [])
    world.settleAndRestart()
    #expect(world.borrowed("web") == ["b", "b"])
    #expect(world.planners["a"]?.routes[Self.web]?.diversions.map(\.isHandover) == [true])
    #expect(try world.notes("web")["OutsideClientsUnserved"] == nil)
  }

  @Test mutating func withCiliumZonesCountAndATerminatingPodGivesWay() throws {
    let key = ObjectKey(namespace: "kube-system", name: "cilium-config")
    world.put(
      KubernetesObject(.configMaps, key, ["data": ["kube-proxy-replacement": "true"]]), .configMaps,
      in: "a")
    try world.edit("web") { $0["spec"]?["trafficDistribution"] = "PreferClose" }
    world.settle()
    #expect(listed == 0)
    try terminate()
    #expect(world.borrowed("web") == ["b", "b"])
  }

  @Test mutating func aChangeOfCiliumsConfigurationAloneReplansTheService() throws {
    world.set(.traffic, to: ["frontDoor": true])
    try world.edit("web") { $0["metadata"]?["annotations"] = [ObjectNames.frontDoor: "true"] }
    world.export("other", in: "b")
    world.service("unrelated", in: "a")
    for mode in ["false", "true", "false"] {
      world.settle()
      let data: JSON = ["kube-proxy-replacement": .string(mode)]
      world.put(.configMaps, "kube-system", "cilium-config", ["data": data], in: "a")
      _ = world.pass("a")
      let planner = try #require(world.planners["a"])
      #expect(planner.routes[Self.web]?.ordinary?.hasOpenDoor == (mode == "false"))
      #expect((planner.routes[Self.web]?.door?.isOpen == true) == (mode == "false"))
    }
    #expect(world.planners["a"]?.planned.map(\.name).sorted() == ["other", "web"])
  }

  @Test mutating func aWarningOnAServiceWithoutAnImportFollowsTheSlice() throws {
    world.service("lone", in: "a")
    world.service("unrelated", in: "a")
    try world.annotate("lone", span: "true")
    world.settle()
    world.set(.dns, to: ["ordinaryNames": false])
    _ = world.pass("a")
    let statements = world.planners["a"]?.statements[ServiceName(namespace: "shop", name: "lone")]
    #expect(statements?.map(\.reason) == ["NotSpanning"])
    #expect(world.planners["a"]?.planned.map(\.name).sorted() == ["lone", "web"])
  }

  @Test mutating func withTheAnnotationNodesKeepOtherPodsOnATerminatingPod() throws {
    try world.annotate("web", span: "true")
    try terminate()
    #expect(world.borrowed("web") == ["b", "b"])
    #expect(diversions.first?.local.map(\.description) == ["192.168.0.1:8080"])
    #expect(try world.notes("web")["RemoteEndpoints"] != nil)
  }

  @Test(arguments: ["LoadBalancer", "NodePort", "externalIPs", "cloud.google.com/neg-status"])
  mutating func outsideClientsKeepTheLastPodAndItsEndIsReported(way: String) throws {
    try world.annotate("web", span: "true")
    try world.edit("web") {
      switch way {
      case "LoadBalancer", "NodePort": $0["spec"]?["type"] = .string(way)
      case "externalIPs": $0["spec"]?[way] = ["192.0.2.1"]
      default: $0["metadata"]?["annotations"]?[way] = "{}"
      }
    }
    world.settle()
    #expect(listed == 0)
    try terminate()
    #expect(try world.notes("web")["OutsideClientsUnserved"] == nil)
    #expect(listed == 0)
    world.endpoints("web", in: "a", [])
    world.settle()
    #expect(try world.notes("web")["OutsideClientsUnserved"] != nil)
  }

  @Test mutating func aFailoverWaitsForTheFirstEndpointSliceButNotForEver() throws {
    try world.edit("web") { $0["spec"]?["selector"] = ["app": "web"] }
    world.remove(.endpointSlices, "web-x", in: "a")
    world.settle()
    #expect(world.borrowed("web") == [])
    world.wait(2_000)
    world.settleAndRestart()
    #expect(world.borrowed("web") == ["b", "b"])
  }

  @Test mutating func aServiceForItsOwnNodeBorrowsNothing() throws {
    try world.edit("web") { $0["spec"]?["internalTrafficPolicy"] = "Local" }
    world.endpoints("web", in: "a", [])
    world.settle()
    #expect(listed == 0)
  }

  @Test(arguments: [["a", "b"], ["b", "a"]])
  mutating func aPortIsFoundByNameWhicheverExportIsOlder(order: [String]) {
    for cluster in order {
      world.export(
        "api", in: cluster, ports: [["name": "http", "port": cluster == "a" ? 80 : 8000]])
      world.settle()
    }
    world.endpoints("api", in: "a", [])
    world.settle()
    #expect(world.borrowed("api") == ["b"])
    #expect(world.borrowedSlices("api").map { $0.port(named: "http")?.number } == [8080])
  }

  @Test mutating func weightsAndDrainsAreDiverted() throws {
    weigh(a: 50, b: 50)
    #expect(diversions.map(\.permille) == [500] && world.borrowed("web") == [])
    let diversion = try #require(diversions.first)
    #expect("\(diversion.clusterIP)" == "10.96.0.9:80" && diversion.local == [])
    #expect(diversion.targets.map { world.cluster(of: $0.address, "web") } == ["b", "b"])
    world.drained = ["a"]
    world.settle()
    #expect(diversions.map(\.permille) == [1000])
    world.drained = ["b"]
    world.settle()
    #expect(diversions == [] && world.borrowedSlices("web").isEmpty)
  }

  @Test mutating func theAnnotationMakesThemReadyBesideOwnPodsButNotForALoadBalancer() throws {
    try world.annotate("web", span: "true")
    weigh(a: 50, b: 50)
    #expect(world.borrowed("web") == ["b", "b"] && diversions.map(\.permille) == [0])
    #expect(diversions.first?.targets == [], "targets without a share are left out")
    #expect(diversions.first?.local.map { "\($0)" } == Self.pods.map { "\($0):8080" })
    weigh(a: 33, b: 66)
    #expect(diversions.map(\.permille) == [333])
    try world.edit("web") { $0["spec"]?["type"] = "LoadBalancer" }
    world.settle()
    #expect(world.borrowed("web") == [] && diversions.map(\.permille) == [667])
    try world.edit("web") { $0["spec"]?["internalTrafficPolicy"] = "Local" }
    world.settle()
    #expect(diversions == [])
  }

  @Test mutating func aServiceBorrowsIfItIsExportedOrAsks() throws {
    world.remove(.serviceExports, "web", in: "a")
    world.settleAndRestart()
    #expect(world.borrowedSlices("web").isEmpty)
    try world.annotate("web", span: "true")
    world.settleAndRestart()
    #expect(world.borrowed("web") == [], "its own Pods count although they are not exported")
    world.endpoints("web", in: "a", [])
    world.settleAndRestart()
    #expect(world.borrowed("web") == ["b", "b"])
    world.put(.serviceExports, "shop", "web", in: "a")
    for value in ["false", "yes"] {
      try world.annotate("web", span: value)
      world.settleAndRestart()
      #expect(world.borrowedSlices("web").isEmpty)
    }
    #expect(try world.notes("web")["NotSpanning"]?.contains("expected \"true\"") == true)
  }

  @Test mutating func theyGoWithTheSetting() throws {
    try world.annotate("web", span: "true")
    world.set(.dns, to: nil)
    world.settleAndRestart()
    #expect(world.borrowedSlices("web").isEmpty)
    #expect(try world.notes("web")["NotSpanning"] == "slice blue lacks dns.ordinaryNames")
  }

  @Test mutating func portsMatchByNumberOrNameAndHaveTheServicesNames() throws {
    let theirs: JSON = [
      ["name": "http", "port": 80, "targetPort": 8080], ["name": "rpc", "port": 90],
      ["name": "theirs", "port": 91],
    ]
    world.export("api", in: "b", ports: theirs)
    let ours: JSON = [
      ["name": "web", "port": 80, "targetPort": "named"], ["name": "rpc", "port": 9000],
      ["name": "ours", "port": 92],
    ]
    world.service("api", in: "a", ports: ours, pods: [])
    try world.annotate("api", span: "true")
    world.settleAndRestart()
    let slice = try #require(world.borrowedSlices("api").first)
    let numbers = ["web", "rpc", "ours", "theirs"].map { slice.port(named: $0)?.number }
    #expect(numbers == [8080, 90, nil, nil])
    #expect(try world.notes("api")["NotSpanning"]?.hasSuffix("92/TCP") == true)
  }

  @Test mutating func aServiceWithAUDPPortHasNoReserve() throws {
    let ports: JSON = [["name": "dns", "port": 53, "protocol": "UDP"]]
    for cluster in ["a", "b"] { world.export("dns", in: cluster, ports: ports) }
    try world.annotate("dns", span: "true")
    world.settle()
    #expect(world.borrowedSlices("dns").flatMap(\.endpoints).isEmpty)
    world.endpoints("dns", in: "a", [])
    world.settle()
    #expect(world.borrowed("dns") == ["b"])
  }

  @Test mutating func onlyEndpointsOfTheServicesFamiliesAreBorrowed() throws {
    try world.edit("web") { $0["spec"]?["ipFamilies"] = ["IPv6"] }
    world.settle()
    #expect(world.borrowedSlices("web").isEmpty)
    try world.edit("web") { $0["spec"]?["ipFamilies"] = ["IPv6", "IPv4"] }
    world.settle()
    #expect(world.borrowedSlices("web").map(\.family) == [.v4])
  }

  @Test mutating func aChangePlansOneService() {
    world.export("other", in: "b")
    world.settle()
    world.endpoints("web", in: "a", [])
    _ = world.pass("a")
    #expect(world.planners["a"]?.planned == [Self.web])
  }

  // MARK: Members

  private mutating func run(_ hostnames: [String], in cluster: String) {
    if world[.serviceExports, "etcd", in: cluster] == nil {
      world.export("etcd", in: cluster, pods: [], spec: ["clusterIP": "None"])
    }
    world.endpoints(
      "etcd", in: cluster, hostnames.enumerated().map { ("192.168.1.\($0 + 1)", $1, true) })
    world.settleAndRestart()
  }

  @Test mutating func aMembersNameNeverMovesToAnotherCluster() {
    run(["etcd-0"], in: "a")
    run(["etcd-0", "etcd-1"], in: "b")
    run(["etcd-0", "etcd-1", "etcd-2"], in: "c")
    #expect(world.members("etcd") == ["etcd-1@b", "etcd-2@c"] && world.borrowed("etcd").count == 5)
    run([], in: "a")
    run([], in: "b")
    #expect(world.members("etcd") == ["etcd-2@c"])
    world.remove(.serviceExports, "etcd", in: "b")
    world.settle()
    #expect(world.members("etcd") == ["etcd-1@c", "etcd-2@c"])
  }

  @Test mutating func remoteMembersBesideOwnPodsAreReportedUnlessTheServiceAsks() throws {
    for cluster in ["a", "b"] { run([""], in: cluster) }
    #expect(try world.notes("etcd")["RemoteMembers"] != nil)
    try world.annotate("etcd", span: "true")
    #expect(try world.notes("etcd")["RemoteMembers"] == nil)
  }

  @Test mutating func anOwnPodGetsItsNameBeforeItHasAnEndpoint() {
    run(["etcd-0"], in: "b")
    run([], in: "a")
    #expect(world.members("etcd") == ["etcd-0@b"])
    world.put(.pods, "shop", "etcd-0", in: "a")
    world.settle()
    #expect(world.members("etcd") == [])
  }
}
