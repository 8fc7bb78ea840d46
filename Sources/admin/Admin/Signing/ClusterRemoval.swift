public import API
internal import Base
public import Replication
public import Slices

/// The writes and floors that take all rights from a cluster.
public struct ClusterRemoval: Hashable, Sendable {
  public var cluster: String
  public var writes: [RegisterWrite]
  public var floors: [Floor]
  /// Slices that it is taken out of.
  public var slices: [String]

  public init(
    _ cluster: String, from snapshot: RegisterSnapshot, grants: [APIGrant], force: Bool
  ) throws(AdminError) {
    self.cluster = cluster
    let table = snapshot.table
    let path = SlicePath.cluster(cluster).text
    floors = Self.end(of: cluster, grants)
    guard Self.exists(cluster, in: snapshot, grants: grants) else {
      throw .usage("cluster \"\(cluster)\" not found", fix: "See `starling get clusters`.")
    }
    let memberships = table.paths(withPrefix: "slice/", in: .clusterset).compactMap { path in
      if case .member(let slice, cluster) = SlicePath(path) { slice } else { String?.none }
    }
    slices = memberships
    guard memberships.isEmpty || force else {
      throw AdminError(
        .failed,
        "cluster \(cluster) is a member of: \(memberships.joined(separator: ", ")); "
          + "nothing was sent",
        fix: "Run `starling slice leave SLICE \(cluster)` first, or use --force.")
    }
    writes = (table.value(path) == nil ? [] : [RegisterWrite(path: path, value: nil)])
    writes += memberships.map {
      RegisterWrite(path: SlicePath.member(slice: $0, cluster: cluster).text, value: nil)
    }
  }

  /// Returns whether a cluster has an admission, a peer or a token.
  static func exists(_ cluster: String, in snapshot: RegisterSnapshot, grants: [APIGrant]) -> Bool {
    snapshot.table.value(SlicePath.cluster(cluster).text) != nil
      || !Self.end(of: cluster, grants).isEmpty
  }

  /// Ends a cluster's peers and tokens, with all that its peers wrote.
  static func end(of cluster: String, _ grants: [APIGrant]) -> [Floor] {
    let own = grants.filter { grant in
      grant.isUnrevoked
        && (grant.capabilities.contains(.own(cluster))
          || grant.capabilities.contains(.enrol(cluster)))
    }
    // Its peers must admit no one else. The clusters that they admitted stay.
    let peers = Set(own.filter { $0.tokenCluster == nil }.compactMap(\.subject))
    return own.sorted { $0.id < $1.id }.map { Floor(grant: $0.id, time: .max, keep: []) }
      + Enrolments.open(in: grants)
      .filter { $0.cluster != cluster && $0.token.subject.map(peers.contains) == true }
      .map(\.seal)
  }

  /// Ends some of a cluster's peers, with all that they wrote. What they replaced of its other peers' writes returns.
  static func end(peers: Set<PublicKey>, of cluster: String, _ grants: [APIGrant]) -> [Floor] {
    let own = grants.filter { grant in
      grant.isUnrevoked
        && grant.capabilities.contains(.own(cluster)) && grant.subject.map(peers.contains) == true
    }
    return own.sorted { $0.id < $1.id }.map { Floor(grant: $0.id, time: .max, keep: []) }
      + Enrolments.open(in: grants).filter { $0.token.subject.map(peers.contains) == true }
      .map(\.seal)
  }

  /// - Parameter chain: the grants above one.
  func needs(chain: (Digest) -> Set<Digest>) -> [NeededRight] {
    [.hold(.admit)] + slices.map { .hold(.slice($0)) }
      + floors.map { .floor(on: $0.grant, by: chain($0.grant)) }
  }

  public func text(style: TextStyle) -> TerminalText {
    var lines = writes.map { style(.bad, "- \($0.path)") }
    lines += floors.map { floor in
      let fate = floor.keep.isEmpty ? "and all that is under it" : "a join token; its peer stays"
      return style(.bad, "- grant \(floor.grant.short), \(fate)")
    }
    return lines.map { "\($0)\n" }.joined()
  }
}
