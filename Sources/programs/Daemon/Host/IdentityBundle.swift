internal import Base
internal import Foundation
internal import Identity
internal import Membership
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import Wire

/// What makes a peer the one that it is: with it, a peer that lost its data directory comes back as
/// itself and needs no new token. Everything else it learns again from others.
struct IdentityBundle: Hashable, Sendable {
  /// Of the files `peer.key` and `ca.pem`.
  var key: [UInt8]
  var authority: [UInt8]
  /// Of the cluster's gateways, by the names of their files; X25519, 32 bytes each.
  var gatewayKeys: [String: [UInt8]]
  var genesis: [UInt8]
  var cluster: String
  /// `host:port` of other peers, ascending.
  var seeds: [String]
  /// The grants that admit it, from the root down, as a batch.
  var grants: [UInt8]
  /// Whether the ClusterSet has other peers. `seeds` does not show a sibling, which has this peer's own address.
  var hasOthers = false

  static let seedLimit = 64
  static let grantLimit = 256
  static let fileLimit = 16_384
  /// A Secret holds 1 MiB, for all peers of a cluster.
  static let limit = 128 << 10

  struct Damaged: Error, CustomStringConvertible {
    var description: String
  }

  private struct Text: Codable {
    var key: Data
    var authority: Data
    var gatewayKeys: [String: Data]
    var genesis: Data
    var cluster: String
    var seeds: [String]
    var grants: Data
    /// Release 0.2.0 and earlier neither write nor read it.
    var hasOthers: Bool?
  }

  /// The secrets in a data directory.
  struct Secrets: Sendable {
    var key: [UInt8]
    var authority: [UInt8]
    var gatewayKeys: [String: [UInt8]] = [:]

    init(_ store: ChangesetStore) throws {
      key = try Files.read("\(store.directory)/peer.key", limit: IdentityBundle.fileLimit)
        .bytes
      authority = try Files.read("\(store.directory)/ca.pem", limit: IdentityBundle.fileLimit)
        .bytes
      for name in StoreMeta.secrets {
        gatewayKeys[name] = try SecretKey.read("\(store.directory)/\(name)")?.bytes
      }
    }
  }

  /// Of a peer that runs.
  init(_ identity: PeerIdentity, _ peer: Peer, _ secrets: Secrets, seeds: [String]) {
    key = secrets.key
    authority = secrets.authority
    gatewayKeys = secrets.gatewayKeys
    genesis = identity.genesis.bytes
    cluster = identity.cluster
    // Join tokens that it sponsors are left out.
    let own = peer.state.grants(of: identity.key.publicKey).filter {
      $0.void == nil && $0.cluster != nil
    }
    var ids: [Digest] = []
    for grant in own {
      for id in peer.state.chain(of: grant.id) + [grant.id] where !ids.contains(id) {
        ids.append(id)
      }
    }
    // The genesis is not a changeset.
    let changesets = ids.compactMap { peer.state.changeset($0) }.prefix(Self.grantLimit)
    grants = ChangesetCodec.encodeBatch(Array(changesets))
    let others = peer.admitted.values.filter { $0.id != peer.id }.flatMap(\.addresses)
    hasOthers = peer.admitted.values.contains { $0.id != peer.id }
    self.seeds = Set(seeds + others).sorted().prefix(Self.seedLimit).map { $0 }
  }

  init(json: [UInt8]) throws(Damaged) {
    guard json.count <= Self.limit,
      let text = try? JSONDecoder().decode(Text.self, from: Data(json))
    else { throw Damaged(description: "not an identity") }
    guard
      text.gatewayKeys.allSatisfy({ StoreMeta.secrets.contains($0.key) && $0.value.count == 32 }),
      text.key.count <= Self.fileLimit,
      text.authority.count <= Self.fileLimit, text.seeds.count <= Self.seedLimit
    else { throw Damaged(description: "a key or a list has the wrong length") }
    key = Array(text.key)
    authority = Array(text.authority)
    gatewayKeys = text.gatewayKeys.mapValues { Array($0) }
    genesis = Array(text.genesis)
    cluster = text.cluster
    seeds = text.seeds
    grants = Array(text.grants)
    hasOthers = text.hasOthers ?? false
  }

  var json: [UInt8] {
    let text = Text(
      key: Data(key), authority: Data(authority), gatewayKeys: gatewayKeys.mapValues { Data($0) },
      genesis: Data(genesis), cluster: cluster, seeds: seeds, grants: Data(grants),
      hasOthers: hasOthers)
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys]
    return (try? encoder.encode(text)).map { Array($0) } ?? []
  }

  /// Adds what a stored identity knows of the other peers. A peer that has lost its state knows less.
  func keepingOthers(of json: [UInt8]) -> IdentityBundle {
    guard let old = try? IdentityBundle(json: json), old.genesis == genesis else { return self }
    var out = self
    out.hasOthers = hasOthers || old.hasOthers
    let former = Set(old.seeds).subtracting(seeds).sorted()
    out.seeds = (seeds + former).prefix(Self.seedLimit).sorted()
    return out
  }

  /// Makes an empty data directory this peer's. Last of all the store says that it has joined, so that
  /// an interrupted step starts again.
  ///
  /// - Parameters:
  ///   - copied: verified changesets to store besides the grants.
  ///   - missing: what the directory lacks afterwards, if that is known.
  func restore(
    to store: ChangesetStore, now: Now, copied: [Changeset] = [], missing: MissingState? = nil
  ) throws {
    let changesets = try verified(now) + copied
    try IdentityFile.restore(key, to: "\(store.directory)/peer.key")
    try IdentityFile.restore(authority, to: "\(store.directory)/ca.pem")
    for (name, key) in gatewayKeys {
      try IdentityFile.restore(key, to: "\(store.directory)/\(name)")
    }
    try store.markRestored(wallMilliseconds: now.wallMilliseconds)
    var changes = StoreChanges(put: changesets.map { StoredChangeset($0, now: now) })
    changes.meta = [
      (PeerIdentity.clusterKey, Array(cluster.utf8)),
      ("seeds", Array(seeds.joined(separator: "\n").utf8)),
      (PeerIdentity.genesisKey, genesis),
    ]
    if let missing { changes.meta.append((StoreMeta.missing, Array(missing.rawValue.utf8))) }
    try store.writeNow(changes)
  }

  /// The grants must hold by themselves: signed from the root of the genesis down.
  func verified(_ now: Now) throws -> [Changeset] {
    let genesis = try GenesisCodec.decode(self.genesis, crypto: .sodium)
    let changesets = try ChangesetCodec.decodeBatch(
      grants, maximumCount: Self.grantLimit, crypto: .sodium)
    // At the time when they were made: neither a wrong clock nor an expiry since then matters.
    let latest = changesets.map(\.time.milliseconds).max() ?? now.wallMilliseconds
    let made = Now(instant: now.instant, wallMilliseconds: latest)
    var state = ReplicatedState(genesis: genesis, crypto: .sodium)
    var changes = StateChanges()
    for changeset in changesets {
      let outcome = state.ingest(changeset, now: made, changes: &changes)
      guard outcome == .accepted || outcome == .duplicate else {
        throw Damaged(description: "a grant is invalid: \(outcome)")
      }
    }
    return changesets
  }
}

extension PeerIdentity {
  /// Returns whether a state has a grant that made this key a peer, even a void one. Join tokens that it sponsors are none.
  func hasGrant(in state: ReplicatedState) -> Bool {
    state.grants(of: key.publicKey).contains { $0.cluster != nil }
  }
}
