import Base
import Diagnosis
import Kubernetes
import Slices
import Testing

@Suite struct ClusterServicesTests {
  @Test func tellsAliasesAndStandInsFromTheServicesOfUsers() {
    var objects = ClusterObjects()
    func put(_ type: ResourceType, _ name: String, _ metadata: JSON = .empty, spec: JSON = .empty) {
      let key = ObjectKey(namespace: type == .namespaces ? "" : "shop", name: name)
      var object = KubernetesObject(type, key, ["spec": spec])
      for member in metadata.members ?? [] { object.json["metadata"]?[member.name] = member.value }
      objects.put(object, type)
    }
    func entry(_ name: String) -> ClusterServices.Entry {
      ClusterServices(objects).entry(ServiceName(namespace: "shop", name: name))
    }
    let ours: JSON = [
      "labels": [ObjectNames.managedBy: .string(ObjectNames.manager), ObjectNames.slice: "blue"]
    ]
    put(.services, "alias", ours, spec: ["type": "ExternalName"])
    put(.services, "stand-in", ours)
    put(.services, "own", ["annotations": ["starling.dev/span": "false"]])
    put(.serviceExports, "own")
    put(.serviceImports, "alias")
    #expect(entry("alias") == .init(.alias))
    #expect(entry("stand-in") == .init(.standIn, isImported: false))
    #expect(entry("own").holder == .own(isExported: true, span: "false"))
    put(.namespaces, "shop", ["labels": ["starling.dev/span": "false"]])
    #expect(entry("other") == .init(.missing, isImported: false, isExcluded: true))
  }
}
