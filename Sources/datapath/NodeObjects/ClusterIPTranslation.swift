/// What a node agent has measured of the way from a Pod to a ClusterIP. Later cases leave the agent less to decide.
public enum ClusterIPTranslation: String, CaseIterable, Comparable, Sendable {
  /// No Pod of the node has given a result yet.
  case unknown = "Unknown"
  /// The agent sees ClusterIPs, so diversions work.
  case afterAgent = "AfterAgent"
  /// Another program translates them first.
  case beforeAgent = "BeforeAgent"
  /// The same, on a node without kube-proxy's rules. That program also serves the node ports.
  case withoutKubeProxy = "WithoutKubeProxy"

  public static func < (a: Self, b: Self) -> Bool {
    allCases.prefix { $0 != b }.contains(a)
  }
}
