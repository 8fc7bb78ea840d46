public import Base
internal import Membership
public import Replication

extension Peer {
  /// Takes changesets into the state and does what follows from it.
  ///
  /// - Parameter origin: the admitted peer that relays them; `nil`: a client, a stranger or this peer.
  mutating func take(
    _ changesets: [Changeset], from origin: NodeID?, _ arrival: Arrival, now: Now,
    effects: inout [Effect]
  ) -> [Verdict] {
    take(
      changesets, from: origin, origin.map(ChangesetSource.peer) ?? .client, arrival, now: now,
      effects: &effects)
  }

  mutating func take(
    _ changesets: [Changeset], from origin: NodeID?, _ source: ChangesetSource,
    _ arrival: Arrival, now: Now, effects: inout [Effect]
  ) -> [Verdict] {
    var verdicts = changesets.map { Verdict(id: $0.id, outcome: .duplicate) }
    for place in order(changesets, source) {
      let changeset = changesets[place]
      var changes = StateChanges()
      let outcome = state.ingest(changeset, from: source, now: now, changes: &changes)
      verdicts[place].outcome = outcome
      if outcome.isWorthReporting {
        rejectedCount += 1
        effects.append(
          .event(.refused(changeset.id, author: changeset.author, from: origin, outcome)))
      }
      if let origin, arrival == .pushed {
        compareClocks(changeset, from: origin, now, &effects)
        if case .pending(let grant) = outcome {
          ask(for: grant, of: origin, now: now, effects: &effects)
        }
      }
      if case .refused(.overQuota) = outcome, origin != nil, arrival != .pushed {
        sync(.refused(changeset.scope, [changeset.id]), now: now, effects: &effects)
      }
      clock.observe(changeset.time, now: now)
      apply(changes, from: origin, arrival, now: now, effects: &effects)
    }
    return verdicts
  }

  /// Places in the order to take them in. Nothing of a client's waits for its grant, so what makes grants
  /// comes first, nearest to the root first.
  private func order(_ changesets: [Changeset], _ source: ChangesetSource) -> [Int] {
    let makers = changesets.filter { $0.grant != nil || $0.rootChange != nil }
    guard source == .client, !makers.isEmpty, changesets.count > 1 else {
      return Array(changesets.indices)
    }
    let above = Dictionary(makers.map { ($0.id, $0.under) }, uniquingKeysWith: { one, _ in one })
    let depths = changesets.map { changeset in
      var (depth, under) = (0, changeset.under)
      while let next = above[under], depth <= StateLimits.delegationDepth + 2 {
        (depth, under) = (depth + 1, next)
      }
      return depth
    }
    return changesets.indices.sorted { (depths[$0], $0) < (depths[$1], $1) }
  }

  /// A peer that pushes a change under a grant holds the grant: as good as an announcement of it.
  private mutating func ask(
    for grant: Digest, of origin: NodeID, now: Now, effects: inout [Effect]
  ) {
    var out: [SyncEffect] = []
    dissemination.handle(
      .message(.announce([grant]), from: origin), source: state, now: now, effects: &out)
    perform(out, now: now, effects: &effects)
  }

  /// A pushed changeset was made a moment ago, so its time is that of its author's clock, or of a clock that
  /// its author has heard of.
  private func compareClocks(
    _ changeset: Changeset, from origin: NodeID, _ now: Now, _ effects: inout [Effect]
  ) {
    let theirs = changeset.time.milliseconds
    let tolerance = UInt64(max(0, configuration.clockTolerance.milliseconds))
    guard theirs > now.wallMilliseconds, theirs - now.wallMilliseconds > tolerance else { return }
    let cluster = admitted[crypto.nodeID(of: changeset.author)]?.cluster
    effects.append(.event(.clockBehind(cluster, theirs - now.wallMilliseconds)))
  }

