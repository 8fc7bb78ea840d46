internal import API
package import Base
internal import Identity
package import Kubernetes
internal import Planning
package import Replication
package import Slices

/// A peer that `starling install` admits.
package struct NewPeer: Sendable {
  package var cluster: String
  package var key: PublicKey
  /// Are set in the register `cluster/<c>`, whose other fields stay.
  package var fields: [String: Value]

  package init(cluster: String, key: PublicKey, fields: [String: Value]) {
    self.cluster = cluster
    self.key = key
    self.fields = fields
  }
}

/// What `starling install` and `starling uninstall` need of an admin's session.
extension AdminSession {
  package func clusterAccess(_ context: String) throws(AdminError) -> ClusterAccess {
    try KubernetesPeer.access(context, kubeconfig: options.kubeconfig, environment: environment)
  }

  // MARK: - What this machine knows

  package func knownContexts(of genesis: Genesis) -> [(cluster: String, context: String)] {
    KnownContexts(context, of: genesis.id).entries
  }

  /// Where a member may answer, the likeliest first.
  package func memberAddresses(of genesis: Genesis) -> [PeerAddress] {
    let named = (try? reachablePeer()).flatMap { $0 }
    let others = knownContexts(of: genesis).map { PeerAddress.kubernetes(context: $0.context) }
    return (named.map { [$0] } ?? []) + others.filter { $0 != named }
  }

  /// Commands ask the first of these clusters from now on, where they asked none before or its context has changed.
  package func remember(
    contexts: [(cluster: String, context: String)]
  ) throws(AdminError) {
    guard let genesis = try genesis(), let first = contexts.first else { return }
    let file = KnownContexts(context, of: genesis.id)
    let before = file.entries
    let others = before.filter { old in
      !contexts.contains { $0.cluster == old.cluster || $0.context == old.context }
    }
    let after = others + contexts
    try file.save(after)
    guard context.peer == nil || (isAsked(among: before) && !isAsked(among: after)) else { return }
    try ask(first.context)
  }

  /// Notes admitted peers at once, so that their names count as taken also if the install is cut off.
  package func remember(_ peers: [NewPeer], of genesis: Genesis) {
    let file = KnownPeers(context, of: genesis.id)
    let known = file.entries
    let new = peers.map { KnownPeers.Entry(cluster: $0.cluster, key: $0.key) }
    file.save(known + new.filter { !known.contains($0) })
  }

  /// Takes a cluster out of what this machine knows.
  package func forget(_ cluster: String) throws(AdminError) {
    guard let genesis = try genesis() else { return }
    let peers = KnownPeers(context, of: genesis.id)
    peers.save(peers.entries.filter { $0.cluster != cluster })
    try keepContexts(of: genesis) { $0.cluster != cluster }
  }

  /// Takes out peers whose cluster's name stays, and the context that led to them. The last context stays, because it may
  /// lead to a member in another kubeconfig.
  package func forget(peers keys: Set<PublicKey>, in gone: String) throws(AdminError) {
    guard let genesis = try genesis() else { return }
    let peers = KnownPeers(context, of: genesis.id)
    peers.save(peers.entries.filter { !keys.contains($0.key) })
    guard knownContexts(of: genesis).contains(where: { $0.context != gone }) else { return }
    try keepContexts(of: genesis) { $0.context != gone }
  }

  private func keepContexts(
    of genesis: Genesis, where isKept: ((cluster: String, context: String)) -> Bool
  ) throws(AdminError) {
    let file = KnownContexts(context, of: genesis.id)
    let before = file.entries
    let after = before.filter(isKept)
    guard after.count < before.count else { return }
    try file.save(after)
    if isAsked(among: before), !isAsked(among: after) { try ask(after.first?.context) }
  }

  /// Whether commands ask the peer of one of these contexts.
  private func isAsked(among entries: [(cluster: String, context: String)]) -> Bool {
    entries.contains { PeerAddress.kubernetes(context: $0.context).description == context.peer }
  }

  private func ask(_ name: String?) throws(AdminError) {
    var context = context
    context.peer = name.map { PeerAddress.kubernetes(context: $0).description }
    try context.save()
  }

  // MARK: - Admissions

