import Base
import Installer
import Planning
import Replication
import Slices
import Testing

@Suite struct TestRequestTests {
  private static func view(
    _ spec: [String: Value], us: Value = "*", admissions: [String: ClusterAdmission] = [:]
  ) throws -> ClustersetView {
    let members: Value = [
      ["cluster": "eu", "namespaces": ["*"]], ["cluster": "us", "namespaces": [us]],
      ["cluster": "other", "namespaces": ["shop"]],
    ]
    let whole = spec.merging(["cidr": "10.40.0.0/16", "members": members]) { $1 }
    let slice = try SliceManifest([
      "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": ["name": "default"],
      "spec": .map(whole.sorted { $0.key < $1.key }.map { Value.Field($0.key, $0.value) }),
    ])
    var table = RegisterTable()
    let time = HybridTime(milliseconds: 1)
    for cluster in ["eu", "us", "other"] {
      let admission = admissions[cluster] ?? ClusterAdmission()
      table["cluster/\(cluster)", .clusterset] = Register(value: admission.value, time: time)
    }
    for write in try SlicePlan(applying: slice, to: table).writes {
      table[write.path, write.scope] = write.value.map { Register(value: $0, time: time) }
    }
    return ClustersetView(table)
  }

  private static func objection(
    _ spec: [String: Value], us: Value = "*", admissions: [String: ClusterAdmission] = [:],
    at milliseconds: UInt64 = 0
  ) throws -> String? {
    try CheckObjects.request(from: "eu", to: "us").objection(
      of: "default", in: view(spec, us: us, admissions: admissions), at: milliseconds)
  }

  @Test func aClusterAtItsLimitExportsNoTestService() throws {
    var view = try Self.view(["exports": ["servicesPerCluster": 2]])
    func objection(_ cluster: String) -> String? {
      TestRequest.objection(toExporting: CheckObjects.end(in: cluster), into: "default", in: view)
    }
    // A run that was cut off has left the first one.
    for service in [CheckObjects.end(in: "us").service, ServiceName(namespace: "shop", name: "a")] {
      view.insert(ServiceExport(cluster: "us", service: service), into: "default")
    }
    #expect(objection("us") == nil)
    view.insert(
      ServiceExport(cluster: "us", service: ServiceName(namespace: "shop", name: "b")),
      into: "default")
    #expect(objection("us") == "us has reached exports.servicesPerCluster")
    #expect(objection("eu") == nil)
  }

  @Test func aDrainedClusterCallsAndIsNotCalled() throws {
    var drained = ClusterAdmission()
    drained.isDrained = true
    #expect(try Self.objection([:], admissions: ["us": drained]) == "us is drained")
    #expect(try Self.objection([:], admissions: ["eu": drained]) == nil)
  }

  @Test func aClusterIsCalledUntilItsGradualDrainEnds() throws {
    var draining = ClusterAdmission(isDrained: true)
    draining.drainPeriod = 10_000..<70_000
    #expect(try Self.objection([:], admissions: ["us": draining], at: 69_999) == nil)
    #expect(try Self.objection([:], admissions: ["us": draining], at: 70_000) == "us is drained")
  }

  @Test(arguments: ["us", "other"]) func aCustomTopologyNeedsTheLink(linked: String) throws {
    let topology: Value = ["mode": "Custom", "links": [[.string(linked), "eu"]]]
    #expect(try (Self.objection(["topology": topology]) == nil) == (linked == "us"))
  }

  @Test(arguments: ["west", "east"]) func aRegionHasToIncludeTheExporter(region: String) throws {
    var (eu, us) = (ClusterAdmission(), ClusterAdmission())
    (eu.labels, us.labels) = (["region": "west"], ["region": region])
    let policy: Value = ["services": ["*"], "order": ["local", "region"]]
    let found = try Self.objection(
      ["traffic": ["policies": [policy]]], admissions: ["eu": eu, "us": us])
    #expect(found == (region == "west" ? nil : "the traffic policy leaves out us"))
  }

  @Test func bothClustersNeedTheNamespace() throws {
    #expect(try Self.objection([:]) == nil)
    #expect(try Self.objection([:], us: "starling-check") == nil)
    #expect(try Self.objection([:], us: "shop")?.hasSuffix("starling-check of us") == true)
    let reluctant = ClusterAdmission(consent: ["shop"])
    #expect(
      try Self.objection([:], admissions: ["eu": reluctant])?.hasSuffix("starling-check of eu")
        == true)
  }

  @Test(arguments: [
    ("Enforce", "eu", "starling-check", "*", true), ("Enforce", "*", "", "starling-check/*", true),
    ("Enforce", "us", "", "*", false), ("Enforce", "*", "shop", "*", false),
    ("Enforce", "*", "", "shop/*", false), ("DryRun", "*", "shop", "shop/*", true),
  ])
  func anAccessRuleHasToAllowTheRequest(
    mode: String, cluster: String, namespace: String, service: String, isAllowed: Bool
  ) throws {
    let source: Value =
      namespace.isEmpty
      ? ["cluster": .string(cluster)]
      : ["cluster": .string(cluster), "namespace": .string(namespace)]
    let rule: Value = ["name": "one", "from": source, "to": ["service": .string(service)]]
    let found = try Self.objection(["access": ["mode": .string(mode), "rules": [rule]]])
    #expect(found == (isAllowed ? nil : "no access rule allows it"))
  }

  @Test(arguments: ["eu", "us"]) func anExportRuleHasToAllowTheService(exporter: String) throws {
    let rule: Value = ["services": ["*"], "clusters": [.string(exporter)]]
    #expect(try (Self.objection(["exports": ["rules": [rule]]]) == nil) == (exporter == "us"))
  }

  @Test(arguments: [
    ("*", "rest", true), ("*", "cluster/us", true), ("*", "cluster/other", false),
    ("shop/*", "cluster/other", true),
  ])
  func aTrafficPolicyHasToListTheExporter(services: String, place: String, isAllowed: Bool) throws {
    let policy: Value = ["services": [.string(services)], "order": ["local", .string(place)]]
    #expect(try (Self.objection(["traffic": ["policies": [policy]]]) == nil) == isAllowed)
  }
}
