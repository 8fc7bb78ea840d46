import Base
import Kubernetes
import NodeObjects
import Testing

@testable import Nodes

@Suite struct DiversionConsentTests {
  private static let services = [
    ("shop/web", "10.96.0.20"), ("default/kubernetes", "10.96.0.1"),
    ("kube-system/kube-dns", "10.96.0.10"), ("other/db", "10.96.0.30"), ("pay/api", "10.96.0.40"),
  ]

  private func objects(label: JSON = "true", annotations: JSON?) -> ClusterObjects {
    var objects = ClusterObjects()
    let labels = ["shop": "blue", "default": "blue", "kube-system": "blue", "pay": "green"]
    for (name, slice) in labels {
      let metadata: JSON = [
        "name": .string(name),
        "labels": ["starling.dev/slice": .string(slice), "starling.dev/span": label],
      ]
      if let object = KubernetesObject(["metadata": metadata]) { objects.put(object, .namespaces) }
    }
    for (name, address) in Self.services {
      let parts = name.split(separator: "/").map(String.init)
      let spec: JSON = ["clusterIP": .string(address), "clusterIPs": [.string(address)]]
      var object = KubernetesObject(
        .services, ObjectKey(namespace: parts[0], name: parts[1]), ["spec": spec])
      object.json["metadata"]?["annotations"] = annotations
      objects.put(object, .services)
    }
    return objects
  }

  private func kept(
    _ service: String, _ address: String, label: JSON = "true", annotation: JSON? = nil,
    local: JSON? = nil
  ) -> Bool {
    let objects = objects(label: label, annotations: annotation.map { ["starling.dev/span": $0] })
    var diversion: JSON = [
      "service": .string(service), "clusterIP": .string("\(address):80"), "transport": "TCP",
      "permille": 0,
    ]
    diversion["local"] = local
    return (try? NodeDiversion(diversion)).map { DiversionConsent.allows($0, in: "blue", objects) }
      == true
  }

  @Test func onlyServicesOfTheSliceAreDiverted() {
    #expect(Self.services.filter { kept($0.0, $0.1) }.map(\.0) == ["shop/web"])
  }

  @Test func aNamespaceOrAServiceCanRefuse() {
    #expect(!kept("shop/web", "10.96.0.20", label: "false", annotation: "true"))
    #expect(!kept("shop/web", "10.96.0.20", annotation: "false"))
  }

  @Test func callersOutsideOfTheSliceAreSteeredOnlyWithTheAnnotation() {
    #expect(!kept("shop/web", "10.96.0.20", local: ["10.100.0.9:80"]))
    #expect(kept("shop/web", "10.96.0.20", annotation: "true", local: ["10.100.0.9:80"]))
  }

  @Test(arguments: [true, false]) func aDoorOpensOnlyWithTheAnnotation(isAnnotated: Bool) throws {
    let objects = objects(annotations: isAnnotated ? ["starling.dev/front-door": "true"] : nil)
    let opened = try Self.services.map(\.0).filter { name in
      let door = try NodeDoor(["service": .string(name), "open": true])
      return DiversionConsent.allows(door, in: "blue", objects)
    }
    #expect(opened == (isAnnotated ? ["shop/web"] : []))
  }

  @Test func aServiceVouchesOnlyForItsOwnAddress() {
    #expect(!kept("shop/web", "10.96.0.10"))
    #expect(!kept("shop/gone", "10.96.0.20"))
    #expect(!kept("shop", "10.96.0.20"))
  }
}
