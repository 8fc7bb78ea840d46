internal import Base

/// Decides when invariant 18 applies, that is, when no request for a service may fail.
///
/// It applies while a member has offered the service for `grace`, to the clients of clusters that have been members for as
/// long. A fault alone must lose no request. It suspends the invariant only for a service that changes near the fault,
/// because that change cannot reach the clients in time.
struct Expectations {
  private struct Fault {
    var start: Instant
    var end: Instant
    /// True if the fault stops the data path itself, so that it affects services that do not change.
    var stopsTraffic: Bool
  }

  /// How long the backoffs of watches, writes and gossip may outlast a fault.
  static let recovery: Duration = .seconds(15)

  private let grace: Duration
  private var faults: [Fault] = []
  private var lastChange: [TrafficPlan.Service: Instant] = [:]
  /// The time at which each member joined the slice, keyed by cluster.
  private var joined: [Int: Instant] = [:]
  /// The time from which each cluster has exported a ready Pod without interruption.
  private var offered: [TrafficPlan.Service: [Int: Instant]] = [:]

  init(grace: Duration) { self.grace = grace }

  /// The time at which the last fault has had all its consequences.
  var calm: Instant { faults.map { $0.end + grace }.max() ?? .zero }

  mutating func serviceChanged(
    _ service: TrafficPlan.Service, in cluster: Int, isOffered: Bool, now: Instant
  ) {
    lastChange[service] = now
    let since = offered[service]?[cluster] ?? now
    offered[service, default: [:]][cluster] = isOffered ? since : nil
  }

  /// A cluster that leaves loses its tunnels at once, so its departure counts as a fault that stops traffic.
  mutating func sliceChanged(members: [Int], now: Instant) {
    allChanged(now: now)
    if joined.keys.contains(where: { !members.contains($0) }) {
      faults.append(Fault(start: now, end: now, stopsTraffic: true))
    }
    joined = Dictionary(uniqueKeysWithValues: members.map { ($0, joined[$0] ?? now) })
  }

  mutating func allChanged(now: Instant) {
    for service in TrafficPlan.Service.allCases { lastChange[service] = now }
  }

  mutating func faultBegan(lasting length: Duration, stopsTraffic: Bool, now: Instant) {
    faults.append(Fault(start: now, end: now + length + Self.recovery, stopsTraffic: stopsTraffic))
  }

  /// Returns true if a cluster has offered a service for `grace`, and no fault can have kept that from its peer.
  func isKnown(_ service: TrafficPlan.Service, in cluster: Int, now: Instant) -> Bool {
    offered[service]?[cluster].map { $0 + grace <= now } == true && !isDisturbed(service, now: now)
  }

  func mustSucceed(_ service: TrafficPlan.Service, from client: Int, now: Instant) -> Bool {
    func isSettled(_ cluster: Int) -> Bool { joined[cluster].map { $0 + grace <= now } == true }
    return isSettled(client)
      && joined.keys.contains { isSettled($0) && isKnown(service, in: $0, now: now) }
  }

  /// Returns true while tunnels may be down, because a host's peer was down or a member left.
  func isTrafficStopped(now: Instant) -> Bool {
    faults.contains { $0.stopsTraffic && now < $0.end + grace }
  }

  private func isDisturbed(_ service: TrafficPlan.Service, now: Instant) -> Bool {
    let changed = lastChange[service] ?? .zero
    return faults.contains {
      now < $0.end + grace && ($0.stopsTraffic || $0.start < changed + grace)
    }
  }
}
