/// The reason why a cluster cannot move the clients of a Service's ordinary name away from the Service's own Pods.
public enum PolicyObstacle: String, CaseIterable, Hashable, Sendable {
  /// The Service or its namespace does not span the slice, or has `internalTrafficPolicy: Local`.
  case localService
  case headless
  case noOverlay
  case noAgents
  /// The namespace lacks the slice's label, which `kubernetes.consent: all` allows.
  case unlabelled
  /// A node agent has found that it does not see ClusterIPs.
  case translatedFirst
  /// A namespace of the slice has a service mesh. Other clients follow the policy.
  case mesh

  /// The cause, for people.
  public var cause: String {
    switch self {
    case .localService: "the Service is local to its cluster"
    case .headless: "a headless Service always lists its own ready Pods"
    case .noOverlay: "the slice has overlay none"
    case .noAgents: "the cluster has no node agents"
    case .unlabelled: "the namespace lacks the slice's label"
    case .translatedFirst:
      "the network plugin translates ClusterIPs before the node agent sees them"
    case .mesh: "the proxies of a service mesh choose endpoints themselves"
    }
  }

  /// Returns the effect on one Service, with the name that follows the policy.
  public func warning(about service: ServiceName, in cluster: String) -> String {
    let clients = self == .mesh ? "clients in the mesh" : "clients"
    return
      "in \(cluster), \(clients) that call \(service.name).\(service.namespace) still reach its local Pods, "
      + "because \(cause). Let them call \(service.clustersetName)"
  }
}
