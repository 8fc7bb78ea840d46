public import Slices

extension Explanation {
  /// Explains how the shares of a Deployment follow from its entry and the clusters' reports.
  public init(spread name: String, among statuses: [SpreadStatus]) {
    self.init(subject: "spread \(name)")
    let found = statuses.filter { "\($0.spread.deployment)" == name }
    if found.isEmpty {
      add(
        .failed, "a slice spreads it", "no slice of this cluster has an entry for it",
        fix: "See `starling get spreads`, or ask a peer of a member.")
    }
    for status in found { explain(status) }
  }

  private mutating func explain(_ status: SpreadStatus) {
    let (spread, shares) = (status.spread, status.shares)
    let rule =
      spread.weights.isEmpty
      ? "in the order " + spread.order.map(\.description).joined(separator: ", ")
      : "by the weights "
        + spread.weights.sorted { $0.key < $1.key }.map { "\($0) \($1)" }.joined(separator: ", ")
    let least = spread.perCluster.lowerBound
    add(
      .passed, "slice \(status.slice) spreads it",
      "\(spread.replicas) replicas: " + (least > 0 ? "\(least) for each cluster, then " : "") + rule
    )
    for name in status.nonMembers {
      add(
        .warning, "cluster \(name)",
        "it is not a member of the slice, or the slice does not work there",
        fix: "Correct the name in the entry, or see: starling explain slice/\(status.slice)")
    }
    for member in shares.members {
      let obstacle = status.obstacle(of: member) ?? Self.bound(of: member, status)
      add(
        obstacle == nil ? .passed : .warning, "cluster \(member.cluster)",
        ([obstacle?.text] + Self.figures(of: member, status)).compactMap { $0 }
          .joined(separator: "; "), fix: obstacle?.cure ?? "")
    }
    let terms = shares.members.filter { shares[$0.cluster] > 0 }.map { "\(shares[$0.cluster])" }
    let sum = terms.count > 1 ? terms.joined(separator: " + ") + " = " : ""
    let isMet = status.hold == nil && shares.total >= spread.replicas
    check(
      isMet, "the shares add up", isMet ? "\(sum)\(shares.total)" : status.message,
      fix: shares.total < spread.replicas && !shares.limits.isEmpty
        ? "See the clusters above, or lower replicas." : "See the clusters above.")
    guard isMet else { return }
    proof = "\(status.ready) of \(spread.replicas) replicas are ready"
    add(
      status.reason == .ready ? .passed : status.reason == .podsFailing ? .failed : .warning,
      "the Pods are ready",
      "\(status.ready) of \(spread.replicas)",
      fix:
        "Pods that fail move only to a cluster in which they run. See: kubectl -n \(spread.deployment.namespace) get pods"
    )
  }

  /// Returns the cap or maximum that keeps a cluster from running missing replicas, and the cure.
  private static func bound(of member: SpreadShares.Member, _ status: SpreadStatus) -> (
    text: String, cure: String
  )? {
    let (spread, shares) = (status.spread, status.shares)
    guard [.noRoom, .capsTooLow].contains(status.reason), let limit = shares.limits[member.cluster]
    else { return nil }
    guard let report = member.report, limit == report.cap else {
      return ("perCluster.max limits it", "Raise perCluster.max in the entry.")
    }
    let wanted = limit + max(1, spread.replicas - shares.total)
    let isAtMaximum = limit == spread.perCluster.upperBound
    return (
      isAtMaximum ? "its cap and perCluster.max limit it" : "its cap limits it",
      "In \(member.cluster): "
        + status.consentCure(wanted, on: "deployment \(spread.deployment.name)", for: report)
        + ". An HPA's cap and maxReplicas count too."
        + (isAtMaximum ? " Raise perCluster.max in the entry as well." : "")
    )
  }

  private static func figures(of member: SpreadShares.Member, _ status: SpreadStatus) -> [String?] {
    let (shares, cluster) = (status.shares, member.cluster)
    guard let report = member.report else {
      return [shares.placed.contains(cluster) ? nil : "not selected"]
    }
    guard report.state != .notKubernetes else { return ["a host runs no Deployments"] }
    let running = "\(report.ready) of \(report.replicas) ready"
    guard report.state == .scaling else {
      return [
        report.replicas == 0 ? nil : running,
        shares.fixed[cluster].flatMap { $0 > 0 ? "\($0) count towards the total" : nil },
      ]
    }
    let (most, asked) = (status.spread.perCluster.upperBound, shares.asked(of: cluster))
    var out: [String?] = [
      shares.placed.contains(cluster) ? nil : "not selected",
      "share \(status.share(of: member)), cap \(report.cap)"
        + (most < report.cap ? ", max \(most)" : ""),
      running,
    ]
    guard status.hold == nil, member.presence == .present else { return out }
    if min(asked, report.replicas) > shares[cluster] {
      out.append(
        "it asks for \(min(asked, report.replicas)) "
          + (report.ceiling == nil ? "to see whether they run" : "until there is room"))
    }
    if report.replicas > asked {
      let needed = min(report.replicas, shares.needed(of: cluster))
      out.append(
        needed > asked
          ? "it keeps \(needed) until the others' ready Pods have made up the rest of the total for shrinkAfter"
          : "\(report.replicas - asked) are spare, and end after shrinkAfter unless an HPA wants them"
      )
    }
    return out
  }
}
