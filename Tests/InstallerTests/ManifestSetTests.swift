import Base
import Kubernetes
import Testing

@testable import Installer

@Suite struct ManifestSetTests {
  /// As kustomize reads it.
  static let kustomization = """
    {"resources": ["peer.yaml", "policy.yaml"],
     "images": [{"name": "starling", "newName": "starling", "newTag": "1.0"}],
     "replacements": [{
       "source": {"kind": "StatefulSet", "name": "starling",
                  "fieldPath": "spec.template.spec.containers.[name=peer].image"},
       "targets": [
         {"select": {"kind": "StatefulSet", "name": "starling"},
          "fieldPaths": ["spec.template.spec.containers.[name=peer].env.[name=A.IMAGE].value"]},
         {"select": {"kind": "ValidatingAdmissionPolicy", "name": "gateways"},
          "fieldPaths": ["spec.variables.[name=image].expression"],
          "options": {"delimiter": "'", "index": 1}}]}]}
    """
  static let peer = """
    {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "starling", "namespace": "starling-system"},
     "spec": {"template": {"spec": {"containers": [
       {"name": "peer", "image": "starling", "env": [{"name": "A.IMAGE", "value": "starling"}]}]}},
     "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}]}}
    """
  static let policy = """
    {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy",
     "metadata": {"name": "gateways"}, "spec": {"variables": [{"name": "image", "expression": "'starling'"}]}}
    """

  private func make(kustomization: String = kustomization) throws -> ManifestSet {
    try ManifestSet(
      kustomization: try JSON(parsing: kustomization),
      files: [
        "peer.yaml": [try JSON(parsing: Self.peer)],
        "policy.yaml": [try JSON(parsing: Self.policy)],
      ])
  }

  private func render(_ change: (inout InstallSettings) -> Void) throws -> [InstallObject] {
    var settings = InstallSettings()
    change(&settings)
    return Release(version: "1.0", objects: try make().objects).render(settings)
  }

  @Test func anImageStandsEverywhereItIsNamed() throws {
    for name in ["starling:1.0", "registry.example.org:5000/team/starling:2"] {
      let objects = try render { $0.images = ImageNames(peer: name, node: "other") }
      let container = objects[0].object.spec.at("template", "spec", "containers")?.array?[0]
      #expect(container?["image"] == .string(name))
      #expect(container?["env"]?.array?[0]["value"] == .string(name))
      let variable = objects[1].object.spec["variables"]?.array?[0]
      #expect(variable?["expression"] == .string("'\(name)'"))
    }
  }

  @Test func aReplacementWithoutItsFieldIsAFault() throws {
    let broken = Self.kustomization.split(separator: "A.IMAGE").joined(separator: "B.IMAGE")
    #expect(throws: ManifestSet.Fault.self) { try make(kustomization: broken) }
    let missing = Self.kustomization.split(separator: "policy.yaml").joined(separator: "other.yaml")
    #expect(throws: ManifestSet.Fault.self) { try make(kustomization: missing) }
  }

  @Test func anEmptyDirReplacesTheClaim() throws {
    let objects = try render { $0.storage = .volume(Release.emptyVolume) }
    let spec = objects[0].object.spec
    #expect(spec["volumeClaimTemplates"] == nil)
    #expect(spec.at("template", "spec", "volumes") == [["name": "data", "emptyDir": .empty]])
    #expect(objects[1] == (try make().objects[1]))
  }

  @Test func aStorageClassReachesTheClaim() throws {
    let objects = try render { $0.storage = .newClaim(className: "fast") }
    let claim = objects[0].object.spec["volumeClaimTemplates"]?.array?[0]
    #expect(claim?.at("spec", "storageClassName") == "fast")
    #expect(claim?.at("spec", "accessModes") == ["ReadWriteOnce"])
  }
}
