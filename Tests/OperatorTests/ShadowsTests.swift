import Base
import Kubernetes
import Slices
import Testing

@testable import Operator

/// Cluster `b` exports names that mean something else to the Pods of `a`.
@Suite struct ShadowsTests {
  private var world: MCSWorld

  init() throws {
    world = try MCSWorld.withOrdinaryNames()
    for name in ["default", "payments"] { world.put(.namespaces, "", name, in: "a") }
  }

  /// Exports `hostname.service`, and returns the service.
  @discardableResult private mutating func export(member: String) -> String {
    let labels = member.split(separator: ".").map(String.init)
    world.export(labels[1], in: "b", spec: ["clusterIP": "None"])
    world.endpoints(labels[1], in: "b", [("192.168.0.1", labels[0], true)])
    world.settleAndRestart()
    return labels[1]
  }

  @Test(arguments: [
    "db.payments", "kubernetes.default", "bank.test", "example.com", "route-66.io", "app-store.app",
    "cluster.local", "shop.svc", "node-1.internal", "bank.xn--p1ai",
  ])
  mutating func aMemberHidesNoOtherName(member: String) {
    let name = export(member: member)
    #expect(world.members(name) == [] && world.borrowed(name) == ["b"])
    #expect(world.warnings(about: name) == ["HidesName"])
    world.wish("true", for: name)
    #expect(world.members(name).count == 1 && world.warnings(about: name) == [])
  }

  @Test(arguments: ["etcd-eu-0.etcd", "primary.db", "pg-0.pg", "ledger-0.payments", "shop-0.shop"])
  mutating func theMembersOfADatabaseKeepTheirNames(member: String) {
    let name = export(member: member)
    #expect(world.members(name).count == 1 && world.warnings(about: name) == [])
  }

  @Test mutating func theClustersOwnServiceKeepsItsNumberedMembers() {
    world.export("pg", in: "a", spec: ["clusterIP": "None"])
    export(member: "postgres-0.pg")
    #expect(world.members("pg") == ["postgres-0@b"])
  }

  @Test mutating func aMemberKeepsItsNameBesideTheStandInOfItsOwnService() {
    world.export("shop-0", in: "b")
    export(member: "shop-0.shop")
    #expect(world.hasService("shop-0") && world.members("shop") == ["shop-0@b"])
  }

  @Test mutating func aLaterNamespaceOrServiceTakesItsNames() {
    export(member: "db.billing")
    export(member: "db-0.payments")
    world.put(.namespaces, "", "billing", in: "a")
    world.put(.services, "payments", "db-0", in: "a")
    world.settle()
    #expect(world.members("billing") == [] && world.members("payments") == [])
  }

  @Test(arguments: ["kubernetes", "kubernetes-service", "kubernetes-port-443-tcp", "web-service"])
  mutating func aStandInChangesNoVariableOfAnotherService(name: String) {
    world.service("web", in: "a", spec: ["clusterIPs": ["10.96.0.9"]])
    world.export(name, in: "b")
    world.settle()
    #expect(!world.hasService(name) && world.warnings(about: name) == ["NoStandIn"])
  }

  @Test mutating func anAliasHidesNoOtherName() {
    world.set(.dns, to: ["clusterLocal": true])
    let names = ["billing", "com", "kubernetes", "payments", "svc"]
    for name in names { world.export(name, in: "b") }
    world.settle()
    #expect(names.filter(world.hasService) == ["billing"])
    world.put(.namespaces, "", "billing", in: "a")
    #expect(world.warnings(about: "billing") == ["HidesName"])
  }

  @Test mutating func membersThatADrainLeavesWithoutANameAreReported() {
    export(member: "etcd-b-0.etcd")
    world.export("etcd", in: "a", spec: ["clusterIP": "None"])
    world.drained = ["b"]
    world.settle()
    #expect(world.members("etcd") == [] && world.warnings(about: "etcd") == ["NotSpanning"])
  }

  @Test mutating func aHeadlessNameThatKubeDNSLacksIsReported() throws {
    world.export("web", in: "b")
    export(member: "etcd-0.etcd")
    var configuration = try #require(world.planners["a"]).configuration
    configuration.usesKubeDNS = true
    var planner = ServicePlanner(configuration)
    let objects = try #require(world.objects["a"])
    planner.observe(.all, in: objects, world.view, nil, now: world.now)
    _ = planner.readExports(objects, world.view)
    _ = planner.plan(objects, world.view, reachability: [:], refusals: [:], now: world.now)
    let warnings = planner.statements.values.joined().filter(\.isWarning)
    #expect(warnings.map { "\($0.about.key.name) \($0.reason)" } == ["etcd NotSpanning"])
  }

  @Test(arguments: [ObjectNames.component: "gateway", ObjectNames.managedBy: "starling"])
  mutating func aCommonLabelMakesNoObjectOurs(key: String, value: String) throws {
    world.export("web", in: "b")
    for (type, name) in [(ResourceType.services, "web"), (.endpointSlices, "web-x")] {
      var object = try #require(world[type, name, in: "b"])
      let labels = object.labels.merging([key: value]) { $1 }
      object.json["metadata"]?["labels"] = .texts(labels)
      world.put(object, type, in: "b")
    }
    world.settleAndRestart()
    #expect(world.borrowed("web") == ["b"])
  }
}
