internal import Base
internal import Controller
internal import Diagnosis
internal import DiagnosisIO
internal import Dispatch
internal import Feeds
internal import Glibc
internal import Host
internal import Logging
internal import NIOCore
internal import Operator
internal import PeerIO
internal import Replication
internal import ServiceLifecycle
internal import Slices
internal import Standalone
internal import Synchronization
internal import TunnelIO

/// `platform: standalone`: connects the passes to this machine. It watches the services file, the gateways and the host's
/// network, and wakes the controller when one of them changes.
final class StandalonePlatform: Platform {
  let passes: PassRunner
  let dns: DNSServer
  let connections: ConnectionBook
  private let configuration: DaemonConfiguration
  private let engine: PeerEngine
  private let store: ChangesetStore
  private let registry: MetricsRegistry
  private let logger: Logger
  private let loop: any EventLoop
  private let gateways: StandaloneGateways
  private let host: HostKeeper
  private let rules: PacketRules
  private let executor: HostExecutor
  private let commanded: CommandedServices
  private let names: EndpointResolver
  private let state = Mutex(State())
  private let watchdog: Watchdog
  /// Reads the services file. A large file or a slow disk delays nothing else.
  private let reader = DispatchQueue(label: "services")

  private struct State {
    var file: ServicesFile?
    /// The file's current errors.
    var fileProblems: [LocatedError] = []
    var fileWarnings: [LocatedError] = []
    var isStopped = false
    var timers: [RepeatedTask] = []
  }

  /// How often gateway processes are polled.
  static let pollInterval = TimeAmount.milliseconds(100)
  /// How often the host's network is looked at, and the devices of a gateway inside the daemon.
  static let hostInterval = TimeAmount.milliseconds(500)
  /// How often packet rules are compared with what was loaded: a firewall that is restarted may have
  /// flushed them.
  static let checkInterval = TimeAmount.seconds(5)

  init(
    configuration: DaemonConfiguration, identity: PeerIdentity, engine: PeerEngine,
    store: ChangesetStore, commanded: CommandedServices, registry: MetricsRegistry,
    loop: any EventLoop, watchdog: Watchdog,
    logger: Logger
  ) {
    self.watchdog = watchdog
    self.configuration = configuration
    self.engine = engine
    self.store = store
    self.commanded = commanded
    names = EndpointResolver(store: store, logger: logger)
    self.registry = registry
    self.loop = loop
    self.logger = logger
    host = HostKeeper(dataDirectory: configuration.dataDir, logger: logger)
    rules = PacketRules(planFile: configuration.gateway.planFiles.first, logger: logger)
    dns = DNSServer(on: loop, registry: registry, setting: "standalone.dns.listen", logger: logger)
    gateways = StandaloneGateways(
      configuration: configuration, identity: identity, store: store, logger: logger)
    let primaries = PrimaryFile(dataDirectory: configuration.dataDir)
    let planner = HostPlanner(
      cluster: identity.cluster,
      clients: configuration.standalone.dnsClients == "all" ? .all : .workloads,
      inherited: rules.inherited, primaries: primaries.records)
    connections = ConnectionBook(
      cluster: identity.cluster, logLinesPerSecond: configuration.flowLinesPerSecond)
    executor = HostExecutor(
      planner, gateways: gateways, host: host, rules: rules,
      connections: HostConnections(connections, dataDirectory: configuration.dataDir),
      primaries: primaries, logger: logger)
    passes = PassRunner(
      engine: engine, store: store, dns: dns, servers: configuration.standalone.dnsListen,
      watchdog: watchdog, logger: logger)
  }

  func start() async throws {
    // Before anything that takes time: after a boot, nothing else guards the ranges.
    await host.look()
    state.withLock { $0.file = configuration.standalone.services.map(ServicesFile.init) }
    // Before the first pass: the remembered services may be those of an old volume.
    guard await readFirstServices() else {
      // A pass without the services would withdraw them.
      return state.withLock { $0.isStopped = true }
    }
    followCommandsAndNames()
    dns.forwardOtherNames(besides: configuration.standalone.dnsListen)
    try await dns.start(configuration.standalone.dnsListen, zones: engine.identity.genesis.zones)
    engine.publish(networks: HostNetworks.networks())
    gateways.open { [passes] in passes.wake(for: $0) }
    executor.prober.start { [passes] in passes.wake() }
    try passes.start(executor)
    reader.async { self.followServices() }
    let interval = configuration.gateway.planFiles.isEmpty ? Self.hostInterval : Self.pollInterval
    let polls = loop.scheduleRepeatedTask(initialDelay: .zero, delay: interval) {
      [weak self] _ in self?.poll()
    }
    let check = loop.scheduleRepeatedTask(
      initialDelay: Self.checkInterval, delay: Self.checkInterval
    ) { [weak self] _ in
      self?.gateways.reopen()
      Task { await self?.check() }
    }
    let counting = loop.scheduleRepeatedTask(initialDelay: .zero, delay: Self.hostInterval) {
      [weak self] _ in Task { await self?.collectConnections() }
    }
    state.withLock { $0.timers = [polls, check, counting] }
    registry.collect { [weak self] in self?.setCommonMetrics(in: $0) }
  }

  func stop() async {
    state.withLock { state in
      state.isStopped = true
      for timer in state.timers { timer.cancel() }
    }
    commanded.observe(nil)
    names.observe(nil)
    await passes.stop()
    await executor.prober.stop()
    await executor.connections.stop()
    await dns.stop()
    gateways.stop()
    // Gateways of their own carry traffic on meanwhile.
    let isAlone = configuration.gateway.planFiles.isEmpty
    await host.stop(endsTunnels: isAlone)
    if isAlone { await rules.remove() }
  }

