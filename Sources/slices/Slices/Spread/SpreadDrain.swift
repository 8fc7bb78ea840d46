/// What the drain of a cluster does to one spread, by the reports of all members.
public struct SpreadDrain: Hashable, Sendable {
  public var slice: String
  public var deployment: DeploymentName
  public var replicas: Int
  /// The replicas that the remaining clusters allow; `nil` if one of them has not reported.
  public var room: Int?
  /// False if it is known that no replica starts elsewhere.
  public var isMoving: Bool

  /// Returns the spreads of which a cluster may run replicas, ascending by slice and Deployment.
  ///
  /// - Parameter down: the clusters whose room does not count.
  public static func all(
    of cluster: String, _ view: ClustersetView, in source: some RegisterSource,
    down: Set<String> = []
  ) -> [SpreadDrain] {
    let drained = view.drained.union([cluster])
    return view.slices(of: cluster).flatMap { slice in
      slice.spreads.compactMap { spread in
        let members = slice.members.filter(\.isActive).map(\.cluster).map {
          SpreadShares.Member(
            $0, source.report(of: $0, on: spread.deployment, in: slice.name),
            presence: down.contains($0) ? .lost : .present, isDrained: drained.contains($0))
        }
        guard members.first(where: { $0.cluster == cluster })?.report?.replicas != 0 else {
          return nil
        }
        let shares = SpreadShares(spread, members: members)
        let isKnown = members.allSatisfy {
          $0.isOut || $0.report != nil || !shares.placed.contains($0.cluster)
        }
        let isGrowing = members.contains {
          shares.limits[$0.cluster] != nil && $0.report?.pods != .failing
            && shares[$0.cluster] > $0.report?.ready ?? 0
        }
        return SpreadDrain(
          slice: slice.name, deployment: spread.deployment, replicas: spread.replicas,
          room: isKnown ? shares.total - shares.stranded : nil, isMoving: isGrowing || !isKnown)
      }
    }
  }

  /// The warning if the remaining clusters cannot run the total.
  public var shortage: String? {
    guard let room, room < replicas else { return nil }
    return "the other clusters allow \(room) of \(replicas) replicas of \(deployment)"
  }
}
