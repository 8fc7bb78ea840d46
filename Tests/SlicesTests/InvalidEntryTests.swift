import Base
import Replication
import Testing

@testable import Slices

/// An invalid entry never widens access.
@Suite struct InvalidEntryTests {
  private static let wide: Value = ["namespace": "shop", "addresses": ["10.100.0.0/16"]]
  private static let guest: Value = ["namespace": "sandbox", "addresses": ["10.100.1.2"]]

  private func read(_ document: Value, keeping old: LocalServices) throws -> LocalServices {
    var problems: [FieldError] = []
    let out = try LocalServices(document, keeping: old, &problems)
    #expect(!problems.isEmpty)
    return out
  }

  private func isInShop(_ services: LocalServices, _ text: String = "10.100.1.2") throws -> Bool {
    let address = try #require(IPAddress(text))
    return services.rangesByNamespace()["shop"]?.contains { $0.contains(address) } == true
      || services.addressesByNamespace()["shop"]?.contains(address) == true
  }

  @Test(
    arguments: [
      ["namespace": "sandbox", "addresses": ["10.100.1.2/24"]],
      ["namespace": "Sandbox", "addresses": ["10.100.1.2"]],
      ["namespace": "sandbox", "address": ["10.100.1.2"]],
      ["namespace": "sandbox", "addresses": "10.100.1.2"], "sandbox",
    ] as [Value])
  func aMistakeInAWorkloadKeepsItsMachineOutOfAWiderPrefix(entry: Value) throws {
    let old = try LocalServices(["workloads": [Self.wide, Self.guest]])
    let new = try read(["workloads": [Self.wide, entry]], keeping: old)
    #expect(try !isInShop(new) && isInShop(new, "10.100.1.3"))
    #expect(try !isInShop(read(["workloads": [Self.wide, entry]], keeping: LocalServices())))
  }

  @Test func aMisspeltListGivesNoEndpointAnotherNamespace() throws {
    let services: Value = [
      ["namespace": "shop", "name": "db", "endpoints": [["address": "10.100.1.2"]]]
    ]
    let old = try LocalServices(["services": services, "workloads": [Self.guest]])
    #expect(try !isInShop(read(["services": services, "workload": [Self.guest]], keeping: old)))
  }

  @Test func theEndpointsOfAServiceWithAnInvalidNameKeepTheirNamespace() throws {
    func file(_ namespace: Value) -> Value {
      [
        "workloads": [Self.wide],
        "services": [
          ["namespace": namespace, "name": "db", "endpoints": [["address": "10.100.1.2"]]]
        ],
      ]
    }
    #expect(try !isInShop(read(file("Sandbox"), keeping: LocalServices(file("sandbox")))))
  }

  @Test func unreadableSectionsOfASliceOpenNothing() throws {
    var registers = RegisterTable()
    let network = SliceNetwork(cidr: IPPrefix("10.11.0.0/16"), maxClusters: 16)
    let values: [String: Value] = [
      "": network.value(), "/isolation": ["enabled": "yes"], "/exports": ["rules": "none"],
      "/access": ["mode": "Strict"],
    ]
    for (path, value) in values {
      registers["slice/blue" + path, .clusterset] = Register(
        value: value, time: HybridTime(milliseconds: 1))
    }
    let slice = try #require(ClustersetView(registers).slices["blue"])
    #expect(slice.isolation.enabled && slice.access.mode == .enforce)
    #expect(slice.exportRules.exporters(of: ServiceName(namespace: "shop", name: "db")) == [])
  }

  @Test func aDestinationWithAnUnknownFieldOpensNoAddress() {
    let permits: JSON = [["rule": "web"]]
    #expect(AccessFilter.Destination(["permits": permits]).addresses == nil)
    #expect(
      AccessFilter.Destination(["address": ["10.11.0.1"], "permits": permits]).addresses == [])
  }
}
