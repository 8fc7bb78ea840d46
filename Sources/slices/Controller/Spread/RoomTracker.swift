internal import Base
internal import Slices

/// Finds out how many Pods of one Deployment fit into this cluster, and what a rollout needs to get through.
///
/// Pods without room use up `maxUnavailable`, so that Kubernetes ends no old Pod (`reconcileOldReplicaSets` in
/// pkg/controller/deployment). A full cluster therefore asks only for its ceiling during a rollout.
struct RoomTracker: Sendable {
  /// The count stays this long after a rollout, so that tools which poll see it complete.
  static let completionTime: Duration = .seconds(10)
  /// The ceiling then stays this long, until the Pods that are asked for again have found room or none.
  static let retryTime: Duration = .seconds(5)
  /// A Deployment's status and its Pending Pods arrive separately. So there seems to be more room for a moment whenever
  /// such a Pod is created or deleted, as at the start of a rollout.
  static let skewTime: Duration = .seconds(2)

  /// The Pods that fit now; `nil` if all do.
  private(set) var room: Int?
  /// `room`, once it has lasted.
  private(set) var ceiling: Int?
  /// The highest count until the rollout is over.
  private(set) var rolloutLimit: Int?
  /// The count that leaves room for a new Pod, if the rollout may end no old one first. It frees another place only
  /// after a new Pod has got ready, so a version that fits nowhere does not empty the cluster.
  private(set) var surgeLimit: Int?
  /// True if the Pod for which `surgeLimit` made room does not get ready.
  private(set) var isSurgeFailing = false
  /// The most ready Pods since just before the rollout.
  private(set) var peak = 0

  private var previous: LocalDeployment?
  /// The revision of the last rollout. An API server that lags can show a finished one again, which is not a new one.
  private var revision: String?
  /// The count when the rollout was found blocked, and the fewest Pods that stay whatever the spread's minimum is.
  private var blocked: (replicas: Int, least: Int)?
  /// The ready Pods of the newest template when the rollout was found blocked; `nil` once it has had more.
  private var updatedWhenBlocked: Int?
  /// The ready Pods when `rolloutLimit` last fell for failed ones. Unless that has helped, it does not fall again.
  private var readyAtGivingWay: Int?
  private var shortSince: Instant?
  private var movedAt = Instant.zero
  private var completedAt: Instant?
  private var retry: (room: Int, until: Instant)?

  /// - Parameters:
  ///   - isRefused: whether a higher count has yet to be accepted. That is a lack of room too.
  ///   - published: the report that other clusters have. A new process goes on from it.
  mutating func observe(
    _ workload: LocalDeployment, _ spread: Spread, isRefused: Bool, published: ReplicaReport?,
    _ waits: inout Waits
  ) {
    defer { previous = workload }
    if previous?.fitting != workload.fitting || previous?.rollout != workload.rollout {
      movedAt = waits.now
    }
    (room, isSurgeFailing) = (workload.fitting, false)
    if let rollout = workload.rollout {
      // A published peak that Pods have passed may be that of an earlier rollout.
      let inherited = published?.peak.flatMap { $0 >= workload.ready ? $0 : nil }
      peak = previous == nil ? inherited ?? workload.replicas : max(peak, workload.ready)
      // Pods of the newest template run and no others are left, so the rest lack room, whatever ran before.
      if rollout.oldPods == 0, workload.ready > 0, room == workload.ready { peak = workload.ready }
      // Where the rollout has ended Pods whose successors do not fit, the fault is the new version's. The count may have grown since.
      if let fitting = room, fitting >= min(peak, workload.replicas) - rollout.maxUnavailable {
        room = peak < workload.replicas ? max(peak, fitting) : nil
      }
      limit(rollout, of: workload, spread, published: published, &waits)
    } else {
      peak = workload.ready
      if workload.isPaused { revision = nil }
      release(&waits)
    }
    if let retry, waits.hasPassed(retry.until) || workload.ready > retry.room { self.retry = nil }
    rolloutLimit = rolloutLimit.map { max($0, workload.ready) }
    room = rolloutLimit ?? room ?? retry?.room ?? (isRefused ? workload.replicas : nil)
    shortSince = room == nil ? nil : shortSince ?? waits.now
    let proven = (ceiling ?? published?.ceiling).map { max($0, workload.ready) }
    ceiling = shortSince.flatMap {
      published?.ceiling != nil || waits.hasPassed($0 + spread.pendingAfter.duration) ? room : nil
    }
    if let proven, proven < ceiling ?? workload.replicas, !waits.hasPassed(movedAt + Self.skewTime)
    {
      ceiling = proven
    }
  }