  mutating func apply(
    _ changes: StateChanges, from origin: NodeID?, _ arrival: Arrival, now: Now,
    effects: inout [Effect]
  ) {
    if !changes.toStore.isEmpty {
      unstored.formUnion(changes.toStore.map(\.id))
      enforcement.accepted(changes.toStore.map(\.id))
      effects.append(.store(changes.toStore))
    }
    if !changes.toForget.isEmpty { effects.append(.forget(changes.toForget)) }
    for alarm in changes.alarms { effects.append(.event(.alarm(alarm))) }
    var out: [SyncEffect] = []
    for change in changes.compared {
      antiEntropy.handle(
        .setChanged(change.scope, inserted: change.inserted, removed: change.removed),
        source: state, now: now, effects: &out)
      dissemination.partners = membership.partners
      for id in change.inserted {
        guard let changeset = state.changeset(id) else { continue }
        dissemination.handle(
          .accepted(changeset, from: origin, arrival), source: state, now: now, effects: &out)
      }
    }
    perform(out, now: now, effects: &effects)
    if !changes.grants.isEmpty || changes.toStore.contains(where: { !$0.floors.isEmpty }) {
      sync(.grantsChanged, now: now, effects: &effects)
    }
    // Also without a register: a grant or a new root is in force only after the platform has reconciled.
    if !changes.registers.isEmpty || !changes.toStore.isEmpty {
      effects.append(.registersChanged(changes.registers))
    }
    if changes.touchesTrust || changes.registers.contains(where: \.concernsPeers) {
      // What comes together is known together.
      trustIsDue = true
      recordsChanged = recordsChanged || changes.registers.contains(where: \.concernsRecords)
      recordIsDue = true
    }
  }

  /// Marks the newest change of a slice that reconcilers failed on: an admin who looks for the
  /// fault finds it there.
  mutating func quarantine(_ slice: String, _ complaint: String?) {
    if let before = failing.removeValue(forKey: slice) { state.endQuarantine(before) }
    guard let complaint else { return }
    let newest = state.registers(prefix: "slice/\(slice)")
      .filter { $0.path == "slice/\(slice)" || $0.path.hasPrefix("slice/\(slice)/") }
      .map(\.effective).max { ($0.time, $0.changeset) < ($1.time, $1.changeset) }
    guard let newest else { return }
    state.quarantine(newest.changeset, because: complaint)
    failing[slice] = newest.changeset
  }

  mutating func stored(_ ids: [Digest], now: Now, effects: inout [Effect]) {
    unstored.subtract(ids)
    follow(
      .applied(stored: ids.filter(isApplied), inForce: ids.filter(isInForce)), now: now,
      effects: &effects)
  }

  /// Durably stored and visible here.
  var isApplied: (Digest) -> Bool {
    { [state, unstored] id in state.counts(id) && !unstored.contains(id) }
  }

  mutating func track(
    _ digest: Digest, until: Instant, now: Now, effects: inout [Effect]
  ) {
    let scope = state.changeset(digest)?.scope ?? .clusterset
    let members = holders(of: scope) + [id]
    follow(.track(digest, members: members, until: until), now: now, effects: &effects)
  }

  /// A peer that may not be admitted identifies itself; its input is judged like any changeset. If that shows its admission,
  /// it is answered by what proves this peer's own, and that of the cluster which it joins: the token
  /// of a cluster's later peers leaves out what all others know.
  ///
  /// Any other sender gets no changeset. A joining peer verifies its sponsor by the answer to its signed request.
  mutating func meet(
    _ changesets: [Changeset], on connection: ConnectionID, isAnswer: Bool, now: Now,
    effects: inout [Effect]
  ) {
    guard changesets.count <= PeerMessage.introductionLimit else { return }
    if isJoining {
      return receiveAdmission(changesets, on: connection, now: now, effects: &effects)
    }
    let verdicts = take(
      changesets, from: nil, isAnswer ? .peer(.zero) : .client, .pushed, now: now,
      effects: &effects)
    // Without the record in the answer the other side could not vouch for this peer's streams.
    followState(now: now, effects: &effects)
    if let refused = verdicts.first(where: { $0.outcome.isWorthReporting }) {
      effects.append(.answer(connection, .refused(refused.outcome.sentence)))
    } else if let newcomer = changesets.compactMap({ peer(admittedBy: $0) }).first {
      effects.append(.answer(connection, .introduce(introduction(to: newcomer))))
    }
  }

