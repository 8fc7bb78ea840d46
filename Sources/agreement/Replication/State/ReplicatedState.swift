public import Base

/// The changesets that a peer holds of a ClusterSet, and the derived state: which changesets count, the compared set of
/// each scope, and the registers.
///
/// A pure function of the changesets held: neither the order of arrival nor who relayed them matters, nor
/// the local clock. Two states with equal compared sets show equal registers. The clock decides only
/// whether something new that a client brings gets in.
///
/// After a restart from an old backup a peer knows less of its own writes than others do. Counters come
/// from register contexts (`write(_:_:scope:author:)`), so a peer that lets anti-entropy finish before
/// it writes has learned them; one that cannot wait makes a dot twice, which shows as a conflict of its
/// own register until it writes again, and is never lost silently.
public struct ReplicatedState: Sendable {
  public let genesis: Genesis
  public let limits: StateLimits
  /// Slices that this cluster is not a member of are not held; `nil`: all are.
  public let cluster: String?
  let crypto: Crypto
  var engine: CountingEngine
  var index = RegisterIndex()
  var waiting = WaitingSet()
  /// What does not count, by the time since when.
  var idle = SortedBuckets<IdleSlot>()
  var raised: Set<StateAlarm> = []
  private(set) var isLoading = false
  /// The changesets that were put aside because a consumer failed on them. They still count, so that peers agree.
  public internal(set) var quarantined: [Digest: String] = [:]
  /// Held bytes of void changesets.
  var voidBytes = 0
  /// The greatest HLC of the stored changesets; of a clock that was wrong, where there was one.
  public private(set) var latestTime = HybridTime.zero
  /// Inner steps since the start. What an input costs depends on its size alone; tests and `deploy/fuzz`
  /// check that with this.
  public var steps: Int { engine.steps }
  /// The time when `release` has something to do; `nil`: never, as things are.
  public private(set) var nextDeadline: Instant?

  public init(
    genesis: Genesis, crypto: Crypto, cluster: String? = nil, limits: StateLimits = StateLimits()
  ) {
    self.init(
      genesis: genesis, crypto: crypto, cluster: cluster, limits: limits,
      authority: StandardAuthority(defaultQuota: limits.quota), rules: CountingRules())
  }

  init(
    genesis: Genesis, crypto: Crypto, cluster: String?, limits: StateLimits,
    authority: any Authority, rules: CountingRules
  ) {
    self.genesis = genesis
    self.crypto = crypto
    self.cluster = cluster
    self.limits = limits
    engine = CountingEngine(genesis: genesis, authority: authority, rules: rules, limits: limits)
  }

  struct IdleSlot: Comparable, Sendable {
    var since: UInt64
    var slot: Slot

    static func < (a: IdleSlot, b: IdleSlot) -> Bool {
      a.since == b.since ? a.slot < b.slot : a.since < b.since
    }
  }

  // MARK: Taking changesets

  /// Verifies one changeset and takes it in. In every outcome, nothing held is lost by it but what
  /// it supersedes.
  ///
  /// - Parameter source: an admitted peer, unless said otherwise.
  public mutating func ingest(
    _ changeset: Changeset, from source: ChangesetSource = .peer(.zero), now: Now,
    changes: inout StateChanges
  ) -> IngestOutcome {
    let outcome = admit(changeset, from: source, now: now, changes: &changes)
    if engine.hasDepartures { leaveScopes(&changes) }
    schedule(now)
    return outcome
  }

  /// Takes what the store has, in any order, without bounds on what waits for its grant meanwhile.
  public mutating func load(
    _ changesets: some Collection<Changeset>, now: Now, changes: inout StateChanges
  ) {
    // Halfway something may look superseded by what turns out to be void: nothing goes before the end.
    isLoading = true
    // Trust first: then what hangs under it needs no waiting, and is judged once. Three passes, since
    // lists of the rest would be most of the memory that a start needs for a moment.
    for pass in 0..<3 {
      for changeset in changesets where changeset.loadingPass == pass {
        _ = admit(changeset, from: .store, now: now, changes: &changes)
      }
    }
    isLoading = false
    for slot in index.takeSpent(&engine) { forget(slot, &changes) }
    waiting.trim(limits)
    leaveScopes(&changes)
    schedule(now)
  }

