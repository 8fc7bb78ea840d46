internal import Base

/// The checks before a changeset is held: signatures, clock and pace.
extension ReplicatedState {
  /// Signatures under a root version are counted against its threshold; any other changeset has its
  /// author's alone. Superfluous or bad ones are taken off a root's changeset: who relays it may have
  /// added them.
  func authenticate(
    _ changeset: inout Changeset, _ parent: GrantIndex, isVerified: Bool
  ) -> Refusal? {
    guard let root = engine.grants[Int(parent)].root else {
      if isVerified { return nil }
      guard changeset.endorsements.count == 1,
        signers(of: changeset, root: nil).contains(changeset.author)
      else { return .badSignature }
      return nil
    }
    let next = changeset.rootChange?.root
    let signers = signers(of: changeset, root: root.keys)
    guard !signers.isEmpty else { return .badSignature }
    for version in [root, next].compactMap({ $0 }) {
      let valid = version.keys.count { signers.contains($0) }
      guard valid >= version.threshold else {
        return .tooFewSignatures(valid: valid, needed: version.threshold)
      }
    }
    guard signers.contains(changeset.author) else { return .badSignature }
    var seen: Set<PublicKey> = []
    changeset.endorsements.removeAll { !signers.contains($0.key) || !seen.insert($0.key).inserted }
    return nil
  }

  /// What a client brings may be new to all peers, so this peer's clock decides whether it gets in.
  func refusalByClock(_ changeset: Changeset, _ parent: GrantIndex, _ now: Now) -> Refusal? {
    let (theirs, ours) = (changeset.time.milliseconds, now.wallMilliseconds)
    if theirs > ours &+ limits.aheadMilliseconds {
      // A peer that compacted while its clock was ahead has no earlier time left.
      guard engine.grants[Int(parent)].cluster != nil,
        changeset.time == ownFloor(under: changeset.under, scope: changeset.scope)
      else { return .fromFuture(theirs: theirs, ours: ours) }
    }
    if let end = engine.grants[Int(parent)].grant.notAfterMilliseconds, ours > end {
      return .grantExpired(end: end, ours: ours)
    }
    return nil
  }

  /// A token bucket by grant. It is as deep as the registers that the grant allows, so that all that an
  /// author ever wrote may come at once; what goes on above its pace has to wait.
  mutating func takeToken(_ grant: GrantIndex, _ now: Now) -> Bool {
    let quota = quota(grant)
    let limit = TokenBucket.Limit(
      max(quota.changesetsPerMinute, limits.leastChangesetsPerMinute), per: .seconds(60),
      burst: max(quota.registers, quota.changesetsPerMinute, limits.leastChangesetsPerMinute / 60))
    return engine.grants[Int(grant)].usage.changesets.take(of: limit, now: now.instant)
  }

  /// Whether a subject, or one who granted it something, made peers judge too much again lately. What a
  /// revocation costs depends on what hangs under the grant, so it is the pace of them that is bounded.
  func isTiring(_ grant: GrantIndex, _ now: Now) -> Bool {
    var payer: GrantIndex? = grant
    while let grant = payer {
      if rejudged(grant, now) > Double(limits.rejudgedAtOnce) { return true }
      payer = engine.payer(above: grant)
    }
    return false
  }

  private func rejudged(_ grant: GrantIndex, _ now: Now) -> Double {
    let usage = engine.grants[Int(grant)].usage
    let seconds = Double(max((now.instant - usage.rejudgedAt).nanoseconds, 0)) / 1e9
    return max(0, usage.rejudged - seconds * Double(limits.rejudgedPerSecond))
  }

  mutating func noteRejudged(_ count: Int, _ grant: GrantIndex, _ now: Now) {
    guard count > 0, !engine.grants[Int(grant)].isRoot else { return }
    var payer: GrantIndex? = grant
    while let grant = payer {
      engine.grants[Int(grant)].usage.rejudged = rejudged(grant, now) + Double(count)
      engine.grants[Int(grant)].usage.rejudgedAt = now.instant
      payer = engine.payer(above: grant)
    }
  }
}
