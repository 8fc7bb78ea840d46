import Base
import Naming
import Slices
import Testing

/// The name of one cluster's copy of a service, and services whose namespace the cluster lacks.
@Suite struct ClusterCopyTests {
  private static let web = ServiceName(namespace: "shop", name: "web")
  private static let translated = [ServicePort(name: "http", port: 80, targetPort: 8080)]
  private static let clusterIP = IPAddress(v4: 0x0a60_0009)

  @Test func eachExporterHasANameInTheZonesOfSlices() throws {
    var fixture = try Fixture()
    fixture.serviceAddresses[Self.web] = [Self.clusterIP]
    for zone in ["svc.slice.local", "blue.slice.local"] {
      #expect(try fixture.texts("b.web.shop.\(zone)") == ["10.11.16.5", "10.11.16.6"])
      #expect(try fixture.texts("c.web.shop.\(zone)", RecordType.aaaa) == ["fd11::5"])
      #expect(try fixture.texts("b.db.shop.\(zone)") == ["10.11.16.7", "10.11.16.8"])
      #expect(try fixture.code("a.web.shop.\(zone)") == "nameError")
    }
    #expect(try fixture.code("b.web.shop.svc.clusterset.local") == "noData")
  }

  @Test func aDrainedClusterKeepsItsNameAndAnUnreachableOneDoesNot() throws {
    var fixture = try Fixture()
    fixture.reachability.drained = ["b"]
    #expect(try fixture.texts("web.shop.svc.slice.local") == ["10.11.32.5"])
    #expect(try fixture.texts("b.web.shop.svc.slice.local") == ["10.11.16.5", "10.11.16.6"])
    fixture.reachability.reachable = ["c"]
    #expect(try fixture.code("b.web.shop.svc.slice.local") == "nameError")
  }

  @Test(arguments: [false, true])
  func theOwnCopyAnswersOnTheServicesPort(hasOtherPort: Bool) throws {
    var fixture = try Fixture()
    try fixture.export(
      "web", from: "a", ["10.11.0.9"], ports: hasOtherPort ? Self.translated : [.init(port: 80)])
    let pod = ServiceEndpoint(address: try #require(IPAddress("10.244.1.7")))
    fixture.platform = { $0.localEndpoints = [Self.web: [pod]] }
    #expect(
      try fixture.texts("a.web.shop.svc.slice.local") == [hasOtherPort ? "10.11.0.9" : "10.244.1.7"]
    )
  }

  @Test(arguments: [false, true])
  func withoutTranslationOnlyTheSoleExporterHasAnAddress(usesGatewayPath: Bool) throws {
    var fixture = try Fixture()
    if !usesGatewayPath { fixture.blue.network = SliceNetwork(cidr: nil, overlay: .none) }
    fixture.platform = { $0.routesSliceAddresses = !usesGatewayPath }
    fixture.serviceAddresses[Self.web] = [Self.clusterIP]
    fixture.blue.services = []
    try fixture.export("web", from: "b", ["10.11.16.5"], ports: Self.translated)
    #expect(try fixture.texts("b.web.shop.svc.slice.local") == ["10.96.0.9"])
    try fixture.export("web", from: "c", ["10.11.32.5"], ports: Self.translated)
    #expect(try fixture.texts("b.web.shop.svc.slice.local") == [])
  }

  @Test func aClusterWithoutTheNamespaceCallsTheEndpoints() throws {
    var fixture = try Fixture()
    fixture.blue.services = []
    try fixture.export("web", from: "b", ["10.11.16.5"], ports: Self.translated)
    func addresses(imported: Set<String>) throws -> [String] {
      fixture.platform = { ($0.hasServiceAddresses, $0.importedNamespaces) = (true, imported) }
      return try fixture.texts("web.shop.svc.slice.local")
    }
    #expect(try addresses(imported: ["front"]) == ["10.11.16.5"])
    #expect(try addresses(imported: ["front", "shop"]) == [])
    fixture.blue.network = SliceNetwork(cidr: nil, overlay: .none)
    #expect(try addresses(imported: ["front"]) == [])
  }
}
