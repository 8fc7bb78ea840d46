public import Base

/// The content of one changeset of a compaction. It belongs under the compacted grant, by its subject.
public struct CompactionStep: Hashable, Sendable {
  /// Just after the subject's last changeset in the scope, however long ago that was. So a step loses every
  /// conflict with what another peer of the cluster has written since.
  public var time: HybridTime
  public var writes: [Write] = []
  public var floors: [Floor] = []
}

/// Frees what shows in no register any more: deletions that hide nothing, writes that others have replaced, and the dead
/// parts of changesets.
///
/// It takes two rounds. One signs the writes that still show again, and the next raises the floor above their old
/// changesets. No step has both: a floor cannot void a changeset with an own floor, so a peer that kept such a changeset
/// would bring its values back after their deletions are gone.
extension ReplicatedState {
  /// Held bytes that are worth a step.
  private static let leastGain = 16 << 10
  /// The limit on the held bytes of a step's writes. They take less on the wire.
  private static let stepBytes = 48 << 10
  /// The limit on the steps of a round, which keeps it within a peer's burst of gossip.
  private static let roundSteps = 32
  /// The limit on the changesets that one floor voids, far below `StateLimits.rejudgedAtOnce`.
  private static let voidedAtOnce = 4_096

  /// Returns the next round of the compaction of what a grant's subject wrote in a scope; empty if it would gain too
  /// little.
  ///
  /// - Parameter now: the subject's clock. Writes of a clock that was ahead stay until their time has come.
  public func compaction(under grant: Digest, scope: Scope, now: HybridTime) -> [CompactionStep] {
    guard let parent = engine.nodes[grant], engine.grants[Int(parent)].heedsOwnFloors,
      let number = index.numbers[scope],
      let branch = engine.grants[Int(parent)].branches[number]
    else { return [] }
    let bound = TimedSlot(time: now, slot: -1)
    let (plain, carriers) = (
      branch.alive.elements(below: bound), branch.carriers.elements(below: bound)
    )
    guard let latest = [plain.last, carriers.last].compactMap({ $0?.time }).max() else { return [] }
    var time = max(latest.successor, branch.own.highest)
    if engine.grants[Int(parent)].above.highest > time { time = now }
    guard time <= now else { return [] }

    let least = min(Self.leastGain, memory(parent).limit / 64)
    let remains = plain.map { self.remains(of: $0.slot) }
    let dead = remains.prefix { $0.isDead }.count
    var steps: [CompactionStep] = []
    let end = min(dead, Self.voidedAtOnce)
    let floor = Floor(
      grant: grant, time: end < plain.count ? plain[end].time : latest.successor, keep: [])
    let gain = zip(plain, remains).prefix { $0.0.time < floor.time }.reduce(0) { $0 + $1.1.waste }
    if gain > 0, gain >= least, hasPlace(for: floor, parent, number) {
      steps.append(CompactionStep(time: time, floors: [floor]))
    }
    // Near the quota, room is worth more traffic.
    let moved = Self.worthMoving(
      remains[dead...], gaining: least, costPerGain: isShortOfMemory(grant) ? 32 : 4)
    let paths = carriers.flatMap { pathsInEffect($0.slot) } + moved.flatMap(\.paths)
    for writes in signAgain(paths, scope, by: engine.grants[Int(parent)].grant.subject) {
      steps.append(CompactionStep(time: steps.last?.time.successor ?? time, writes: writes))
    }
    return steps
  }

  /// The time below which a grant's own floors void its changesets in a scope.
  public func ownFloor(under grant: Digest, scope: Scope) -> HybridTime {
    guard let parent = engine.nodes[grant], let number = index.numbers[scope] else { return .zero }
    return engine.grants[Int(parent)].branches[number]?.own.highest ?? .zero
  }

  /// Whether a changeset is the floor of a compaction, and would change a register here. It changed none at its author,
  /// so this state lacks something that the author had.
  ///
  /// The search counts as work that the author has caused.
  public mutating func isPrematureFloor(_ changeset: Changeset, now: Now) -> Bool {
    guard let parent = compactor(of: changeset), !isTiring(parent, now),
      let number = index.numbers[changeset.scope],
      let branch = engine.grants[Int(parent)].branches[number],
      signers(of: changeset, root: nil).contains(changeset.author)
    else { return false }
    var (looked, isPremature) = (0, false)
    branch.alive.forEach { timed in
      guard timed.time < changeset.floors[0].time else { return false }
      looked += 1
      isPremature = !remains(of: timed.slot).isDead
      return !isPremature
    }
    noteRejudged(looked, parent, now)
    return isPremature
  }

  /// Returns the changesets that the floor of a compaction voids; empty for any other changeset.
  func compacted(by changeset: Changeset) -> [Slot] {
    compactor(of: changeset).map { voidedByOwnFloor(of: changeset, $0) } ?? []
  }

