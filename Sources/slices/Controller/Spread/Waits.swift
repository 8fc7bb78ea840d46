internal import Base

/// Compares deadlines with the time of one pass, and remembers the first that is still to come.
struct Waits: Sendable {
  let now: Instant
  private(set) var next = Instant.distantFuture

  init(now: Instant) { self.now = now }

  mutating func hasPassed(_ deadline: Instant) -> Bool {
    if now < deadline { next = min(next, deadline) }
    return deadline <= now
  }
}
