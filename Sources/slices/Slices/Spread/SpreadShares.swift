/// The share of each cluster in a spread. Clusters that know the same facts compute the same shares.
public struct SpreadShares: Hashable, Sendable {
  /// A member of the slice, as the computing cluster knows it.
  public struct Member: Hashable, Sendable {
    public enum Presence: String, Hashable, Sendable {
      case present = "Present"
      /// Its report may be out of date, so nothing shrinks for its sake. It keeps its share.
      case doubtful = "Doubtful"
      /// It cannot scale, but its Pods may still serve. It keeps the replicas that it has.
      case silent = "Silent"
      case lost = "Lost"
    }

    public var cluster: String
    public var report: ReplicaReport?
    public var presence: Presence
    public var isDrained: Bool

    public init(
      _ cluster: String, _ report: ReplicaReport?, presence: Presence = .present,
      isDrained: Bool = false
    ) {
      self.cluster = cluster
      self.report = report
      self.presence = presence
      self.isDrained = isDrained
    }

    var isOut: Bool { isDrained || presence == .lost }
  }

  /// The reason why all counts stay.
  public enum Hold: Hashable, Sendable {
    /// These clusters may run replicas that they have not reported.
    case unreported([String])
    case capsTooLow(sum: Int)
    case alone
    case unconfirmed
  }

  public let spread: Spread
  /// The members, ascending by cluster.
  public let members: [Member]
  /// The members that `order` or `weights` selects.
  public let placed: Set<String>
  /// The most replicas that each cluster can get, keyed by the clusters that scale and are in use.
  public private(set) var limits: [String: Int] = [:]
  /// The replicas of clusters in use that Starling does not scale. They count towards the total.
  public private(set) var fixed: [String: Int] = [:]
  private var dealt: [String: Int] = [:]
  /// What `dealt` would be if no Pod failed.
  private var planned: [String: Int] = [:]

  public init(_ spread: Spread, members: [Member]) {
    let tiers = spread.tiers(of: members.map(\.cluster))
    self.spread = spread
    self.members = members
    placed = Set(tiers.flatMap(\.keys))
    for member in members where placed.contains(member.cluster) && !member.isOut {
      guard let report = member.report else { continue }
      let room = report.ceiling ?? .max
      if report.state == .scaling {
        let reach = member.presence == .silent ? report.replicas : .max
        limits[member.cluster] = min(spread.perCluster.upperBound, report.cap, room, reach)
      } else {
        fixed[member.cluster] = min(report.replicas, room)
      }
    }
    deal(tiers, within: limits)
    planned = dealt
    if members.contains(where: { $0.report?.working != nil }) { moveFailingReplicas(tiers) }
  }

  public subscript(cluster: String) -> Int { dealt[cluster] ?? fixed[cluster] ?? 0 }

  /// The sum of all shares. Minimums and fixed replicas can take it above the spread's total.
  public var total: Int { dealt.values.reduce(0, +) + fixed.values.reduce(0, +) }

  /// The replicas whose Pods fail, and which no other cluster can take.
  public var stranded: Int {
    members.reduce(0) { sum, member in
      guard member.report?.pods == .failing, let working = member.report?.working else {
        return sum
      }
      return sum + max(0, self[member.cluster] - working)
    }
  }

  /// The bad input that keeps all counts. A loss or a drain lifts it: those need the room that there is.
  public var hold: Hold? {
    let chosen = members.filter { placed.contains($0.cluster) }
    guard !chosen.contains(where: { $0.isOut && $0.report?.replicas ?? 0 > 0 }) else { return nil }
    let unreported = chosen.filter { $0.report == nil && !$0.isOut }
    guard unreported.isEmpty else { return .unreported(unreported.map(\.cluster)) }
    guard !chosen.contains(where: { $0.isOut && $0.report?.state == .scaling }) else { return nil }
    let sum = chosen.compactMap(\.report).reduce(0) {
      $0 + ($1.state == .scaling ? min($1.cap, spread.perCluster.upperBound) : $1.replicas)
    }
    return sum < spread.replicas ? .capsTooLow(sum: sum) : nil
  }

