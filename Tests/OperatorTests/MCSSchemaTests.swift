import Base
import Kubernetes
import Slices
import Testing

@testable import Operator

/// The requests of a peer in a cluster that has another release of the MCS types. The fields of each release are those of
/// its tag in kubernetes-sigs/mcs-api, `config/crd`.
@Suite struct MCSSchemaTests {
  private static let earlySpec = [
    "ips", "ports", "sessionAffinity", "sessionAffinityConfig", "type",
  ]
  private static let laterSpec =
    earlySpec + ["internalTrafficPolicy", "ipFamilies", "trafficDistribution"]

  private var world: MCSWorld
  private var planner = ServicePlanner(.init(cluster: "a", consent: .all))

  init() throws {
    world = try MCSWorld()
    world.export("web", in: "a", spec: ["trafficDistribution": "PreferClose"])
    world.settle()
    world.remove(.serviceImports, "web", in: "a")
    world.put(.serviceExports, "shop", "web", in: "a")
  }

  private mutating func define(spec: [String], status: [String], addresses: Int64 = 2) {
    func schema(_ names: [String]) -> JSON {
      var fields = JSON.empty
      for name in names { fields[name] = ["x-kubernetes-preserve-unknown-fields": true] }
      if names.contains("ips") { fields["ips"] = ["maxItems": .integer(addresses)] }
      return ["type": "object", "properties": fields]
    }
    let root: JSON = ["properties": ["spec": schema(spec), "status": schema(status)]]
    let versions: JSON = [
      ["name": "v1alpha0", "schema": ["openAPIV3Schema": ["properties": ["spec": schema([])]]]],
      ["name": .string(ResourceType.serviceImports.version), "schema": ["openAPIV3Schema": root]],
    ]
    let id = MCSSchema.definition
    world.put(id.type, "", id.key.name, ["spec": ["versions": versions]], in: "a")
  }

  /// Carries out the planner's requests until it has none.
  private mutating func settle(after change: ObjectID = MCSSchema.definition) throws {
    var changed: Set = [change]
    for _ in 0..<8 {
      let objects = try #require(world.objects["a"])
      planner.observe(.only(changed), in: objects, world.view, ViewChange(), now: world.now)
      _ = planner.readExports(objects, world.view)
      let actions = planner.plan(
        objects, world.view, reachability: [:], refusals: [:], now: world.now)
      if actions.isEmpty { return }
      for action in actions { world.carryOut(action, "a") }
      changed = Set(actions.map(\.id))
    }
    Issue.record("the requests do not end")
  }

  private func fields(_ part: String) -> [String] {
    guard case .object(let members)? = world[.serviceImports, "web", in: "a"]?.json[part] else {
      return []
    }
    return members.map(\.name).sorted()
  }

  private var exportGenerations: Set<Int64?> {
    let conditions = world[.serviceExports, "web", in: "a"]?.status["conditions"]?.array ?? []
    return Set(conditions.map { $0["observedGeneration"]?.integer })
  }

  @Test mutating func anImportHasTheFieldsOfTheInstalledRelease() throws {
    define(spec: Self.earlySpec, status: ["clusters"])
    try settle()
    #expect(fields("spec") == ["ips", "ports", "sessionAffinity", "type"])
    #expect(fields("status") == ["clusters"] && exportGenerations == [1])
    #expect(world.endpoints(of: "web", in: "a") == 1)

    define(spec: Self.laterSpec, status: ["clusters", "conditions", "endpointSliceObjects"])
    try settle()
    #expect(fields("spec").contains("ipFamilies") && fields("spec").contains("trafficDistribution"))
    #expect(fields("status") == ["clusters", "conditions", "endpointSliceObjects"])
    #expect(world[.serviceImports, "web", in: "a"]?.status["endpointSliceObjects"] == "Present")
  }

  @Test mutating func theFirstReleaseHasOneAddressAndNoGenerations() throws {
    define(spec: Self.earlySpec, status: ["clusters"], addresses: 1)
    try settle()
    let name = ServiceName(namespace: "shop", name: "web").derivedName
    var derived = try #require(world[.services, name, in: "a"])
    derived.json["spec"]?["clusterIPs"] = ["10.96.1.1", "fd00::1"]
    world.put(derived, .services, in: "a")
    try settle(after: ObjectID(.services, derived.key))
    #expect(world[.serviceImports, "web", in: "a"]?.spec["ips"] == ["10.96.1.1"])
    #expect(exportGenerations == [nil])
  }

  @Test mutating func anUnreadableDefinitionHasTheFieldsOfRelease5() throws {
    try settle()
    #expect(
      fields("spec").contains("ipFamilies") && fields("status") == ["clusters", "conditions"])
  }
}
