internal import API
package import Base
internal import Identity
package import Replication
internal import Slices
package import Wire

/// Signs all that lets clusters join a ClusterSet and a slice, also without any peer.
///
/// The first cluster's token holds the key of its first peer. That peer then sponsors the ordinary tokens of all others,
/// and each of those carries its cluster's place in the slice.
package struct OfflineAdmission {
  /// All changesets so far, the earlier ones first.
  package private(set) var signed: [Changeset]
  private let session: AdminSession
  private let genesis: Genesis
  private let choice: GrantChoice
  private var state: SigningState
  private let earlierCount: Int

  package static let slice = "default"

  /// - Parameters:
  ///   - earlier: the changesets of earlier runs.
  ///   - current: the state of a peer, if one answers.
  package init(
    _ session: AdminSession, _ genesis: Genesis, earlier: [Changeset], current: SigningState?
  ) throws(AdminError) {
    (self.session, self.genesis, signed, earlierCount) = (session, genesis, earlier, earlier.count)
    choice = try GrantChoice(genesis: genesis, key: try session.signingKey().publicKey)
    guard choice.threshold == 1 else {
      throw AdminError(
        .failed, "the root signs with \(choice.threshold) keys, and this command signs with one",
        fix: "Admit the first peer by hand: see docs/guides/helm.md.")
    }
    if let current {
      state = current
      for changeset in earlier { state.snapshot.include(changeset) }
      return
    }
    let outbox = Outbox(session.context).changesets(of: genesis.id)
    state = SigningState(
      genesis: genesis,
      outbox: earlier + outbox.filter { one in !earlier.contains { $0.id == one.id } })
  }

  /// Returns the peers that these changesets admit by their keys.
  package static func peers(in changesets: [Changeset]) -> [KnownPeers.Entry] {
    changesets.compactMap(\.grant).compactMap {
      guard case .own(let cluster)? = $0.capabilities.first else { return nil }
      return KnownPeers.Entry(cluster: cluster, key: $0.subject)
    }
  }

  /// Returns the tokens of the first cluster.
  package mutating func found(_ request: TokenRequest, peers: Int, cidr: IPPrefix, maxClusters: Int)
    throws(AdminError) -> [JoinToken]
  {
    let key = SigningKey()
    var builder = try builder()
    let admission = try session.admission(of: key.publicKey, to: request.cluster, state, &builder)
    add([admission])
    let manifest = try SliceWork.new(
      Self.slice, cidr: cidr, maxClusters: maxClusters, clusters: [request.cluster],
      namespaces: [SliceMember.everyNamespace])
    let slice = try sign(try SliceWork.plan(manifest, state.snapshot), request.cluster)
    let first = JoinToken(
      genesis: genesis, cluster: request.cluster, seeds: [], privateKey: key.seed,
      grant: admission.id, chain: slice + [admission])
    return [first] + (try tokens(request, count: peers - 1, sponsor: key.publicKey))
  }

  /// Returns the tokens of a further cluster.
  package mutating func add(_ request: TokenRequest, peers: Int) throws(AdminError) -> [JoinToken] {
    // This machine's record is newer than the files if an admin has replaced the first peer.
    let known = KnownPeers(session.context, of: genesis.id).entries + Self.peers(in: signed)
    guard let sponsor = known.first(where: { $0.cluster != request.cluster }) else {
      throw AdminError(.failed, "this machine knows no peer that could admit \(request.cluster)")
    }
    let made = try tokens(request, count: peers, sponsor: sponsor.key)
    let membership = SliceMembership(
      cluster: request.cluster, namespaces: [SliceMember.everyNamespace])
    _ = try sign(try SliceWork.join(Self.slice, membership, state.snapshot), request.cluster)
    let paths = [
      SlicePath.member(slice: Self.slice, cluster: request.cluster), .cluster(request.cluster),
    ].map(\.text)
    let chain = signed.filter { $0.writes.contains { paths.contains($0.path) } }
    return made.map { token in
      var whole = token
      whole.chain = chain.filter { one in !token.chain.contains { $0.id == one.id } } + token.chain
      return whole
    }
  }

  /// Lets later commands on this machine build on the new changesets, and send them.
  package func remember() throws(AdminError) {
    for changeset in signed.dropFirst(earlierCount) { try Outbox(session.context).add(changeset) }
    let file = KnownPeers(session.context, of: genesis.id)
    if file.entries.isEmpty { file.save(Self.peers(in: signed)) }
  }

  private mutating func tokens(
    _ request: TokenRequest, count: Int, sponsor: PublicKey
  )
    throws(AdminError) -> [JoinToken]
  {
    var out: [JoinToken] = []
    for _ in 0..<count {
      let made = try MadeToken(
        request, genesis: genesis, choice: choice, chain: [], sponsor: sponsor,
        signer: try session.signingKey().signer, snapshot: state.snapshot,
        nowMilliseconds: session.now.milliseconds)
      add(made.changeset.map { [$0] } ?? [])
      out.append(made.token)
    }
    return out
  }

  private mutating func sign(_ plan: ChangePlan, _ cluster: String) throws(AdminError)
    -> [Changeset]
  {
    guard !plan.isEmpty else { return [] }
    var builder = try builder()
    let changesets = try builder.changesets(
      writes: plan.writes, message: "slice \(Self.slice): \(cluster)", after: state.snapshot)
    add(changesets)
    return changesets
  }

  private func builder() throws(AdminError) -> ChangesetBuilder {
    try state.builder(choice, signer: try session.signingKey().signer, now: session.now)
  }

  private mutating func add(_ changesets: [Changeset]) {
    for changeset in changesets { state.snapshot.include(changeset) }
    signed += changesets
  }
}