  /// Takes what its author had sent too fast, forgets what has not counted for long, and what belongs to slices
  /// that the local cluster has left.
  public mutating func release(now: Now, changes: inout StateChanges) {
    for entry in waiting.take(dueBy: now.wallMilliseconds) {
      let outcome = judge(
        entry.changeset, from: entry.source, now: now, isVerified: true, changes: &changes)
      changes.settled.append((entry.changeset.id, outcome))
    }
    forgetIdle(now, &changes)
    leaveScopes(&changes)
    schedule(now)
  }

  private mutating func admit(
    _ changeset: Changeset, from source: ChangesetSource, now: Now, changes: inout StateChanges
  ) -> IngestOutcome {
    if engine.slots[changeset.id] != nil { return .duplicate }
    if let entry = waiting[changeset.id], source != .client {
      switch entry.reason {
      case .grant(let grant): return .pending(missing: grant)
      case .pace(let milliseconds): return .held(untilMilliseconds: milliseconds)
      }
    }
    if changeset.formatVersion != 1 {
      return .refused(.unsupportedFormat(changeset.formatVersion))
    }
    if changeset.clusterSet != genesis.id {
      return .refused(.otherClusterSet(changeset.clusterSet))
    }
    // Nothing is later than a revocation; a store of release 0.1.0 may have such a changeset.
    if changeset.time == .max { return .refused(.malformed(.time)) }
    if source != .store, let what = changeset.malformation { return .refused(.malformed(what)) }
    return judge(changeset, from: source, now: now, isVerified: false, changes: &changes)
  }

  /// - Parameter isVerified: its author's signature was found good before.
  private mutating func judge(
    _ changeset: Changeset, from source: ChangesetSource, now: Now, isVerified: Bool,
    changes: inout StateChanges
  ) -> IngestOutcome {
    guard let parent = engine.nodes[changeset.under] else {
      if source == .client { return .refused(.unknownGrant(changeset.under)) }
      if source != .store && !isVerified && signers(of: changeset, root: nil).isEmpty {
        return .refused(.badSignature)
      }
      waiting.insert(changeset, .grant(changeset.under), from: source, limits: limits)
      return .pending(missing: changeset.under)
    }
    var changeset = changeset
    if source != .store,
      let refusal = authenticate(&changeset, parent, isVerified: isVerified)
    {
      return .refused(refusal)
    }
    if let refusal = authorise(changeset, parent) { return .refused(refusal) }
    if source != .store, let outcome = limit(changeset, parent, source, now, &changes) {
      return outcome
    }
    guard let scope = index.number(changeset.scope, engine: &engine) else {
      return .refused(.scopeNotHeld(changeset.scope))
    }
    return take(changeset, scope, parent, from: source, now: now, changes: &changes)
  }

  /// Clock, pace and quota; `nil`: within them.
  private mutating func limit(
    _ changeset: Changeset, _ parent: GrantIndex, _ source: ChangesetSource, _ now: Now,
    _ changes: inout StateChanges
  ) -> IngestOutcome? {
    if source == .client, let refusal = refusalByClock(changeset, parent, now) {
      return .refused(refusal)
    }
    guard !isTiring(parent, now), takeToken(parent, now) else {
      if source == .client { return .refused(.tooFast) }
      let until = now.wallMilliseconds + 1_000
      waiting.insert(changeset, .pace(milliseconds: until), from: source, limits: limits)
      return .held(untilMilliseconds: until)
    }
    return exceeds(changeset, parent, source, &changes).map { .refused($0) }
  }

  private func authorise(_ changeset: Changeset, _ parent: GrantIndex) -> Refusal? {
    let root = engine.grants[Int(parent)].root
    let grant = engine.grants[Int(parent)].grant
    guard root?.keys.contains(changeset.author) ?? (grant.subject == changeset.author) else {
      return .unauthorised(.notTheSubject(grant: changeset.under))
    }
    if let why = engine.authority.objection(to: changeset, under: grant, isRoot: root != nil) {
      return .unauthorised(why)
    }
    if let change = changeset.rootChange, let next = engine.grants[Int(parent)].nextRoot,
      change.root.commitment(crypto) != next
    {
      return .unauthorised(.rootNotCommitted)
    }
    if !isHeld(changeset.scope) { return .scopeNotHeld(changeset.scope) }
    return nil
  }

