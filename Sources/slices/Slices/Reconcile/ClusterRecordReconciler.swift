public import Base

/// Keeps a cluster's record (`cluster/<c>/info`) so that all of its peers are in it: where each is, and
/// which CA vouches for it. Each peer puts itself in and leaves the others as they are, so peers that write
/// at the same time come to one record, and one that has nothing to add writes nothing.
///
/// A peer of a release before 0.3.0 writes its cluster's record again without the fields that it does not know. So no
/// ability outlasts a rollback. Its siblings give way, or they would all write for ever. Each tries once after its
/// start, and the others follow the last one that is upgraded.
public enum ClusterRecordReconciler {
  /// Merges this peer's own entry into its cluster's record.
  ///
  /// - Parameters:
  ///   - record: as it is; `nil`: there is none, or none that can be read.
  ///   - own: as this peer alone would write it: its own CA, and itself as the only peer.
  ///   - admitted: keys of the cluster's peers.
  ///   - wasRecorded: whether the record has been as this peer wants it, at any time since its start.
  /// - Returns: the desired record; the peers ascending by key.
  public static func desired(
    _ record: ClusterInfo?, own: ClusterInfo, admitted: Set<PublicKey>, wasRecorded: Bool = false
  ) -> ClusterInfo {
    guard let record, var me = own.peers.first else { return own }
    me.certificateAuthority = own.certificateAuthority
    var peers = record.peers.filter { $0.key != me.key && admitted.contains($0.key) }
    for index in peers.indices {
      peers[index].certificateAuthority = record.certificateAuthority(of: peers[index].key)
    }
    peers = Array((peers + [me]).sorted { $0.key < $1.key }.prefix(ClusterInfo.peerLimit))
    var out = record
    // Gateways change their certificates when this does: only if no peer with that CA is left.
    let isVouched = peers.contains { $0.certificateAuthority == record.certificateAuthority }
    if record.certificateAuthority.isEmpty || !isVouched {
      out.certificateAuthority = own.certificateAuthority
    }
    // A CA is in it once: the record of a cluster with one peer fits into a datagram, and has to, since
    // a peer without it does not accept that peer's streams as a member's.
    for index in peers.indices where peers[index].certificateAuthority == out.certificateAuthority {
      peers[index].certificateAuthority = []
    }
    out.peers = peers
    // One of them writes the shared fields; else two releases would undo one another's.
    if peers.first?.key == me.key {
      out.version = own.version
      out.ranges = own.ranges
    }
    return wasRecorded && isStripped(record, from: out) ? record : out
  }

  /// Whether `record` is what a sibling of an earlier release makes of `wanted`.
  private static func isStripped(_ record: ClusterInfo, from wanted: ClusterInfo) -> Bool {
    guard wanted.peers.count > 1, wanted.peers != record.peers else { return false }
    var known = wanted
    for index in known.peers.indices { known.peers[index].abilities = [] }
    // Release 0.1.0 drops these too.
    if record.ranges.hosts.isEmpty { known.ranges.hosts = [] }
    return known == record
  }
}
