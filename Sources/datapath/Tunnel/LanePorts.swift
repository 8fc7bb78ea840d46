internal import Base

/// Decides which lanes of a session send from their own UDP ports. Several flows spread over the queues of network
/// cards, over paths of equal cost, and over limits for each flow.
///
/// A firewall or a broken path may drop one flow, so a lane has its port only while probes from there are answered. They
/// are sent only under load. Lane 0 always uses the session's own flow.
///
/// When a lane gets or loses its port, its packets can overtake those under way, as after a change of route.
struct LanePorts: Sendable {
  /// The first number of these probes: behind it come the round and, in the last byte, the lane.
  static let numbers: UInt64 = 1 << 62
  /// Bytes in one `trafficInterval` that count as load: about 10 Mbit/s.
  static let load = 128 << 10
  /// How long the ports stay in use after the load.
  private static let linger: Duration = .seconds(2)
  /// The pause before a lane whose probes got no answer is tried again.
  private static let retry: Duration = .seconds(10)

  private struct Lane {
    var dueAt = Instant.zero
    /// Probes since the last answer, and the round of the first of them.
    var unanswered = 0
    var firstRound: UInt64 = 0
    var probes = 0
  }

  /// Empty without load.
  private var lanes: [Lane] = []
  private var loadedAt = Instant.zero
  private var round: UInt64 = 0
  /// The lanes that have their ports, a bit for each.
  private(set) var open: UInt16 = 0

  var isInUse: Bool { !lanes.isEmpty }

  mutating func close() { (lanes, open) = ([], 0) }

  /// Takes a measurement of the traffic, and returns the probes to send.
  ///
  /// Padded probes show that a lane's path carries the session's largest datagrams. Most probes of an open lane are small.
  mutating func measured(
    _ bytes: Int, lanes count: Int, probeTimeout: Duration, _ timing: TunnelTiming, _ now: Instant
  ) -> [(lane: Int, number: UInt64, isPadded: Bool)] {
    if bytes >= Self.load {
      loadedAt = now
      if lanes.isEmpty { lanes = Array(repeating: Lane(), count: count) }
    }
    if now - loadedAt >= Self.linger { close() }
    round += 1
    var probes: [(lane: Int, number: UInt64, isPadded: Bool)] = []
    for index in lanes.indices.dropFirst() where lanes[index].dueAt <= now {
      guard lanes[index].unanswered < timing.missedProbes else {
        open &= ~(1 << index)
        lanes[index] = Lane(dueAt: now + Self.retry)
        continue
      }
      let isSteady = open >> index & 1 == 1 && lanes[index].unanswered == 0
      if lanes[index].unanswered == 0 { lanes[index].firstRound = round }
      lanes[index].unanswered += 1
      lanes[index].probes += 1
      lanes[index].dueAt = now + max(timing.fastProbeInterval, probeTimeout)
      let number = Self.numbers | round << 8 | UInt64(index)
      probes.append((index, number, !isSteady || lanes[index].probes % count == index))
    }
    return probes
  }

  mutating func answered(_ number: UInt64, _ timing: TunnelTiming, _ now: Instant) {
    let (index, asked) = (Int(number & 0xff), (number - Self.numbers) >> 8)
    guard index < lanes.count, lanes[index].unanswered > 0,
      (lanes[index].firstRound...round).contains(asked)
    else { return }
    open |= 1 << index
    (lanes[index].unanswered, lanes[index].dueAt) = (0, now + timing.probeInterval)
  }
}
