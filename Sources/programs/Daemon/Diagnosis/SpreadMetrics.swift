internal import Host
internal import Slices

/// The gauges of spreads, as this cluster computes them.
enum SpreadMetrics {
  static func set(_ statuses: [SpreadStatus], in registry: MetricsRegistry) {
    let labels = ["slice", "namespace", "deployment"]
    func names(_ status: SpreadStatus) -> [String] {
      [status.slice, status.spread.deployment.namespace, status.spread.deployment.name]
    }
    registry.replace(
      "starling_spread_replicas", help: "The total of a spread.", labels: labels,
      statuses.map { (names($0), Double($0.spread.replicas)) })
    registry.replace(
      "starling_spread_ready_replicas", help: "Ready Pods in the clusters that get traffic.",
      labels: labels, statuses.map { (names($0), Double($0.ready)) })
    registry.replace(
      "starling_spread_stuck",
      help:
        "1 in the states NoRoom, PodsFailing, CapsTooLow, NoReport and Alone, and if an Unconfirmed peer should take over.",
      labels: labels,
      statuses.map { (names($0), $0.isStuck ? 1 : 0) })
    registry.replace(
      "starling_spread_share", help: "The replicas that fall to a cluster.",
      labels: labels + ["cluster"],
      statuses.flatMap { status in
        status.shares.members.filter { status.shares.placed.contains($0.cluster) }
          .map { (names(status) + [$0.cluster], Double(status.share(of: $0))) }
      })
  }
}
