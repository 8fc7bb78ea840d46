public import Base
public import Kubernetes
internal import Planning
internal import Replication
public import Slices

/// Decides what a cluster's leader signs for the Slice objects in its API server.
///
/// The later change wins. A spec is signed once, and a change that an admin or another cluster makes afterwards stays and
/// shows as drift. So two writers never fight, and a restored etcd takes nothing back.
///
/// Objects get no finalizer, which would block an uninstall. The ledger names the slices whose objects existed. A slice
/// goes with the last object that declares it, unless `SliceOwnership` knows of someone else who relies on it.
public struct SliceSigning: Sendable {
  /// The Secret with the key and the ledger, in the peers' namespace.
  public static let secret = "starling-signer"
  /// The CRD of Slice objects.
  public static let definition = ObjectID(
    MCSSchema.definition.type, ObjectKey(name: "slices.starling.dev"))
  public static let rate = TokenBucket.Limit(1, per: .seconds(2), burst: 20)
  /// How long an object has to be gone before its slice is deleted. `kubectl replace --force` creates it again at once.
  public static let deletionDelay: Duration = .seconds(5)
  public static let retryDelay: Duration = .seconds(10)
  /// A change that is dated further ahead than this was signed by a wrong clock.
  private static let aheadMilliseconds: UInt64 = 60_000

  public struct Facts: Sendable {
    public var objects: [SliceObject]
    public var state: SignedSlices
    /// False while the peer's state may be an old copy.
    public var isConfirmed: Bool
    /// The clusters that have agreed on that state. It is confirmed for a slice whose other members are all among them.
    public var agreed: Set<String> = []
    /// The cluster's signing key; `nil` if its Secret cannot be used.
    public var key: PublicKey?
    public var ledger: SigningLedger
    /// The UID of the CRD; empty if the CRD is gone or is being deleted.
    public var definition: String
    /// The clusters of which membership hears a peer.
    public var heard: Set<String>
    /// False while the peer fetches changes that it lacks.
    public var isSynced: Bool

    public init(
      objects: [SliceObject], state: SignedSlices, isConfirmed: Bool, key: PublicKey?,
      ledger: SigningLedger, definition: String, heard: Set<String>, isSynced: Bool
    ) {
      self.objects = objects
      self.state = state
      self.isConfirmed = isConfirmed
      self.key = key
      self.ledger = ledger
      self.definition = definition
      self.heard = heard
      self.isSynced = isSynced
    }
  }

  public struct Decision: Sendable {
    /// The results, keyed by slice. An object without one keeps its status.
    public var outcomes: [String: SliceOutcome] = [:]
    /// The ledger to store. `change` may be submitted only after that has succeeded.
    public var ledger: SigningLedger
    public var change: SliceChange?
    /// The changes of this cluster's `SliceDeclaration`s, which the peer publishes with its own key.
    public var declarations: [RegisterWrite] = []
    /// The objects on which `ledger` and `change` depend. A watch can lag, so read these and the CRD from the API server,
    /// and decide again, before acting.
    public var critical: Set<String> = []
    /// The changesets for which `confirm` and `answered` are awaited.
    public var followed: Set<Digest> = []
    /// The statements for Events.
    public var statements: Set<EventRecorder.Statement> = []
    public var recheckAfter: Duration?

    /// The statements that last, and that no object's status shows.
    public var warnings: [EventRecorder.Statement] {
      statements.filter { $0.reason == EventReason.deletionWaits.rawValue }.sorted {
        $0.about < $1.about
      }
    }

    fileprivate mutating func recheck(after delay: Duration) {
      recheckAfter = min(delay, recheckAfter ?? delay)
    }
  }

  private let cluster: String
  /// Newer than the objects' status until the watch has caught up; keyed by slice.
  private var applied: [String: AppliedSpec] = [:]
  private var deletions: [String: PendingDeletion] = [:]
  private var failures: [String: (message: String, until: Instant)] = [:]
  /// The clusters in which a changeset is not in force yet.
  private var awaited: [Digest: [String]] = [:]
  private var tokens = TokenBucket()

  public init(cluster: String) { self.cluster = cluster }

