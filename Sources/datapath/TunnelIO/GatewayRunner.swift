package import Tunnel

/// The gateway of a cluster as the peer sees it: inside the daemon, or a process of its own.
package protocol GatewayRunner: Sendable {
  /// Makes it serve this plan.
  ///
  /// - Parameter doubting: which slices and tunnels of an earlier process of the peer stay, although the plan lacks them.
  /// - Returns: by slice, why it cannot be served, as far as is known.
  func apply(_ plan: GatewayPlan, doubting: InheritedPlan.Doubt) -> [String: String]
  /// `nil` while nothing is known of it.
  var latestStatus: GatewayStatus? { get }
  /// Why all tunnels are missing, as a sentence.
  var problem: String? { get }
  /// Whether it still runs an earlier plan.
  var isLagging: Bool { get }
  /// Called several times a second.
  func look()
  func stop()
}

extension Gateway: GatewayRunner {
  /// Tunnels of an earlier process ended with it.
  package func apply(_ plan: GatewayPlan, doubting: InheritedPlan.Doubt) -> [String: String] {
    apply(plan)
  }
  package var latestStatus: GatewayStatus? { status() }
  package var problem: String? { nil }
  package var isLagging: Bool { false }
}
