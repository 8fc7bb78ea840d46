internal import Base

/// The wait between the deletion of a Slice object and that of its slice, in which others' changes have to arrive.
struct PendingDeletion: Sendable {
  /// An answer that takes longer suggests that the peer was cut off.
  private static let promptAnswer: Duration = .seconds(3)
  /// The wait after a cut. It exceeds the longest time between two checks of anti-entropy, 12.5 s.
  private static let catchUpTime: Duration = .seconds(15)

  let since: Instant
  /// The clusters that have answered since the object went. Membership alone takes too long to notice a cut.
  var answering: Set<String> = []
  private var due: Instant?

  init(since: Instant) { self.since = since }

  /// Returns true once the wait is over.
  ///
  /// - Parameter isAnswered: whether all clusters that matter are among `answering`.
  mutating func advance(isAnswered: Bool, now: Instant) -> Bool {
    let delay = now - since <= Self.promptAnswer ? SliceSigning.deletionDelay : Self.catchUpTime
    due = isAnswered ? due ?? now + delay : nil
    return due.map { $0 <= now } ?? false
  }
}
