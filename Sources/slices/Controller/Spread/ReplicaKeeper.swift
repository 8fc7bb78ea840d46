internal import Base
internal import Slices

/// Decides the count of one Deployment in this cluster: it grows at once, and shrinks late.
struct ReplicaKeeper: Sendable {
  /// After this many changes by other clients, the keeper leaves the count to them for `truce`.
  static let strikes = 3
  static let truce: Duration = .seconds(3600)

  /// The time at which a result changes by itself.
  private(set) var nextDeadline = Instant.distantFuture
  /// The least count that was safe in the last pass.
  private var floor = 0
  /// The higher floors of the past, descending, each with the time at which it was left.
  private var steps: [(count: Int, leftAt: Instant)] = []
  private var previous: LocalDeployment?
  /// The counts that were ordered, and may not have been observed yet.
  private var ordered: Set<Int> = []
  private var wanted: Int?
  private var room = RoomTracker()
  private var readiness = ReadinessTracker()
  private var contest: (strikes: Int, last: Instant)?

  /// Returns this cluster's report, without its share.
  ///
  /// - Parameter published: the report that other clusters have. A new process keeps its ceiling.
  mutating func observe(
    _ workload: LocalDeployment, _ spread: Spread, published: ReplicaReport?, isLeader: Bool,
    now: Instant
  ) -> ReplicaReport {
    var (workload, waits) = (workload, Waits(now: now))
    if workload.state == .autoscalerOff, wasEmpty(published) { workload.state = .scaling }
    noticeOtherWriters(workload, isLeader: isLeader, now: now)
    var report = ReplicaReport(workload.state)
    func bounded(_ count: Int) -> Int { min(max(0, count), Spread.replicaLimit) }
    (report.cap, report.replicas) = (bounded(workload.cap), bounded(workload.replicas))
    report.ready = bounded(workload.ready)
    if let contest, contest.strikes >= Self.strikes, workload.state == .scaling,
      !waits.hasPassed(contest.last + Self.truce)
    {
      report.state = .contested
    }
    let isRefused = wanted.map { $0 > max(workload.count, workload.replicas) } ?? false
    room.observe(workload, spread, isRefused: isRefused, published: published, &waits)
    readiness.observe(workload, spread, room: room.room, published: published, &waits)
    report.ceiling = room.ceiling.map(bounded)
    if workload.rollout != nil, room.peak < workload.replicas { report.peak = bounded(room.peak) }
    report.working = working(in: workload).map(bounded)
    if workload.state != .notKubernetes { report.pods = pods }
    (previous, nextDeadline) = (workload, waits.next)
    return report
  }

  /// The Pod that a blocked rollout gives up may be a ready one, even beside Pods that fail. So it needs a replacement too.
  private func working(in workload: LocalDeployment) -> Int? {
    guard let ready = readiness.working else { return room.surgeLimit }
    let isFreeing =
      workload.rollout?.isBlocked == true && room.surgeLimit ?? .max < workload.replicas
    return isFreeing ? ready - 1 : ready
  }

  private var pods: ReplicaReport.Pods {
    if readiness.working != nil || room.isSurgeFailing { return .failing }
    return room.surgeLimit != nil ? .blocked : readiness.isProven ? .running : .untried
  }

  /// Returns whether the Deployment had 0 replicas before its HPA came. A later 0 is a person's way to turn the HPA off.
  private func wasEmpty(_ published: ReplicaReport?) -> Bool {
    wanted == 0 || (previous?.state == .scaling && previous?.replicas == 0)
      || (published?.replicas == 0 && published?.state != .autoscalerOff)
  }

  /// Returns the count that keeps `ready` Pods ready. A lower count in a rollout ends old Pods too, however bad the new ones
  /// are (`scale` in pkg/controller/deployment).
  func count(keeping ready: Int) -> Int {
    guard ready > 0, let workload = previous, let rollout = workload.rollout, rollout.oldPods > 0
    else { return ready }
    return ready + max(rollout.maxUnavailable, workload.replicas - workload.ready)
  }

  /// Leaves the count as it is. The wait before it shrinks begins again.
  mutating func hold() {
    (floor, steps, wanted) = (previous?.count ?? 0, [], nil)
  }

  /// Returns the count to set; `nil` if it is right.
  ///
  /// - Parameters:
  ///   - share: the replicas that no other cluster runs in its place.
  ///   - asked: the count to grow to.
  ///   - needed: the count below which the total would be at risk.
  ///   - spareTime: how long replicas have to be spare.
  mutating func decide(share: Int, asked: Int, needed: Int, spareTime: Duration, now: Instant)
    -> Int?
  {
    guard let limit = room.surgeLimit else {
      return decide(asked: asked, needed: needed, spareTime: spareTime, now: now)
    }
    // The rollout waits for this, and has a deadline.
    return decide(
      asked: min(asked, max(share, limit)), needed: needed,
      spareTime: Spread.waits.lowerBound.duration, now: now)
  }

  private mutating func decide(asked: Int, needed: Int, spareTime: Duration, now: Instant) -> Int? {
    guard let workload = previous else { return nil }
    let asked = max(asked, workload.leastCount)
    let safe = max(asked, min(needed, workload.count))
    if safe < floor { steps.append((floor, now)) }
    floor = safe
    steps.removeAll { $0.count <= safe || $0.leftAt + spareTime <= now }
    if let step = steps.first { nextDeadline = min(nextDeadline, step.leftAt + spareTime) }
    let count = min(
      room.rolloutLimit ?? .max, max(asked, min(workload.count, steps.first?.count ?? safe)))
    wanted = count
    guard count != workload.count else { return nil }
    if ordered.count > 16 { ordered = [] }
    ordered.insert(count)
    return count
  }

  private mutating func noticeOtherWriters(
    _ workload: LocalDeployment, isLeader: Bool, now: Instant
  ) {
    // A follower cannot tell the leader's changes from those of other clients.
    let isSame =
      previous?.state == workload.state && previous?.cap == workload.cap
      && previous?.target == workload.target
    if !isSame || !isLeader || contest.map({ $0.last + Self.truce * 2 <= now }) == true {
      contest = nil
    }
    guard previous?.count != workload.count || previous?.state != workload.state else { return }
    if ordered.remove(workload.count) != nil { return }
    if isSame, isLeader, let wanted, wanted != workload.count {
      contest = (min(Self.strikes, (contest?.strikes ?? 0) + 1), now)
    }
    (floor, steps, ordered) = (workload.count, [], [])
  }
}

extension TimeSpan {
  var duration: Duration { .milliseconds(milliseconds) }
}
