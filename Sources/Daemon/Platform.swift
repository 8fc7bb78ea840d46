internal import Base
internal import Diagnosis
internal import Kubernetes
internal import PeerIO
internal import Slices
internal import TunnelIO

/// Where a cluster's services live, and what makes them as the converged state says.
protocol Platform: Sendable {
  /// The state as the last pass read it; `nil` before the first one.
  var view: ClustersetView? { get }
  /// Clusters without a tunnel that should have one.
  var waiting: [GatewayReconciler.Waiting] { get }
  /// By slice, as the last pass decided; `nil` before the first one.
  var reachability: [String: Reachability]? { get }
  /// One for each gateway of the cluster that says how it is, ascending by replica.
  var gatewayStatuses: [GatewayStatus] { get }
  /// Why the tunnel is missing.
  var gatewayProblem: String? { get }
  /// Why names are not answered yet; `nil`: they are.
  var namingProblem: String? { get }
  /// Why some of several gateways carry nothing.
  var lostGateways: [String] { get }

  /// Errors in the user's input for this cluster.
  var inputProblems: [String] { get }
  /// Services of this cluster that ask for an export and do not get it, ascending.
  func refusals() async -> [ServiceExportReconciler.Refusal]
  /// The addresses at which the name server listens.
  var nameServers: [IPEndpoint] { get }
  /// By slice, why this cluster cannot serve it.
  var failedSlices: [String: String] { get }
  /// The slices as the peer's own host forwards them; `nil` if the host is not in the data path.
  var hostSlices: [NodeSlice]? { get }
  /// The traffic of this cluster's exports, one element for each gateway and service.
  var serviceBytes: [ServiceBytes] { get }
  /// Examines the host or the Kubernetes cluster.
  ///
  /// - Parameter isThorough: also contacts endpoints, nodes and the API server.
  func findings(isThorough: Bool) async -> [Finding]
  /// Reads the counters of the access filters, and names their sources.
  func access() async -> (counts: AccessCounts, callers: Callers)

  func start() async throws
  func stop() async
  /// Reconciles soon, although nothing may have changed but the time.
  func wake()
}

/// Slices that this cluster cannot serve. `starling log` marks the changes that led there.
struct FailedSlices: Sendable {
  /// By slice, the reason that the peer knows.
  private(set) var reported: [String: String] = [:]

  /// Reports to the peer the changes since the last call.
  mutating func report(_ failing: [String: String], to engine: PeerEngine) {
    for slice in Set(failing.keys).union(reported.keys).sorted()
    where failing[slice] != reported[slice] {
      engine.report(slice: slice, complaint: failing[slice])
    }
    reported = failing
  }
}

extension Platform {
  var reachableClusters: [String: Set<String>]? { reachability?.mapValues(\.reachable) }
  var gatewayStatuses: [GatewayStatus] { [] }
  var lostGateways: [String] { [] }
  var namingProblem: String? { nil }
  var inputProblems: [String] { [] }
}
