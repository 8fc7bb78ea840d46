import Base
import Kubernetes
import Testing

@testable import Feeds

@Suite(.adapter) struct DiversionConsentTests {
  private static let services = [
    ("shop/web", "10.96.0.20"), ("default/kubernetes", "10.96.0.1"),
    ("kube-system/kube-dns", "10.96.0.10"), ("other/db", "10.96.0.30"), ("pay/api", "10.96.0.40"),
  ]

  private func kept(_ service: String, _ address: String) -> Bool {
    var objects = ClusterObjects()
    let labels = ["shop": "blue", "default": "blue", "kube-system": "blue", "pay": "green"]
    for (name, slice) in labels {
      let metadata: JSON = [
        "name": .string(name), "labels": ["starling.dev/slice": .string(slice)],
      ]
      if let object = KubernetesObject(["metadata": metadata]) { objects.put(object, .namespaces) }
    }
    for (name, address) in Self.services {
      let parts = name.split(separator: "/").map(String.init)
      let spec: JSON = ["clusterIP": .string(address), "clusterIPs": [.string(address)]]
      objects.put(
        KubernetesObject(.services, ObjectKey(namespace: parts[0], name: parts[1]), ["spec": spec]),
        .services)
    }
    let diversion: JSON = ["service": .string(service), "clusterIP": .string("\(address):80")]
    let document: JSON = ["slices": [["name": "blue", "diversions": [diversion]]]]
    let checked = DiversionConsent.checked(document, against: objects)
    return checked["slices"]?.array?.first?["diversions"] == [diversion]
  }

  @Test func onlyServicesOfTheSliceAreDiverted() {
    #expect(Self.services.filter { kept($0.0, $0.1) }.map(\.0) == ["shop/web"])
  }

  @Test func aServiceVouchesOnlyForItsOwnAddress() {
    #expect(!kept("shop/web", "10.96.0.10"))
    #expect(!kept("shop/gone", "10.96.0.20"))
    #expect(!kept("shop", "10.96.0.20"))
  }
}