  /// Signs the admission of peers by their keys, and hands it to a member where there is one.
  ///
  /// - Returns: what a peer needs to judge it, in order.
  package func signAdmissions(
    of peers: [NewPeer], knownTo member: PeerAddress?
  ) async throws -> [Changeset] {
    guard let member else {
      guard let genesis = try genesis() else {
        throw AdminError.usage("no genesis is known", fix: "Run `starling init` first.")
      }
      let state = SigningState(genesis: genesis, outbox: Outbox(context).changesets(of: genesis.id))
      let choice = try GrantChoice(genesis: genesis, key: try signingKey().publicKey)
      return state.outbox + (try admissions(of: peers, state, choice))
    }
    return try await withPeer(at: member) { client in
      let state = try await signingState(client)
      let needs = peers.flatMap { [NeededRight.hold(.admit), .give(.own($0.cluster))] }
      let choice = try state.choice(for: try signingKey().publicKey, needs: needs, now: now)
      var chain: [Changeset] = []
      for id in state.chain(of: choice.grant) { chain.append(try await client.changeset(id).0) }
      let signed = try admissions(of: peers, state, choice)
      _ = try await Delivery(self, showsProgress: false).send(
        signed, outbox: state.outbox, to: client)
      return chain + signed
    }
  }

  private func admissions(
    of peers: [NewPeer], _ state: SigningState, _ choice: GrantChoice
  ) throws(AdminError) -> [Changeset] {
    guard choice.threshold == 1 else {
      let command = "starling admit \(peers[0].cluster) \(peers[0].key.hex) --out FILE"
      throw AdminError(
        .failed, "the root signs with \(choice.threshold) keys, and one is here",
        fix:
          "Grant an admin key `admit` with the root's signatures, and install with that one. Or admit each peer: "
          + "\(command), `starling cosign FILE`, `starling push FILE`; then run the same command again."
      )
    }
    var state = state
    var out: [Changeset] = []
    for peer in peers {
      let path = SlicePath.cluster(peer.cluster).text
      var fields = peer.fields
      for field in state.snapshot.table.value(path)?.fields ?? [] where fields[field.name] == nil {
        fields[field.name] = field.value
      }
      var builder = try state.builder(choice, signer: try signingKey().signer, now: now)
      let changeset = try builder.changeset(
        writes: [RegisterWrite(path: path, value: .map(fields: fields))],
        grant: Grant(subject: peer.key, capabilities: [.own(peer.cluster)]),
        message: "admit a peer of \(peer.cluster)", after: state.snapshot)
      state.snapshot.include(changeset)
      out.append(changeset)
    }
    return out
  }

  /// As `starling push` reads them.
  package func file(of changesets: [Changeset]) -> String {
    changesets.map { SignedChangesetFile.text($0, name: "admission", comments: [$0.message]) }
      .joined(separator: "---\n")
  }

  // MARK: - The slice

  /// Makes clusters members of a slice with every namespace that gives its consent there.
  ///
  /// - Parameters:
  ///   - sizes: of a new slice, the first that is free.
  ///   - nodes: the number of nodes of each cluster.
  ///   - warn: gets a sentence for each member whose blocks are small.
  /// - Returns: `nil` where nothing had to be changed.
  package func join(
    _ clusters: [String], to slice: String, sizes: [(cidr: IPPrefix, maxClusters: Int)],
    nodes: [String: Int], _ client: PeerClient, wait: Duration, warn: (String) -> Void
  ) async throws -> DeliveryReport? {
    let state = try await signingState(client)
    let plan = try Self.plan(clusters, slice, sizes, state.snapshot)
    var table = state.snapshot.table
    table.apply(plan.writes)
    let manifest = try? SliceManifest(named: slice, in: table)
    for warning in manifest?.roomWarnings(in: table, nodes: nodes) ?? [] { warn(warning) }
    guard !plan.isEmpty else { return nil }
    let key = try signingKey()
    let choice = try state.choice(for: key.publicKey, needs: plan.needs, now: now)
    try Delivery.check(choice)
    var builder = try state.builder(choice, signer: key.signer, now: now)
    let changesets = try builder.changesets(
      writes: plan.writes, message: "slice \(slice): \(clusters.joined(separator: ", "))",
      after: state.snapshot)
    return try await Delivery(self, wait: wait, showsProgress: false)
      .send(changesets, outbox: state.outbox, to: client, plan: plan)
  }

  /// Returns the state as a peer has it.
  package func view(at address: PeerAddress) async throws -> ClustersetView {
    try await withPeer(at: address) { client in
      ClustersetView(
        RegisterSnapshot(try await client.get("/v1/registers", as: APIRegisters.self)).table)
    }
  }

