public import Base

/// A Kubernetes cluster's claim to one name in the ClusterSet, which decides what `install` and `uninstall` may do.
///
/// A name belongs to those who hold the keys of its peers. That needs no record, so it also holds for hosts and for what
/// earlier releases installed.
public struct NameClaim: Hashable, Sendable {
  /// The reason why a cluster cannot be installed under the name.
  public enum Obstacle: Hashable, Sendable {
    /// The name belongs to another cluster or a host.
    case taken
    /// Two running clusters are admitted under the name, and this is one of them.
    case shared
    /// The cluster holds a key that was made in another one.
    case copy
    /// `starling replace` revoked the cluster's peer. Admitting its key again would undo that.
    case replaced
    /// The cluster's peer has this other name.
    case named(String)
  }

  /// The part of the ClusterSet that `starling uninstall` removes.
  public enum Departure: Hashable, Sendable {
    /// The name, with its peers and its places in slices.
    case cluster
    /// Only these peers, because others have the name too.
    case peers(Set<PublicKey>)
    /// Nothing, although the name is in the ClusterSet.
    case stays
    /// Nothing, because the name is not in the ClusterSet.
    case unknown
  }

  public let name: String
  /// The name's peers whose keys the cluster holds.
  public let held: Set<PublicKey>
  /// The name's peers that ran in the cluster, which has lost their keys.
  public let lost: Set<PublicKey>
  /// The name's other peers.
  public let others: [NameRoster.Peer]
  private let identity: ClusterIdentity
  private let roster: NameRoster

  public init(of identity: ClusterIdentity, to name: String, in roster: NameRoster) {
    let peers = roster.peers.filter { $0.cluster == name }
    let lost = Set(peers.filter { roster.isLost($0, by: identity) }.map(\.key))
    held = identity.keys.intersection(peers.map(\.key))
    others = peers.filter { !identity.keys.contains($0.key) && !lost.contains($0.key) }
    self.lost = lost
    self.name = name
    self.identity = identity
    self.roster = roster
  }

  public var isCopy: Bool { identity.isCopy(in: roster) }

  /// Whether the cluster has a peer with a name, which it cannot change without an uninstall.
  var isBound: Bool { identity.name != nil }

  /// The reason to refuse an install under the name; `nil` if it may go on.
  public var obstacle: Obstacle? {
    if isCopy { return .copy }
    if held.isEmpty, !others.isEmpty { return .taken }
    if let own = identity.name, own != name { return .named(own) }
    if others.contains(where: \.isAlive) { return .shared }
    let isRevoked = held.isEmpty && !roster.revoked.isDisjoint(with: identity.keys)
    return isRevoked && roster.invited.contains(name) ? .replaced : nil
  }

  /// Decides what an uninstall takes out of the ClusterSet.
  ///
  /// - Parameter isAsserted: the user gave the name. That counts only if the cluster has no peer left, and no peer of
  ///   the name is alive or recorded for another cluster.
  public func departure(isAsserted: Bool) -> Departure {
    guard !isCopy else { return .stays }
    let own = held.union(lost)
    guard own.isEmpty else { return others.isEmpty ? .cluster : .peers(own) }
    guard !others.isEmpty || roster.clusters.contains(name) else { return .unknown }
    let isRefuted = others.contains {
      isBound || $0.isAlive || roster.records[name]?.keys.contains($0.key) == true
    }
    return isAsserted && !isRefuted ? .cluster : .stays
  }
}
