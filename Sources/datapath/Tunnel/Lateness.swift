internal import Base

/// Notices overload: this gateway gets its turns late, or many far sides answer late.
///
/// Neither is silence, and repetitions, relays and new handshakes would only add to the load. Both signs are needed:
/// the gateways that have finished their work are on time, and would give up those that have not.
struct Lateness: Sendable {
  /// The clusters that have to answer late. Fewer cannot make a gateway wait longer for the others.
  private static let witnesses = 8
  /// An answer is late if it takes this much longer than its path's shortest round trip.
  private static let lateAnswer: Duration = .milliseconds(300)

  private var timers = (delay: Duration.zero, until: Instant.zero)
  private var farSides = (delay: Duration.zero, until: Instant.zero)
  /// The last late answer of each cluster, the oldest first.
  private var answers: [(cluster: String, delay: Duration, until: Instant)] = []

  /// Returns how late this gateway has lately been for its timers.
  func own(_ now: Instant) -> Duration { now < timers.until ? timers.delay : .zero }

  /// Returns how late this gateway or the far sides have lately been for a turn.
  func any(_ now: Instant) -> Duration {
    max(own(now), now < farSides.until ? farSides.delay : .zero)
  }

  mutating func timerWasLate(by delay: Duration, _ timing: TunnelTiming, _ now: Instant) {
    let delay = min(delay, timing.latenessMost)
    guard delay >= timing.latenessLeast, delay * 2 >= own(now) else { return }
    timers = (max(delay, own(now) * 3 / 4), now + timing.latenessMemory)
  }

  /// Takes the time that the answer to a probe has waited on its way. It counts until the next keep-alives.
  mutating func answerWaited(
    _ delay: Duration, at cluster: String, _ timing: TunnelTiming, _ now: Instant
  ) {
    guard delay >= Self.lateAnswer else { return }
    answers.removeAll { $0.cluster == cluster || $0.until <= now }
    answers = answers.suffix(Self.witnesses - 1) + [(cluster, delay, now + timing.keepAliveMost)]
    guard answers.count == Self.witnesses else { return }
    // An answer waits for a turn at each end.
    let turn = answers.map(\.delay).sorted()[Self.witnesses / 2] / 2
    farSides = (min(turn, timing.quietLatenessMost), answers[0].until)
  }
}

extension TunnelControl {
  /// Returns the lateness that stretches the waits of one link.
  ///
  /// A link in use follows only the gateway's own timers, so that its failover stays fast. Links on which no packet depends
  /// share the gateway's turns, so their repetitions together stay as few as those of ten links.
  func lateness(of link: Link, _ now: Instant) -> Duration {
    let any = late.any(now)
    guard any > .zero, isQuiet(link, now) else { return late.own(now) }
    return max(any, min(any * numbers.count / 10, timing.quietLatenessMost))
  }

  /// Returns the time that an answer of a link's far side is expected to take, if anything is known of it.
  func roundTrip(of number: Int, _ now: Instant) -> Duration? {
    guard let link = links[number] else { return nil }
    let (known, lateness) = (session(link.active)?.liveness.smoothed, lateness(of: link, now))
    return lateness == .zero ? known : (known ?? timing.retransmitAfter) + lateness * 3
  }

  /// Returns how long a handshake may go without progress.
  func handshakeTimeout(of link: Link, _ now: Instant) -> Duration {
    timing.handshakeTimeout + lateness(of: link, now) * 30
  }
}
