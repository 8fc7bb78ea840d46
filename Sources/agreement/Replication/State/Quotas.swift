public import Base

/// How much of one limit of the state is in use.
public struct QuotaUse: Hashable, Sendable {
  public enum Kind: String, Sendable {
    /// Held bytes.
    case memory
    case registers
    /// Floors on one grant.
    case floors
    case slices
  }

  public var kind: Kind
  /// The grant that has the limit; `nil` if a whole cluster has it.
  public var grant: Digest?
  public var used: Int
  public var limit: Int
  /// Whether nothing more fits, or the last refused change would still not fit.
  public var isFull: Bool
}

/// Bounds on what one grant's subject can make everyone hold.
extension ReplicatedState {
  /// Returns the use of a cluster's limits; of those that each of its peers has, the fullest.
  public func quotas(of cluster: String) -> [QuotaUse] {
    let grants = (engine.clusterGrants[cluster] ?? []).filter(engine.isUsable)
    let floors = mostFloors
    let all = grants.flatMap { quotas($0, floors: floors[$0] ?? 0) }
    return [QuotaUse.Kind.memory, .registers, .floors].compactMap { kind in
      all.filter { $0.kind == kind }.max { $0.fullness < $1.fullness }
    }
  }

  /// Returns the use of the limits of admins and signers that can still sign, ascending by grant.
  ///
  /// - Parameter now: in milliseconds since 1970.
  public func quotasOfGrants(now: UInt64) -> [QuotaUse] {
    let floors = mostFloors
    return engine.nodes.sorted { $0.key < $1.key }.flatMap { _, grant -> [QuotaUse] in
      let node = engine.grants[Int(grant)]
      guard node.heedsOwnFloors, node.cluster == nil, engine.isUsable(grant),
        now <= node.grant.notAfterMilliseconds ?? .max
      else { return [] }
      return quotas(grant, floors: floors[grant] ?? 0)
    }
  }

  private var mostFloors: [GrantIndex: Int] {
    Dictionary(engine.floors.map { ($0.key.grant, $0.value.entries.count) }, uniquingKeysWith: max)
  }

  private func quotas(_ grant: GrantIndex, floors: Int) -> [QuotaUse] {
    let node = engine.grants[Int(grant)]
    func use(_ kind: QuotaUse.Kind, _ used: Int, _ limit: Int, refused: Int = 0) -> QuotaUse {
      QuotaUse(
        kind: kind, grant: node.cluster == nil ? node.id : nil, used: used, limit: limit,
        isFull: used + max(refused, 1) > limit)
    }
    let (bytes, limit) = memory(grant)
    var out = [
      use(.memory, bytes, limit, refused: node.usage.refusedBytes),
      use(
        .registers, node.usage.registers, quota(grant).registers,
        refused: node.usage.refusedRegisters),
      use(.floors, floors, StateLimits.heldFloors),
    ]
    if node.cluster == nil, engine.payer(above: grant) == nil {
      out.append(use(.slices, node.usage.slices.count, limits.slices))
    }
    return out
  }

  func quota(_ grant: GrantIndex) -> Quota {
    engine.grants[Int(grant)].grant.quota ?? limits.quota
  }

  /// Held bytes in use and allowed. All grants of one cluster share its part of what clusters may use. Others
  /// share theirs with those whom they grant something.
  func memory(_ grant: GrantIndex) -> (used: Int, limit: Int) {
    let node = engine.grants[Int(grant)]
    guard let cluster = node.cluster else {
      return (node.usage.bytes + node.usage.grantedBytes, quota(grant).bytes)
    }
    // Names alone, of clusters that never joined, leave no less to the others.
    let share = limits.clusterBytes / max(engine.speakers.count, limits.leastClusters)
    return (engine.clusterBytes[cluster] ?? 0, min(share, node.grant.quota?.bytes ?? share))
  }

  // MARK: Checking a changeset

