public import Slices

/// A Deployment that a spread names, as the platform finds it.
public struct LocalDeployment: Hashable, Sendable {
  public var state: ReplicaReport.State
  public var cap = 0
  /// The number that Starling sets: the Deployment's replicas, or the minimum of its autoscaler.
  public var count = 0
  /// The least `count` that the platform accepts.
  public var leastCount = 0
  public var replicas = 0
  public var ready = 0
  /// The Pods that have room, while others are unschedulable or over quota.
  public var fitting: Int?

  public init(_ state: ReplicaReport.State) { self.state = state }
}

/// A count that the platform is to set.
public struct ScaleOrder: Hashable, Sendable {
  public var slice: String
  public var deployment: DeploymentName
  public var count: Int
}
