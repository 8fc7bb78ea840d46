internal import Base

/// Whether a session's far side is there, how far away it is, and how many probes get lost.
///
/// A session sends no probe unasked. After `check` it waits patiently, because no packet depends on the answer. After
/// `demand` the probes follow each other closely, and the far side is dead within a second on any path below 50 ms, but
/// never for a few lost packets. Long before that it is suspect: flows that have another way take it, and TCP's second
/// retransmission, 600 ms after the first loss (RFC 6298), finds it.
struct Liveness: Sendable {
  /// Probes that loss is counted over, and that an answer may still match.
  static let history: UInt64 = 128
  /// Older probes say nothing of the present loss.
  private static let lossAge: Duration = .seconds(300)
  /// Loss is a share of at least this many probes, so that one lost probe on a quiet path raises no alarm.
  private static let leastSample = 20
  /// The probes that follow a lost one, to measure the loss.
  private static let followUps = 10

  private enum Outcome: UInt8 { case unanswered, answered }

  private enum Wait: Hashable {
    case none
    case patient(until: Instant)
    case urgent(since: Instant)
  }

  private let timing: TunnelTiming
  private var nextNumber: UInt64 = 0
  /// Earlier probes may have come before the far side had the keys.
  private var firstCounted: UInt64 = 0
  private var hasBegun = false
  private var sentAt = [Instant](repeating: .zero, count: Int(history))
  private var outcomes = [Outcome](repeating: .unanswered, count: Int(history))
  private var wait = Wait.none
  private var nextProbe: Instant
  private(set) var probedAt = Instant.zero
  /// When the answer to the newest probe is overdue.
  private var overdueAt: Instant?
  /// Probes in a row whose answer was overdue.
  private var missed = 0
  private var followUpsLeft = 0
  /// The latest time at which the path is known to have worked.
  private var heardAt: Instant
  private var newestAnswered: UInt64?
  private(set) var smoothed: Duration?
  private var variation: Duration = .zero
  private(set) var jitter: Duration = .zero
  private var lastSample: Duration?
  /// The shortest round trip. Before the first one, that over a geostationary satellite.
  private var shortest: Duration = .milliseconds(600)
  /// It answers. Neither alive nor dead: it had no time to answer yet.
  private(set) var alive = false
  private(set) var dead = false
  /// It has been dead for so long that not even the last way is kept.
  private(set) var isLost = false
  /// See `Lateness`.
  var lateness: Duration = .zero

  init(timing: TunnelTiming, now: Instant) {
    self.timing = timing
    nextProbe = now
    heardAt = now
  }

  /// Probe timeout as in RFC 9002 section 6.2.1, without the delay of acknowledgements.
  var probeTimeout: Duration {
    guard let smoothed else { return timing.retransmitAfter + lateness * 3 }
    return smoothed + max(variation * 4, .milliseconds(10)) + lateness * 3
  }

  /// Share of the probes that had time to be answered and were not, 0 to 1. An outage that has ended counts as a few.
  func loss(_ now: Instant) -> Double? {
    var (answered, lost, run) = (0, 0, 0)
    for number in max(firstCounted, nextNumber - min(nextNumber, Self.history))..<nextNumber {
      let slot = Int(number % Self.history)
      guard now - sentAt[slot] < Self.lossAge || number + 1 == nextNumber else { continue }
      if outcomes[slot] == .answered {
        (answered, lost, run) = (answered + 1, lost + min(run, timing.missedProbes), 0)
      } else if now - sentAt[slot] > probeTimeout * 2 {
        run += 1
      }
    }
    guard alive || answered + run > 0 else { return nil }
    return Double(lost + run) / Double(max(answered + lost + run, Self.leastSample))
  }

  private func deadAt(_ since: Instant) -> Instant {
    since + timing.probeInterval * timing.missedProbes + max(.milliseconds(50), probeTimeout)
  }

  var deadline: Instant {
    let end: Instant =
      switch wait {
      case .none: .distantFuture
      case .patient(let until): until
      case .urgent(let since):
        isLost ? .distantFuture : dead ? since + timing.giveUpAfter : deadAt(since)
      }
    return min(end, min(nextProbe, overdueAt ?? .distantFuture))
  }

  /// It answered and does not now: worse than any other way, better than none.
  var suspect: Bool { alive && missed >= timing.missedProbes }

  var answers: Bool { alive && !suspect }

  /// Whether an urgent probe is without an answer. The far side cannot see that if only its own packets get lost.
  var missesAnswers: Bool { dead || missed > 0 }

  /// The number of a probe to send, if one is due; and whether the far side just became suspect or died.
  mutating func tick(_ now: Instant) -> (probe: UInt64?, failed: Bool, died: Bool) {
    let (answered, wasDead) = (answers, dead)
    if case .patient(let until) = wait, until <= now {
      (wait, nextProbe) = (.urgent(since: now), now)
    }
    if case .urgent(let since) = wait, dead || now >= deadAt(since) {
      (alive, dead, overdueAt) = (false, true, nil)
      isLost = now - since >= timing.giveUpAfter
    }
    if let overdue = overdueAt, overdue <= now {
      missed += 1
      overdueAt = nil
      nextProbe = min(nextProbe, now)
    }
    return (now >= nextProbe ? probe(now) : nil, answered && !answers, dead && !wasDead)
  }

