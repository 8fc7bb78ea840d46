internal import Base

/// Names the floors that are put on one grant under one grant, in one scope.
struct FloorKey: Hashable, Sendable {
  /// The grant that the floors are on, held or not.
  var target: Digest
  /// The grant that their changesets act under.
  var grant: GrantIndex
  var scope: ScopeNumber
}

/// The floors in effect of one `FloorKey`.
///
/// A newer floor of the same author replaces an older one that is not stricter. Of the others each author's
/// newest are needed, one more than the bound: an author who exceeds it closes the grant.
struct FloorGroup: Sendable {
  struct Entry: Sendable {
    var carrier: Slot
    var id: Digest
    var author: PublicKey
    /// Of the carrier.
    var time: HybridTime
    var floor: Floor
    var isReplaced = false
    var isNeeded = false
  }

  /// The newest first.
  private(set) var entries: [Entry] = []

  var isEmpty: Bool { entries.isEmpty }
  /// IDs in all keep lists: what comparing these floors costs.
  var keptIDs: Int { entries.reduce(0) { $0 + $1.floor.keep.count } }

  mutating func insert(_ new: Entry, _ rules: CountingRules, steps: inout Int) {
    var new = new
    let place = entries.firstIndex { Self.isNewer(new, $0, rules) } ?? entries.count
    new.isReplaced = entries[..<place].contains { Self.replaces($0, new, rules, &steps) }
    if !new.isReplaced {
      for i in place..<entries.count where Self.replaces(new, entries[i], rules, &steps) {
        entries[i].isReplaced = true
      }
    }
    entries.insert(new, at: place)
  }

  /// What only the removed floor had replaced is in effect again.
  mutating func remove(_ carrier: Slot, _ rules: CountingRules, steps: inout Int) {
    guard let place = entries.firstIndex(where: { $0.carrier == carrier }) else { return }
    let removed = entries.remove(at: place)
    for i in entries[place...].indices
    where entries[i].isReplaced && Self.replaces(removed, entries[i], rules, &steps) {
      entries[i].isReplaced = entries[..<i].contains {
        Self.replaces($0, entries[i], rules, &steps)
      }
    }
  }

  /// Marks the needed floors.
  ///
  /// - Parameter limit: floors of one author that stay in effect side by side.
  /// - Returns: carriers whose floor became needed (1) or unneeded (-1).
  mutating func mark(limit: Int) -> [(carrier: Slot, change: Int32)] {
    var changes: [(Slot, Int32)] = []
    var newer: [PublicKey: Int] = [:]
    for i in entries.indices {
      var isNeeded = false
      if !entries[i].isReplaced {
        isNeeded = newer[entries[i].author, default: 0] <= limit
        newer[entries[i].author, default: 0] += 1
      }
      if isNeeded != entries[i].isNeeded {
        entries[i].isNeeded = isNeeded
        changes.append((entries[i].carrier, isNeeded ? 1 : -1))
      }
    }
    return changes
  }

  /// Whether an author has enough floors to close the grant.
  func isClosed(limit: Int) -> Bool {
    var counts: [PublicKey: Int] = [:]
    return entries.contains { entry in
      guard entry.isNeeded else { return false }
      counts[entry.author, default: 0] += 1
      return counts[entry.author, default: 0] > limit
    }
  }

  /// Adds what these floors void.
  func add(to set: inout FloorSet, limit: Int) {
    var counts: [PublicKey: Int] = [:]
    for entry in entries where entry.isNeeded {
      set.insert(time: entry.floor.time, keep: entry.floor.keep, carrier: entry.id)
      counts[entry.author, default: 0] += 1
      if counts[entry.author, default: 0] > limit {
        set.insert(time: .max, keep: [], carrier: entry.id)
      }
    }
  }

  private static func isNewer(_ a: Entry, _ b: Entry, _ rules: CountingRules) -> Bool {
    if rules.newerFloorsReplace { return (a.time, a.id) > (b.time, b.id) }
    return (a.floor.time, -a.floor.keep.count, a.id) > (b.floor.time, -b.floor.keep.count, b.id)
  }

  private static func replaces(
    _ newer: Entry, _ older: Entry, _ rules: CountingRules, _ steps: inout Int
  ) -> Bool {
    steps += 1
    return !newer.isReplaced && newer.author == older.author
      && isStrict(newer.floor, as: older.floor, rules, &steps)
  }

  /// Whether a floor voids all that the other one voids.
  private static func isStrict(
    _ a: Floor, as b: Floor, _ rules: CountingRules, _ steps: inout Int
  ) -> Bool {
    guard a.time >= b.time else { return false }
    guard rules.subsumingNeedsKeep else { return true }
    guard a.keep.count <= b.keep.count else { return false }
    return a.keep.allSatisfy {
      steps += 1
      return b.keep.containsSorted($0)
    }
  }
}
