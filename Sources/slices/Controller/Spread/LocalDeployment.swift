public import Base
public import Slices

/// A Deployment that a spread names, as the platform finds it.
public struct LocalDeployment: Hashable, Sendable {
  /// A rollout that is neither complete nor paused.
  public struct Rollout: Hashable, Sendable {
    /// The Pods of earlier templates.
    public var oldPods: Int
    /// How many Pods it may end before their successors are ready.
    public var maxUnavailable: Int
    /// True if no Pod is missing, no new one is starting, and a new one finds no room.
    public var isBlocked: Bool
    /// True if the new Pods that have room are ready, and the old ones are not and hold the room of the rest.
    public var isHeldByFailedPods = false
    /// True if a Pod that may be new is not ready for another reason than room.
    public var hasUnreadyPods = false
    /// True if the platform has declared it failed.
    public var isOverdue = false
    /// It changes with each new template, also that of an undo.
    public var revision = ""

    public init(oldPods: Int, maxUnavailable: Int, isBlocked: Bool = false) {
      self.oldPods = oldPods
      self.maxUnavailable = maxUnavailable
      self.isBlocked = isBlocked
    }
  }

  public var state: ReplicaReport.State
  public var cap = 0
  /// A paused Deployment has no `rollout` until it is resumed.
  public var isPaused = false
  /// The number that Starling sets: the Deployment's replicas, or the minimum of its autoscaler.
  public var count = 0
  /// The UID of the object that has `count`.
  public var target = ""
  /// The least `count` that the platform accepts.
  public var leastCount = 0
  public var replicas = 0
  public var ready = 0
  /// Since when the platform cannot follow the Deployment, so that these figures may be old.
  public var outdatedSince: Instant?
  /// How long a Pod has to pass its probes before it counts as ready.
  public var readyDelay = Duration.zero
  /// The Pods that have room, while others are unschedulable or over quota.
  public var fitting: Int?
  /// True if Pods are unschedulable for want of a volume claim, which more room would not cure.
  public var lacksClaim = false
  public var rollout: Rollout?
  /// True if a Service of its Pods has clients that cannot follow them to other clusters.
  public var hasOutsideClients = false

  public init(_ state: ReplicaReport.State) { self.state = state }
}

/// A count that the platform is to set.
public struct ScaleOrder: Hashable, Sendable {
  public var slice: String
  public var deployment: DeploymentName
  public var count: Int
}
