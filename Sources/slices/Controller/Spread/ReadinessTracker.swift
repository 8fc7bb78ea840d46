internal import Base
internal import Slices

/// Finds out whether the Pods of one Deployment run in this cluster. It goes by their readiness alone, whatever the cause.
struct ReadinessTracker: Sendable {
  /// Pods count as running after they have been ready for this long: those in a crash loop are ready now and then.
  static let steadyTime: Duration = .seconds(10)

  /// A time in which Pods have room and are not ready.
  private struct Shortage: Equatable, Sendable {
    var mostExpected: Int
    var mostReady: Int
    var oldPods: Int
  }

  /// True if Pods of the present template run.
  private(set) var isProven = false
  /// The Pods that stay ready, while others fail.
  private(set) var working: Int?

  private var isNew = true
  private var shortage: Shortage?
  private var progressAt = Instant.zero
  private var wholeSince: Instant?
  /// The least number of ready Pods since there have been more than `working`.
  private var gain: (ready: Int, since: Instant)?

  /// - Parameters:
  ///   - room: the Pods that fit; `nil` if all do.
  ///   - published: the report that other clusters have. A new process goes on from it.
  mutating func observe(
    _ workload: LocalDeployment, _ spread: Spread, room: Int?, published: ReplicaReport?,
    _ waits: inout Waits
  ) {
    if exchange(&isNew, with: false) {
      isProven = published?.pods == .running
      working = published?.pods == .failing ? published?.working : nil
    }
    let (expected, ready) = (min(workload.replicas, room ?? .max), workload.ready)
    let oldPods = workload.rollout?.oldPods ?? 0
    if ready < expected {
      wholeSince = nil
      let present = Shortage(
        mostExpected: max(expected, shortage?.mostExpected ?? 0),
        mostReady: max(ready, shortage?.mostReady ?? 0), oldPods: oldPods)
      if exchange(&shortage, with: present) != present { progressAt = waits.now }
      if working == nil,
        waits.hasPassed(progressAt + spread.pendingAfter.duration + workload.readyDelay)
      {
        working = ready
      }
    } else {
      let since = wholeSince ?? waits.now
      wholeSince = since
      if waits.hasPassed(since + Self.steadyTime) {
        (shortage, working, isProven) = (nil, nil, true)
      }
    }
    follow(ready, &waits)
    if ready == 0 || oldPods > 0 || working != nil { isProven = false }
  }

  /// Lowers `working` at once, and raises it late.
  private mutating func follow(_ ready: Int, _ waits: inout Waits) {
    guard let known = working, ready > known else {
      return (working, gain) = (working.map { _ in ready }, nil)
    }
    let (least, since) = (min(ready, gain?.ready ?? ready), gain?.since ?? waits.now)
    gain = (least, since)
    guard waits.hasPassed(since + Self.steadyTime) else { return }
    (working, gain) = (least, nil)
    follow(ready, &waits)
  }
}
