internal import Base
internal import Kubernetes
internal import Slices

/// Finds the other names that an import's ordinary name would hide from the Pods of its namespace.
///
/// A Pod of `shop` tries `db.payments` first as `db.payments.shop.svc.cluster.local`, which is the member `db` of the Service
/// `payments` (kubernetes.io/docs/concepts/services-networking/dns-pod-service).
struct Shadows {
  /// The kubelet gives Pods `WEB_SERVICE_PORT` both for `web` and for `web-service` (kubernetes/kubernetes,
  /// `pkg/kubelet/envvars/envvars.go`).
  static let variableSuffix = "-service"

  var objects: ServiceReader
  private var service: ServiceName { objects.service }

  /// True for a name that has its own meaning in every Pod.
  ///
  /// The kubelet prefers the Services of a Pod's namespace for the variables that lead to the API server
  /// (kubernetes/kubernetes, `getServiceEnvVarMap` in `pkg/kubelet/kubelet_pods.go`).
  var isReserved: Bool {
    ["localhost", "kubernetes", "kubernetes-service"].contains(service.name)
      || service.name.hasPrefix("kubernetes-port-")
  }

  /// What a stand-in with a ClusterIP would hide.
  var ofAddress: String? {
    guard service.name.hasSuffix(Self.variableSuffix) else { return nil }
    let name = String(service.name.dropLast(Self.variableSuffix.count))
    let other = objects.get(K8s.Service.self, ObjectKey(namespace: service.namespace, name: name))
    guard let other, !other.isOurs, !other.clusterIPs.isEmpty else { return nil }
    return "the variable \(Self.portVariable(of: service.name)) of the Service \(name)"
  }

  /// What an alias would hide. Earlier releases of CoreDNS give its CNAME for the names below it too (coredns/coredns,
  /// `findServices` in `plugin/kubernetes/kubernetes.go`).
  var ofAlias: String? { namespace ?? domain }

  /// Returns what the name of a member would hide.
  ///
  /// The numbered members of a database keep their names beside a namespace that has no such Service, and under a
  /// top-level domain if they are named after their Service, as `pg-0.pg` is, or if this cluster has chosen that name too.
  func ofMember(_ hostname: String, ofOwnService: Bool) -> String? {
    let key = ObjectKey(namespace: service.name, name: hostname)
    if let other = objects.get(K8s.Service.self, key),
      !other.isPlaceholder || service.name != service.namespace
    {
      return "the Service \(key)"
    }
    let words = hostname.split(separator: "-")
    guard words.count > 1, words.last?.allSatisfy(\.isNumber) == true else { return ofAlias }
    return ofOwnService || hostname.hasPrefix("\(service.name)-") ? nil : domain
  }

  /// Returns the variable that the kubelet sets to `tcp://address:port` for a Service.
  static func portVariable(of name: String) -> String {
    String(name.uppercased().map { $0 == "-" ? "_" : $0 }) + "_PORT"
  }

  private var namespace: String? {
    let exists = objects[ObjectID(.namespaces, ObjectKey(name: service.name))] != nil
    return exists && service.name != service.namespace
      ? "names of the namespace \(service.name)" : nil
  }

  private var domain: String? {
    TopLevelDomains.contains(service.name) ? "names that end in .\(service.name)" : nil
  }
}
