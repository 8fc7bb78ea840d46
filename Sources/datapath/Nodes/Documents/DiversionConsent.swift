internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// Checks the diversions of a node's document against the cluster's own objects.
///
/// The peer writes the NodeNetworks and the NodeTables. Unchecked, an attacker in a peer could divert any address, such as that of the
/// cluster's DNS or API server.
enum DiversionConsent {
  /// What `allows` reads. A feed starts these watches with its first diversion.
  static var watched: [WatchConfiguration] {
    var services = WatchConfiguration(.services)
    services.keeps = [
      ["spec", "clusterIP"], ["spec", "clusterIPs"], ["metadata", "annotations", ObjectNames.span],
    ]
    var namespaces = WatchConfiguration(.namespaces)
    namespaces.keeps = [["metadata", "labels"]]
    return [services, namespaces].map {
      var configuration = $0
      configuration.mayBeForbidden = true
      return configuration
    }
  }

  /// Returns true if the address is that of the diversion's Service, and the Service and its namespace may span the slice.
  static func allows(_ diversion: NodeDiversion, in slice: String, _ objects: ClusterObjects)
    -> Bool
  {
    guard let name = diversion.service, !name.namespace.hasPrefix("kube-"), name != apiServers
    else { return false }
    let key = ObjectKey(namespace: name.namespace, name: name.name)
    let namespace = objects[ObjectID(.namespaces, ObjectKey(name: key.namespace))]
    guard let labels = namespace?.labels, labels[ObjectNames.slice] == slice,
      labels[ObjectNames.span] != "false", let service = objects.get(K8s.Service.self, key),
      service.clusterIPs.contains(diversion.clusterIP.address)
    else { return false }
    // `local` steers the callers of every namespace, and only a Service with the annotation needs it.
    return service.annotations[ObjectNames.span].map { $0 == "true" } ?? diversion.local.isEmpty
  }

  private static let apiServers = ServiceName(namespace: "default", name: "kubernetes")
}
