public import Base

extension K8s {
  /// An EndpointSlice (k8s.io/api/discovery/v1).
  public struct EndpointSlice: ObjectView {
    public static let resource = ResourceType.endpointSlices
    public let object: KubernetesObject

    public init(_ object: KubernetesObject) { self.object = object }

    /// The family of all addresses; `nil` if they are DNS names.
    public var family: IPAddress.Family? { object.json["addressType"]?.ipFamily }
    /// True for the deprecated address type `FQDN`, which kube-proxy ignores.
    public var isFQDN: Bool { object.json["addressType"] == "FQDN" }

    public var endpoints: [Endpoint] {
      let namespace = namespace
      return object.json.items("endpoints").map { Endpoint(json: $0, namespace: namespace) }
    }

    /// The object with one bare endpoint for each set of conditions, so that its size does not follow the number of Pods.
    var condensed: KubernetesObject {
      var seen: Set<JSON?> = []
      var out = object
      let examples = object.json.items("endpoints").filter {
        seen.insert($0["conditions"]).inserted
      }
      out.json["endpoints"] = .array(
        examples.map {
          JSON.object(["addresses": $0["addresses"], "conditions": $0["conditions"]])
        })
      return out
    }

    /// Returns the port that belongs to the Service's port of this name. The default name is empty.
    public func port(named name: String) -> Port? {
      object.json.items("ports").first { ($0["name"]?.string ?? "") == name }.map(Port.init)
    }

    /// A port of all endpoints of the slice (`EndpointPort`).
    public struct Port: Sendable {
      let json: JSON

      /// The number as written, which may be out of range; `nil` if the slice does not restrict the port.
      public var number: Int64? { json["port"]?.integer }
    }

    /// One backend of a Service (`Endpoint` and `EndpointConditions`).
    public struct Endpoint: Sendable {
      let json: JSON
      let namespace: String

      /// The first address. The API gives the others no meaning, and kube-proxy ignores them.
      public var address: IPAddress? { json.items("addresses").first?.ipAddress }
      public var addresses: [IPAddress] { json.items("addresses").compactMap(\.ipAddress) }
      public var hostname: String? { json["hostname"]?.string }
      public var nodeName: String? { json["nodeName"]?.string }

      /// The condition `ready`. The default is true.
      public var isReady: Bool { json.at("conditions", "ready")?.bool ?? true }
      /// The condition `serving` as written. kube-proxy treats an absent condition as true.
      public var isServing: Bool? { json.at("conditions", "serving")?.bool }
      /// The condition `terminating`. The default is false.
      public var isTerminating: Bool { json.at("conditions", "terminating")?.bool ?? false }
      /// True if kube-proxy falls back on it while no endpoint is ready.
      public var isDraining: Bool { isTerminating && isServing != false }

      /// The Pod that `targetRef` names. A reference without a namespace means that of the slice.
      public var pod: ObjectKey? {
        guard let target = json["targetRef"], target["kind"] == "Pod",
          let name = target["name"]?.string
        else { return nil }
        return ObjectKey(namespace: target["namespace"]?.string ?? namespace, name: name)
      }
    }
  }
}
