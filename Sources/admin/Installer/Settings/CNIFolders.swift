internal import Base
internal import Kubernetes

/// The folders in which a node's container runtime looks for CNI configurations and plugins.
public struct CNIFolders: Hashable, Sendable {
  public var conf: String
  public var bin: String

  /// The folders of `node-agent.yaml`.
  public static let standard = CNIFolders(conf: "/etc/cni/net.d", bin: "/opt/cni/bin")

  /// The folder that a Pod mounts to reach `bin`. The kubelet cannot create a missing /opt/cni/bin in a read-only parent.
  public var binMount: String { bin == Self.standard.bin ? "/opt" : bin }

  /// Whether the agent can mount a folder under the node's own path, without hiding its programs or its state.
  static func isAllowed(_ path: String) -> Bool {
    let parts = path.split(separator: "/")
    let own = ["usr/bin", "usr/sbin", "usr/lib", "var/lib/starling", "run/starling", "run/netns"]
    return path.hasPrefix("/") && parts.count > 1 && !parts.contains { $0 == ".." || $0 == "." }
      && !own.contains { $0.split(separator: "/").starts(with: parts) }
  }
}

extension ClusterSurvey {
  /// Returns the folders that the user named, or else the installed ones, or else the platform's.
  public func cniFolders(_ choices: PlatformChoices) -> CNIFolders {
    let known = installed.cni ?? platformFolders
    return CNIFolders(
      conf: choices.cniConfFolder ?? known.conf, bin: choices.cniBinFolder ?? known.bin)
  }

  private var platformFolders: CNIFolders {
    switch platform {
    // GoogleCloudPlatform/netd, netd.yaml.
    case .gke: CNIFolders(conf: CNIFolders.standard.conf, bin: "/home/kubernetes/bin")
    // As in the containerd configuration that k3s writes while it runs its own flannel.
    case .k3s where !hasFlannelOff:
      CNIFolders(
        conf: "/var/lib/rancher/k3s/agent/etc/cni/net.d", bin: "/var/lib/rancher/k3s/data/cni")
    default: .standard
    }
  }

  /// A server of k3s lists its arguments in an annotation of its Node.
  private var hasFlannelOff: Bool {
    facts.nodes.contains { node in
      let list = node.annotations["k3s.io/node-args"].flatMap { try? JSON(parsing: $0) }
      let words = (list?.array ?? []).compactMap(\.string).flatMap { $0.split(separator: "=") }
      return words.drop { $0 != "--flannel-backend" }.dropFirst().first == "none"
    }
  }
}
