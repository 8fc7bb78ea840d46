internal import Base
internal import Controller
internal import Diagnosis
internal import DiagnosisIO
internal import Dispatch
internal import Feeds
internal import Glibc
internal import Host
internal import Kubernetes
internal import Logging
internal import NIOCore
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import ServiceLifecycle
internal import Slices
internal import Standalone
internal import Synchronization
internal import TunnelIO

/// `platform: standalone`: makes this machine's network namespace what the converged state says.
///
/// Level-triggered: every change (registers, members, the services file, tunnels) asks for one
/// more pass; passes run one after the other and act on the newest state. They need no
/// other peer. A pass plans and sets the tunnels. The plan is settled beside it, since the kernel
/// takes its time for packet rules: then names are answered and exports published.
final class StandalonePlatform: Platform {
  private let configuration: DaemonConfiguration
  private let engine: PeerEngine
  private let store: ChangesetStore
  private let registry: MetricsRegistry
  private let logger: Logger
  private let loop: any EventLoop
  private let gateways: StandaloneGateways
  private let host: HostKeeper
  private let rules: PacketRules
  let dns: DNSServer
  private let state: Mutex<State>
  private let watchdog: Watchdog
  /// Reads the services file. A large file or a slow disk delays nothing else.
  private let reader = DispatchQueue(label: "services")

  private struct State {
    var pass: StandalonePass
    var file: ServicesFile?
    /// The file's current errors.
    var fileProblems: [LocatedError] = []
    var fileWarnings: [LocatedError] = []
    var isReading = false
    var failing = FailedSlices()
    /// By slice, why no gateway serves it.
    var gatewayRefusals: [String: String] = [:]
    var allocations = ""
    /// As the last pass saw them.
    var surroundings: Surroundings?
    var latest: StandalonePass.Outcome?
    var isDirty = false
    var isRunning = false
    /// The newest outcome that is not settled.
    var unsettled: StandalonePass.Outcome?
    var isSettling = false
    /// The last settled outcome, until the gateways run its plan.
    var unacknowledged: (version: UInt64, unready: Set<String>)?
    var isStopped = false
    /// When the last pass ended.
    var looked = Instant.zero
    var timers: [RepeatedTask] = []
  }

  /// What a pass depends on in the host's network.
  private struct Surroundings: Equatable {
    var addresses = HostNetworks.own()
    var attached = HostNetworks.attached()
    var routers = HostNetworks.routers()
  }

  /// How often the services file is looked at.
  static let pollInterval = TimeAmount.milliseconds(100)
  /// Lines that one pass logs of services that are not exported.
  private static let loggedRefusals = 16
  /// How often it is looked again whether a suspect member is heard.
  static let doubtInterval: Duration = .milliseconds(500)
  /// How often packet rules are compared with what was loaded: a firewall that is restarted may have
  /// flushed them.
  static let checkInterval = TimeAmount.seconds(5)

  init(
    configuration: DaemonConfiguration, identity: PeerIdentity, engine: PeerEngine,
    store: ChangesetStore, registry: MetricsRegistry, loop: any EventLoop, watchdog: Watchdog,
    logger: Logger
  ) {
    self.watchdog = watchdog
    self.configuration = configuration
    self.engine = engine
    self.store = store
    self.registry = registry
    self.loop = loop
    self.logger = logger
    host = HostKeeper(dataDirectory: configuration.dataDir, logger: logger)
    rules = PacketRules(planFile: configuration.gateway.planFiles.first, logger: logger)
    dns = DNSServer(on: loop, registry: registry, setting: "standalone.dns.listen", logger: logger)
    state = Mutex(
      State(
        pass: StandalonePass(
          controller: Controller(
            .init(
              cluster: identity.cluster, zones: identity.genesis.zones,
              servers: configuration.standalone.dnsListen.map(\.address))))))
    gateways = StandaloneGateways(
      configuration: configuration, identity: identity, store: store, loop: loop, logger: logger)
  }

