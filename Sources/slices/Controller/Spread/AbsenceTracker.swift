internal import Base
internal import Slices

/// Remembers since when the other members of one slice have been missed.
struct AbsenceTracker: Sendable {
  /// A quiet tunnel is asked only after gossip has missed its cluster. If its verdict follows within this time, the
  /// silence counts from that miss.
  static let verdictTime: Duration = .seconds(8)
  /// A peer that returns without its API server cannot correct its old report, and needs time to say so.
  static let returnTime: Duration = OutageDetector.delay + .seconds(5)

  private struct Absence: Sendable {
    /// Since when no peer of the cluster has been heard.
    var missed: Instant?
    /// Since when no peer with an API server has been heard.
    var mute: Instant?
    /// Since when gossip and tunnels have both been silent.
    var silent: Instant?
    var isUnreachable = false
    /// Until when its report may still be the one from before its absence.
    var returning = Instant.zero
  }

  private var absences: [String: Absence] = [:]

  /// - Parameter tunnels: the clusters to which this cluster should have a tunnel in the slice.
  mutating func update(
    _ others: [String], peer: PeerSnapshot, reachable: Set<String>, tunnels: Set<String>,
    now: Instant
  ) {
    let heard = peer.heardClusters
    let doubted = peer.missedClusters
    let able = peer.ableClusters
    absences = others.reduce(into: [:]) { [absences] next, cluster in
      var absence = absences[cluster] ?? Absence()
      let isHeard = heard.contains(cluster)
      absence.missed = isHeard && !doubted.contains(cluster) ? nil : absence.missed ?? now
      if absence.mute != nil, able.contains(cluster) { absence.returning = now + Self.returnTime }
      absence.mute = able.contains(cluster) ? nil : absence.mute ?? now
      let start = absence.missed.flatMap { now - $0 <= Self.verdictTime ? $0 : nil } ?? now
      absence.silent = isHeard || reachable.contains(cluster) ? nil : absence.silent ?? start
      absence.isUnreachable = tunnels.contains(cluster) && !reachable.contains(cluster)
      next[cluster] = absence
    }
  }

  /// Returns a cluster's presence, and the time at which it changes by itself.
  func presence(of cluster: String, lostAfter: Duration, now: Instant) -> (
    SpreadShares.Member.Presence, until: Instant
  ) {
    guard let absence = absences[cluster] else { return (.present, .distantFuture) }
    let lostAt = absence.silent.map { $0 + lostAfter } ?? .distantFuture
    let silentAt = absence.mute.map { $0 + lostAfter } ?? .distantFuture
    if lostAt <= now { return (.lost, .distantFuture) }
    if silentAt <= now { return (.silent, lostAt) }
    if now < absence.returning { return (.doubtful, min(lostAt, silentAt, absence.returning)) }
    let isDoubtful = absence.missed != nil || absence.mute != nil || absence.isUnreachable
    return (isDoubtful ? .doubtful : .present, min(lostAt, silentAt))
  }
}
