import Base
import Kubernetes
import Slices
import Testing

@testable import Operator

/// Cluster `b` exports `web`, and `a` has no Service of that name. `test_stand_ins.py` has the cases that need an API server.
@Suite struct StandInTests {
  private var world: MCSWorld

  init() throws {
    world = try MCSWorld.withOrdinaryNames()
    world.export("web", in: "b")
    world.settleAndRestart()
  }

  private var web: K8s.Service? { world[.services, "web", in: "a"].map(K8s.Service.init) }

  private mutating func takeOver() throws {
    try world.edit("web") { $0["spec"]?["selector"] = ["app": "web"] }
  }

  @Test mutating func itHasTheImportsKindAndEndpointsAndNoOwner() throws {
    #expect(web?.isStandIn == true && web?.clusterIPs.count == 1 && web?.object.ownerUID == "")
    #expect(world.borrowed("web") == ["b"])
    #expect(try world.notes("web")["StandIn"]?.contains("--take-ownership") == true)
    world.service("web", in: "b", ports: [["name": "http", "port": 81]])
    world.settleAndRestart()
    #expect(web?.ports.map(\.number) == [81])
    world.service("web", in: "b", spec: ["clusterIP": "None"])
    world.settleAndRestart()
    #expect(web?.isHeadless == true && world.members("web") == ["web-0@b"])
  }

  @Test mutating func anExportBesideItExportsNothing() {
    world.put(.serviceExports, "shop", "web", in: "a")
    world.settleAndRestart()
    #expect(world.condition("Valid", of: "web", in: "a")?.1 == "NoService")
    #expect(world.view.slices["blue"]?.services.map(\.clusters) == [["b"]])
  }

  @Test(arguments: ["export", "setting", "label", "namespace"])
  mutating func itGoesUnlessAUserHasTakenItOver(with cause: String) throws {
    world.export("other", in: "b")
    world.settle()
    try takeOver()
    switch cause {
    case "export": for name in ["web", "other"] { world.remove(.serviceExports, name, in: "b") }
    case "setting": world.set(.dns, to: nil)
    case "label": world.put(.namespaces, "", "shop", labels: [ObjectNames.span: "false"], in: "a")
    default: world.remove(.namespaces, "shop", namespace: "", in: "a")
    }
    world.settleAndRestart()
    #expect(world[.services, "other", in: "a"] == nil && world.borrowedSlices("other").isEmpty)
    #expect(web?.hasSelector == true && web?.labels == [:] && web?.annotations == [:])
  }

  @Test mutating func requestsNameTheVersionSoThatTheyCannotOverrunATakeover() throws {
    let version = JSON.string(try #require(web).object.resourceVersion)
    func request() throws -> JSON {
      let action = world.pass("a").first { $0.id.key.name == "web" && $0.id.type == .services }
      return try JSON(parsing: try #require(action?.request.body))
    }
    world.service("web", in: "b", ports: [["name": "http", "port": 81]])
    _ = world.pass("b")
    #expect(try request().at("metadata", "resourceVersion") == version)
    world.set(.dns, to: nil)
    #expect(try request().at("preconditions", "resourceVersion") == version)
  }

  @Test mutating func theNewServiceBorrowsUntilItsExportHadTimeToArrive() throws {
    try takeOver()
    world.settle()
    #expect(web?.isStandIn == false && world.borrowed("web") == ["b"])
    #expect(world.planners["a"]?.recheckAfter == .seconds(10))
    world.milliseconds += OrdinaryNames.graceMilliseconds
    world.settle()
    #expect(world.borrowed("web") == [] && world.planners["a"]?.recheckAfter == nil)
  }

  @Test mutating func aRestoreFromABackupIsNoTakeover() throws {
    let entry: JSON = ["manager": "restore", "operation": "Update", "fieldsV1": ["f:spec": .empty]]
    try world.edit("web") { $0["metadata"]?["managedFields"] = [entry] }
    #expect(web?.isTakenStandIn == false)
    try world.edit("web") { $0["spec"]?["ports"] = [["port": 81]] }
    #expect(web?.isTakenStandIn == true)
  }

  @Test mutating func itAsksForTheAddressOfADeletedServiceForSomeTime() throws {
    world.service("web", in: "a", spec: ["clusterIPs": ["10.96.0.9"]])
    world.settle()
    world.remove(.services, "web", in: "a")
    world.settle()
    let start = world.milliseconds + NameClaims.pauseMilliseconds
    let bodies = try [0, 1000, OrdinaryNames.reclaimMilliseconds].map { delay in
      world.milliseconds = start + delay
      let action = world.pass("a").first { $0.id.type == .services }
      return try JSON(parsing: try #require(action?.request.body))
    }
    #expect(bodies.map { $0.at("spec", "clusterIP") } == ["10.96.0.9", "10.96.0.9", nil])
    #expect(bodies[0] != bodies[1], "only a changed request is sent again")
  }

  @Test mutating func anAliasBecomesAStandInAndBack() throws {
    world.set(.dns, to: ["clusterLocal": true])
    world.settleAndRestart()
    let alias = try #require(web)
    #expect(alias.isExternalName && world.borrowedSlices("web").isEmpty)
    #expect(try world.notes("web")["Alias"] != nil)
    world.set(.dns, to: ["clusterLocal": true, "ordinaryNames": true])
    world.settleAndRestart()
    #expect(web?.isStandIn == true && web?.isExternalName == false)
    #expect(web?.object.uid == alias.object.uid && web?.object.ownerUID == "")
  }

  @Test func namesThatNoServiceCanHaveGetNone() {
    let derived = ServiceName(namespace: "shop", name: "web").derivedName
    #expect(["web", "3d", derived].map(StandIn.isPossible) == [true, false, false])
  }
}
