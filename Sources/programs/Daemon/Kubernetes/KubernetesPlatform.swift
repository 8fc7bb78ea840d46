internal import Base
internal import Controller
internal import Feeds
internal import Host
internal import Kubernetes
internal import KubernetesIO
internal import Logging
internal import Membership
internal import NIOCore
internal import Nodes
internal import Operator
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import Slices
internal import Synchronization
internal import TunnelIO

/// `platform: kubernetes`: connects the passes to a cluster's API server. Nothing here needs another cluster, and only
/// writing needs the API server.
final class KubernetesPlatform: Platform {
  let passes: PassRunner
  let dns: DNSServer
  let connections: ConnectionBook
  let configuration: DaemonConfiguration
  let namespace: String
  let connection: ClusterConnection
  let executor: OperatorExecutor
  let engine: PeerEngine
  let waitingReports = Atomic(0)
  private let store: ChangesetStore
  private let registry: MetricsRegistry
  private let vault: IdentityVault?
  private let keeper: PodKeeperRunner
  private let addresses: AddressFollower
  private let signer: SliceSigner
  private let started = SystemClock.instant
  private let tasks = Mutex<[Task<Void, Never>]>([])

  init(
    configuration: DaemonConfiguration, engine: PeerEngine, store: ChangesetStore,
    registry: MetricsRegistry, loop: any EventLoop, watchdog: Watchdog, logger: Logger
  ) throws {
    self.configuration = configuration
    self.engine = engine
    self.store = store
    self.registry = registry
    connections = ConnectionBook(
      cluster: engine.identity.cluster, logLinesPerSecond: configuration.flowLinesPerSecond)
    let options = configuration.kubernetes
    let access = try options.access()
    let transport = APITransport(access)
    namespace = options.namespace ?? access.namespace
    dns = DNSServer(on: loop, registry: registry, setting: "kubernetes.dns.listen", logger: logger)
    passes = PassRunner(
      engine: engine, store: store, dns: dns, servers: options.dnsListen, watchdog: watchdog,
      logger: logger)
    let settings = Operator.Configuration(configuration, engine, namespace: namespace)
    connection = ClusterConnection(transport, settings, logger: logger) { [passes] in passes.wake()
    }
    vault = IdentityVault(configuration, transport, namespace: namespace, logger: logger)
    keeper = PodKeeperRunner(connection, engine: engine, vault: vault, logger: logger)
    addresses = AddressFollower(
      configuration: configuration, namespace: namespace, watch: connection.watch, keeper: keeper,
      engine: engine, logger: logger)
    signer = SliceSigner(connection, namespace: namespace, engine: engine, logger: logger) {
      [passes] in passes.wake()
    }
    executor = OperatorExecutor(
      Operator(settings, codec: .standard), connection, passes: passes, engine: engine,
      store: store,
      vault: vault, signer: signer, logger: logger)
  }

  func start() async throws {
    keepIdentity()
    try await dns.start(configuration.kubernetes.dnsListen, zones: engine.identity.genesis.zones)
    engine.observe { [weak self] change in
      if case .presence(let node) = change { self?.updateLease(of: node) }
    }
    // Before the first pass, which would take a connection without watches for an empty cluster.
    await connection.start()
    try passes.start(executor)
    registry.collect { [weak self] in self?.setMetrics(in: $0) }
    let checks = Task { await self.runChecks() }
    let following = Task { await self.addresses.run() }
    let signing = Task { await self.signer.run() }
    tasks.withLock { $0 += [checks, following, signing] }
    // A peer with a kubeconfig runs outside of the cluster.
    guard configuration.kubernetes.kubeconfig == nil else { return }
    let keeping = Task { await self.keeper.run(in: self.namespace) }
    tasks.withLock { $0.append(keeping) }
  }

  func stop() async {
    for task in tasks.withLock({ exchange(&$0, with: []) }) { task.cancel() }
    await passes.stop()
    await connection.stop()
    await dns.stop()
  }

  var cluster: String { engine.identity.cluster }
  var reachability: [String: Reachability]? { passes.status.reachability }
  var gatewayStatuses: [GatewayStatus] { GatewayStatus.list(executor.gatewayHealth.reports) }
  var gatewayProblem: String? { executor.gatewayHealth.problem }
  var lostGateways: [String] { executor.gatewayHealth.lost }
  var peerPods: PeerPods? { keeper.pods }
  var namingProblem: String? {
    passes.status.servesNames ? nil : "The cluster's objects are not known yet."
  }

  func refusals() async -> [ServiceExportReconciler.Refusal] { await executor.refusals }

  private func keepIdentity() {
    guard let vault else { return }
    let seeds =
      (try? store.value("seeds")).flatMap { $0 }
      .map { String(decoding: $0, as: UTF8.self).split(separator: "\n").map(String.init) } ?? []
    let (engine, store, known) = (engine, store, configuration.seeds + seeds)
    let task = Task { await vault.keep(engine, store, seeds: known) }
    tasks.withLock { $0.append(task) }
  }

  /// Passes on what gossip knows of a member, so that the Lease of a leader that has died or left need not expire first.
  private func updateLease(of node: NodeID) {
    Task { [lease = connection.lease, uptime = SystemClock.instant - started] in
      let (isDead, isConnected) = try await engine.read {
        ($0.hasLost(sibling: node, uptime: uptime), $0.reachesOtherCluster)
      }
      await lease.setConnected(isConnected)
      if isDead { await lease.died(node.hex) } else { await lease.lives(node.hex) }
    }
  }

  /// Checks the connection to the API server, and the names of load balancers.
  private func runChecks() async {
    var detector = OutageDetector()
    while (try? await Task.sleep(for: OutageDetector.interval)) != nil {
      await publishOutage(&detector)
      // The tasks of `updateLease` can finish in any order, and a sibling that was never heard causes no event.
      let peers = try? await engine.read { [cluster] in
        $0.admitted.values.filter { $0.cluster == cluster }.map(\.id)
      }
      for node in peers ?? [] { updateLease(of: node) }
      if await executor.hosts.lookUp() { passes.wake() }
    }
  }

  /// Lets the ClusterProfiles and spreads of other clusters know whether this peer has lost its API server.
  private func publishOutage(_ detector: inout OutageDetector) async {
    let path = PeerSnapshot.outagePath(engine.nodeID, of: cluster)
    let isConnected = await connection.watch.isConnected
    guard let isPublished = try? await engine.read({ $0.state.value(path) != nil }),
      let outage = detector.check(isConnected: isConnected, isPublished: isPublished)
    else { return }
    engine.publish([LocalRegister(scope: .clusterset, path: path, value: outage ? true : nil)])
  }

  private func setMetrics(in registry: MetricsRegistry) {
    setCommonMetrics(in: registry)
    for (method, count) in connection.transport.sent.counts.sorted(by: { $0.key < $1.key }) {
      registry.counter(
        "starling_kubernetes_requests_total", help: "Requests to the API server, by method.",
        labels: ["method": method]
      ).raise(to: count)
    }
    let nodes = executor.nodeCounts
    for reason in NodeStatus.Reason.allCases.map(Optional.init) + [nil] {
      registry.gauge(
        "starling_node_agents", help: "Nodes by agent status.",
        labels: ["state": reason?.rawValue ?? "Unknown"]
      ).set(Double(nodes[reason] ?? 0))
    }
  }
}
