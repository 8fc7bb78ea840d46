internal import Base

/// Remembers the results of one round of work for the next, so that a round redoes only what has changed.
///
/// It compares inputs instead of hashing them: arrays that share their storage are equal at once.
struct Memo<Key: Hashable & Sendable, Input: Equatable & Sendable, Output: Sendable>: Sendable {
  private struct Entry: Sendable {
    var input: Input
    var output: Output
    var round: Int
  }

  private var entries: [Key: Entry] = [:]
  private var round = 0
  /// The entries of this round.
  private var used = 0

  mutating func output<Failure>(for key: Key, _ input: Input, make: () throws(Failure) -> Output)
    throws(Failure) -> Output
  {
    if let index = entries.index(forKey: key) {
      if exchange(&entries.values[index].round, with: round) != round { used += 1 }
      if entries.values[index].input == input { return entries.values[index].output }
    } else {
      used += 1
    }
    let output = try make()
    entries[key] = Entry(input: input, output: output, round: round)
    return output
  }

  /// Begins the next round. Results that are no longer asked for go once they are half of all.
  mutating func endRound() {
    if 2 * used <= entries.count { entries = entries.filter { [round] in $0.value.round == round } }
    (round, used) = (round + 1, 0)
  }

  mutating func forget(where isOutdated: (Input) -> Bool) {
    for (key, entry) in entries where isOutdated(entry.input) { entries[key] = nil }
  }
}