  /// Returns the other peer that this changeset admits now. A token's grant names its sponsor, and admits no peer.
  private func peer(admittedBy changeset: Changeset) -> NodeID? {
    guard changeset.grant != nil, let held = state.grant(changeset.id), held.isLive, !held.isClosed,
      held.grant.subject != configuration.signer.publicKey
    else { return nil }
    for case .own(let cluster) in held.grant.capabilities where state.isAdmitted(cluster) {
      return crypto.nodeID(of: held.grant.subject)
    }
    return nil
  }

  /// Returns the changesets that prove this peer's admission to a peer that holds only the genesis. If `node` is a
  /// known peer, the result includes the changesets that admit its cluster.
  public func introduction(to node: NodeID? = nil) -> [Changeset] {
    guard let grant = ownGrant else { return [] }
    let clusters = [configuration.cluster, node.flatMap { admitted[$0]?.cluster }]
    let records = clusters.compactMap { $0 }.flatMap { cluster in
      ["cluster/\(cluster)", "cluster/\(cluster)/info"].compactMap {
        state.register($0, scope: .clusterset)?.effective.changeset
      }
    }
    var proof: [Digest] = []
    for id in [grant] + records {
      for link in state.chain(of: id) + [id] where !proof.contains(link) { proof.append(link) }
    }
    return proof.prefix(PeerMessage.introductionLimit).compactMap { state.changeset($0) }
  }

  // MARK: Dissemination and anti-entropy

  mutating func sync(_ input: AntiEntropy.Input, now: Now, effects: inout [Effect]) {
    var out: [SyncEffect] = []
    antiEntropy.handle(input, source: state, now: now, effects: &out)
    perform(out, now: now, effects: &effects)
  }

  mutating func receive(
    _ message: SyncMessage, from sender: NodeID, now: Now, effects: inout [Effect]
  ) {
    var out: [SyncEffect] = []
    switch message {
    case .push, .announce, .graft, .prune:
      dissemination.handle(
        .message(message, from: sender), source: state, now: now, effects: &out)
    case .digests(let digests, _):
      recover(digests, from: sender, now: now, effects: &effects)
      antiEntropy.handle(.message(message, from: sender), source: state, now: now, effects: &out)
    default:
      antiEntropy.handle(.message(message, from: sender), source: state, now: now, effects: &out)
    }
    perform(out, now: now, effects: &effects)
  }

  mutating func perform(_ out: [SyncEffect], now: Now, effects: inout [Effect]) {
    for effect in out {
      switch effect {
      case .send(let to, let message, let reliable):
        effects.append(
          reliable ? .frame(to: to, .sync(message)) : .datagram(to: to, [.sync(message)]))
        relay([message], to: to, isReliable: reliable, now: now.instant, effects: &effects)
      case .deliver(let changesets, let from, let arrival):
        let ready = withoutPrematureFloors(changesets, from: from, arrival, now: now)
        _ = take(ready, from: from, arrival, now: now, effects: &effects)
      case .event(let event):
        if case .sessionEnded(let report) = event {
          takeFloors(after: report, now: now, effects: &effects)
          recover(report, now: now, effects: &effects)
        }
        effects.append(.event(.sync(event)))
      }
    }
  }
}

extension RegisterName {
  /// Whether it decides who the peers are, where they are, or which scopes they hold.
  var concernsPeers: Bool {
    guard scope == .clusterset else { return false }
    return path.hasPrefix("cluster/") || path.contains("/member/")
  }

  /// Whether it says which CAs vouch for peers.
  var concernsRecords: Bool {
    scope == .clusterset && path.hasPrefix("cluster/") && path.hasSuffix("/info")
  }
}

extension Peer {
  /// Whether a changeset was given to the store and is not on disk yet.
  public func isUnstored(_ id: Digest) -> Bool { unstored.contains(id) }

  /// The changesets that the store has not confirmed, for a disk that works again; ascending by ID.
  public var unstoredChangesets: [Changeset] {
    unstored.sorted().compactMap { state.changeset($0) }
  }
}