  /// Decides on all objects. A decision has one change at most; decide again after it.
  public mutating func decide(_ facts: Facts, now: Now) -> Decision {
    var decision = Decision(ledger: facts.ledger)
    let present = Set(facts.objects.map(\.name))
    applied = applied.filter { present.contains($0.key) }
    deletions = deletions.filter {
      !present.contains($0.key) && facts.ledger.owned[$0.key] != nil
    }
    failures = failures.filter { now.instant < $0.value.until + Self.retryDelay }
    guard facts.isConfirmed || !facts.agreed.isEmpty else { return unconfirmed(facts) }
    let waiting = facts.isConfirmed ? [] : unconfirmedSlices(facts)
    if !waiting.isEmpty {
      decision.outcomes = unconfirmed(facts).outcomes.filter { waiting.contains($0.key) }
      decision.recheck(after: .seconds(1))
    }

    // The API server deletes the objects of a CRD after it has marked the CRD (kubernetes/apiextensions-apiserver,
    // `CRDFinalizer.deleteInstances`). Their absence then says nothing of their slices.
    if facts.definition != facts.ledger.definition { decision.ledger.owned = [:] }
    decision.ledger.definition = facts.definition
    for (name, seen) in decision.ledger.owned where !facts.ledger.isExact {
      decision.ledger.owned[name] = min(seen, ownership(of: name, facts).lastSigned ?? .zero)
    }
    decision.ledger.isExact = true
    for name in decision.ledger.owned.keys.sorted()
    where !present.contains(name) && !waiting.contains(name) {
      decideDeletion(of: name, facts, now: now, &decision)
    }
    let planner = SlicePlanner(facts.state.table)
    // Other clients' finalizers can hold an object, whose generation then has changed without its spec.
    for object in facts.objects where !object.object.isTerminating && !waiting.contains(object.name)
    {
      var outcome = decide(object, planner, facts, now: now, &decision)
      let isOwner =
        !object.keepsSlice && !facts.definition.isEmpty
        && (try? grant(for: object.name, facts, now).get()) != nil
        && (outcome.applied != nil || decision.ledger.owned[object.name] != nil
          || decision.change?.slice == object.name)
      let signed = decision.change?.slice == object.name ? decision.change?.time : nil
      let times = [signed, outcome.applied?.time, decision.ledger.owned[object.name]]
      decision.ledger.owned[object.name] = isOwner ? times.compactMap { $0 }.max() : nil
      outcome.deletesSlice = deletes(object.name, decision.ledger, facts)
      decision.outcomes[object.name] = outcome
      if let obstacle = outcome.obstacle, obstacle.isFinal || obstacle.reason == .signingFailed {
        decision.statements.insert(
          .init(
            object.object, .slices, isWarning: true, reason: obstacle.reason.rawValue,
            note: obstacle.message))
      }
    }
    let held = Set(waiting.map { SliceDeclaration.prefix(of: cluster) + $0 })
    decision.declarations = declarations(facts, decision).filter { !held.contains($0.path) }
    awaited = awaited.filter { decision.followed.contains($0.key) }
    decision.critical = Set(decision.ledger.owned.keys).union(facts.ledger.owned.keys).filter {
      decision.ledger.owned[$0] != facts.ledger.owned[$0]
    }
    if let change = decision.change { decision.critical.insert(change.slice) }
    return decision
  }

  /// Records that the peer has accepted a change, and returns the statement for its Event.
  ///
  /// - Parameter changeset: the last changeset of the change.
  public mutating func signed(
    _ change: SliceChange, as changeset: Digest, now: Instant
  ) -> EventRecorder.Statement {
    tokens.overdraw(1, of: Self.rate, now: now)
    failures[change.slice] = nil
    applied[change.slice] = change.object.map {
      AppliedSpec($0, changeset: changeset, time: change.time)
    }
    return .init(
      change.object?.object ?? Self.reference(to: change.slice), .slices, reason: .signed,
      note: "changeset \(changeset.short): \(change.message)")
  }

  /// Records that a change was not accepted. It is planned again after `retryDelay`.
  public mutating func failed(_ change: SliceChange, _ message: String, now: Instant) {
    tokens.overdraw(1, of: Self.rate, now: now)
    failures[change.slice] = (message, now + Self.retryDelay)
  }

  /// Records the clusters in which a followed changeset is not in force yet.
  public mutating func confirm(_ changeset: Digest, missing: [String]) {
    awaited[changeset] = missing
  }

  /// Records that a cluster has just answered a question about a followed changeset.
  public mutating func answered(by cluster: String) {
    for name in deletions.keys { deletions[name]?.answering.insert(cluster) }
  }

  private func ownership(of slice: String, _ facts: Facts) -> SliceOwnership {
    SliceOwnership(slice: slice, cluster: cluster, facts: facts)
  }

  private func deletes(_ slice: String, _ ledger: SigningLedger, _ facts: Facts) -> Bool {
    ledger.owned[slice].map { ownership(of: slice, facts).reasonToKeep(owned: $0) == nil } ?? false
  }