  private mutating func probe(_ now: Instant) -> UInt64 {
    let slot = Int(nextNumber % Self.history)
    (sentAt[slot], outcomes[slot], probedAt) = (now, .unanswered, now)
    if wait == .none { wait = .patient(until: now + max(timing.patience, probeTimeout * 3)) }
    nextProbe = isLost ? .distantFuture : now + max(timing.probeInterval, lateness * 2)
    if alive, case .urgent = wait {
      overdueAt = now + max(timing.fastProbeInterval, probeTimeout)
    } else if alive {
      nextProbe = now + max(timing.patience / 3, probeTimeout)
    } else if !hasBegun {
      // The far side may not have the keys yet.
      nextProbe = now + max(timing.fastProbeInterval, lateness) * (1 << min(nextNumber, 5))
    }
    defer { nextNumber += 1 }
    return nextNumber
  }

  // MARK: Reasons to ask

  /// Asks, unless a question is open.
  mutating func check(_ now: Instant) {
    if wait == .none { nextProbe = min(nextProbe, now) }
  }

  /// Asks soon, for example after a change of the path.
  mutating func hurry(_ now: Instant) {
    nextProbe = min(nextProbe, now + timing.fastProbeInterval)
  }

  /// Asks because packets depend on the answer.
  mutating func demand(_ now: Instant) {
    var pause = timing.probeInterval
    if case .patient = wait { pause = timing.fastProbeInterval }
    nextProbe = min(nextProbe, max(now, probedAt + pause))
    if case .urgent = wait { return }
    wait = .urgent(since: max(heardAt, now + timing.probeInterval * -1))
  }

  /// Data was sent. Data that came at about the same time does for an answer.
  mutating func sent(receivedAt: Instant?, _ now: Instant) {
    guard alive, let receivedAt, now - receivedAt < timing.evidenceAge else { return demand(now) }
    if case .urgent = wait { return }
    heardAt = max(heardAt, receivedAt)
  }

  /// Something authentic was heard for the first time: the wait for an answer begins. Where the
  /// session before was alive this one is too: a rotation is not an outage.
  mutating func begin(_ now: Instant, alive: Bool) {
    (self.alive, hasBegun) = (self.alive || alive, true)
    (dead, isLost, wait, overdueAt) = (false, false, .none, nil)
    (nextProbe, firstCounted, heardAt) = (now, nextNumber, max(heardAt, now))
  }

  // MARK: Answers

  /// Returns the place of a probe that waits for its answer.
  private func slot(of number: UInt64) -> Int? {
    guard number < nextNumber, nextNumber - number <= Self.history else { return nil }
    let slot = Int(number % Self.history)
    return outcomes[slot] == .unanswered ? slot : nil
  }

  /// Returns by how much an answer that comes now is slower than the path.
  func delay(of number: UInt64, now: Instant) -> Duration? {
    slot(of: number).map { now - sentAt[$0] - shortest }
  }

  /// An answer came; true if the far side just came to life.
  mutating func answered(_ number: UInt64, now: Instant) -> Bool {
    guard let slot = slot(of: number) else { return false }
    outcomes[slot] = .answered
    sample(now - sentAt[slot])
    guard number >= newestAnswered ?? 0 else { return false }
    if number > firstCounted, newestAnswered != number - 1 { followUpsLeft = Self.followUps }
    (newestAnswered, missed, heardAt) = (number, 0, max(heardAt, sentAt[slot]))
    if case .urgent(let since) = wait { wait = .urgent(since: max(since, heardAt)) }
    // An answer to a very old probe says nothing of now.
    let revives = !alive && now < deadAt(heardAt)
    if revives { (alive, dead, isLost) = (true, false, false) }
    if alive, number + 1 == nextNumber {
      (wait, overdueAt) = (.none, nil)
      nextProbe = followUpsLeft > 0 ? now + timing.probeInterval : .distantFuture
      followUpsLeft = max(0, followUpsLeft - 1)
    } else {
      nextProbe = min(nextProbe, now + timing.probeInterval)
    }
    return revives
  }

  /// RFC 6298 section 2 for the mean and its variation, RFC 3550 section 6.4.1 for jitter.
  private mutating func sample(_ time: Duration) {
    if let smoothed {
      let difference = time > smoothed ? time - smoothed : smoothed - time
      variation = variation * 3 / 4 + difference / 4
      self.smoothed = smoothed * 7 / 8 + time / 8
    } else {
      smoothed = time
      // The RFC begins with a half, which the few samples of a quiet path would not correct.
      variation = time / 8
    }
    if let lastSample {
      let difference = time > lastSample ? time - lastSample : lastSample - time
      jitter += (difference - jitter) / 16
    }
    (lastSample, shortest) = (time, min(shortest, time))
  }
}
