internal import Base

/// Removal of changesets from the state, and its reports.
extension ReplicatedState {
  /// Whether a void changeset is worth keeping: it may be in effect later. Not where its author's key is
  /// revoked or the old root's, and not beyond a share.
  func mayKeepVoid(_ slot: Slot) -> Bool {
    if limits.storesRevoked { return true }
    let entry = engine.held[Int(slot)]
    // What proves a theft stays.
    if !entry.status.isDisjoint(with: [.evidence, .isRootChange]) { return true }
    return engine.grants[Int(entry.parent)].usage.voidBytes <= limits.voidBytesPerGrant
      && !engine.chain(entry.parent).contains { grant in
        engine.grants[Int(grant)].successor >= 0 || engine.revocation(grant) != nil
      }
  }

  mutating func noteIdle(_ slot: Slot, _ now: Now) {
    let entry = engine.held[Int(slot)]
    guard engine.slots[entry.box.changeset.id] == slot else { return }
    let isIdle = entry.status.isDisjoint(with: [.counts, .evidence])
    if isIdle, entry.idleSince == 0 {
      let since = max(now.wallMilliseconds, 1)
      engine.held[Int(slot)].idleSince = since
      idle.insert(IdleSlot(since: since, slot: slot))
      countVoid(entry, 1)
    } else if !isIdle, entry.idleSince != 0 {
      idle.remove(IdleSlot(since: entry.idleSince, slot: slot))
      engine.held[Int(slot)].idleSince = 0
      countVoid(entry, -1)
    }
  }

  /// Lets void changesets go early: there is nothing in them to rescue.
  mutating func shortenGrace(of slots: [Slot]) {
    let cut =
      limits.graceMilliseconds - min(limits.compactedGraceMilliseconds, limits.graceMilliseconds)
    for slot in slots {
      let since = engine.held[Int(slot)].idleSince
      guard since > cut else { continue }
      idle.remove(IdleSlot(since: since, slot: slot))
      idle.insert(IdleSlot(since: since - cut, slot: slot))
      engine.held[Int(slot)].idleSince = since - cut
    }
  }

  mutating func countVoid(_ entry: HeldChangeset, _ sign: Int) {
    voidBytes += sign * entry.box.bytes
    engine.grants[Int(entry.parent)].usage.voidBytes += sign * entry.box.bytes
  }

  mutating func forgetIdle(_ now: Now, _ changes: inout StateChanges) {
    var old: [Slot] = []
    idle.forEach {
      guard $0.since + limits.graceMilliseconds <= now.wallMilliseconds else { return false }
      old.append($0.slot)
      return true
    }
    // Newest first: what hangs under a grant goes before the grant.
    for slot in old.reversed() { forget(slot, &changes) }
    for slot in surplusVoid() { forget(slot, &changes) }
  }

  /// Void changesets beyond the bounds, the newest first: a thief's changesets do not push out what the thief
  /// had revoked before.
  private func surplusVoid() -> [Slot] {
    var (count, bytes) = (idle.count - limits.notCounting, voidBytes - limits.voidBytes)
    var out: [Slot] = []
    guard count > 0 || bytes > 0 else { return out }
    idle.forEachDescending {
      let entry = engine.held[Int($0.slot)]
      // A grant goes after what hangs under it.
      guard entry.made < 0 || engine.grants[Int(entry.made)].children.isEmpty else { return true }
      out.append($0.slot)
      count -= 1
      bytes -= entry.box.bytes
      return count > 0 || bytes > 0
    }
    return out
  }

  /// An honest author never closes its own grant. Of the changesets that it voids by that only a share stays, or the author
  /// could make peers void and revive all of it again and again.
  mutating func forgetClosed(_ changes: inout StateChanges) {
    let closed = engine.closedByOwner
    engine.closedByOwner = []
    guard !isLoading, !limits.storesRevoked else { return }
    for grant in closed {
      for slot in engine.grants[Int(grant)].children {
        guard engine.grants[Int(grant)].usage.voidBytes > limits.voidBytesPerGrant else { break }
        if engine.held[Int(slot)].idleSince != 0 { forget(slot, &changes) }
      }
    }
  }

  /// Forgets a changeset that peers do not compare, unless others act under the grant that it makes.
  mutating func forget(_ slot: Slot, _ changes: inout StateChanges) {
    let entry = engine.held[Int(slot)]
    let id = entry.box.changeset.id
    guard engine.remove(slot) else { return }
    index.release(entry.scope, engine)
    if entry.idleSince != 0 {
      idle.remove(IdleSlot(since: entry.idleSince, slot: slot))
      countVoid(entry, -1)
    }
    quarantined[id] = nil
    if entry.status.contains(.stored) { changes.toForget.append(id) }
  }

  // MARK: Alarms

  mutating func raiseAlarms(_ touched: [Slot], _ changes: inout StateChanges) {
    for slot in touched {
      let entry = engine.held[Int(slot)]
      if entry.status.contains(.evidence) || entry.status.contains(.isRootChange),
        let alarm = alarm(of: entry.parent)
      {
        raise(alarm, &changes)
      }
    }
  }

  func alarm(of grant: GrantIndex) -> StateAlarm? {
    let rivals = engine.livingEnrolments(of: grant)
    let id = engine.grants[Int(grant)].id
    if rivals.count > 1, engine.grants[Int(grant)].isLive {
      return .rivalEnrolments(token: id, enrolments: rivals.map { engine.changeset($0).id })
    }
    if let loser = engine.losingSuccessors(of: grant).first {
      let winner = engine.changeset(engine.grants[Int(grant)].successor).id
      return .rivalRoots(version: id, winner: winner, loser: engine.changeset(loser).id)
    }
    return nil
  }

  /// Each once, while it is remembered.
  mutating func raise(_ alarm: StateAlarm, _ changes: inout StateChanges) {
    if raised.count >= StateLimits.raisedAlarms { raised.removeAll() }
    if raised.insert(alarm).inserted { changes.alarms.append(alarm) }
  }
}