  private func declarations(_ facts: Facts, _ decision: Decision) -> [RegisterWrite] {
    let (published, own) = (facts.state.declared, facts.state.signers.first { $0.name == cluster })
    var wanted = decision.ledger.owned.mapValues { SliceDeclaration(owned: $0, isGone: true).value }
    for name in facts.objects.map(\.name) where own?.maySign(name) == true {
      // An object that returns with a restored etcd must not declare a slice that is gone.
      let mayDeclare =
        ownership(of: name, facts).isDeclared(by: cluster)
        || facts.state.table.value(SlicePath.slice(name).text) != nil
      wanted[name] = mayDeclare ? SliceDeclaration(owned: decision.ledger.owned[name]).value : nil
    }
    return Set(wanted.keys).union(published.keys).sorted().filter { wanted[$0] != published[$0] }
      .map { RegisterWrite(path: SliceDeclaration.prefix(of: cluster) + $0, value: wanted[$0]) }
  }

  /// Returns the slices with a member that has not agreed, in the state or in the object, and those without other members.
  private func unconfirmedSlices(_ facts: Facts) -> Set<String> {
    let named = Dictionary(
      facts.objects.map { ($0.name, (try? $0.manifest())?.members.map(\.cluster) ?? []) }
    ) { $1 }
    let doubt = Doubt(clusterSet: Doubt.Wait(agreed: facts.agreed))
    return Set(named.keys).union(facts.ledger.owned.keys).filter { name in
      let prefix = SlicePath.member(slice: name, cluster: "").text
      let signed = facts.state.table.paths(withPrefix: prefix, in: .clusterset).map {
        String($0.dropFirst(prefix.count))
      }
      let members = Set(signed + (named[name] ?? [])).subtracting([cluster])
      return doubt.coversDefinition(among: members)
    }
  }

  private func unconfirmed(_ facts: Facts) -> Decision {
    var decision = Decision(ledger: facts.ledger)
    decision.recheck(after: .seconds(1))
    for object in facts.objects where lastApplied(object)?.describes(object) != true {
      var outcome = SliceOutcome(object, applied: lastApplied(object))
      outcome.obstacle = SliceObstacle(
        .notConfirmed,
        "The peer signs nothing until the slice's other members have confirmed its state. See `starling doctor`."
      )
      outcome.refusal = outcome.obstacle
      outcome.deletesSlice = deletes(object.name, facts.ledger, facts)
      decision.outcomes[object.name] = outcome
    }
    return decision
  }

  private func lastApplied(_ object: SliceObject) -> AppliedSpec? {
    let own = applied[object.name].flatMap { $0.uid == object.object.uid ? $0 : nil }
    guard let written = AppliedSpec(of: object.object) else { return own }
    guard let own else { return written }
    return (written.generation, written.time) > (own.generation, own.time) ? written : own
  }

  private func grant(for slice: String, _ facts: Facts, _ now: Now) -> Result<Digest, SliceObstacle>
  {
    guard facts.key != nil else {
      return .failure(
        SliceObstacle(
          .notGranted,
          "This cluster has no signing key, because its peer cannot use the Secret \(Self.secret). "
            + "Apply the manifests of this release, or run `starling apply -f FILE` with this manifest."
        ))
    }
    return facts.state.grant(for: slice, cluster: cluster, now: now.wall)
  }

  // MARK: Objects that exist

