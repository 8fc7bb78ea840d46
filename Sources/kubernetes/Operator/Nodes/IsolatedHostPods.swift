internal import Base
internal import Kubernetes
internal import Slices

/// Finds Pods with `hostNetwork` that isolation is meant to admit. Most CNIs take their traffic for the node's, which no
/// selector matches (kubernetes.io/docs/concepts/services-networking/network-policies, "NetworkPolicy and hostNetwork pods").
struct IsolatedHostPods {
  let pods: NodePods
  /// The slice of each namespace that takes part.
  let namespaces: [String: String]
  let objects: ClusterObjects

  func warning(for slice: SliceView) -> EventRecorder.Statement? {
    guard slice.isolation.enabled, namespaces.values.contains(slice.name),
      let object = objects[ObjectID(.slices, ObjectKey(name: slice.name))]
    else { return nil }
    // These have such Pods in every cluster, and they call no application.
    let allowed = Set(slice.isolation.allowedNamespaces).subtracting([
      ClusterDNSPlanner.namespace, pods.namespace,
    ])
    let admitted = objects.list(K8s.NetworkPolicy.self)
      .filter { namespaces[$0.namespace] == slice.name }.flatMap(\.rules).flatMap(\.ranges)
    let cut = pods.inHostNetwork.filter { key, pod in
      (namespaces[key.namespace] == slice.name || allowed.contains(key.namespace))
        && !pod.isOptedOut && !pod.addresses.isEmpty
        && !admitted.contains { range in pod.addresses.contains { range.contains($0) } }
    }
    return cut.keys.min().map {
      EventRecorder.Statement(
        object, .slices, isWarning: true, reason: "HostNetworkIsolated",
        note:
          "Pod \($0) has hostNetwork, so isolation drops its traffic with Pods on other nodes. "
          + "Admit the nodes' addresses with an ipBlock in a NetworkPolicy, or give the Pod the label "
          + "\(ObjectNames.optOut) if it does not need the slice")
    }
  }
}
