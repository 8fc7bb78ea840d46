public import Base

/// Notices that everything is slow here: this process gets its turns late, or several members answer late.
///
/// Lifeguard's local health learns only from probes that have failed, and each of those has caused an accusation. On
/// a starved machine the accusations and their refutations are the load that keeps it starved. So late timers and late
/// answers stretch probes and suspicions before any fails.
struct Slowness: Sendable {
  /// A timer that is less late says nothing.
  private static let leastLateness: Duration = .milliseconds(20)
  /// The limit of `delay`.
  private static let limit: Duration = .seconds(4)
  /// How long an observation counts.
  private static let memory: Duration = .seconds(10)
  /// Late answers that are kept, and failed probes whose answers may still come.
  private static let kept = 8

  /// From this `delay` on, each kind of call is made once in ten times the delay, or in the longest pause.
  private static let calls: (from: Duration, longestPause: Duration) = (
    .milliseconds(500), .seconds(15)
  )

  /// The longest recent delay of a timer.
  private var own = (delay: Duration.zero, until: Instant.zero)
  private var lateAnswers: [(slot: Int32, delay: Duration, until: Instant)] = []
  private var failed: [Probe] = []
  private var nextCalls: [Membership.Call: Instant] = [:]

  /// Returns the time that any answer may take now. One member alone cannot raise it.
  func delay(_ now: Instant) -> Duration {
    var delay = now < own.until ? own.delay * 2 : .zero
    if lateAnswers.count > 1 {
      let recent = lateAnswers.filter { now < $0.until }.map(\.delay).sorted(by: >)
      delay = max(delay, recent.dropFirst().first ?? .zero)
    }
    return min(delay, Self.limit)
  }

  mutating func admit(_ call: Membership.Call, _ now: Instant) -> Bool {
    let delay = delay(now)
    guard delay >= Self.calls.from else { return true }
    guard now >= nextCalls[call] ?? now else { return false }
    nextCalls[call] = now + min(delay * 10, Self.calls.longestPause)
    return true
  }

  mutating func timerWasLate(by delay: Duration, _ now: Instant) {
    guard delay >= Self.leastLateness, now >= own.until || delay * 2 >= own.delay else { return }
    own = (now < own.until ? max(delay, own.delay * 3 / 4) : delay, now + Self.memory)
  }

  mutating func answerWasLate(from slot: Int32, after delay: Duration, _ now: Instant) {
    lateAnswers.removeAll { $0.slot == slot || $0.until <= now }
    lateAnswers = lateAnswers.suffix(Self.kept - 1) + [(slot, delay, now + Self.memory)]
  }

  mutating func probeFailed(_ probe: Probe) {
    failed = failed.suffix(Self.kept - 1) + [probe]
  }

  /// Takes an answer whose probe has ended.
  mutating func answered(_ sequence: UInt32, by slot: Int32, _ now: Instant) {
    guard let index = failed.firstIndex(where: { $0.sequence == sequence & ~7 && $0.slot == slot })
    else { return }
    answerWasLate(from: slot, after: now - failed.remove(at: index).started, now)
  }
}

extension Membership {
  /// The reasons to use a stream that come again by themselves.
  public enum Call: Hashable, Sendable { case probe, members, state, seed }

  /// Returns whether such a call may be made now, and counts it.
  ///
  /// A call may need a TLS handshake. Starved members that answer those read no datagrams meanwhile, and each lost
  /// datagram would cause more calls.
  public mutating func admit(_ call: Call, now: Instant) -> Bool { slowness.admit(call, now) }
}