  private mutating func decide(
    _ object: SliceObject, _ planner: SlicePlanner, _ facts: Facts, now: Now,
    _ decision: inout Decision
  ) -> SliceOutcome {
    var outcome = SliceOutcome(object, applied: lastApplied(object))
    let manifest: SliceManifest
    do throws(ManifestError) {
      manifest = try object.manifest()
    } catch {
      outcome.refusal = SliceObstacle(.invalidSpec, error)
      outcome.obstacle = outcome.refusal
      return outcome
    }
    let grant = grant(for: object.name, facts, now)
    if case .failure(let refusal) = grant { outcome.refusal = refusal }
    // Only a spec that the slice has matched can drift.
    let settled = outcome.applied.flatMap { $0.describes(object) ? $0.time : nil }
    let registers = facts.state.registers(of: object.name)
    let ownership = ownership(of: object.name, facts)
    let isRestoring = ownership.isDeletedOverDeclaration && !object.isStalled
    let later = registers.filter { register in
      guard !isRestoring, let settled else { return false }
      // The time of a clock that was ahead says nothing about order, so every change of another key stays.
      let isAhead = settled.milliseconds > now.wallMilliseconds + Self.aheadMilliseconds
      return register.effective.time > settled
        || (isAhead && register.effective.author != facts.key)
    }
    let plan: SlicePlan
    do throws(ManifestError) {
      var planner = planner
      plan = try planner.plan(applying: manifest)
    } catch {
      outcome.refusal = outcome.refusal ?? SliceObstacle(.changeRefused, error)
      outcome.obstacle =
        later.isEmpty || ownership.deletion != nil ? outcome.refusal : Self.drift(later, of: object)
      return outcome
    }

    if plan.isEmpty, let newest = facts.state.newest(of: object.name) {
      let isAdmins = settled.map(ownership.isWrittenByAdmin) ?? false
      follow(object, newest, standsForIt: !isAdmins, &outcome, &decision)
      // Two clusters have signed one manifest at the same time. Only the winner's author settles that, so it ends.
      let twins = registers.filter { register in
        register.isConflict && register.effective.author == facts.key
          && register.siblings.allSatisfy { $0.value == register.value }
      }
      if !twins.isEmpty, !isAdmins, case .success(let grant) = grant {
        _ = propose(
          twins.map { RegisterWrite(path: $0.path, value: $0.value) }, to: object.name, for: object,
          "settles equal concurrent changes", under: grant, facts, now: now, &decision)
      }
      return outcome
    }
    // Without later writes the signed change was lost or voided, or an older one has arrived late.
    let drifted = later.filter { register in plan.writes.contains { $0.path == register.path } }
    if !drifted.isEmpty {
      outcome.obstacle =
        ownership.deletion.map { Self.loss($0, of: object, refusal: outcome.refusal) }
        ?? Self.drift(drifted, of: object)
    } else if case .success(let grant) = grant {
      outcome.obstacle = propose(
        plan.writes, to: object.name, for: object, plan.summary, under: grant, facts, now: now,
        &decision)
    } else {
      outcome.obstacle = outcome.refusal
    }
    return outcome
  }

  /// Follows the slice's newest changeset, by any author, until it is in force.
  private mutating func follow(
    _ object: SliceObject, _ newest: RegisterValue, standsForIt: Bool,
    _ outcome: inout SliceOutcome,
    _ decision: inout Decision
  ) {
    var current = AppliedSpec(object, changeset: newest.changeset, time: newest.time)
    current.time = max(standsForIt ? newest.time : .zero, outcome.applied?.time ?? .zero)
    current.isInForce =
      awaited[newest.changeset] == []
      || (outcome.applied?.isInForce == true && outcome.applied?.changeset == newest.changeset)
    (applied[object.name], outcome.applied) = (current, current)
    guard !current.isInForce else { return }
    decision.followed.insert(newest.changeset)
    let clusters = awaited[newest.changeset].map { " in \($0.prefix(10).joined(separator: ", "))" }
    outcome.obstacle = SliceObstacle(
      .spreading,
      "Changeset \(newest.changeset.short) is not in force yet\(clusters ?? ""). "
        + "If this lasts, run `starling doctor`.")
  }

  private static func drift(_ registers: [RegisterState], of object: SliceObject) -> SliceObstacle {
    let changes = registers.prefix(3).map { register in
      let write = register.effective
      return "\(register.path) was \(write.value == nil ? "deleted" : "changed") by key "
        + "\(write.author.short) at \(CivilDate.rfc3339(write.time.milliseconds))"
    }
    return SliceObstacle(
      .drifted,
      "A later change is in force: \(changes.joined(separator: "; ")). Copy it into the manifest "
        + "(`starling get slice \(object.name) -o yaml`), or sign the spec again: \(reapplication(of: object))"
    )
  }

  private static func loss(_ write: RegisterValue, of object: SliceObject, refusal: SliceObstacle?)
    -> SliceObstacle
  {
    SliceObstacle(
      .drifted,
      "slice/\(object.name) was deleted by key \(write.author.short) at "
        + "\(CivilDate.rfc3339(write.time.milliseconds)), and an unchanged object does not bring it back. "
        + "Delete the object too, or create the slice again: "
        + (refusal == nil
          ? reapplication(of: object) : "`starling apply -f FILE` with this manifest."))
  }

  private static func reapplication(of object: SliceObject) -> String {
    "`kubectl annotate --overwrite slice \(object.name) \(SliceObject.reapplyAnnotation)=$(date +%s)`."
  }

  // MARK: Objects that are gone

