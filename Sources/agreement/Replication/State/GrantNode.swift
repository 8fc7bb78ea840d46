internal import Base

/// Valid floors on one grant, merged for one question: does a changeset of that time live?
struct FloorSet: Sendable {
  private struct Keeper: Sendable {
    var time: HybridTime
    var keep: [Digest]
    var carrier: Digest
  }

  /// The greatest of the floors that keep nothing.
  private var bare: HybridTime = .zero
  private var bareCarrier: Digest?
  private var keepers: [Keeper] = []
  /// Who carries a floor above all time: nothing new ever lives under the grant.
  private(set) var end: Digest?
  /// The greatest time of a floor.
  private(set) var highest: HybridTime = .zero

  mutating func insert(time: HybridTime, keep: [Digest], carrier: Digest) {
    highest = max(highest, time)
    if time == .max { end = end.map { min($0, carrier) } ?? carrier }
    if !keep.isEmpty {
      keepers.append(Keeper(time: time, keep: keep, carrier: carrier))
    } else if bareCarrier == nil || time > bare {
      bare = time
      bareCarrier = carrier
    }
  }

  /// The changeset whose floor voids this one, `nil` if it lives.
  func voiding(_ id: Digest, _ time: HybridTime, _ rules: CountingRules) -> Digest? {
    // No floor voids the changeset that carries it.
    if let bareCarrier, bareCarrier != id, Self.isAbove(bare, time, rules) { return bareCarrier }
    for floor in keepers where floor.carrier != id && Self.isAbove(floor.time, time, rules) {
      if !rules.keepListsSpare || !floor.keep.containsSorted(id) { return floor.carrier }
    }
    return nil
  }

  private static func isAbove(
    _ floor: HybridTime, _ time: HybridTime, _ rules: CountingRules
  ) -> Bool {
    rules.floorsAreStrict ? time < floor : time <= floor
  }
}

/// A grant or a root version, with what hangs under it.
struct GrantNode: Sendable {
  /// What acts under a grant in one scope.
  struct Branch: Sendable {
    /// Those in effect that an own floor can void, by time.
    var alive = SortedBuckets<TimedSlot>()
    /// Those in effect that carry a floor on their own grant, by time: own floors spare them.
    var carriers = SortedBuckets<TimedSlot>()
    /// Floors of the grant's own subject; they bind the scope that carries them.
    var own = FloorSet()
  }

  /// Of the changeset that makes it, of the root change, or the genesis'.
  let id: Digest
  /// -1: the genesis.
  let slot: Slot
  let grant: Grant
  /// Of a root version.
  let root: RootKeys?
  let isToken: Bool
  /// Commits to the keys of the root version after this one.
  let nextRoot: Digest?
  /// The cluster whose records it may write: `own:<c>`.
  let cluster: String?
  /// -1: the genesis.
  let parent: GrantIndex
  /// Links up to the genesis.
  let depth: Int
  var isLive: Bool
  /// All that is held under it, in no order.
  var children: [Slot] = []
  /// Grants and root changes among them.
  var makers: [Slot] = []
  var above = FloorSet()
  var branches: [ScopeNumber: Branch] = [:]
  /// The root change in force under a root version, -1 if none.
  var successor: Slot = -1
  var isDirty = false
  /// Whether it is counted among its cluster's usable grants.
  var maySpeak = false
  var usage = GrantUsage()

  var isRoot: Bool { root != nil }
  /// A token of release 0.1.0, which holds the key that enrols: of several enrolments none is in effect
  /// until one is sealed. An admitted peer signs those of other tokens, and they stay in effect.
  var isBearerToken: Bool { isToken && grant.joinKey == nil }
  /// Whether its subject's own floors count: neither the root's nor a token's do.
  var heedsOwnFloors: Bool { !isRoot && !isToken }
}

/// What a grant's subject uses of its quota.
struct GrantUsage: Sendable {
  /// Writes and held bytes in compared sets.
  var registers = 0
  var bytes = 0
  /// The same of all who have their rights from this subject, without clusters.
  var grantedBytes = 0
  /// Held bytes that were taken above the quota, less those freed since.
  var overdraft = 0
  /// What the last changeset asked for that a quota refused.
  var refusedBytes = 0
  var refusedRegisters = 0
  /// Held bytes of void changesets.
  var voidBytes = 0
  /// Slices of all who have their rights from this subject, with the registers that make them.
  var slices: [String: Int] = [:]
  var changesets = TokenBucket()
  /// Changesets that peers judged again because of what the subject said, less what `StateLimits` allows for the time
  /// since then.
  var rejudged = 0.0
  var rejudgedAt: Instant = .zero
}