  func start() async throws {
    // Before anything that takes time: after a boot, nothing else guards the ranges.
    await host.look()
    let allocators = try AllocationStore.load(from: store)
    state.withLock {
      $0.pass.controller.allocators = allocators
      if configuration.standalone.dnsClients == "all" { $0.pass.clients = .all }
      $0.pass.controller.inherited = rules.inherited
      $0.file = configuration.standalone.services.map(ServicesFile.init)
    }
    // Before the first pass: the remembered services may be those of an old volume.
    guard await readFirstServices() else {
      // A pass without the services would withdraw them.
      return state.withLock { $0.isStopped = true }
    }
    try await dns.start(configuration.standalone.dnsListen, zones: engine.identity.genesis.zones)
    engine.publish(networks: HostNetworks.networks())
    gateways.open { [weak self] in self?.wake() }
    engine.observe { [weak self] change in
      guard let self else { return }
      if case .registers(let names) = change {
        self.state.withLock { $0.pass.changed?.append(contentsOf: names.map(\.path)) }
      }
      self.wake()
    }
    let poll = loop.scheduleRepeatedTask(initialDelay: .zero, delay: Self.pollInterval) {
      [weak self] _ in self?.lookAtServices()
    }
    let check = loop.scheduleRepeatedTask(
      initialDelay: Self.checkInterval, delay: Self.checkInterval
    ) { [weak self] _ in
      self?.gateways.reopen()
      Task { await self?.check() }
    }
    state.withLock { $0.timers = [poll, check] }
    collectMetrics()
    wake()
  }

  func stop() async {
    state.withLock { state in
      state.isStopped = true
      for timer in state.timers { timer.cancel() }
    }
    await dns.stop()
    gateways.stop()
    // Gateways of their own carry traffic on meanwhile.
    let isAlone = configuration.gateway.planFiles.isEmpty
    await host.stop(endsTunnels: isAlone)
    if isAlone { await rules.remove() }
  }

  var view: ClustersetView? { state.withLock { $0.latest?.view } }
  var waiting: [GatewayReconciler.Waiting] {
    state.withLock { $0.latest?.decision.waiting ?? [] }
  }
  var reachability: [String: Reachability]? { state.withLock { $0.latest?.reachability ?? [:] } }
  var gatewayStatuses: [GatewayStatus] { gateways.statuses }
  var gatewayProblem: String? { gateways.problem }
  var lostGateways: [String] { gateways.lost }
  var inputProblems: [String] {
    state.withLock { ($0.fileProblems + $0.fileWarnings).map(\.description) }
  }
  var nameServers: [IPEndpoint] { configuration.standalone.dnsListen }
  var failedSlices: [String: String] { state.withLock { $0.failing.reported } }
  var hostSlices: [NodeSlice]? { state.withLock { $0.latest?.rules ?? [] } }
  var serviceBytes: [ServiceBytes] {
    gateways.statuses.flatMap { $0.exported(by: engine.identity.cluster) }
  }

  func findings(isThorough: Bool) async -> [Finding] {
    let host = HostExamination(
      slices: (hostSlices ?? []).filter { failedSlices[$0.slice] == nil },
      services: state.withLock { $0.pass.services },
      nameServers: nameServers, showsNamesToAll: configuration.standalone.dnsClients == "all")
    let problems = state.withLock { $0.fileProblems }
    return await host.findings(isThorough: isThorough)
      + problems.map { Finding(.servicesFileInvalid, "file/services", $0.description) }
  }

  func access() async -> (counts: AccessCounts, callers: Callers) {
    let listing = try? await JSON(
      parsing: Array(CommandRunner.run("nft", AccessCounts.listing).utf8), limits: .page)
    return (AccessCounts(listing: listing ?? .null), state.withLock { $0.pass.services }.callers)
  }

  func refusals() -> [ServiceExportReconciler.Refusal] {
    state.withLock { $0.latest?.decision.refusals ?? [] }.sorted { $0.service < $1.service }
  }

  // MARK: What asks for a pass

