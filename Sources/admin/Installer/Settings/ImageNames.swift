internal import Base
internal import Kubernetes

/// The full names of the two images.
public struct ImageNames: Hashable, Sendable {
  public var peer: String
  public var node: String

  private static let nodeOption = "STARLING_KUBERNETES_GATEWAY_NODE_IMAGE"

  public init(peer: String, node: String) { (self.peer, self.node) = (peer, node) }

  init(registry: String?, tag: String) {
    let place = registry.map { "\($0)/" } ?? ""
    self.init(peer: "\(place)starling:\(tag)", node: "\(place)starling-node:\(tag)")
  }

  /// Reads the names from the peers' StatefulSet, which an upgrade changes last. Release 0.1.0 names the second one only
  /// in the DaemonSet.
  init?(peers: KubernetesObject?, agents: KubernetesObject?) {
    guard let container = peers?.containers.first, let peer = container["image"]?.string else {
      return nil
    }
    let option = container["env"]?.array?.first { $0["name"]?.string == Self.nodeOption }
    self.init(peer: peer, node: option?["value"]?.string ?? agents?.images.first ?? peer)
  }

  /// `nil` if the peers' image names none.
  var registry: String? { peer.lastIndex(of: "/").map { String(peer[..<$0]) } }

  var tag: String? {
    let parts = peer.split(separator: "/").last?.prefix { $0 != "@" }.split(separator: ":")
    return parts?.count == 2 ? parts?.last.map(String.init) : nil
  }
}

/// The flags that choose the images.
public struct ImageChoice: Hashable, Sendable {
  /// A place such as `registry.example.org/team`; `nil`: the installed one.
  public var registry: String?
  public var tag: String?
  /// A folder of `deploy/release`, whose archives are imported on the nodes.
  public var folder: String?

  public init(registry: String? = nil, tag: String? = nil, folder: String? = nil) {
    self.registry = registry
    self.tag = tag
    self.folder = folder
  }

  /// Returns the images that these flags name.
  ///
  /// - Parameter keepsTag: without a flag the installed tag stays; otherwise that of the release replaces it.
  public func names(of release: Release, installed: ImageNames?, keepsTag: Bool) -> ImageNames {
    let kept = keepsTag && folder == nil ? installed : nil
    if let kept, self == ImageChoice() { return kept }
    // Archives name their images without a registry.
    let place = folder != nil ? nil : registry ?? installed.map(\.registry) ?? release.registry
    return ImageNames(registry: place, tag: tag ?? kept?.tag ?? release.images?.tag ?? "")
  }
}
