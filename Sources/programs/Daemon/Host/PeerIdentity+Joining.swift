internal import API
internal import Base
internal import Identity
internal import PeerIO
internal import Replication
internal import Wire

extension PeerIdentity {
  /// Makes this directory's peer one of the token's cluster, durably. The peer still has to be admitted,
  /// except with a founding token or one of release 0.1.0.
  ///
  /// - Parameter spares: for the cluster's other peers. If it is empty, earlier ones of this ClusterSet stay.
  static func accept(
    _ token: JoinToken, spares: [JoinToken] = [], in store: ChangesetStore, now: Now
  ) async throws -> PeerIdentity {
    let identity = try make(genesis: token.genesis, cluster: token.cluster, in: store)
    guard token.kind != .founding || token.chain.last?.grant?.subject == identity.key.publicKey
    else {
      throw APIProblem.badRequest(
        "The token holds the key of a first peer, and this peer has another key.",
        fix: "Start a new peer with it, in the option joinToken or joinTokenFile.")
    }
    let admits = [.bearer, .founding].contains(token.kind)
    var changesets = token.chain
    if token.kind == .bearer { changesets.append(try enrolment(of: identity, by: token, now: now)) }
    try verify(changesets, of: token, now: now)
    var changes = StoreChanges()
    if admits { changes.put = changesets.map { StoredChangeset($0, now: now) } }
    changes.meta = [
      (genesisKey, token.genesis.bytes), (clusterKey, Array(token.cluster.utf8)),
      ("seeds", Array(token.seeds.joined(separator: "\n").utf8)),
      (StoreMeta.joinToken, admits ? nil : Array(token.text.utf8)),
    ]
    if let before = try store.value(genesisKey), before != token.genesis.bytes {
      changes.meta += [(StoreMeta.missing, nil), (StoreMeta.spareTokens, nil)]
    }
    if !spares.isEmpty { changes.meta.append((StoreMeta.spareTokens, spares.lines)) }
    try await store.write(changes)
    return identity
  }

  private static func enrolment(
    of identity: PeerIdentity, by token: JoinToken, now: Now
  ) throws -> Changeset {
    guard let tokenKey = SigningKey(seed: token.privateKey) else {
      throw APIProblem.badRequest("The token's key is damaged.", fix: "Ask for another token.")
    }
    let time = max(
      HybridTime(milliseconds: now.wallMilliseconds),
      HybridTime(rawValue: (token.chain.map(\.time.rawValue).max() ?? 0) + 1))
    return ChangesetCodec.seal(
      Changeset(
        id: .zero, body: [], endorsements: [], clusterSet: token.genesis.id, under: token.grant,
        author: tokenKey.publicKey, time: time,
        grant: Grant(
          subject: identity.key.publicKey, capabilities: [.own(token.cluster)]),
        message: "enrol the peer of \(token.cluster)"),
      crypto: .sodium
    ).signed(by: tokenKey.signer)
  }

  /// The token's grants must be valid by themselves: signed from the root of its genesis down.
  private static func verify(_ changesets: [Changeset], of token: JoinToken, now: Now) throws {
    var state = ReplicatedState(genesis: token.genesis, crypto: .sodium)
    var changes = StateChanges()
    for changeset in changesets {
      let outcome = state.ingest(changeset, now: now, changes: &changes)
      guard outcome == .accepted || outcome == .duplicate else {
        throw APIProblem.badRequest(
          "The token is not valid: \(outcome).",
          fix: "Ask for a new token; tokens expire and are used once.")
      }
    }
  }
}
