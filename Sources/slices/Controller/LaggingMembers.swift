internal import Base
internal import Slices

/// Remembers when other members stopped following exports while their tunnels still answer.
///
/// A cluster without a peer, without gossip or without its API server goes on calling the addresses that it knew then.
struct LaggingMembers: Sendable {
  /// The longest time from such a fault until this peer knows of it.
  static let noticeTime: Duration = OutageDetector.delay + .seconds(5)
  /// The time that a cluster's watches may need after the fault: two of their longest backoffs.
  static let catchUpTime: Duration = .seconds(60)

  private struct Lag: Sendable {
    var start: Instant
    /// The start of the latest fault. The cluster may have caught up in the pause before it.
    var relapse: Instant
    /// `distantFuture` while the fault lasts.
    var end = Instant.distantFuture
    /// True if the cluster could follow since `relapse`. One that only lost its tunnel could not.
    var wasAble = false
  }

  /// Keyed by slice, then by cluster.
  private var lags: [String: [String: Lag]] = [:]

  /// The time at which the next member has caught up.
  var nextDeadline: Instant { lags.values.flatMap(\.values).map(\.end).min() ?? .distantFuture }

  /// The times whose addresses some member may still call, keyed by slice.
  var moments: [String: Set<Instant>] {
    lags.mapValues { Set($0.values.flatMap { [$0.start, $0.relapse] }) }
  }

  mutating func update(_ slices: [String: Reachability], peer: PeerSnapshot, now: Instant) {
    let able = peer.ableClusters
    let before = exchange(&lags, with: [:])
    for (slice, reachability) in slices {
      let faulty = reachability.reachable.subtracting(able)
      var found = (before[slice] ?? [:]).filter { now < $0.value.end }
      for (cluster, lag) in found where !faulty.contains(cluster) {
        found[cluster]?.end = min(lag.end, now + Self.catchUpTime)
        if able.contains(cluster) { found[cluster]?.wasAble = true }
      }
      for cluster in faulty {
        let lag = found[cluster] ?? Lag(start: now, relapse: now)
        found[cluster] = Lag(start: lag.start, relapse: lag.wasAble ? now : lag.relapse)
      }
      lags[slice] = found.isEmpty ? nil : found
    }
  }
}
