import Base
import Installer
import Slices
import Testing

@Suite struct CheckPolicyTests {
  private static func objection(_ spec: [String: Value], us: Value = "*") throws -> String? {
    let members: Value = [
      ["cluster": "eu", "namespaces": ["*"]], ["cluster": "us", "namespaces": [us]],
      ["cluster": "other", "namespaces": ["shop"]],
    ]
    let whole = spec.merging(["cidr": "10.40.0.0/16", "members": members]) { $1 }
    let slice = try SliceManifest([
      "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": ["name": "default"],
      "spec": .map(whole.sorted { $0.key < $1.key }.map { Value.Field($0.key, $0.value) }),
    ])
    return CheckObjects.objection(from: "eu", to: "us", in: slice)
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