  /// - Returns: `false` if the daemon begins to stop meanwhile.
  private func readFirstServices() async -> Bool {
    guard let file = state.withLock({ $0.file }) else { return true }
    let (ends, end) = AsyncStream<Bool>.makeStream()
    reader.async {
      let remembered = file.remembered(in: self.store)
      self.state.withLock { $0.pass.services = remembered }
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

  /// Runs on `reader`, and holds no lock while it reads.
  ///
  /// - Returns: whether the file has new content.
  private func readServices() -> Bool {
    guard var file = state.withLock({ $0.file }) else { return false }
    let old = state.withLock { $0.pass.services }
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

  private func lookAtServices() {
    if state.withLock({ $0.file != nil && !exchange(&$0.isReading, with: true) }) {
      reader.async {
        if self.readServices() { self.wake() }
        self.state.withLock { $0.isReading = false }
      }
    }
    let isUnsure = state.withLock { state in
      state.latest?.isUnsure == true && SystemClock.now.instant - state.looked >= Self.doubtInterval
    }
    let isDue =
      state.withLock { $0.pass.controller.nextMilliseconds ?? .max }
      <= SystemClock.now.wallMilliseconds
    if isUnsure || isDue { wake() }
    gateways.look()
    Task { await host.look() }
    reportInForce()
  }

  /// Follows what no event tells of.
  private func check() async {
    engine.publish(networks: HostNetworks.networks())
    let surroundings = Surroundings()
    if state.withLock({ $0.surroundings != surroundings }) { wake() }
    await dns.followAddresses()
    await host.check()
    guard await rules.areLost() else { return }
    logger.warning("another program changed the packet rules; restoring them")
    wake()
  }

  private func reportInForce() {
    // In this order: a later outcome may have a later plan.
    guard let settled = state.withLock({ $0.unacknowledged }), !gateways.isLagging else { return }
    state.withLock {
      if $0.unacknowledged.map({ $0 == settled }) == true { $0.unacknowledged = nil }
    }
    engine.enforced(settled.version, except: settled.unready)
  }

  private func keep(_ content: ServicesFile.Content) {
    state.withLock {
      $0.pass.services = content.services
      $0.fileProblems = content.problems
      $0.fileWarnings = Array(content.warnings.prefix(Self.loggedRefusals))
    }
    for warning in content.warnings.prefix(Self.loggedRefusals) {
      logger.warning("empty field in the services file", metadata: ["field": "\(warning)"])
    }
    for problem in content.problems.prefix(Self.loggedRefusals) {
      logger.error(
        "invalid entry in the services file; keeping its last valid state",
        metadata: ["error": "\(problem)"])
    }
    do throws(StorageError) {
      try store.setValue(content.text, for: ServicesFile.storeName)
    } catch {
      logger.error("cannot save the services for a restart", metadata: ["error": "\(error)"])
    }
  }

  func wake() {
    let starts = state.withLock { state -> Bool in
      state.isDirty = true
      guard !state.isRunning, !state.isStopped else { return false }
      state.isRunning = true
      return true
    }
    if starts { Task { await self.runPasses() } }
  }

  private func runPasses() async {
    while state.withLock({ state in
      if !state.isDirty || state.isStopped {
        state.isRunning = false
        return false
      }
      state.isDirty = false
      return true
    }) {
      let time = await ContinuousClock().measure { await pass() }
      // Planning shares the peer's loop. Without a rest, a busy host misses probes, and each missed probe asks for a pass.
      if time > .milliseconds(50) { try? await Task.sleep(for: min(time * 2, .seconds(1))) }
    }
  }

  // MARK: One pass

  private func pass() async {
    let work = watchdog.begin("planning")
    defer { watchdog.end(work) }
    let (published, reachable) = (gateways.published, gateways.reachable)
    let around = Surroundings()
    let networks = LocalNetworks(addresses: around.addresses, attached: around.attached)
    state.withLock { ($0.pass.controller.networks, $0.surroundings) = (networks, around) }
    let read = try? await engine.read { peer in
      self.state.withLock {
        $0.pass.run(peer, gateways: published, tunnels: reachable, now: SystemClock.now)
      }
    }
    guard var outcome = read.flatMap({ $0 }) else { return }
    keepAllocations()
    var gateway = outcome.decision.gateway
    var refusals = gateway.leaveReachable(around.routers)
    let withheld = Set(refusals.keys)
    // The names of this outcome were made with another set.
    guard state.withLock({ exchange(&$0.pass.withheld, with: withheld) }) == withheld else {
      return wake()
    }
    outcome.needs = HostNeeds(
      outcome.rules, own: around.addresses, unserved: withheld, isConfirmed: outcome.isConfirmed)
    outcome.rules.removeAll { refusals[$0.slice] != nil }
    refusals.merge(
      gateways.apply(gateway, outcome.view, outcome.needs, isConfirmed: outcome.isConfirmed)
    ) { $1 }
    // The far side's handshake waits for these. With its tunnel it reports the slice in force, so they must not
    // overtake the exports.
    if outcome.decision.exportWrites.isEmpty { publish(outcome.decision.gatewayWrites) }
    let known = state.withLock { $0.latest?.decision.refusals ?? [] }
    if outcome.decision.refusals != known { log(outcome.decision.refusals, besides: Set(known)) }
    let starts = state.withLock { state -> Bool in
      state.gatewayRefusals = refusals
      (state.latest, state.looked) = (outcome, SystemClock.now.instant)
      state.unsettled = outcome
      guard !state.isSettling else { return false }
      state.isSettling = true
      return true
    }
    if starts { Task { await self.settle() } }
  }

  private func log(
    _ refusals: [ServiceExportReconciler.Refusal],
    besides known: Set<ServiceExportReconciler.Refusal>
  ) {
    let new = refusals.filter { !known.contains($0) }
    for refusal in new.prefix(Self.loggedRefusals) {
      logger.warning(
        "service not exported",
        metadata: ["service": "\(refusal.service)", "reason": "\(refusal.reason)"])
    }
    if new.count > Self.loggedRefusals {
      logger.warning("more services are not exported; run `starling get services`")
    }
  }

  private func publish(_ writes: [RegisterWrite]) {
    if !writes.isEmpty { engine.publish(writes.map(LocalRegister.init)) }
  }

  /// Settles outcomes until the newest is done.
  private func settle() async {
    while let outcome = nextUnsettled() {
      let work = watchdog.begin("changing the host's routes and packet rules")
      defer { watchdog.end(work) }
      let failure = await host.keep(outcome.needs)
      let isLoaded = await rules.load(outcome.rules)
      if !isLoaded || failure != nil { wakeAgain() }
      reportFailures(host: outcome.rules.reduce(into: [:]) { $0[$1.slice] = failure })
      dns.serve(outcome.decision.names)
      // Others learn of endpoints when this side is ready for them.
      if !outcome.decision.exportWrites.isEmpty {
        publish(outcome.decision.exportWrites + outcome.decision.gatewayWrites)
      }
      state.withLock {
        $0.unacknowledged = (
          outcome.version, outcome.decision.unready.union($0.failing.reported.keys)
        )
      }
      reportInForce()
      if state.withLock({ $0.unsettled == nil }) { await rules.remember() }
    }
  }

  private func nextUnsettled() -> StandalonePass.Outcome? {
    state.withLock { state in
      defer { state.unsettled = nil }
      state.isSettling = state.unsettled != nil && !state.isStopped
      return state.isSettling ? state.unsettled : nil
    }
  }

  private func keepAllocations() {
    let text = state.withLock { state -> String? in
      let text = AllocationStore.text(state.pass.controller.allocators)
      guard text != state.allocations else { return nil }
      state.allocations = text
      return text
    }
    guard let text else { return }
    do throws(StorageError) {
      try store.setValue(Array(text.utf8), for: AllocationStore.name)
    } catch {
      logger.error(
        "cannot save address allocations; addresses may change at a restart",
        metadata: ["error": "\(error)"])
    }
  }

  /// What failed for a reason of this machine may work in a moment.
  private func wakeAgain() {
    loop.scheduleTask(in: .seconds(1)) { [weak self] in self?.wake() }
  }

  private func reportFailures(host: [String: String]) {
    let rules = rules.failures.merging(host) { rules, _ in rules }
    state.withLock { state in
      let failing = state.gatewayRefusals.merging(rules) { "\($0); \($1)" }
      state.failing.report(failing, to: engine)
    }
  }

  // MARK: Metrics

  private func collectMetrics() {
    registry.collect { [weak self] registry in
      guard let self else { return }
      for (outcome, count) in self.dns.counters.byOutcome.sorted(by: { $0.key < $1.key }) {
        registry.counter(
          "starling_dns_answers_total", help: "DNS messages by outcome.",
          labels: ["outcome": outcome]
        ).raise(to: count)
      }
      TunnelMetrics.set(all: self.gateways.statuses, in: registry)
    }
  }
}
