/// The way from a cluster's Pods to the other clusters.
public enum DataPath: String, Hashable, Sendable {
  /// An agent on each node routes slice addresses.
  case nodes
  /// Imports lead to the gateways' Pods, and the nodes run no agents.
  case gateways

  /// Whether Pods can call the slice addresses of other clusters.
  var routesSliceAddresses: Bool { self == .nodes }

  func planner(cluster: String, fillsCopies: Bool) -> any PathPlanner {
    switch self {
    case .nodes: AgentPath(cluster: cluster, fillsCopies: fillsCopies)
    case .gateways: GatewayPath()
    }
  }
}
