internal import Base
internal import Kubernetes

/// The settings of a Service at which other clusters reach this one.
struct ServiceSettings: Hashable, Sendable {
  var type = "LoadBalancer"
  var balancerClass: String?
  var annotations: [String: String] = [:]

  // The rest is for the peers' Service alone.
  var isTCPOnly = false
  /// By protocol. Other clusters know them.
  var nodePorts: [String: Int64] = [:]
  /// `nil`: that of the manifest.
  var trafficPolicy: String?
  /// Of an admin who gave each peer a Service.
  var selector: JSON?
}

extension ServiceSettings {
  init(adopting service: KubernetesObject) {
    type = service.spec["type"]?.string ?? "ClusterIP"
    balancerClass = service.spec["loadBalancerClass"]?.string
    annotations = service.installedAnnotations.filter { $0.key != InstallObject.baseKey }
    guard service.key == PeerSet.key else { return }
    isTCPOnly = !service.protocols.contains("UDP")
    for port in service.ports {
      nodePorts[port["protocol"]?.string ?? "TCP"] = port["nodePort"]?.integer
    }
    trafficPolicy = service.spec["externalTrafficPolicy"]?.string
  }

  init?(json: JSON?) {
    guard let json, let type = json["type"]?.string else { return nil }
    self.init(
      type: type, balancerClass: json["class"]?.string,
      annotations: json["annotations"]?.texts ?? [:],
      isTCPOnly: json["tcpOnly"] == true, trafficPolicy: json["trafficPolicy"]?.string,
      selector: json["selector"])
    for port in json["nodePorts"]?.members ?? [] { nodePorts[port.name] = port.value.integer }
  }

  var json: JSON {
    .object([
      "type": .string(type), "class": balancerClass.map(JSON.string),
      "annotations": .texts(annotations), "tcpOnly": .bool(isTCPOnly),
      "nodePorts": .object(nodePorts.mapValues { JSON.integer($0) }),
      "trafficPolicy": trafficPolicy.map(JSON.string), "selector": selector,
    ])
  }
}

extension KubernetesObject {
  /// The ports of a Service.
  var ports: [JSON] { spec["ports"]?.array ?? [] }

  /// The protocols of `ports`.
  var protocols: Set<String> { Set(ports.map { $0["protocol"]?.string ?? "TCP" }) }

  mutating func setAnnotations(_ annotations: [String: String]) {
    json["metadata"]?["annotations"] = annotations.isEmpty ? nil : .texts(annotations)
  }
}
