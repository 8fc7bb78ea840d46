internal import Slices

/// The way of packets between a Pod and the gateways of its cluster.
public enum DataPath: String, CaseIterable, Hashable, Sendable {
  /// An agent on each node routes them.
  case nodes
  /// Imports lead to the gateway Pods, and nodes run nothing.
  case gateways
}

/// The user's overrides of what the installer finds out. A field that is `nil` keeps the choice of an earlier install, or
/// else follows the platform.
public struct PlatformChoices: Hashable, Sendable {
  public var dataPath: DataPath?
  /// The ConfigMap in `kube-system` with the Corefile.
  public var dnsConfigMap: String?
  /// The container runtime's folder of CNI plugins.
  public var cniBinFolder: String?
  /// The container runtime's folder of CNI configurations.
  public var cniConfFolder: String?
  /// Whether node agents mount the CNI folders.
  public var allowsPlugin: Bool?
  public var allowsGROForwarding: Bool?
  /// The keys that webhooks may add to the peer's objects. They add to those of an earlier install.
  public var allowedAnnotations: [String] = []

  public init() {}

  /// The first value that no cluster could take.
  public var problem: InstallProblem? {
    if let name = dnsConfigMap,
      !name.split(separator: ".", omittingEmptySubsequences: false).allSatisfy({
        NameRules.isLabel(String($0))
      })
    {
      return .init(
        "--dns-config-map \(name) is not the name of a ConfigMap",
        fix: "Give the name alone, without the namespace kube-system.")
    }
    for (flag, folder) in [("--cni-bin-dir", cniBinFolder), ("--cni-conf-dir", cniConfFolder)] {
      guard let folder, !CNIFolders.isAllowed(folder) else { continue }
      return .init(
        "\(flag) \(folder) cannot be a CNI directory",
        fix:
          "Give the directory's absolute path on the nodes, at least two levels deep, such as /var/lib/cni/bin."
      )
    }
    return allowedAnnotations.first { !LabelRules.isKey($0) }.map {
      .init(
        "--allow-annotation \($0) is not the key of an annotation",
        fix: "Give the key without a value, such as example.com/team.")
    }
  }
}
