internal import Base

/// Limits the TLS handshakes that a gateway begins at a time.
///
/// A new slice starts all of them at once. On a machine that cannot keep up they would time out together, and their
/// repetitions would keep it from ever catching up.
struct HandshakeQueue: Sendable {
  /// The limit for a gateway that is on time. It halves each time that the gateway's lateness doubles.
  fileprivate static let width = 32
  /// How long a handshake counts, so that far sides that are slow or stall delay the others little.
  fileprivate static let turn: Duration = .milliseconds(250)

  /// The links whose hello was answered.
  fileprivate var waiting: [Int] = []
  fileprivate var running: [(link: Int, session: SessionID, until: Instant)] = []

  var deadline: Instant {
    waiting.isEmpty ? .distantFuture : running.map(\.until).min() ?? .distantFuture
  }

  mutating func add(_ link: Int) { waiting.append(link) }
}

extension TunnelControl {
  /// Begins TLS for the links whose turn it is.
  mutating func admitHandshakes(_ now: Instant, _ effects: inout [TunnelEffect]) {
    guard !queue.waiting.isEmpty else { return }
    let lateness = lateness(now)
    let share = timing.latenessLeast / max(lateness, timing.latenessLeast)
    let width = max(1, Int(Double(HandshakeQueue.width) * share))
    queue.running = queue.running.filter {
      now < $0.until && links[$0.link]?.initiating?.session == $0.session
    }
    while queue.running.count < width, !queue.waiting.isEmpty {
      // In the order of their names, all gateways would call the same one first.
      let last = queue.waiting.count - 1
      if last > 0 { queue.waiting.swapAt(Int.random(in: 0...last, using: &rng), last) }
      let number = queue.waiting.removeLast()
      guard let link = links[number], var handshake = link.initiating, handshake.phase == .queued
      else { continue }
      queue.running.append((number, handshake.session, now + HandshakeQueue.turn + lateness * 10))
      handshake.phase = .flights
      handshake.deadline = now + timing.handshakeTimeout + self.lateness(of: link, now) * 30
      handshake.stream = FlightStream(timing: timing, roundTripTime: roundTrip(of: number, now))
      links[number]?.initiating = handshake
      touch(number)
      begin(\.initiating, number, now, &effects)
    }
  }

  /// Returns the time that an answer of a link's far side is expected to take, if anything is known of it.
  func roundTrip(of number: Int, _ now: Instant) -> Duration? {
    guard let link = links[number] else { return nil }
    let (known, lateness) = (session(link.active)?.liveness.smoothed, lateness(of: link, now))
    return lateness == .zero ? known : (known ?? timing.retransmitAfter) + lateness * 3
  }
}
