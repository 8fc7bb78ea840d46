internal import Base
internal import Controller
internal import Kubernetes
internal import Membership
internal import Slices

/// How long invariant 22 accepts a wrong total: the sum of the timers that run one after the other.
extension SpreadPlan {
  /// For a few reports, half a second apart, and the writes that follow them.
  private static let reportTime: Duration = .seconds(2)
  /// The Pods of a cluster that returns count only after this time (docs/reference/spread.md).
  private static let returnTime: Duration = .seconds(15)

  /// Returns the longest time from a change of a count or of Pods to the next, without a fault. Pods start or turn out not to fit,
  /// and then others have to be spare for a while.
  func stepTime(of spread: Spread) -> Duration {
    let start = clusters.map {
      max($0.startTime, .milliseconds(spread.pendingAfter.milliseconds))
        + ($0.hasAutoscaler ? SimulatedDeployment.autoscalerDelay : .zero)
    }
    return (start.max() ?? .zero) + .milliseconds(spread.shrinkAfter.milliseconds) + Self.reportTime
  }

  /// Returns the time from a cluster's death until the others take over: each peer is probed, suspected, and then missed.
  func lossTime(of spread: Spread) -> Duration {
    let gossip = Membership.Configuration()
    return gossip.probePeriod * clusters.map(\.peers).reduce(0, +) + gossip.suspicionMaximum
      + .milliseconds(spread.lostAfter.milliseconds)
  }

  /// Returns the time from the start of an action until all clusters act on true reports again.
  static func recoveryTime(of action: Action) -> Duration {
    switch action {
    case .change, .room, .drain, .rollOut, .autoscaler, .broken: return .zero
    case .badImage(_, let length), .pause(_, let length): return length
    case .lie(_, let length): return length + reportTime
    case .isolate(_, let length):
      return length + Membership.Configuration().healingPeriod + returnTime
    case .lose(_, let length), .restart(_, let length):
      let lease = LeaseElector.Configuration(lease: ObjectKey(name: ""), identity: "")
      return length + max(lease.duration + lease.renewInterval, returnTime)
    case .apiServer(_, _, let length):
      return length + Backoff().most + OutageDetector.interval + returnTime
    }
  }
}
