internal import Base
internal import Replication
internal import Slices

/// Finds the slices whose packets do not reach every living cluster yet. No change of such a slice is in force.
struct TunnelReadiness: Sendable {
  /// How long another cluster may take to publish its gateway. A cluster that runs none must not delay changes for ever.
  static let timeout: Duration = .seconds(2)

  /// The time at which the wait for a cluster ends.
  private(set) var nextDeadline = Instant.distantFuture
  private var waitingSince: [GatewayReconciler.Waiting: Instant] = [:]

  /// Returns the slices that are not connected.
  ///
  /// - Parameters:
  ///   - unpublished: the writes that this cluster's gateways still need.
  ///   - heard: the living clusters.
  mutating func unconnectedSlices(
    _ observation: Observation, _ local: LocalCluster, unpublished: [RegisterWrite],
    heard: Set<String>, now: Instant
  ) -> Set<String> {
    nextDeadline = .distantFuture
    // A Kubernetes cluster that is alone in its slices runs no gateway.
    guard local.replicas?.isEmpty == false else { return [] }
    waitingSince = Dictionary(observation.waiting.map { ($0, waitingSince[$0] ?? now) }) { $1 }
    var slices: Set<String> = []
    for case .slice(let slice) in unpublished.map(\.scope) { slices.insert(slice) }
    for device in observation.gateway.devices where local.tunnels.reachable(in: device.slice) == nil
    {
      slices.insert(device.slice)
    }
    for tunnel in observation.gateway.tunnels where heard.contains(tunnel.cluster) {
      if local.tunnels.reachable(in: tunnel.slice)?.contains(tunnel.cluster) != true {
        slices.insert(tunnel.slice)
      }
    }
    for (waiting, since) in waitingSince
    where heard.contains(waiting.cluster) && now < since + Self.timeout {
      slices.insert(waiting.slice)
      nextDeadline = min(nextDeadline, since + Self.timeout)
    }
    return slices
  }
}
