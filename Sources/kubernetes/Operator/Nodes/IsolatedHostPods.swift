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
    let wanted = pods.inHostNetwork.filter { key, pod in
      (namespaces[key.namespace] == slice.name || allowed.contains(key.namespace))
        && !pod.isOptedOut && !pod.addresses.isEmpty
    }
    guard !wanted.isEmpty else { return nil }
    let sources = Set(
      objects.list(K8s.NetworkPolicy.self).filter { namespaces[$0.namespace] == slice.name }
        .flatMap(\.sources))
    func isAdmitted(_ address: IPAddress) -> Bool { sources.contains { $0.contains(address) } }
    let cut = wanted.sorted { $0.key < $1.key }.first { _, pod in
      !pod.addresses.contains(where: isAdmitted)
        && !innerAddresses(of: pod.node).contains(where: isAdmitted)
    }
    return cut.map {
      EventRecorder.Statement(
        object, .slices, isWarning: true, reason: .hostNetworkIsolated,
        note:
          "Pod \($0.key) has hostNetwork, so isolation drops its traffic with Pods on other nodes. "
          + "Admit the nodes' addresses with an ipBlock in a NetworkPolicy's ingress. If the Pod does not need the slice, "
          + "give its template the label \(ObjectNames.optOut)=true")
    }
  }

  private func innerAddresses(of node: String) -> [IPAddress] {
    objects.get(K8s.Node.self, ObjectKey(name: node)).flatMap {
      MasqueradeAddresses.of($0, among: pods)
    }
      ?? []
  }
}
