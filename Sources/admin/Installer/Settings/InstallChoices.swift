public import Operator

/// The flags of `starling install` for one cluster.
public struct InstallChoices: Hashable, Sendable {
  /// How much is known about the cluster's load balancer.
  public enum Stage: Hashable, Sendable {
    /// Nothing was applied yet.
    case start
    /// The same, with the objects that will probably follow. For showing.
    case forecast
    /// The peers' Service waits for an address.
    case waiting
    /// The wait for its address has ended.
    case exposed
  }

  /// The name in the ClusterSet.
  public var cluster = ""
  public var images = ImageChoice()
  /// Keeps the installed tag also if the cluster is not known to have worked with it.
  public var keepsTag = false
  public var storageClass: String?
  /// False gives the peers of a new install an emptyDir.
  public var wantsVolumes = true
  /// `host:port` where other clusters reach this one; empty: as installed, or found.
  public var addresses: [String] = []
  public var dns: ClusterDNSPlanner.Adapter?
  public var exposure = ExposureChoices()
  public var platform = PlatformChoices()
  public var stage = Stage.start

  public init() {}

  /// The same install as if no flag had been given.
  var withoutFlags: InstallChoices {
    var out = InstallChoices()
    (out.cluster, out.keepsTag, out.stage) = (cluster, true, stage)
    return out
  }
}
