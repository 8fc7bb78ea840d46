internal import Base
internal import Kubernetes

/// Finds the addresses at which a gateway's Pod sees a node's own programs, beside the node's InternalIP.
///
/// kube-proxy masquerades their calls to a ClusterIP, so the source is the address of the device that leads to the
/// gateway. The plugins `bridge` and `ptp` give that device the second address of the node's Pod range, and flannel
/// gives its tunnel the first.
enum MasqueradeAddresses {
  /// Returns `nil` if the node's Pods show that its network does not work in this way.
  static func of(_ node: K8s.Node, among pods: NodePods) -> [IPAddress]? {
    let ranges = node.podCIDRs
    let used = pods.pods(on: node.name).filter { !$0.pod.usesHostNetwork }.flatMap(\.pod.addresses)
    let found = ranges.flatMap { [$0.address(at: 0), $0.address(at: 1)] }.compactMap { $0 }
    guard !found.isEmpty, found.allSatisfy({ pods.place(of: $0) == nil }),
      used.allSatisfy({ address in ranges.contains { $0.contains(address) } })
    else { return nil }
    return found
  }
}