  /// Returns the grant of a cluster, if a changeset has the form of its subject's floor of a compaction.
  private func compactor(of changeset: Changeset) -> GrantIndex? {
    guard changeset.floors.count == 1, changeset.writes.isEmpty, changeset.grant == nil,
      let floor = changeset.floors.first, floor.grant == changeset.under, floor.keep.isEmpty,
      floor.time <= changeset.time, let parent = engine.nodes[changeset.under],
      engine.grants[Int(parent)].cluster != nil,
      engine.grants[Int(parent)].grant.subject == changeset.author
    else { return nil }
    return parent
  }

  /// Returns the changesets in effect that a changeset's floor on its own grant would void.
  func voidedByOwnFloor(of changeset: Changeset, _ parent: GrantIndex) -> [Slot] {
    guard let floor = changeset.floors.first(where: { $0.grant == changeset.under }),
      engine.grants[Int(parent)].heedsOwnFloors, let number = index.numbers[changeset.scope],
      let branch = engine.grants[Int(parent)].branches[number]
    else { return [] }
    return branch.alive.elements(below: TimedSlot(time: floor.time, slot: -1)).map(\.slot)
      .filter { !floor.keep.containsSorted(engine.changeset($0).id) }
  }

  /// Floors that do not replace one another stay side by side, and too many of them close the grant.
  private func hasPlace(for floor: Floor, _ parent: GrantIndex, _ scope: ScopeNumber) -> Bool {
    let group = engine.floors[FloorKey(target: floor.grant, grant: parent, scope: scope)]
    return (group?.entries.count { !$0.isReplaced } ?? 0) < limits.floors - 1
  }

  // MARK: What is left of a changeset

  struct Remains {
    /// The registers that need it.
    var paths: [String] = []
    /// Its held bytes, divided between those registers and the rest.
    var needed = 0
    var waste = 0
    /// It has trust, or one side of a conflict, which to sign again would settle.
    var mustStay = false

    var isDead: Bool { paths.isEmpty && !mustStay }
  }

  func remains(of slot: Slot) -> Remains {
    let entry = engine.held[Int(slot)]
    var out = Remains(mustStay: entry.made >= 0 || entry.status.contains(.carriesFloors))
    var (all, needed) = (0, 0)
    for write in entry.box.changeset.writes {
      let bytes = write.heldBytes
      all += bytes
      guard let record = index.record(write.path, entry.scope) else { continue }
      let values = index.liveWrites(record, engine)
      guard values.contains(where: { $0.slot == slot }),
        write.value != nil || hidesSomething(slot, in: record)
      else { continue }
      out.paths.append(write.path)
      out.mustStay = out.mustStay || values.count > 1
      needed += bytes
    }
    out.needed = entry.box.bytes * needed / max(all, 1)
    out.waste = entry.box.bytes - out.needed
    return out
  }

  /// Whether a register has a write that a floor just above this deletion would leave in effect.
  private func hidesSomething(_ slot: Slot, in record: Int32) -> Bool {
    let (parent, time) = (engine.held[Int(slot)].parent, engine.changeset(slot).time)
    func outlasts(_ write: WriteReference) -> Bool {
      let other = engine.held[Int(write.slot)]
      return other.parent != parent || other.status.contains(.ownFloor)
        || other.box.changeset.time > time
    }
    return index.records[Int(record)].live.contains(where: outlasts)
      || index.records[Int(record)].replaced.contains(where: outlasts)
  }

  /// Returns the longest run of the oldest changesets whose waste pays for signing the rest of them again.
  private static func worthMoving(
    _ remains: ArraySlice<Remains>, gaining least: Int, costPerGain: Int
  ) -> ArraySlice<Remains> {
    var (gain, cost, count) = (0, 0, 0)
    for (offset, next) in remains.prefix(while: { !$0.mustStay }).enumerated() {
      gain += next.waste
      cost += next.needed
      if next.waste > 0, gain >= least, gain * costPerGain >= cost { count = offset + 1 }
    }
    return remains.prefix(count)
  }

  // MARK: Signing again

  /// Returns the registers in which no later write of the same author has replaced a changeset. Earlier releases put
  /// writes beside their floors, and only such a write ends those.
  private func pathsInEffect(_ slot: Slot) -> [String] {
    let entry = engine.held[Int(slot)]
    return entry.box.changeset.writes.map(\.path).filter { path in
      guard let record = index.record(path, entry.scope) else { return false }
      return index.records[Int(record)].live.contains { $0.slot == slot }
        && index.liveWrites(record, engine).count == 1
    }
  }

  /// Returns writes of the present values of the first of these registers, divided into steps.
  private func signAgain(_ paths: [String], _ scope: Scope, by author: PublicKey) -> [[Write]] {
    var out: [[Write]] = []
    var room = 0
    var seen: Set<String> = []
    for path in paths where seen.insert(path).inserted {
      guard let write = self.write(path, value(path, scope: scope), scope: scope, author: author)
      else {
        break
      }
      if write.heldBytes > room {
        guard out.count < Self.roundSteps else { break }
        out.append([])
        room = Self.stepBytes
      }
      out[out.count - 1].append(write)
      room -= write.heldBytes
    }
    return out
  }
}

extension HybridTime {
  fileprivate var successor: HybridTime { HybridTime(rawValue: rawValue + 1) }
}
