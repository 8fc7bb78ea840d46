internal import Base
internal import Membership
internal import Replication
internal import Slices

extension Peer {
  private var recordName: RegisterName {
    RegisterName(scope: .clusterset, path: SlicePath.clusterInfo(configuration.cluster).text)
  }

  /// Wants the cluster's record with this peer in it, even if other peers of the cluster overwrite it.
  ///
  /// A peer that joins a known cluster receives its record along with its admission; to write
  /// before would be to disagree with it.
  mutating func keepRecord(now: Now, effects: inout [Effect]) {
    recordIsDue = false
    guard var record, admitted[id] != nil else { return }
    let name = recordName
    let peers = admitted.values.filter { $0.cluster == configuration.cluster }
    let published = state.value(name.path, scope: name.scope).flatMap { try? ClusterInfo($0) }
    record.ranges.hosts = networks ?? published?.ranges.hosts ?? record.ranges.hosts
    // The record may arrive before the grant of a peer in it. Such entries stay, but take no admitted peer's place.
    let keys = Set(peers.map(\.key))
    let unknown = (published?.peers.map(\.key) ?? [])
      .filter { !keys.contains($0) && state.grants(of: $0).isEmpty }
      .prefix(max(0, ClusterInfo.peerLimit - keys.count))
    let value = ClusterRecordReconciler.desired(
      published, own: record, admitted: keys.union(unknown), wasRecorded: wasRecorded
    ).value
    defer { if state.value(name.path, scope: name.scope) == value { wasRecorded = true } }
    guard wanted[name] != .some(value) || state.value(name.path, scope: name.scope) != value else {
      return
    }
    wanted[name] = value
    publish(now: now, effects: &effects)
  }

  /// Writes what this cluster's reconcilers want and the state does not show yet.
  ///
  /// Writes need a live grant of this peer's own; without one (not enrolled yet, or removed) what is
  /// wanted is kept and written when there is one.
  mutating func publish(now: Now, effects: inout [Effect]) {
    guard let grant = ownGrant else { return }
    var byScope: [Scope: [(path: String, value: Value?)]] = [:]
    for (name, value) in wanted.sorted(by: { $0.key < $1.key }) {
      // A record that was merged with an older one would drop the peers that were added since.
      if recordIsDue, record != nil, name == recordName { continue }
      guard mayWrite(name.scope), knowsOwnWrites(name.scope),
        state.value(name.path, scope: name.scope) != value
      else {
        continue
      }
      byScope[name.scope, default: []].append((name.path, value))
    }
    publish(byScope, under: grant, now: now, effects: &effects)
    // A fulfilled wish is dropped. Otherwise any later write would restore it over the newer value of another peer of
    // this cluster.
    let declarations = SliceDeclaration.prefix(of: configuration.cluster)
    wanted = wanted.filter { name, value in
      (name.scope == .clusterset && !name.path.hasPrefix(declarations))
        || !knowsOwnWrites(name.scope)
        || state.value(name.path, scope: name.scope) != value
    }
  }

  /// Settles registers of this cluster that have several values, as after a partition between its peers or a copy of
  /// one: no other cluster may write them. Of the cluster's peers that are there, the first one does.
  mutating func settleConflicts(now: Now, effects: inout [Effect]) {
    guard state.conflictCount > 0, let grant = ownGrant else { return }
    let isFirst = !admitted.values.contains {
      $0.cluster == configuration.cluster && $0.id < id && membership.state(of: $0.id).isPresent
    }
    guard isFirst else { return }
    var byScope: [Scope: [(path: String, value: Value?)]] = [:]
    for register in state.conflicts(ownedBy: configuration.cluster)
    where mayWrite(register.scope) && knowsOwnWrites(register.scope) {
      let value = wanted[register.name] ?? register.value
      byScope[register.scope, default: []].append((register.path, value))
    }
    publish(byScope, under: grant, now: now, effects: &effects)
  }

  private mutating func publish(
    _ byScope: [Scope: [(path: String, value: Value?)]], under grant: Digest, now: Now,
    effects: inout [Effect]
  ) {
    for scope in byScope.keys.sorted() {
      let writes = byScope[scope] ?? []
      for start in stride(from: 0, to: writes.count, by: Self.writesPerChangeset) {
        let batch = writes[start..<min(start + Self.writesPerChangeset, writes.count)]
        publish(Array(batch), scope: scope, under: grant, now: now, effects: &effects)
      }
    }
  }

  /// What allows this peer to write: `nil` while it is not enrolled, or removed.
  var ownGrant: Digest? {
    state.ownGrant(of: configuration.signer.publicKey, for: configuration.cluster)
  }

  /// Below the bound of 256: shards of 100 endpoints must fit into 64 KiB too.
  static let writesPerChangeset = 16

  func mayWrite(_ scope: Scope) -> Bool {
    switch scope {
    case .clusterset: true
    case .slice(let name): state.members(of: name).contains(configuration.cluster)
    }
  }

  /// If a quota refuses the writes, those that need no new room go alone, and at last the deletions.
  private mutating func publish(
    _ writes: [(path: String, value: Value?)], scope: Scope, under grant: Digest, now: Now,
    effects: inout [Effect]
  ) {
    let author = configuration.signer.publicKey
    var draft = self.draft(scope, under: grant, now: now)
    let void = state.voidContexts(of: author, scope: scope)
    draft.writes = writes.compactMap { path, value in
      state.write(path, value, scope: scope, author: author, after: void[path])
    }
    guard !draft.writes.isEmpty else { return }
    if !outrunsEarlierRelease(draft) {
      guard case .refused(.overQuota) = publish(draft, now: now, effects: &effects) else { return }
    }
    lacksRoom = true
    overlayDue = min(overlayDue, now.instant + Self.urgentCompactionDelay)
    var rest = writes.filter { !state.grows($0.path, to: $0.value, scope: scope) }
    if rest.count == writes.count { rest.removeAll { $0.value != nil } }
    guard rest.count < writes.count else { return }
    publish(rest, scope: scope, under: grant, now: now, effects: &effects)
  }

  mutating func draft(_ scope: Scope, under grant: Digest, now: Now) -> Changeset {
    // The floor is later than the clock if that was set back after a compaction.
    let (time, floor) = (clock.next(now: now), state.ownFloor(under: grant, scope: scope))
    return Changeset(
      id: .zero, body: [], endorsements: [], clusterSet: configuration.genesis.id, scope: scope,
      under: grant, author: configuration.signer.publicKey,
      time: floor == .max ? time : max(time, floor))
  }

  /// Signs and takes a changeset of this peer's own.
  mutating func publish(_ draft: Changeset, now: Now, effects: inout [Effect]) -> IngestOutcome {
    var changeset = configuration.seal(draft)
    changeset.endorsements = [
      Endorsement(
        key: changeset.author, signature: configuration.signer.sign(changeset.signedBytes))
    ]
    let outcome = take([changeset], from: nil, .pushed, now: now, effects: &effects)[0].outcome
    if outcome.isWorthReporting { effects.append(.event(.cannotPublish(outcome.sentence))) }
    return outcome
  }
}
