internal import Base
internal import Controller
internal import Logging
internal import POSIX
internal import PeerIO
internal import Replication
internal import Slices
internal import Synchronization

/// Carries out the controller's effects that differ between platforms. Each method returns inputs for the controller.
protocol PassExecutor: Sendable {
  /// The name of `configure` in the watchdog's message.
  var configuringActivity: String { get }

  /// Reads the platform's state at the start of a pass.
  func prepare() async -> [Controller.Input]
  func observe(_ observation: Observation) async -> [Controller.Input]
  func configure(_ plan: ClusterPlan) async -> [Controller.Input]
  func recall() async -> [Controller.Input]
  func setLeaderCandidate(_ isCandidate: Bool) async
}

/// Runs the `Controller` on a task of its own, and carries out its effects one after the other.
final class PassRunner: Sendable {
  /// The results of the passes so far, for the API.
  struct Status: Sendable {
    /// `nil` before the first pass that knew the state.
    var view: ClustersetView?
    var reachability: [String: Reachability]?
    var waiting: [GatewayReconciler.Waiting] = []
    var failures: [String: String] = [:]
    var spreads: [SpreadStatus] = []
    var addressUse: [AddressUse] = []
    var servesNames = false
    /// The number of passes that have begun.
    var passes: UInt64 = 0
  }

  private struct State {
    var status = Status()
    /// The registers that changed since the last snapshot.
    var registers = Changes<RegisterName>.nothing
    var news = PendingNews()
    var task: Task<Void, Never>?
  }

  /// Resolves the names of gateways.
  let names: GatewayResolver
  private let configuration: Controller.Configuration
  private let engine: PeerEngine
  private let store: ChangesetStore
  private let dns: DNSServer
  private let watchdog: Watchdog
  private let logger: Logger
  private let state = Mutex(State())
  private let allocations = Mutex(AllocationStore())
  private let wakeUps = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

  /// - Parameter servers: the addresses at which `dns` listens.
  init(
    engine: PeerEngine, store: ChangesetStore, dns: DNSServer, servers: [IPEndpoint],
    watchdog: Watchdog, logger: Logger
  ) {
    configuration = Controller.Configuration(
      cluster: engine.identity.cluster, zones: engine.identity.genesis.zones,
      servers: servers.map(\.address))
    names = GatewayResolver(cluster: engine.identity.cluster, logger: logger)
    self.engine = engine
    self.store = store
    self.dns = dns
    self.watchdog = watchdog
    self.logger = logger
  }

  var status: Status { state.withLock { $0.status } }

  func start(_ executor: some PassExecutor) throws(StorageError) {
    let controller = Controller(configuration, allocators: try AllocationStore.load(from: store))
    engine.observe { [weak self] change in
      if case .registers(let names) = change {
        self?.state.withLock { $0.registers.formUnion(.only(Set(names))) }
      }
      if case .presence = change { self?.wake(for: .liveness) } else { self?.wake() }
    }
    names.observe { [weak self] in self?.wake() }
    wake()
    let task = Task { await self.run(controller, executor) }
    state.withLock { $0.task = task }
  }

  /// Waits for the end of a running pass.
  func stop() async {
    wakeUps.continuation.finish()
    await state.withLock { $0.task }?.value
  }

  /// Informs the controller that something changed.
  func wake(for news: PendingNews.Kind = .change) {
    state.withLock { $0.news.add(news) }
    wakeUps.continuation.yield()
  }

  private func run(_ initial: Controller, _ executor: some PassExecutor) async {
    var controller = initial
    var timer: Task<Void, Never>?
    for await _ in wakeUps.stream {
      var inputs = [state.withLock { $0.news.takeInput() }]
      while !inputs.isEmpty {
        var effects: [Controller.Effect] = []
        let work = watchdog.begin("planning")
        controller.handle(inputs.removeFirst(), now: SystemClock.now, effects: &effects)
        watchdog.end(work)
        for effect in effects { inputs += await perform(effect, controller, executor) }
      }
      names.want(controller.gatewayHosts)
      let deadline = controller.nextDeadline
      timer?.cancel()
      timer = deadline < .distantFuture ? tick(at: deadline) : nil
    }
    timer?.cancel()
  }

  private func tick(at deadline: Instant) -> Task<Void, Never> {
    Task { [continuation = wakeUps.continuation] in
      try? await Task.sleep(for: max(.milliseconds(1), deadline - SystemClock.instant))
      if !Task.isCancelled { continuation.yield() }
    }
  }

  private func perform(
    _ effect: Controller.Effect, _ controller: Controller, _ executor: some PassExecutor
  ) async -> [Controller.Input] {
    var activity = "planning"
    if case .configure = effect { activity = executor.configuringActivity }
    let work = watchdog.begin(activity)
    defer { watchdog.end(work) }
    switch effect {
    case .read(let everything):
      state.withLock { $0.status.passes += 1 }
      return await executor.prepare() + [.resolved(names.resolved)]
        + snapshot(everything: everything)
    case .observe(let observation):
      state.withLock { $0.status.waiting = observation.waiting }
      return await executor.observe(observation)
    case .configure(let plan):
      keepView(of: controller)
      return await executor.configure(plan)
    case .recall: return await executor.recall()
    case .setLeaderCandidate(let isCandidate): await executor.setLeaderCandidate(isCandidate)
    case .persist(let allocators): save(allocators)
    case .serveNames(let table):
      dns.serve(table)
      state.withLock { $0.status.servesNames = true }
      if controller.hasState { keepView(of: controller) }
    case .publish(let registers): engine.publish(registers)
    case .reportFailure(let slice, let reason):
      state.withLock { $0.status.failures[slice] = reason }
      engine.report(slice: slice, complaint: reason)
    case .reportInForce(let version, let slices): engine.enforced(version, except: slices)
    }
    return []
  }

  private func keepView(of controller: Controller) {
    state.withLock {
      ($0.status.view, $0.status.reachability) = (controller.view, controller.reachability)
      ($0.status.spreads, $0.status.addressUse) = (controller.spreadStatuses, controller.addressUse)
    }
  }

  /// Returns nothing if the peer's loop has ended, because the daemon stops.
  private func snapshot(everything: Bool) async -> [Controller.Input] {
    let snapshot = try? await engine.read { [self] peer in
      let changed = state.withLock { $0.registers.drain() }
      return PeerSnapshot(peer, changed: everything ? .all : changed, now: SystemClock.instant)
    }
    return snapshot.map { [.snapshot($0)] } ?? []
  }

  private func save(_ allocators: [String: AddressAllocator]) {
    do throws(StorageError) {
      try store.setValue(allocations.withLock { $0.text(allocators) }, for: AllocationStore.name)
    } catch {
      logger.error(
        "cannot save address allocations; addresses may change at a restart",
        metadata: ["error": "\(error)"])
    }
  }
}