  var reachability: [String: Reachability]? { passes.status.reachability ?? [:] }
  var gatewayStatuses: [GatewayStatus] { gateways.statuses }
  var gatewayProblem: String? { gateways.problem }
  var lostGateways: [String] { gateways.lost }
  var inputProblems: [String] {
    state.withLock { ($0.fileProblems + $0.fileWarnings).map(\.description) }
  }
  var nameServers: [IPEndpoint] { configuration.standalone.dnsListen }
  var fileServices: LocalServices { executor.sources.file }
  var hostSlices: [HostSlice]? { executor.rules }
  var serviceBytes: [ServiceBytes] {
    gateways.statuses.flatMap { $0.exported(by: engine.identity.cluster) }
  }

  func findings(isThorough: Bool) async -> [Finding] {
    let host = HostExamination(
      slices: (hostSlices ?? []).filter { failedSlices[$0.slice] == nil },
      services: executor.services,
      nameServers: nameServers, showsNamesToAll: configuration.standalone.dnsClients == "all")
    var diagnosis = await host.examine(isThorough: isThorough)
    diagnosis.fileProblems = state.withLock { $0.fileProblems }.map(\.description)
    diagnosis.closedEndpoints += executor.sources.emptyNames(errors: names.errors)
    diagnosis.failedChecks = executor.prober.failedChecks
    diagnosis.countingProblem = await executor.connections.problem
    diagnosis.probeProblem = executor.prober.problem
    return diagnosis.findings
  }

  func access() async -> (counts: AccessCounts, callers: Callers) {
    let listing = try? await JSON(
      parsing: Array(CommandRunner.run("nft", AccessCounts.listing).utf8), limits: .page)
    let (counts, services) = (AccessCounts(listing: listing ?? .null), executor.services)
    let known = HostCallers(services, slices: executor.rules)
    var callers = services.callers
    for flow in counts.flows where callers[flow.source] == nil {
      callers[flow.source] = known.namespace(of: flow.source).map { [$0] }
    }
    return (counts, callers)
  }

  func collectConnections() async { await executor.connections.report(in: view, executor.services) }

  func refusals() -> [ServiceExportReconciler.Refusal] {
    executor.refusals
  }

  // MARK: Changes

  /// - Returns: `false` if the daemon begins to stop meanwhile.
  private func readFirstServices() async -> Bool {
    guard let file = state.withLock({ $0.file }) else { return true }
    let (ends, end) = AsyncStream<Bool>.makeStream()
    reader.async {
      let remembered = file.remembered(in: self.store)
      self.executor.update { $0.file = remembered }
      _ = self.readServices()
      end.yield(true)
    }
    return await withGracefulShutdownHandler {
      for await isRead in ends { return isRead }
      return false
    } onGracefulShutdown: {
      end.finish()
    }
  }

  /// Gives the executor the stored results of both at once, and later their changes.
  private func followCommandsAndNames() {
    names.observe { [executor, passes] answers in
      executor.update { $0.answers = answers }
      passes.wake()
    }
    commanded.observe { [executor, names, passes] services in
      executor.update { $0.commanded = services }
      names.want(executor.sources.names)
      passes.wake()
    }
  }

  /// Runs on `reader`, and holds no lock while it reads.
  ///
  /// - Returns: whether the file has new content.
  private func readServices() -> Bool {
    guard var file = state.withLock({ $0.file }) else { return false }
    let old = executor.sources.file
    let work = watchdog.begin("reading the services file")
    defer { watchdog.end(work) }
    let read = Result { () throws(LocatedError) in try file.readIfChanged(keeping: old) }
    let isStopped = state.withLock { [file] state in
      state.file = file
      return state.isStopped
    }
    guard !isStopped else { return false }
    switch read {
    case .success(let content?):
      keep(content)
      return true
    case .success(nil): break
    case .failure(let problem):
      state.withLock { $0.fileProblems = [problem] }
      logger.error(
        "cannot read the services file; keeping the last valid one",
        metadata: ["error": "\(problem)"])
    }
    return false
  }

  /// Runs on `reader` until the daemon stops.
  private func followServices() {
    while let file = state.withLock({ $0.isStopped ? nil : $0.file }) {
      file.waitForNextLook()
      guard readServices() else { continue }
      names.want(executor.sources.names)
      passes.wake()
    }
  }

  private func poll() {
    gateways.poll()
    names.refresh()
    Task { await host.look() }
  }

  func followAddresses() { gateways.followAddresses() }

  /// Looks for the changes that cause no event.
  private func check() async {
    engine.publish(networks: HostNetworks.networks())
    if executor.hasNetworkChanged { passes.wake() }
    await dns.followAddresses()
    await host.check()
    await executor.connections.check()
    guard rules.areLost() else { return }
    logger.warning("another program changed the packet rules; restoring them")
    passes.wake()
  }

  private func keep(_ content: ServicesFile.Content) {
    executor.update { $0.file = content.services }
    state.withLock {
      $0.fileProblems = content.problems
      $0.fileWarnings = Array(content.warnings.prefix(HostExecutor.logLimit))
    }
    for warning in content.warnings.prefix(HostExecutor.logLimit) {
      logger.warning("empty field in the services file", metadata: ["field": "\(warning)"])
    }
    for problem in content.problems.prefix(HostExecutor.logLimit) {
      logger.error(
        "invalid entry in the services file; keeping its last valid state",
        metadata: ["error": "\(problem)"])
    }
    do {
      try store.setValue(content.text, for: ServicesFile.storeName)
    } catch {
      logger.error("cannot save the services for a restart", metadata: ["error": "\(error)"])
    }
    do {
      try commanded.apply(.yield, file: content.services)
    } catch {
      logger.error(
        "cannot end the exports that the file takes over", metadata: ["error": "\(error)"])
    }
  }
}
