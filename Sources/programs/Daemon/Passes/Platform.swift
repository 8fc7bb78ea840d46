internal import Base
internal import Connections
internal import Diagnosis
internal import Host
internal import Kubernetes
internal import KubernetesIO
internal import Operator
internal import Slices
internal import Standalone
internal import TunnelIO

/// The place where a cluster's services live. It feeds a `PassRunner`, and answers the API's questions about the cluster.
protocol Platform: Sendable {
  var passes: PassRunner { get }
  var dns: DNSServer { get }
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
  /// The slices as the peer's own host forwards them; `nil` if the host is not in the data path.
  var hostSlices: [HostSlice]? { get }
  /// The content of the services file; empty outside of a host.
  var fileServices: LocalServices { get }
  /// The traffic of this cluster's exports, one element for each gateway and service.
  var serviceBytes: [ServiceBytes] { get }
  /// The connections from this cluster to others.
  var connections: ConnectionBook { get }
  /// Adds those that have just ended, if the peer counts them itself.
  func collectConnections() async
  /// Adds those that a node has counted. Returns false for a sender that is not known.
  func take(_ report: NodeReport) async -> Bool
  /// Returns the Services with the operator's decisions; `nil` outside of Kubernetes.
  func services() async -> ClusterServices?
  /// Examines the host or the Kubernetes cluster.
  ///
  /// - Parameter isThorough: also contacts endpoints, nodes and the API server.
  func findings(isThorough: Bool) async -> [Finding]
  /// Reads the counters of the access filters, and names their sources.
  func access() async -> (counts: AccessCounts, callers: Callers)

  /// The peer's API server and namespace. This and the next three are `nil` outside of Kubernetes.
  var home: (transport: APITransport, namespace: String)? { get }
  var peerPods: PeerPods? { get }
  /// Returns the watched objects, once all types were listed.
  func objects() async -> ClusterObjects?
  /// Describes the Pods of the peers, the gateways and the standby name server, from the watches alone.
  func redundancy(admitted: Int) async -> RedundancyDiagnosis?

  /// Publishes the gateways again if they use the host's addresses, and those have changed.
  func followAddresses()
  func start() async throws
  func stop() async
}

extension Platform {
  /// The state as the last pass read it; `nil` before the first pass.
  var view: ClustersetView? { passes.status.view }
  /// The clusters that should have a tunnel and have none.
  var waiting: [GatewayReconciler.Waiting] { passes.status.waiting }
  /// The reasons why this cluster cannot serve slices, keyed by slice.
  var failedSlices: [String: String] { passes.status.failures }
  var spreads: [SpreadStatus] { passes.status.spreads }
  var reachableClusters: [String: Set<String>]? { reachability?.mapValues(\.reachable) }
  var gatewayStatuses: [GatewayStatus] { [] }
  var lostGateways: [String] { [] }
  var namingProblem: String? { nil }
  var inputProblems: [String] { [] }
  var fileServices: LocalServices { LocalServices() }
  var home: (transport: APITransport, namespace: String)? { nil }
  var peerPods: PeerPods? { nil }
  func objects() async -> ClusterObjects? { nil }
  func redundancy(admitted: Int) async -> RedundancyDiagnosis? { nil }
  func followAddresses() {}
  func collectConnections() async {}
  func take(_ report: NodeReport) async -> Bool { false }
  func services() async -> ClusterServices? { nil }

  /// Adds the metrics of the name server and the gateways.
  func setCommonMetrics(in registry: MetricsRegistry) {
    for (outcome, count) in dns.counters.byOutcome.sorted(by: { $0.key < $1.key }) {
      registry.counter(
        "starling_dns_answers_total",
        help: "DNS messages by outcome; forwarded: passed to the host's other DNS servers.",
        labels: ["outcome": outcome]
      ).raise(to: count)
    }
    connections.setMetrics(in: registry)
    TunnelMetrics.set(all: gatewayStatuses, in: registry)
  }
}
