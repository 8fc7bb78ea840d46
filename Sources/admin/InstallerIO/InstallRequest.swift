public import Installer

/// The arguments of `starling install`.
public struct InstallRequest: Hashable, Sendable {
  public enum Mode: Hashable, Sendable {
    case install
    /// `--dry-run`.
    case showObjects
    /// `--plan`.
    case showPlan
  }

  /// The kubeconfig contexts, one for each cluster.
  public var contexts: [String]
  /// Names in the ClusterSet, in the contexts' order; a context without one gives its own.
  public var clusters: [String]
  /// The name of a new ClusterSet.
  public var clusterSet = "fleet"
  /// The flags that apply to each cluster.
  public var choices = InstallChoices()
  /// The slice that the clusters take part in; `nil` leaves their slices as they are.
  public var slice: String? = "default"
  public var mode = Mode.install
  /// Goes on although an edit is lost or a node is down.
  public var force = false
  /// Whether a new root key gets a passphrase.
  public var isEncrypted = true
  /// Whether a request goes from each cluster to each other one.
  public var isChecked = true
  /// The words after `starling install`, for the commands that an error prints.
  public var arguments: [String] = []

  public init(contexts: [String], clusters: [String] = []) {
    (self.contexts, self.clusters) = (contexts, clusters)
  }

  /// Returns the choices for one cluster.
  func choices(for cluster: String, _ stage: InstallChoices.Stage) -> InstallChoices {
    var out = choices
    (out.cluster, out.stage) = (cluster, stage)
    return out
  }
}
