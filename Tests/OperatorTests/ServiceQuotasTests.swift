import Base
import Kubernetes
import Slices
import Testing

@testable import Operator

/// Cluster `b` exports `api` and `web` into a namespace with a quota.
@Suite struct ServiceQuotasTests {
  private var world: MCSWorld

  init() throws {
    world = try MCSWorld.withOrdinaryNames()
    for name in ["api", "web"] { world.export(name, in: "b") }
  }

  private mutating func limit(_ count: String, as resource: String = "services") {
    world.put(
      .resourceQuotas, "shop", "team", ["spec": ["hard": .texts([resource: count])]], in: "a")
    world.settleAndRestart()
  }

  private var names: [String] {
    (world.objects["a"]?.all(.services) ?? []).filter { $0.namespace == "shop" }.map(\.name)
  }

  @Test(arguments: ["services", "count/services"], [false, true])
  mutating func theTeamGetsAllOfItsQuota(resource: String, comesLater: Bool) {
    if comesLater { world.settle() }
    limit("4", as: resource)
    #expect(Set(names).isSuperset(of: ["api", "web"]) && names.count == (comesLater ? 3 : 2))
    for number in 0..<4 {
      #expect(names.count < 4)
      world.export("own-\(number)", in: "a")
      world.settle()
    }
    #expect(names.count == 4)
    #expect(world.warnings(about: "web") == ["NoStandIn"] + (comesLater ? ["QuotaSpared"] : []))
    #expect(world.planners["a"]?.addresses["blue"]?.count == 6)
    let addresses = world.planners["a"]?.addresses
    limit("1k", as: resource)
    #expect(names.count == 6 && world.planners["a"]?.addresses == addresses)
  }

  @Test mutating func thePlacesOfDeletedServicesWaitForThem() {
    for name in ["one", "two"] { world.service(name, in: "a") }
    limit("2")
    world.wait(NameClaims.pauseMilliseconds)
    for name in ["one", "two"] { world.remove(.services, name, in: "a") }
    world.wait(NameClaims.pauseMilliseconds - 1)
    #expect(names == [] && world.planners["a"]?.recheckAfter == .milliseconds(1))
    world.wait(1)
    #expect(names == ["api"])
  }

  private mutating func createTheNamespaceAgain() {
    world.remove(.namespaces, "shop", namespace: "", in: "a")
    world.wait(NameClaims.pauseMilliseconds)
    world.put(.namespaces, "", "shop", in: "a")
    world.wait(NewNamespaces.milliseconds - 1)
    #expect(names.isEmpty && world.planners["a"]?.importing["shop"] == nil)
    #expect(world.planners["a"]?.namespaces["shop"] == "blue")
    #expect(world.planners["a"]?.recheckAfter == .milliseconds(1))
  }

  @Test(arguments: [("100", 2), ("3", 0)])
  mutating func importsEnterANewNamespaceAfterItsQuota(quota: String, addresses: Int) {
    createTheNamespaceAgain()
    world.put(
      .resourceQuotas, "shop", "compute", ["spec": ["hard": .texts(["cpu": "2"])]], in: "a")
    world.settle()
    #expect(names.isEmpty, "a quota on other resources ends no wait")
    world.put(
      .resourceQuotas, "shop", "team", ["spec": ["hard": .texts(["services": quota])]], in: "a")
    world.settle()
    #expect(names.count == addresses && world.planners["a"]?.addresses["blue"]?.count == 2)
    #expect(world.warnings(about: "web") == [])
  }

  @Test(arguments: ["time", "a Service", "a restart"])
  mutating func aNewNamespaceWithoutAQuotaGetsItsImports(after event: String) {
    createTheNamespaceAgain()
    if event == "a Service" { world.service("own", in: "a") }
    if event == "a restart" { world.restart("a") }
    world.wait(event == "time" ? 1 : 0)
    #expect(names.count { $0.hasPrefix("starling-") } == 2)
  }

  @Test mutating func aMovedAddressIsAWarningUntilTheTeamAcceptsIt() throws {
    world.settle()
    limit("3")
    #expect(world.warnings(about: "web") == ["QuotaSpared"])
    var imported = try #require(world[.serviceImports, "web", in: "a"])
    imported.json["metadata"]?["annotations"]?[ImportPlanner.movedKey] = nil
    world.put(imported, .serviceImports, in: "a")
    world.settleAndRestart()
    #expect(world.warnings(about: "web") == [] && world.warnings(about: "api") == ["QuotaSpared"])
    world.remove(.resourceQuotas, "team", in: "a")
    world.settle()
    #expect(names.count == 4 && world.warnings(about: "api") == [])
  }

  @Test mutating func nothingGoesWhileAPlaceIsFree() {
    world.settle()
    limit("5")
    #expect(names.count == 4)
  }

  @Test mutating func anAddressOutsideOfTheNamespaceHasEndpointsAndGoesWithTheExport() {
    limit("0")
    func outside(_ type: ResourceType) -> [KubernetesObject] {
      (world.objects["a"]?.all(type) ?? []).filter { $0.namespace != "shop" }
    }
    #expect(
      outside(.services).count == 2 && outside(.endpointSlices).allSatisfy { $0.ownerUID == "" })
    #expect(
      outside(.endpointSlices).map { $0.labels[ObjectNames.serviceName] }
        == outside(.services).map(\.name))
    for name in ["api", "web"] { world.remove(.serviceExports, name, in: "b") }
    world.settle()
    #expect(outside(.services).isEmpty && outside(.endpointSlices).isEmpty)
  }

  @Test mutating func anAddressStaysUntilItsSuccessorExists() {
    limit("0")
    world.wait(NameClaims.pauseMilliseconds)
    world.remove(.resourceQuotas, "team", in: "a")
    let actions = world.pass("a").filter { $0.id.type == .services }
    #expect(actions.count == 4 && !actions.contains { $0.kind == .delete })
    world.settle()
    #expect(names.count == 4 && world.objects["a"]?.all(.services).count == 4)
  }

  @Test mutating func theTeamCanSpendItsQuotaOnAName() {
    limit("2")
    world.wish("true", for: "web")
    #expect(names.contains("web") && !names.contains("api"))
  }
}