  /// Returns the share that a cluster would have if all its Pods had room and ran. It keeps that many, so that a node
  /// autoscaler sees the Pending ones, and so that it notices a cure. Of the replicas that fail in other clusters it tries
  /// only one, until its own Pods are known to run.
  public func asked(of cluster: String) -> Int {
    guard let index = members.firstIndex(where: { $0.cluster == cluster }),
      let report = members[index].report
    else { return self[cluster] }
    if report.ceiling != nil {
      var roomy = members
      roomy[index].report?.ceiling = nil
      return SpreadShares(spread, members: roomy).asked(of: cluster)
    }
    guard let pods = report.pods, pods != .running,
      members.contains(where: { $0.report?.working != nil })
    else { return self[cluster] }
    var cured = members
    cured[index].report?.pods = .running
    cured[index].report?.working = nil
    let trial = min((report.working ?? 0) + 1, SpreadShares(spread, members: cured)[cluster])
    return max(self[cluster], planned[cluster] ?? 0, trial)
  }

  /// Returns the replicas that a cluster has to keep because the others do not cover the total yet.
  ///
  /// Pods above a cluster's share cover nothing. Otherwise two clusters would each shrink for the other's surplus.
  public func needed(of cluster: String) -> Int {
    let covered = members.reduce(0) { sum, member in
      guard member.cluster != cluster, member.presence == .present, let report = member.report
      else { return sum }
      return sum + min(report.ready, report.share, self[member.cluster])
    }
    return max(0, spread.replicas - covered)
  }

  /// Gives the replicas that fail to clusters whose Pods run. What those cannot take stays where it is.
  private mutating func moveFailingReplicas(_ tiers: [[String: Int]]) {
    let unmoved = fixed
    var usable = limits
    for member in members {
      guard let report = member.report else { continue }
      let name = member.cluster
      usable[name] = limits[name].map { min($0, Self.reach(report, planned: planned[name] ?? 0)) }
      fixed[name] = unmoved[name].map { min($0, report.working ?? .max) }
    }
    deal(tiers, within: usable)
    usable.merge(planned, uniquingKeysWith: max)
    for tier in tiers { fill(tier, within: usable) }
    for (name, count) in unmoved.sorted(by: <) {
      fixed[name] = min(count, self[name] + max(0, spread.replicas - total))
    }
  }

  /// Returns the most replicas that a cluster can be trusted to run.
  private static func reach(_ report: ReplicaReport, planned: Int) -> Int {
    switch report.pods {
    case .running: return report.working ?? .max
    // An older release computes only the planned shares.
    case .failing, nil: return report.working ?? planned
    case .untried, .blocked:
      // It keeps the replicas that it has taken over, and gains none for spare Pods, such as the one that an HPA keeps.
      // Otherwise a blocked rollout would give up a ready Pod for a version that may fail everywhere.
      // A hold publishes all replicas as the share, so spare Pods count after one.
      return min(max(planned, min(report.ready, report.share)), report.working ?? .max)
    }
  }

  private mutating func deal(_ tiers: [[String: Int]], within limits: [String: Int]) {
    dealt = limits.mapValues { min($0, spread.perCluster.lowerBound) }
    for tier in tiers { fill(tier, within: limits) }
  }

  /// Deals the remaining replicas to one tier by Webster's method, with which one more replica never moves another.
  private mutating func fill(_ tier: [String: Int], within limits: [String: Int]) {
    let weights = tier.filter { limits[$0.key] != nil }
    let (before, left) = (dealt, spread.replicas - total)
    guard left > 0 else { return }
    // No weight exceeds the scale, so one more level adds at most one replica to a cluster.
    let scale = weights.values.max() ?? 1
    let rows = weights.sorted { $0.key < $1.key }.map {
      (name: $0.key, weight: $0.value, least: before[$0.key] ?? 0, most: limits[$0.key] ?? 0)
    }
    func counts(at level: Int) -> [Int] {
      rows.map { min($0.most, max($0.least, (level * $0.weight + scale / 2) / scale)) }
    }
    let goal = rows.reduce(left) { $0 + $1.least }
    var (level, beyond) = (0, goal * scale + 1)
    while level + 1 < beyond {
      let middle = (level + beyond) / 2
      if counts(at: middle).reduce(0, +) <= goal { level = middle } else { beyond = middle }
    }
    let (low, high) = (counts(at: level), counts(at: level + 1))
    var rest = goal - low.reduce(0, +)
    for (index, row) in rows.enumerated() {
      let extra = min(rest, high[index] - low[index])
      dealt[row.name] = low[index] + extra
      rest -= extra
    }
  }
}
