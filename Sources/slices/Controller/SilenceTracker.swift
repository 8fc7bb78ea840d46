internal import Base

/// Decides which clusters are demoted, because none of their peers has been heard for a while.
///
/// A busy peer acts on it up to `PassSchedule.livenessSlack` later. A host's peer inherits no demotion, so after a restart it
/// counts `demotionDelay` again.
struct SilenceTracker: Sendable {
  /// How long a cluster may be unheard. The restart of a cluster's only peer takes less, and moves no traffic.
  static let demotionDelay: Duration = .seconds(15)
  /// How long a demotion outlasts the silence. A peer is heard before it has read and published its present endpoints.
  static let probation: Duration = .seconds(5)

  var demoted: Set<String> { silent.union(probations.keys).union(lostTogether) }

  private var silent: Set<String> = []
  /// The end of the demotion of each cluster that is heard again.
  private var probations: [String: Instant] = [:]
  /// The time at which each unheard cluster will be demoted, unless this peer is cut off.
  private var deadlines: [String: Instant] = [:]
  /// The time until which each inherited demotion ends only by an answer to this peer's own probe. A new process learns of
  /// members from others, and takes a dead one for alive at first.
  private var doubts: [String: Instant] = [:]
  /// The clusters that are demoted because this peer is cut off.
  private var lostTogether: Set<String> = []
  /// The time at which that demotion begins, or else ends.
  private var turn: Instant?
  private var isCutOff = false

  var nextDeadline: Instant {
    let running: [Instant] = isCutOff ? [] : Array(deadlines.values)
    return (running + doubts.values + probations.values + [turn ?? .distantFuture]).min()
      ?? .distantFuture
  }

  /// Follows the clusters that gossip hears.
  ///
  /// - Parameters:
  ///   - others: the other clusters that have, or had, a peer.
  ///   - inherited: the clusters that an earlier process had demoted. They get no new time.
  mutating func update(
    others: Set<String>, peer: PeerSnapshot, inherited: Set<String>, now: Instant
  ) {
    for cluster in inherited { doubts[cluster] = now + Self.demotionDelay }
    let roundTrips = doubts.isEmpty ? [:] : peer.roundTrips
    doubts = doubts.filter { now < $0.value && roundTrips[$0.key] == nil }
    let unheard = others.subtracting(peer.heardClusters.subtracting(doubts.keys))
    for cluster in silent.subtracting(unheard) { probations[cluster] = now + Self.probation }
    probations = probations.filter { now < $0.value }
    silent = silent.union(inherited).intersection(unheard)
    let waiting = unheard.subtracting(silent)
    // If several clusters fall silent and none is left, the likely cause is here.
    let wasCutOff = exchange(&isCutOff, with: waiting.count > 1 && unheard == others)
    deadlines = waiting.reduce(into: [:]) { [deadlines] next, cluster in
      next[cluster] = deadlines[cluster] ?? now + Self.demotionDelay
    }
    guard !isCutOff else { return follow(waiting, now: now) }
    if wasCutOff, !lostTogether.isEmpty {
      // Those that are not heard when the others return stay demoted.
      deadlines = deadlines.mapValues { _ in now + Self.probation }
    }
    silent.formUnion(deadlines.filter { $0.value <= now }.keys)
    deadlines = deadlines.filter { $0.value > now }
    follow([], now: now)
  }

  /// The endpoints of all other clusters are out of date for a peer that is cut off, so its own come first. The others are
  /// demoted and return together, because the order in which gossip finds them again must not move traffic among them.
  private mutating func follow(_ lost: Set<String>, now: Instant) {
    guard lost.isEmpty != lostTogether.isEmpty else {
      (lostTogether, turn) = (lost, nil)
      return
    }
    let due = turn ?? now + (lost.isEmpty ? Self.probation : Self.demotionDelay)
    (lostTogether, turn) = due <= now ? (lost, nil) : (lostTogether, due)
  }
}