  /// It counts or not from now on; what waited for the grant that it makes follows.
  private mutating func take(
    _ changeset: Changeset, _ scope: ScopeNumber, _ parent: GrantIndex,
    from source: ChangesetSource, now: Now, changes: inout StateChanges
  ) -> IngestOutcome {
    let rejudged = engine.rejudged
    let compacted = self.compacted(by: changeset)
    let losesNothing = compacted.allSatisfy { remains(of: $0).isDead }
    let slot = engine.insert(changeset, scope: scope, parent: parent)
    if source == .store { engine.held[Int(slot)].status.insert(.stored) }
    latestTime = max(latestTime, changeset.time)
    settle(now, &changes)
    if losesNothing { shortenGrace(of: compacted) }
    if source != .store { noteRejudged(engine.rejudged - rejudged, parent, now) }
    guard engine.slots[changeset.id] == slot else {
      return source == .client && index.isOvertaken(changeset, scope, engine)
        ? .refused(.overtaken(limits.siblings)) : .superseded
    }
    let outcome = outcome(slot)
    if source != .store {
      if case .notCounting(let why) = outcome, !mayKeepVoid(slot) {
        forget(slot, &changes)
        return .refused(.void(why))
      }
      engine.held[Int(slot)].status.insert(.stored)
      changes.toStore.append(changeset)
    }
    if !changeset.floors.isEmpty { changes.touchesTrust = true }
    if changeset.grant != nil || changeset.rootChange != nil {
      for entry in waiting.take(grant: changeset.id) {
        let outcome = judge(
          entry.changeset, from: entry.source, now: now, isVerified: true, changes: &changes)
        changes.settled.append((entry.changeset.id, outcome))
      }
    }
    return outcome
  }

  func outcome(_ slot: Slot) -> IngestOutcome {
    let scope = index.scopes[Int(engine.held[Int(slot)].scope)].scope
    return engine.reason(slot, scope: scope).map { .notCounting($0) } ?? .accepted
  }

  /// Brings everything into line with the stored changesets.
  private mutating func settle(_ now: Now, _ changes: inout StateChanges) {
    engine.settle()
    var touched: [Slot] = []
    index.follow(&engine, touched: &touched, changes: &changes)
    for slot in touched { noteIdle(slot, now) }
    for grant in engine.takeGrantChanges() {
      changes.touchesTrust = true
      let node = engine.grants[Int(grant)]
      changes.grants.append(GrantChange(id: node.id, live: node.isLive))
    }
    if !limits.dropsSuperseded {
      index.forgetSpent()
    } else if !isLoading {
      for slot in index.takeSpent(&engine) { forget(slot, &changes) }
    }
    if !engine.closedByOwner.isEmpty { forgetClosed(&changes) }
    if !touched.isEmpty { raiseAlarms(touched, &changes) }
  }

  /// Forgets the scopes of slices that the local cluster has left: their content is not its business.
  private mutating func leaveScopes(_ changes: inout StateChanges) {
    engine.hasDepartures = false
    guard cluster != nil else { return }
    let left = index.scopes.indices.filter {
      (index.scopes[$0].count > 0 || !index.scopes[$0].records.isEmpty)
        && !isHeld(index.scopes[$0].scope)
    }
    guard !left.isEmpty else { return }
    let numbers = Set(left.map { ScopeNumber($0) })
    for slot in engine.slots.values.sorted()
    where numbers.contains(engine.held[Int(slot)].scope) {
      index.withdraw(slot, &engine, changes: &changes)
      forget(slot, &changes)
    }
  }

  /// Whether changesets of a scope are held here.
  public func isHeld(_ scope: Scope) -> Bool {
    guard let cluster, case .slice(let slice) = scope else { return true }
    return members(of: slice).contains(cluster)
  }

  private mutating func schedule(_ now: Now) {
    var due = waiting.earliestMilliseconds
    if idle.count > limits.notCounting || voidBytes > limits.voidBytes {
      due = now.wallMilliseconds
    }
    idle.forEach {
      let end = $0.since + limits.graceMilliseconds
      due = min(due ?? end, end)
      return false
    }
    nextDeadline = due.map { due in
      let wait = due > now.wallMilliseconds ? due - now.wallMilliseconds : 0
      return now.instant + .milliseconds(Int64(clamping: wait))
    }
  }
}

extension Changeset {
  /// Trust, then what decides which scopes are held, then the rest.
  fileprivate var loadingPass: Int {
    if grant != nil || writes.isEmpty { return 0 }
    return scope == .clusterset ? 1 : 2
  }
}