  static func plan(
    _ clusters: [String], _ slice: String, _ sizes: [(cidr: IPPrefix, maxClusters: Int)],
    _ snapshot: RegisterSnapshot
  ) throws(AdminError) -> ChangePlan {
    let present = (try? SliceManifest(named: slice, in: snapshot.table)).flatMap { $0 }
    let known = Set(present?.members.map(\.cluster) ?? [])
    let missing = clusters.filter { !known.contains($0) }
    guard !missing.isEmpty else { return ChangePlan() }
    let all = [SliceMember.everyNamespace]
    if var manifest = present {
      manifest.members += missing.map { SliceMember(cluster: $0, namespaces: all) }
      return try SliceWork.plan(manifest, snapshot)
    }
    var problem = AdminError(.failed, "no CIDR is free for the slice \(slice)")
    for size in sizes {
      do throws(AdminError) {
        let manifest = try SliceWork.new(
          slice, cidr: size.cidr, maxClusters: size.maxClusters, clusters: missing, namespaces: all)
        return try SliceWork.plan(manifest, snapshot)
      } catch {
        problem = error
      }
    }
    throw problem
  }
}

// MARK: - The end of a membership

extension AdminSession {
  /// - Returns: the slices that the cluster was in.
  package func leaveSlices(
    _ cluster: String, at address: PeerAddress, wait: Duration
  ) async throws -> [String] {
    try await withPeer(at: address, silence: wait + .seconds(10)) { client in
      let state = try await signingState(client)
      let slices = state.snapshot.table.paths(withPrefix: "slice/", in: .clusterset).compactMap {
        path in
        if case .member(let slice, cluster) = SlicePath(path) { slice } else { String?.none }
      }
      guard !slices.isEmpty else { return [] }
      let choice = try state.choice(
        for: try signingKey().publicKey, needs: slices.map { .hold(.slice($0)) }, now: now)
      try Delivery.check(choice)
      var builder = try state.builder(choice, signer: try signingKey().signer, now: now)
      let changesets = try builder.changesets(
        writes: slices.map {
          RegisterWrite(path: SlicePath.member(slice: $0, cluster: cluster).text, value: nil)
        }, message: "\(cluster) leaves its slices", after: state.snapshot)
      _ = try await Delivery(self, wait: wait, showsProgress: false)
        .send(changesets, outbox: state.outbox, to: client)
      return slices
    }
  }

  /// Revokes some of a cluster's peers. The cluster keeps its other peers and its slices.
  package func endPeers(
    _ keys: Set<PublicKey>, of cluster: String, at address: PeerAddress
  ) async throws {
    try await end(at: address, message: "remove a peer of \(cluster)") { grants, _ in
      ClusterRemoval.end(peers: keys, of: cluster, grants)
    }
  }

  /// Ends a cluster's open join tokens, and keeps the peers that joined with them.
  package func sealTokens(of cluster: String, at address: PeerAddress) async throws {
    try await end(at: address, message: "seal the join tokens of \(cluster)") { grants, _ in
      Enrolments.open(in: grants).filter { $0.cluster == cluster }.map(\.seal)
    }
  }

  func end(
    at address: PeerAddress, message: String,
    _ choose: ([APIGrant], PeerClient) async throws -> [Floor]
  ) async throws {
    try await withPeer(at: address) { client in
      let state = try await signingState(client)
      let floors = try await choose(state.grants, client)
      guard !floors.isEmpty else { return }
      let needs = floors.map {
        NeededRight.floor(on: $0.grant, by: Set(state.chain(of: $0.grant) + [state.clusterSet]))
      }
      let key = try signingKey()
      let choice = try state.choice(for: key.publicKey, needs: [.hold(.admit)] + needs, now: now)
      try Delivery.check(choice)
      var builder = try state.builder(choice, signer: key.signer, now: now)
      let changeset = try builder.changeset(floors: floors, message: message, after: state.snapshot)
      _ = try await Delivery(self, showsProgress: false)
        .send([changeset], outbox: state.outbox, to: client)
    }
  }

  package func removeMember(_ cluster: String, at address: PeerAddress) async throws {
    try await withPeer(at: address) { client in
      let state = try await signingState(client)
      guard ClusterRemoval.exists(cluster, in: state.snapshot, grants: state.grants) else {
        return await endSigning(of: cluster, state, client)
      }
      let removal = try ClusterRemoval(
        cluster, from: state.snapshot, grants: state.grants, force: true)
      let choice = try state.choice(
        for: try signingKey().publicKey,
        needs: removal.needs { Set(state.chain(of: $0)).union([state.clusterSet]) }, now: now)
      try Delivery.check(choice)
      var builder = try state.builder(choice, signer: try signingKey().signer, now: now)
      await endSigning(of: cluster, state, client)
      let changeset = try builder.changeset(
        writes: removal.writes, floors: removal.floors, message: "remove cluster \(cluster)",
        after: state.snapshot)
      _ = try await Delivery(self, showsProgress: false)
        .send([changeset], outbox: state.outbox, to: client)
    }
  }
}
