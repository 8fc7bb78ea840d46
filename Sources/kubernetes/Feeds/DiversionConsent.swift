internal import Base
internal import Kubernetes
internal import Operator

/// Checks the diversions of a node's document against the cluster's own objects.
///
/// The peer writes the NodeNetworks. Unchecked, an attacker in a peer could divert any address, such as that of the
/// cluster's DNS or API server.
enum DiversionConsent {
  /// What `checked` reads. A feed starts these watches with its first diversion.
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

  /// Returns true if the spec of a NodeNetwork has a diversion.
  static func isNeeded(for spec: JSON) -> Bool {
    spec["slices"]?.array?.contains { $0["diversions"] != nil } ?? false
  }

  /// Returns the document with only the diversions of ClusterIPs whose Service and namespace may span the slice.
  static func checked(_ document: JSON, against objects: ClusterObjects) -> JSON {
    guard isNeeded(for: document) else { return document }
    var out = document
    out["slices"] = .array(
      (document["slices"]?.array ?? []).map { slice in
        var slice = slice
        let name = slice["name"]?.string ?? ""
        slice["diversions"] = slice["diversions"]?.array.map { all in
          .array(all.filter { isAllowed($0, in: name, objects) })
        }
        return slice
      })
    return out
  }

  private static func isAllowed(_ diversion: JSON, in slice: String, _ objects: ClusterObjects)
    -> Bool
  {
    let parts = (diversion["service"]?.string ?? "").split(separator: "/").map(String.init)
    guard parts.count == 2, !parts[0].hasPrefix("kube-"),
      let address = diversion["clusterIP"]?.string.flatMap({ IPEndpoint($0) })?.address
    else { return false }
    let key = ObjectKey(namespace: parts[0], name: parts[1])
    let namespace = objects[ObjectID(.namespaces, ObjectKey(name: key.namespace))]
    guard key != ClusterNetworks.apiServers.key, let labels = namespace?.labels,
      labels[ObjectNames.slice] == slice, labels[ObjectNames.span] != "false",
      let service = objects.get(K8s.Service.self, key), service.clusterIPs.contains(address)
    else { return false }
    // `local` steers the callers of every namespace, and only a Service with the annotation needs it.
    return service.annotations[ObjectNames.span].map { $0 == "true" } ?? (diversion["local"] == nil)
  }
}
