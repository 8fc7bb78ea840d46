/// How far the clients of an exported Service get that are not Pods of the slice, such as those of its load balancer.
public enum OutsideReach: String, CaseIterable, Hashable, Sendable {
  /// They need a Pod in the Service's cluster.
  case local
  /// The Service has a front door, if the slice allows one.
  case frontDoor
}

extension ServiceExport {
  /// Returns true if it has outside clients that cannot follow it to other clusters.
  public func strandsOutsideClients(under traffic: SliceTraffic) -> Bool {
    outside == .local || (outside == .frontDoor && !traffic.allowsFrontDoors)
  }

  /// Says so, for people.
  public var strandingWarning: String {
    let cure =
      outside == .local
      ? "a front door that reaches them: see docs/guides/ingress.md" : "traffic.frontDoor"
    return
      "the outside clients of \(service) in \(cluster) get only its Pods there, and are refused "
      + "without those; they need \(cure)"
  }
}
