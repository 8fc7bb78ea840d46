internal import Base
internal import Replication
internal import Slices

/// Computes this cluster's part in every spread: its reports, and the counts to set.
struct SpreadTracker: Sendable {
  /// Other clusters cause changes of the share, so reports have a pace: they must not use up this cluster's quota.
  static let reportInterval: Duration = .milliseconds(500)
  /// A watch that a proxy has reset is back within this time. That must not restart other clusters' wait to shrink.
  static let reconnectTime: Duration = .seconds(2)

  private struct Key: Hashable {
    var slice: String
    var deployment: DeploymentName
  }

  private struct Entry: Sendable {
    var keeper = ReplicaKeeper()
    /// The published reports, keyed by cluster.
    var reports: [String: ReplicaReport] = [:]
    /// This cluster's present report; `nil` while the platform cannot tell.
    var own: ReplicaReport?
    /// The entry as this process first saw it.
    var first: Spread?
    /// True while this peer cannot tell which Pods are ready. No other cluster may shrink for them then.
    var isOutdated = false
    var hasWithdrawn = false

    var hasOlderMember: Bool { reports.values.contains { $0.state == .scaling && $0.pods == nil } }
  }

  let cluster: String
  /// Ascending by slice and Deployment.
  private(set) var statuses: [SpreadStatus] = []
  private(set) var orders: [ScaleOrder] = []
  private(set) var nextDeadline = Instant.distantFuture
  private var entries: [Key: Entry] = [:]
  private var absences: [String: AbsenceTracker] = [:]
  private var nextReport = Instant.zero

  init(cluster: String) { self.cluster = cluster }

  /// Reads the entries and reports that changed.
  mutating func follow(
    _ observation: Observation, paths: Changes<String>, in source: some RegisterSource
  ) {
    func read(_ key: Key, of cluster: String) -> ReplicaReport? {
      source.report(of: cluster, on: key.deployment, in: key.slice)
    }
    if observation.hasSliceChanges {
      let before = exchange(&entries, with: [:])
      for slice in observation.view.slices(of: cluster) {
        for spread in slice.spreads {
          let key = Key(slice: slice.name, deployment: spread.deployment)
          var entry = before[key] ?? Entry()
          entry.reports = slice.members.reduce(into: [:]) {
            $0[$1.cluster] = read(key, of: $1.cluster)
          }
          entries[key] = entry
        }
      }
    } else if !entries.isEmpty {
      for path in paths.elements(or: []) {
        guard case .replicas(let slice, let cluster, let name) = SlicePath(path) else { continue }
        let key = Key(slice: slice, deployment: name)
        entries[key]?.reports[cluster] = read(key, of: cluster)
      }
    }
  }

  mutating func update(
    _ observation: Observation, peer: PeerSnapshot, _ local: LocalCluster,
    reachability: [String: Reachability], now: Now
  ) {
    (statuses, orders, nextDeadline) = ([], [], .distantFuture)
    let before = exchange(&absences, with: [:])
    guard !entries.isEmpty else { return }
    let view = observation.view
    for slice in view.slices(of: cluster) where !slice.spreads.isEmpty {
      let members = slice.members.filter { $0.isActive || $0.cluster == cluster }.map(\.cluster)
      var absence = before[slice.name] ?? AbsenceTracker()
      let tunnels = observation.gateway.tunnels.filter { $0.slice == slice.name }.map(\.cluster)
      absence.update(
        members.filter { $0 != cluster }, peer: peer,
        reachable: reachability[slice.name]?.reachable ?? [], tunnels: Set(tunnels),
        now: now.instant)
      absences[slice.name] = absence
      for spread in slice.spreads {
        let key = Key(slice: slice.name, deployment: spread.deployment)
        var entry = entries[key] ?? Entry()
        let seen = workload(of: spread, in: slice, local)
        entry.own = seen.map { found in
          var workload = found
          // An older release takes over only what has no room.
          if workload.lacksClaim, !entry.hasOlderMember { workload.fitting = nil }
          return entry.keeper.observe(
            workload, spread, published: entry.reports[cluster], isLeader: local.isLeader,
            now: now.instant)
        }
        let published = entry.reports[cluster]?.share ?? 0
        entry.own?.share = published
        let rows = members.map { name in
          let (presence, until) = absence.presence(
            of: name, lostAfter: spread.lostAfter.duration, now: now.instant)
          nextDeadline = min(nextDeadline, until)
          return SpreadShares.Member(
            name, name == cluster ? entry.own ?? entry.reports[name] : entry.reports[name],
            presence: presence, isDrained: view.clusters[name]?.admission.isDrained == true)
        }
        let shares = SpreadShares(spread, members: rows)
        let admission = view.clusters[cluster]?.admission
        entry.first = entry.first ?? spread
        let mayBeOld = peer.doubt.covers(slice.name) && entry.first == spread
        let reason =
          mayBeOld && !mayGrowInDoubt(shares, entry) ? SpreadShares.Hold.unconfirmed : hold(shares)
        let status = SpreadStatus(slice: slice.name, shares, hold: reason)
        decide(&entry, status, admission, mayShrink: !mayBeOld, now: now)
        entry.isOutdated = isOutdated(seen, now: now.instant)
        if entry.isOutdated { entry.own?.share = 0 }
        if !entry.isOutdated || !local.isLeader { entry.hasWithdrawn = false }
        statuses.append(status)
        entries[key] = entry
      }
    }
  }