  /// Which changeset is over a bound depends on the order of arrival: a value and the one that replaces it may both
  /// be held for a while. So a peer takes an eighth more from other peers than from clients, and has place
  /// for all that the first peer accepted. Beyond that, peers may hold different parts of what an author
  /// says that breaks the rule. The alarm asks for a larger quota or a revocation, and either brings the
  /// peers together again.
  mutating func exceeds(
    _ changeset: Changeset, _ parent: GrantIndex, _ source: ChangesetSource,
    _ changes: inout StateChanges
  ) -> Refusal? {
    if engine.grants[Int(parent)].isToken, changeset.grant != nil,
      engine.enrolments(of: parent) >= StateLimits.heldEnrolments
    {
      return .unauthorised(.mayNotGrant("anything more by a join token used so often"))
    }
    guard !engine.grants[Int(parent)].isRoot else { return nil }
    func allowed(_ limit: Int) -> Int {
      source == .client || limit > .max / 2 ? limit : limit + limit / 8
    }
    guard
      let exceeded = exceededRegisters(changeset, parent, allowed)
        ?? exceededSlices(changeset, parent, allowed) ?? exceededFloors(changeset, parent)
        ?? exceededMemory(changeset, parent, allowed)
    else { return nil }
    raise(.overQuota(grant: changeset.under, author: changeset.author, exceeded), &changes)
    return .overQuota(exceeded)
  }

  private mutating func exceededRegisters(
    _ changeset: Changeset, _ parent: GrantIndex, _ allowed: (Int) -> Int
  ) -> Exceeded? {
    let limit = quota(parent).registers
    let new = changeset.writes.count { $0.value != nil && !hasWritten($0.path, changeset) }
    guard new > 0, engine.grants[Int(parent)].usage.registers + new > allowed(limit) else {
      return nil
    }
    engine.grants[Int(parent)].usage.refusedRegisters = new
    return .registers(limit)
  }

  private func hasWritten(_ path: String, _ changeset: Changeset) -> Bool {
    guard let scope = index.numbers[changeset.scope], let record = index.record(path, scope) else {
      return false
    }
    return index.records[Int(record)].live.contains {
      engine.held[Int($0.slot)].box.changeset.author == changeset.author
    }
  }

  /// One admin of some slices leaves room for those of others.
  private func exceededSlices(
    _ changeset: Changeset, _ parent: GrantIndex, _ allowed: (Int) -> Int
  ) -> Exceeded? {
    guard changeset.scope == .clusterset, engine.grants[Int(parent)].cluster == nil else {
      return nil
    }
    let known = engine.grants[Int(engine.lastPayer(of: parent))].usage.slices
    let new = Set(
      changeset.writes.filter { $0.value != nil }.compactMap { PathRule.madeSlice($0.path) }
    ).count { known[$0] == nil }
    return new > 0 && known.count + new > allowed(limits.slices) ? .slices(limits.slices) : nil
  }

  private func exceededFloors(_ changeset: Changeset, _ parent: GrantIndex) -> Exceeded? {
    let scope = index.numbers[changeset.scope] ?? 0
    for floor in changeset.floors {
      let key = FloorKey(target: floor.grant, grant: parent, scope: scope)
      guard let group = engine.floors[key] else { continue }
      // Only an admin's floors, which revoke others' grants, keep many changesets.
      let keepsTooMany =
        engine.grants[Int(parent)].cluster != nil
        && group.keptIDs + floor.keep.count > StateLimits.heldKeepIDs
      if keepsTooMany || group.entries.count >= StateLimits.heldFloors {
        return .floors(StateLimits.heldFloors)
      }
    }
    return nil
  }

  /// A changeset that frees as much as it takes always passes. A deletion frees its room only with the next compaction,
  /// and so does a first round of that, so both may overdraw the quota.
  private mutating func exceededMemory(
    _ changeset: Changeset, _ parent: GrantIndex, _ allowed: (Int) -> Int
  ) -> Exceeded? {
    let (bytes, account) = (changeset.heldBytes, Int(engine.lastPayer(of: parent)))
    var full: Int?
    var payer: GrantIndex? = parent
    while let grant = payer, full == nil {
      let (used, limit) = memory(grant)
      if used + bytes > allowed(limit) { full = limit }
      payer = engine.payer(above: grant)
    }
    guard let limit = full else {
      engine.grants[account].usage.overdraft = 0
      return nil
    }
    let growth = bytes - freedBytes(by: changeset, parent)
    let overdraft = max(0, engine.grants[account].usage.overdraft + growth)
    // Half of the small overdraft is kept for what is signed again.
    let changesValue = changeset.writes.contains {
      $0.value != value($0.path, scope: changeset.scope)
    }
    let most = isOverdrawn(parent) ? limit / (changesValue ? 32 : 16) : limit
    guard growth <= 0 || overdraft <= min(most, credit(for: changeset, limit: limit)) else {
      engine.grants[Int(parent)].usage.refusedBytes = bytes
      return .bytes(limit)
    }
    engine.grants[account].usage.overdraft = overdraft
    return nil
  }

