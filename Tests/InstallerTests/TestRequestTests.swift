import Base
import Installer
import Replication
import Slices
import Testing

@Suite struct TestRequestTests {
  private static func objection(
    _ spec: [String: Value], us: Value = "*", admissions: [String: ClusterAdmission] = [:]
  ) throws -> String? {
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
    for (cluster, admission) in admissions {
      table["cluster/\(cluster)", .clusterset] = Register(
        value: admission.value, time: HybridTime(milliseconds: 1))
    }
    return CheckObjects.request(from: "eu", to: "us").objection(
      of: slice, in: ClustersetView(table))
  }

  @Test func aDrainedClusterCallsAndIsNotCalled() throws {
    var drained = ClusterAdmission()
    drained.isDrained = true
    #expect(try Self.objection([:], admissions: ["us": drained]) == "us is drained")
    #expect(try Self.objection([:], admissions: ["eu": drained]) == nil)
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
    #expect(try Self.objection([:], us: "shop")?.hasSuffix("starling-check for us") == true)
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
