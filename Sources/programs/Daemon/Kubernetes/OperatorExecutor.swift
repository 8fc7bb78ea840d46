internal import Base
internal import Connections
internal import Controller
internal import Diagnosis
internal import Identity
internal import Kubernetes
internal import KubernetesIO
internal import Logging
internal import Nodes
internal import Operator
internal import POSIX
internal import Peer
internal import PeerIO
internal import Slices
internal import Synchronization
internal import Tunnel
internal import Wire

/// Runs the `Operator` for the passes, and carries out its effects.
actor OperatorExecutor: PassExecutor {
  nonisolated let configuringActivity = "planning"
  /// The addresses of load balancers that have names.
  nonisolated let hosts = HostAddresses()
  /// The results of the last plan, for readers that cannot wait for a running one.
  private nonisolated let latest = Mutex((gateways: GatewayHealth(), networks: ObjectStore?.none))
  private var core: Operator
  private let connection: ClusterConnection
  private let passes: PassRunner
  private let engine: PeerEngine
  private let store: ChangesetStore
  private let vault: IdentityVault?
  private let signer: SliceSigner
  private let logger: Logger
  /// Whether this peer was able to write in the last pass.
  private var wasWriter = false
  /// This peer's CA, and those of the cluster's other peers that were needed.
  private var authorities: [ClusterCA]

  init(
    _ core: Operator, _ connection: ClusterConnection, passes: PassRunner, engine: PeerEngine,
    store: ChangesetStore, vault: IdentityVault?, signer: SliceSigner, logger: Logger
  ) {
    self.core = core
    self.connection = connection
    self.passes = passes
    self.engine = engine
    self.store = store
    self.vault = vault
    self.signer = signer
    self.logger = logger
    authorities = [engine.identity.authority]
  }

  nonisolated var gatewayHealth: GatewayHealth { latest.withLock { $0.gateways } }
  /// The number of nodes in each state of their agents.
  nonisolated var nodeCounts: [NodeStatus.Reason?: Int] {
    NodeStatus.counts(latest.withLock { $0.networks }?.objects ?? [])
  }
  var refusals: [ServiceExportReconciler.Refusal] { core.refusals }
  var warnings: [EventRecorder.Statement] { core.warnings + signer.warnings }
  var callers: Callers { core.callers }
  var routes: [ServiceName: ServiceRoutes] { core.routes }

  func callers(in report: NodeReport, on node: String?) -> [ConnectionCounts.Kind: ConnectionLedger
    .Caller]
  {
    core.callers(in: report, on: node)
  }

  func prepare() async -> [Controller.Input] {
    var answers: [Controller.Input] = []
    let own: [Operator.Input] = [.resolved(hosts.addresses), .sliceOutcomes(signer.outcomes)]
    for input in await connection.operatorInputs() + own {
      wakeSigner(for: input)
      answers += await handle(input)
    }
    return answers
  }

  func observe(_ observation: Observation) async -> [Controller.Input] {
    await handle(.observe(observation))
  }

  func configure(_ plan: ClusterPlan) async -> [Controller.Input] {
    let answers = await handle(.configure(plan))
    let current = (core.gatewayHealth, core.objects?[.nodeNetworks])
    latest.withLock { $0 = current }
    return answers
  }

  func recall() async -> [Controller.Input] { await handle(.recall) }

  func setLeaderCandidate(_ isCandidate: Bool) async {
    if isCandidate { return await connection.lease.start() }
    await connection.lease.resign()
    let isRemoved = (try? await engine.read { $0.isRemoved }) == true
    logger.notice(
      isRemoved
        ? "this peer was removed; read-only until it is admitted again"
        : "not synced yet; read-only until state is received from another peer")
  }

  private func wakeSigner(for input: Operator.Input) {
    switch input {
    case .objects(_, let changed) where changed.contains(where: { $0.type == .slices }):
      signer.wake()
    case .leadership(let current) where current.mayWrite != wasWriter:
      wasWriter = current.mayWrite
      signer.wake()
    default: break
    }
  }

  /// - Returns: the operator's inputs for the controller.
  private func handle(_ input: Operator.Input) async -> [Controller.Input] {
    var effects: [Operator.Effect] = []
    core.handle(input, now: SystemClock.now, effects: &effects)
    var answers: [Controller.Input] = []
    for effect in effects {
      switch effect {
      case .inform(let answer): answers.append(answer)
      case .write(let actions): await connection.writer.replace(actions)
      case .stepDown:
        engine.relinquish()
        await connection.writer.clear()
      case .recordEvents(let requests):
        Task { [transport = connection.transport] in
          for request in requests { _ = try? await transport.send(request) }
        }
      case .watch(let configurations): await connection.watch.start(configurations)
      case .unwatch(let types): await connection.watch.remove(types)
      case .resolve(let names): hosts.want(names)
      case .publishNetworks(let networks): engine.publish(networks: networks)
      case .createGatewayKey(let replica):
        let key = try? PeerIdentity.gatewayKey(replica, in: store)
        Task { await answer(.gatewayKeyCreated(replica: replica, key)) }
      case .issueCertificate(let request):
        Task { await answer(.certificateIssued(request.place, await issue(request))) }
      case .submit(let uid, let bytes):
        Task { await answer(.submitted(uid: uid, await submit(bytes))) }
      }
    }
    return answers
  }

  /// Passes the result of work that ran beside the passes. The operator can only answer it with `.changed`.
  private func answer(_ input: Operator.Input) async {
    if await !handle(input).isEmpty { passes.wake() }
  }

  private func issue(_ request: CertificateRequest) async -> TunnelIdentity? {
    // Only one of a cluster's peers has the published CA. The others find it in the Secret of all identities.
    if !authorities.contains(where: { $0.certificate == request.authority }) {
      let saved = await vault?.authorities(of: engine.identity.cluster) ?? []
      authorities += saved.filter { $0.certificate == request.authority }.prefix(1)
    }
    let issuer = authorities.first { $0.certificate == request.authority }
    let leaf = try? issuer?.issue(request.identity, for: request.lifetime, now: SystemClock.now)
    return leaf.map { TunnelIdentity(certificate: $0.certificate, privateKey: $0.privateKey) }
  }

  private func submit(_ bytes: [UInt8]) async -> ChangesetIntake.Verdict {
    let (changeset, verdict) = ChangesetIntake.Verdict.read(bytes)
    guard let changeset else { return verdict }
    let results = try? await engine.submit(ChangesetCodec.encode(changeset), from: nil)
    return results?.first.map { ChangesetIntake.Verdict($0.outcome, of: changeset) }
      ?? ChangesetIntake.Verdict(
        .pending, reason: ChangesetReason.unavailable.rawValue,
        message: "the peer cannot take changes now")
  }
}
