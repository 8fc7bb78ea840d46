internal import Base
internal import Slices

/// Decides which clusters can be reached in each slice, and how much they can serve.
struct ReachabilityTracker: Sendable {
  /// How often round trips are read again for a slice that prefers the nearest cluster, in milliseconds.
  static let roundTripInterval: UInt64 = 5_000
  /// How long a cluster is faltering. With the second in which tunnels notice, that is `TunnelTiming.giveUpAfter`.
  static let falteringTime: Duration = .seconds(5)

  let cluster: String
  /// The result, keyed by slice.
  private(set) var slices: [String: Reachability] = [:]
  /// The time at which the result changes by itself.
  private(set) var nextChange: WallTime?
  private(set) var silence = SilenceTracker()
  private var own: OwnCapacity
  private var capacities: [String: CapacityTracker] = [:]
  /// Round trips in microseconds, keyed by cluster. They follow only changes of more than a third and 5 ms, so that the
  /// nearest cluster does not flap.
  private var roundTrips: [String: Int] = [:]
  /// When faltering clusters are given up, keyed by slice and cluster.
  private var giveUpAt: [String: [String: Instant]] = [:]

  init(cluster: String) {
    self.cluster = cluster
    own = OwnCapacity(cluster: cluster)
  }

  /// Tunnels decide, and gossip alone withdraws nothing. Gossip decides only for a slice that has no tunnels, or whose
  /// tunnels the platform does not know.
  mutating func update(
    _ observation: Observation, peer: PeerSnapshot, _ local: LocalCluster, at time: Now
  ) {
    let (view, heard) = (observation.view, peer.heardClusters)
    let (tunnels, now) = (local.tunnels, time.wall)
    silence.update(
      others: Set(view.clusters.filter { $0.value.info != nil }.keys).subtracting([cluster]),
      peer: peer, inherited: local.demoted, now: time.instant)
    for (cluster, time) in peer.roundTrips {
      let new = Int(clamping: time.nanoseconds / 1000)
      if roundTrips[cluster].map({ abs(new - $0) > max($0 / 3, 5_000) }) ?? true {
        roundTrips[cluster] = new
      }
    }
    own.update(local)
    let drains = view.clusters.compactMapValues { $0.admission.drainStep(at: now.milliseconds) }
    var deadlines = drains.values.map(\.until)
    let (before, waiting) = (slices, giveUpAt)
    (slices, giveUpAt) = ([:], [:])
    for slice in view.slices(of: cluster) {
      let others = Set(slice.members.map(\.cluster)).subtracting([cluster])
      let answering =
        slice.network?.overlay == SliceOverlay.none ? nil : tunnels.reachable(in: slice.name)
      var found = Reachability(
        local: cluster, reachable: others.intersection(answering ?? heard),
        drained: view.drained.subtracting(drains.keys), stale: others.subtracting(heard))
      var ends = waiting[slice.name] ?? [:]
      // After a restart, gossip needs a moment to find the clusters that the last process reached. They may also be
      // dead, so until then they keep only the services that no other cluster has.
      let reached = before[slice.name]?.reachable ?? (answering == nil ? peer.unknownClusters : [])
      for other in reached { ends[other] = time.instant + Self.falteringTime }
      ends = ends.filter {
        others.contains($0.key) && !found.reachable.contains($0.key) && $0.value > time.instant
      }
      (giveUpAt[slice.name], found.faltering) = (ends, Set(ends.keys))
      // Before the platform has read anything, tunnels may work that gossip cannot judge.
      if local.services == nil { found.faltering = others.subtracting(found.reachable) }
      deadlines += ends.values.map {
        now.milliseconds + UInt64(($0 - time.instant).nanoseconds / 1_000_000) + 1
      }
      found.demoted = others.intersection(silence.demoted)
      found.heedsOwnProbes = local.heedsOwnProbes
      found.draining = drains.mapValues(\.percent)
      for (service, all) in slice.drains {
        let steps = all.compactMapValues { $0.period?.drainStep(at: now.milliseconds) }
        found.drainingServices[service] = steps.isEmpty ? nil : steps.mapValues(\.percent)
        deadlines += steps.values.map(\.until)
      }
      for order in view.resetOrders(in: slice) {
        let end = order.period.upperBound + ResetOrder.graceMilliseconds
        guard now.milliseconds < end else { continue }
        found.resetOrders.append(order)
        deadlines.append(end)
      }
      if !slice.traffic.policies.isEmpty {
        (found.zone, found.region) = view.neighbourhood(of: cluster)
      }
      if slice.dns.policy == .nearest
        || slice.traffic.policies.contains(where: { $0.order.contains(.nearest) })
      {
        found.rttMicroseconds = roundTrips
        deadlines.append(now.milliseconds + Self.roundTripInterval)
      }
      capacities[slice.name, default: CapacityTracker()].update(
        slice, own: own, changed: observation.changedServices(of: slice.name), now: now.milliseconds
      )
      found.capacities = capacities[slice.name]?.capacities ?? [:]
      slices[slice.name] = found
    }
    capacities = capacities.filter { slices[$0.key] != nil }
    nextChange = (deadlines + capacities.values.compactMap(\.nextDeadline)).min().map(WallTime.init)
  }
}