  /// Whether an account holds twice the largest quota that it can have had. An overdraft begins at 0 with each start of
  /// a peer, so only a small one is left then. A store of release 0.1.0 can be that large, and needs it to recover.
  private func isOverdrawn(_ parent: GrantIndex) -> Bool {
    let account = engine.lastPayer(of: parent)
    let (used, limit) = memory(account)
    let isCluster = engine.grants[Int(account)].cluster != nil
    return used / 2 >= (isCluster ? limits.clusterBytes / limits.leastClusters : limit)
  }

  /// Returns the held bytes that count against a grant, and their limit.
  public func memory(of grant: Digest) -> (used: Int, limit: Int) {
    engine.nodes[grant].map(memory) ?? (0, 0)
  }

  /// Whether a changeset takes more room than it frees at once.
  public func takesRoom(_ changeset: Changeset) -> Bool {
    guard let parent = engine.nodes[changeset.under] else { return true }
    return changeset.heldBytes > freedBytes(by: changeset, parent)
  }

  /// Whether more than three quarters of a grant's memory are in use.
  public func isShortOfMemory(_ grant: Digest) -> Bool {
    let (used, limit) = memory(of: grant)
    return used > limit / 4 * 3
  }

  /// How far a changeset may overdraw a quota.
  private func credit(for changeset: Changeset, limit: Int) -> Int {
    let (writes, scope) = (changeset.writes, changeset.scope)
    guard changeset.grant == nil,
      !writes.contains(where: { grows($0.path, to: $0.value, scope: scope) })
    else { return 0 }
    // New values keep endpoints current. They leave most of the credit to what frees room.
    return writes.allSatisfy { $0.value == nil || $0.value == value($0.path, scope: scope) }
      ? limit : limit / 16
  }

  /// Whether a write makes a register, or gives it a larger value.
  public func grows(_ path: String, to new: Value?, scope: Scope) -> Bool {
    guard let new else { return false }
    guard let old = value(path, scope: scope) else { return true }
    return new.heldBytes > old.heldBytes && new != old
  }

  /// The held bytes of the changesets of the same grant that a changeset would replace wholly, or void.
  private func freedBytes(by changeset: Changeset, _ parent: GrantIndex) -> Int {
    guard let scope = index.numbers[changeset.scope], !isVoid(changeset, parent, scope) else {
      return 0
    }
    var replaced: [Slot: Int32] = [:]
    for write in changeset.writes {
      guard let record = index.record(write.path, scope) else { continue }
      for old in index.records[Int(record)].live
      where engine.held[Int(old.slot)].parent == parent
        && engine.changeset(old.slot).time <= changeset.time
        && write.context.covers(changeset.author, index.write(old, engine).counter)
      {
        replaced[old.slot, default: 0] += 1
      }
    }
    let spent = replaced.filter { slot, count in
      engine.held[Int(slot)].uses == count && engine.held[Int(slot)].made < 0
    }
    return Set(spent.keys).union(voidedByOwnFloor(of: changeset, parent)).reduce(0) {
      $0 + engine.held[Int($1)].box.bytes
    }
  }

  private func isVoid(_ changeset: Changeset, _ parent: GrantIndex, _ scope: ScopeNumber) -> Bool {
    let node = engine.grants[Int(parent)]
    let isSpared = changeset.floors.contains { $0.grant == changeset.under }
    return [node.above, isSpared ? nil : node.branches[scope]?.own].contains {
      $0?.voiding(changeset.id, changeset.time, engine.rules) != nil
    }
  }
}

extension QuotaUse {
  fileprivate var fullness: (Int, Double) { (isFull ? 1 : 0, Double(used) / Double(max(limit, 1))) }
}