  private mutating func limit(
    _ rollout: LocalDeployment.Rollout, of workload: LocalDeployment, _ spread: Spread,
    published: ReplicaReport?, _ waits: inout Waits
  ) {
    completedAt = nil
    // A rollout that has failed must not keep the old version from using new room.
    guard workload.state == .scaling, !(rollout.isOverdue && rollout.hasUnreadyPods) else {
      return lift(now: waits.now)
    }
    if previous == nil, published?.pods == .blocked, let working = published?.working {
      // The report does not say whether the minimum kept the Pod. Then the rollout would still be blocked at that count.
      let hasKept =
        rollout.isBlocked && workload.replicas <= working && working <= spread.perCluster.lowerBound
      (surgeLimit, blocked) = (working, (working + (hasKept ? 0 : 1), min(working, 1)))
      updatedWhenBlocked = 0
    }
    let stalledAt = movedAt + spread.pendingAfter.duration
    let isStalled = waits.hasPassed(stalledAt)
    let isNew = exchange(&revision, with: rollout.revision) != rollout.revision
    let known = isNew ? published?.ceiling : isStalled && !rollout.hasUnreadyPods ? room : nil
    if rolloutLimit == nil, let known, known > 0 { rolloutLimit = known }
    // Room can go during a rollout. The rounding of a lower count can end one old Pod too, which must not lower it again.
    if !isNew, let known, known > 0, known + 1 < workload.replicas - rollout.maxUnavailable {
      rolloutLimit = known
    }
    // One replica fewer takes a new Pod that has no room, and lets Kubernetes end a failed one.
    if isNew { readyAtGivingWay = nil }
    if rollout.isHeldByFailedPods, isStalled, workload.ready > readyAtGivingWay ?? -1 {
      readyAtGivingWay = workload.ready
      rolloutLimit = min(rolloutLimit ?? .max, workload.replicas - 1)
    }
    isSurgeFailing =
      surgeLimit != nil && rollout.hasUnreadyPods
      && waits.hasPassed(stalledAt + workload.readyDelay)
    // Failed old Pods make this too low. That, a restart or an undo can free one place early, but only for a version that runs.
    let updated = max(0, workload.ready - rollout.oldPods)
    updatedWhenBlocked = updatedWhenBlocked.flatMap { isNew ? 0 : updated > $0 ? nil : $0 }
    // The place that was freed has gone if the count has fallen below the limit, or if a new Pod has used it.
    if workload.replicas < surgeLimit ?? .max || updatedWhenBlocked == nil, rollout.isBlocked,
      isStalled
    {
      let mayEmpty = rolloutLimit != nil && !workload.hasOutsideClients
      blocked = (workload.replicas, mayEmpty ? 0 : 1)
      updatedWhenBlocked = updated
    }
    guard let (replicas, least) = blocked else { return }
    // The minimum can change while the replacement starts elsewhere.
    surgeLimit = replicas - (replicas > max(spread.perCluster.lowerBound, least) ? 1 : 0)
  }

  private mutating func release(_ waits: inout Waits) {
    guard rolloutLimit != nil || surgeLimit != nil else { return }
    let since = completedAt ?? waits.now
    completedAt = since
    if waits.hasPassed(since + Self.completionTime) { lift(now: waits.now) }
  }

  private mutating func lift(now: Instant) {
    if let rolloutLimit { retry = (rolloutLimit, now + Self.retryTime) }
    (rolloutLimit, surgeLimit, blocked, readyAtGivingWay) = (nil, nil, nil, nil)
  }
}
