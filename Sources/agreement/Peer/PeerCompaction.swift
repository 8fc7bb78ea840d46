internal import Base
internal import Replication

/// The floor of another peer's compaction, which came before the writes that were signed again for it.
struct WaitingFloor: Sendable {
  /// More floors take effect at once.
  static let limit = 256
  static let lifetime: Duration = .seconds(60)

  var changeset: Changeset
  var sender: NodeID
  var until: Instant
  /// Whether a whole comparison with the sender has ended since.
  var isCompared = false
}

extension Peer {
  /// The time to the next round of compaction while a quota refuses this peer's writes.
  static let urgentCompactionDelay: Duration = .seconds(5)

  /// Runs one round of compaction in each scope, and writes what had no room before.
  mutating func compact(now: Now, effects: inout [Effect]) {
    guard let grant = ownGrant else { return }
    var hasCompacted = false
    for scope in heldScopes where mayWrite(scope) && knowsOwnWrites(scope) {
      // This peer's own floor waits if its volume is an older copy.
      guard !waitingFloors.contains(where: { $0.changeset.under == grant }) else { continue }
      let steps = state.compaction(under: grant, scope: scope, now: reading(now: now))
      guard !steps.isEmpty, !waitsForEarlierRelease(in: scope, under: grant, now: now) else {
        continue
      }
      for step in steps {
        var draft = self.draft(scope, under: grant, now: now)
        (draft.time, draft.writes, draft.floors) = (step.time, step.writes, step.floors)
        if publish(draft, now: now, effects: &effects) == .accepted { hasCompacted = true }
      }
    }
    pace.note(memory: hasCompacted ? nil : state.memory(of: grant).used, now: now.instant)
    guard exchange(&lacksRoom, with: false) else { return }
    let due = overlayDue
    publish(now: now, effects: &effects)
    if !hasCompacted { overlayDue = due }
  }

  // MARK: Floors of others

  /// Returns the delivered changesets that can be taken now.
  ///
  /// A peer that missed the first round of a compaction would lose live registers to the floor, until the rest arrives.
  /// So it takes that floor only after all else that the sender has. A pushed one is left to anti-entropy.
  mutating func withoutPrematureFloors(
    _ changesets: [Changeset], from sender: NodeID, _ arrival: Arrival, now: Now
  ) -> [Changeset] {
    changesets.filter { changeset in
      guard !changeset.floors.isEmpty, state.isPrematureFloor(changeset, now: now) else {
        return true
      }
      guard arrival != .pushed else { return false }
      let place = waitingFloors.firstIndex {
        $0.changeset.under == changeset.under && $0.changeset.scope == changeset.scope
      }
      if let place, waitingFloors[place].changeset.id == changeset.id {
        waitingFloors[place].sender = sender
        return false
      }
      // One place for each grant and scope, so that no author takes those of others.
      if let place { waitingFloors.remove(at: place) }
      guard waitingFloors.count < WaitingFloor.limit else { return true }
      waitingFloors.append(
        WaitingFloor(
          changeset: changeset, sender: sender, until: now.instant + WaitingFloor.lifetime))
      return false
    }
  }

  /// Takes the floors that have waited for a session.
  mutating func takeFloors(after session: SessionReport, now: Now, effects: inout [Effect]) {
    guard !waitingFloors.isEmpty else { return }
    for (place, floor) in waitingFloors.enumerated()
    where session.initiated && session.outcome == .done && floor.sender == session.peer
      && floor.changeset.scope == session.scope
    {
      waitingFloors[place].isCompared = true
    }
    // What one session fetches, others leave to it.
    guard !antiEntropy.hasSession(in: session.scope) else { return }
    endWaiting(now: now, effects: &effects) { $0.isCompared && $0.changeset.scope == session.scope }
  }

  /// Ends the wait of old floors. Those without a comparison come again with the next one.
  mutating func expireFloors(now: Now, effects: inout [Effect]) {
    endWaiting(now: now, effects: &effects) { $0.until <= now.instant }
  }

  private mutating func endWaiting(
    now: Now, effects: inout [Effect], where hasEnded: (WaitingFloor) -> Bool
  ) {
    let ended = waitingFloors.filter(hasEnded)
    waitingFloors.removeAll(where: hasEnded)
    for floor in ended where floor.isCompared {
      _ = take([floor.changeset], from: floor.sender, .reconciled, now: now, effects: &effects)
    }
  }
}