  private func workload(of spread: Spread, in slice: SliceView, _ local: LocalCluster)
    -> LocalDeployment?
  {
    guard let workloads = local.deployments else { return LocalDeployment(.notKubernetes) }
    return workloads[slice.name]?[spread.deployment]
  }

  private mutating func isOutdated(_ workload: LocalDeployment?, now: Instant) -> Bool {
    guard let since = workload?.outdatedSince else { return workload == nil }
    let due = since + Self.reconnectTime
    if now < due { nextDeadline = min(nextDeadline, due) }
    return due <= now
  }

  /// An old state may have a lower total, so the count does not shrink by it. It grows once a member has been absent for
  /// `lostAfter`: no confirmation can be expected then.
  private func mayGrowInDoubt(_ shares: SpreadShares, _ entry: Entry) -> Bool {
    shares.members.contains { $0.presence == .lost || $0.presence == .silent }
      && shares[cluster] >= entry.own?.replicas ?? 0
  }

  private func hold(_ shares: SpreadShares) -> SpreadShares.Hold? {
    let others = shares.members.filter { $0.cluster != cluster }
    let isAlone = !others.isEmpty && others.allSatisfy { $0.presence != .present }
    // The others are not lost at the same instant, and the first loss must not scale a cluster that is to hold.
    if shares.spread.whenAlone == .hold, isAlone, others.contains(where: { $0.presence == .lost }) {
      return .alone
    }
    return shares.hold
  }

  private mutating func decide(
    _ entry: inout Entry, _ status: SpreadStatus, _ admission: ClusterAdmission?,
    mayShrink: Bool, now: Now
  ) {
    guard let own = entry.own else { return entry.keeper.hold() }
    defer { nextDeadline = min(nextDeadline, entry.keeper.nextDeadline) }
    guard own.state == .scaling, status.hold == nil else {
      entry.own?.share = own.replicas
      return entry.keeper.hold()
    }
    let (shares, spread) = (status.shares, status.spread)
    entry.own?.share = shares[cluster]
    // Others rely on the published share until they learn of a lower one.
    var needed = max(
      entry.keeper.count(keeping: shares.needed(of: cluster)), entry.reports[cluster]?.share ?? 0)
    var spareTime = spread.shrinkAfter.duration
    if let admission, admission.isDrained {
      // A drain needs only the shortest wait, but its Pods serve until the last traffic has left.
      spareTime = Spread.waits.lowerBound.duration
      if admission.drainStep(at: now.wallMilliseconds) != nil { needed = .max }
    }
    if !mayShrink { needed = .max }
    let count = entry.keeper.decide(
      share: shares[cluster], asked: shares.asked(of: cluster), needed: needed,
      spareTime: spareTime,
      now: now.instant)
    guard let count else { return }
    orders.append(ScaleOrder(slice: status.slice, deployment: spread.deployment, count: count))
  }

  /// Returns the writes that set the share of outdated reports to 0. They need neither a present report nor a renewed
  /// Lease. Each is made once, so that a peer which has taken over has the last word.
  mutating func withdrawals(outside readOnly: Set<Scope>) -> [RegisterWrite] {
    var writes: [RegisterWrite] = []
    for (key, entry) in entries where entry.isOutdated && !entry.hasWithdrawn {
      guard var report = entry.reports[cluster], report.share > 0,
        !readOnly.contains(.slice(key.slice))
      else { continue }
      report.share = 0
      entries[key]?.hasWithdrawn = true
      let path = SlicePath.replicas(slice: key.slice, cluster: cluster, deployment: key.deployment)
      writes.append(
        RegisterWrite(scope: .slice(key.slice), path: path.text, value: report.register))
    }
    return writes.sorted { $0.path < $1.path }
  }

  /// Returns the writes that make this cluster's reports current, if they are due.
  mutating func writes(_ view: ClustersetView, _ source: some RegisterSource, now: Instant)
    -> [RegisterWrite]
  {
    var writes: [RegisterWrite] = []
    for slice in view.slices(of: cluster) {
      let scope = Scope.slice(slice.name)
      var stale = Set(
        source.paths(withPrefix: "slice/\(slice.name)/replicas/\(cluster)/", in: scope))
      for name in slice.spreads.map(\.deployment) {
        let path = SlicePath.replicas(slice: slice.name, cluster: cluster, deployment: name).text
        stale.remove(path)
        guard let entry = entries[Key(slice: slice.name, deployment: name)], let own = entry.own,
          own != entry.reports[cluster]
        else { continue }
        writes.append(RegisterWrite(scope: scope, path: path, value: own.register))
      }
      writes += stale.sorted().map { RegisterWrite(scope: scope, path: $0, value: nil) }
    }
    guard !writes.isEmpty else { return [] }
    guard now >= nextReport else {
      nextDeadline = min(nextDeadline, nextReport)
      return []
    }
    nextReport = now + Self.reportInterval
    return writes
  }
}
