internal import Base

/// Decides when the next pass begins.
struct PassSchedule: Sendable {
  /// Endpoints change in bursts, so a pass is followed by a rest of half its length, within these bounds. The rest
  /// merges the changes of a burst, and leaves a core to others.
  static let rests: ClosedRange<Duration> = .milliseconds(10) ... .milliseconds(100)
  /// Passes for liveness alone take an eighth of the time in the long run. Overload makes members and tunnels come and
  /// go, and on a starved machine a pass for each would keep it starved.
  static let livenessPeriods = 8
  /// How far those passes may be ahead of that pace, and the longest time that one waits for it.
  static let livenessSlack: Duration = .seconds(4)
  /// How often a deadline on the wall clock is compared with that clock, which may have been set.
  static let wallCheckInterval: Duration = .seconds(5)

  private struct WallDeadline: Sendable {
    var due: WallTime
    /// The wall clock when the deadline was requested. If the clock is set back, the deadline is void.
    var requestedAt: WallTime
    var nextCheck: Instant
  }

  private var isRequested = false
  private var timer = Instant.distantFuture
  private var wall: WallDeadline?
  private var liveness = Instant.distantFuture
  /// When the passes for liveness so far would have ended at their pace.
  private var livenessPace = Instant.zero
  private var isForLiveness = false
  private var beganAt = Instant.zero
  private var restsUntil = Instant.zero

  var nextDeadline: Instant {
    isRequested
      ? restsUntil : max(restsUntil, min(timer, livenessDue, wall?.nextCheck ?? .distantFuture))
  }

  private var livenessDue: Instant { max(liveness, livenessPace + Self.livenessSlack * -1) }

  /// Requests a pass as soon as possible.
  mutating func request() { isRequested = true }

  /// Requests a pass at this time at the latest. Every pass requests its deadlines again.
  mutating func request(at deadline: Instant) { timer = min(timer, deadline) }

  /// Requests a pass that looks at who answers. It comes later than this time only if such passes take long.
  mutating func requestForLiveness(at deadline: Instant) { liveness = min(liveness, deadline) }

  /// Requests a pass at a time on the wall clock.
  mutating func request(at deadline: WallTime?, now: Now) {
    guard let due = [deadline, wall?.due].compactMap({ $0 }).min() else { return }
    let left = due > now.wall ? due.milliseconds - now.wallMilliseconds : 0
    let wait = min(.milliseconds(left), Self.wallCheckInterval)
    wall = WallDeadline(due: due, requestedAt: now.wall, nextCheck: now.instant + wait)
  }

  mutating func beginPassIfDue(now: Now) -> Bool {
    guard now.instant >= nextDeadline else { return false }
    let isWallDue = wall.map { now.wall >= $0.due || now.wall < $0.requestedAt } ?? false
    isForLiveness = !(isRequested || now.instant >= timer || isWallDue)
    guard !isForLiveness || now.instant >= livenessDue else {
      request(at: wall?.due, now: now)
      return false
    }
    (isRequested, timer, wall, beganAt) = (false, .distantFuture, nil, now.instant)
    liveness = .distantFuture
    return true
  }

  mutating func endPass(now: Instant) {
    restsUntil = now + min(max((now - beganAt) / 2, Self.rests.lowerBound), Self.rests.upperBound)
    guard isForLiveness else { return }
    let pace = max(livenessPace, beganAt) + (now - beganAt) * Self.livenessPeriods
    livenessPace = min(pace, now + Self.livenessSlack * 2)
  }
}