  private mutating func decideDeletion(
    of name: String, _ facts: Facts, now: Now, _ decision: inout Decision
  ) {
    guard let plan = try? SlicePlan(deleting: name, from: facts.state.table, force: true),
      let newest = facts.state.newest(of: name), let owned = decision.ledger.owned[name]
    else { return decision.ledger.owned[name] = nil }
    let ownership = ownership(of: name, facts)
    var pending = deletions[name] ?? PendingDeletion(since: now.instant)
    let silent = ownership.silent(answering: pending.answering.intersection(facts.heard))
    let isDue = pending.advance(isAnswered: silent.isEmpty, now: now.instant)
    deletions[name] = pending
    decision.followed.insert(newest.changeset)
    decision.recheck(after: silent.isEmpty ? .seconds(1) : Self.deletionDelay)
    // Clusters that drop their objects together withdraw their declarations within this delay.
    guard now.instant >= pending.since + Self.deletionDelay else { return }
    func say(_ reason: EventReason, _ fate: String) {
      decision.statements.insert(
        .init(
          Self.reference(to: name), .slices, isWarning: true, reason: reason,
          note: "The object was deleted, but the slice stays\(fate). "
            + "To delete it, run `starling delete slice \(name) --force`."))
    }
    let cause = ownership.reasonToKeep(owned: owned)
    guard cause == nil, case .success(let grant) = grant(for: name, facts, now) else {
      decision.ledger.owned[name] = nil
      return say(.sliceKept, ", because \(cause ?? "this cluster may no longer sign it")")
    }
    if !silent.isEmpty {
      say(
        .deletionWaits,
        " until these clusters answer: \(silent.prefix(10).joined(separator: ", ")). "
          + "To keep it, run `starling get slice \(name) -o yaml | starling apply -f -`")
    } else if isDue, facts.isSynced {
      _ = propose(
        plan.writes, to: name, for: nil, "deleted", under: grant, facts, now: now, &decision)
    }
  }

  private static func reference(to slice: String) -> KubernetesObject {
    KubernetesObject(.slices, ObjectKey(name: slice))
  }

  // MARK: Changes

  /// Makes the writes the decision's change if it is their turn, and returns what their object waits for.
  private func propose(
    _ writes: [RegisterWrite], to slice: String, for object: SliceObject?, _ summary: String,
    under grant: Digest, _ facts: Facts, now: Now, _ decision: inout Decision
  ) -> SliceObstacle {
    if let failure = failures[slice], now.instant < failure.until {
      decision.recheck(after: failure.until - now.instant)
      return SliceObstacle(.signingFailed, "The peer tries again: \(failure.message)")
    }
    let waiting = SliceObstacle(.signing, "The change waits for its signature.")
    guard decision.change == nil, let key = facts.key, !facts.definition.isEmpty else {
      decision.recheck(after: Self.retryDelay)
      return waiting
    }
    guard tokens.has(of: Self.rate, now: now.instant) else {
      decision.recheck(after: tokens.wait(for: 1, of: Self.rate, now: now.instant))
      return waiting
    }
    let sequence = max(facts.ledger.sequence + 1, now.wallMilliseconds)
    let registers = Dictionary(facts.state.registers(of: slice).map { ($0.path, $0) }) { $1 }
    var made: [Write] = []
    var repeated: [String: Changeset] = [:]
    for write in writes {
      if registers[write.path]?.value == write.value {
        repeated[write.path] = facts.state.winners[write.path]
      }
      var context = registers[write.path]?.context ?? VersionVector()
      // This also covers the cluster's earlier writes that this peer has not received.
      context.include(key, sequence - 1)
      guard let next = Write(path: write.path, value: write.value, author: key, after: context)
      else {
        return SliceObstacle(
          .changeRefused,
          "The write counter of \(write.path) is exhausted. "
            + "Find and revoke the author: `starling log --path \(write.path)`.")
      }
      made.append(next)
    }
    let previous = HybridTime(milliseconds: facts.ledger.sequence, counter: .max)
    var clock = HybridClock(latest: facts.state.latest)
    clock.observe(previous, now: now)
    let time = clock.next(now: now)
    decision.ledger.sequence = max(sequence, time.milliseconds)
    let source = object.map { "generation \($0.object.generation) of the object" } ?? "the object"
    decision.change = SliceChange(
      slice: slice, grant: grant, time: time,
      message: "slice \(slice): \(summary) (\(source) in \(cluster))", writes: made,
      previous: registers.compactMapValues(\.value), repeated: repeated, object: object)
    return waiting
  }
}
