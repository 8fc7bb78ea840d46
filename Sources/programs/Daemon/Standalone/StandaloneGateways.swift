internal import Base
internal import Controller
internal import Identity
internal import Logging
internal import Operator
internal import POSIX
internal import PeerIO
internal import Replication
internal import Slices
internal import Standalone
internal import Synchronization
internal import Tunnel
internal import TunnelIO

/// The gateways of a standalone cluster: one inside the daemon, or a process for each plan file. The
/// processes share the slices' devices, and are reached at ports that follow one another.
final class StandaloneGateways: Sendable {
  private let configuration: DaemonConfiguration
  private let identity: PeerIdentity
  private let store: ChangesetStore
  private let logger: Logger
  private let planner: GatewayPlanner
  private let state = Mutex(State())

  private struct State {
    var onChange: (@Sendable (PendingNews.Kind) -> Void)?
    var members: [Member] = []
    var problem: String?
    /// The address of the first gateway's socket; `nil` while no gateway runs.
    var listen: IPEndpoint?
    var addresses = PacedValue(GatewayAddresses())
    var leaves: [GatewayPlanner.Place: GatewayPlanner.Leaf] = [:]
    /// True if the last `countLagging` found a gateway.
    var wasLagging = false
    /// By link, the replicas whose tunnel answers.
    var reaching: [Link: Set<String>] = [:]
  }

  private struct Member {
    var replica: String
    var key: [UInt8]
    var runner: any GatewayRunner
  }

  private struct Link: Hashable {
    var slice: String
    var cluster: String
  }

  init(
    configuration: DaemonConfiguration, identity: PeerIdentity, store: ChangesetStore,
    logger: Logger
  ) {
    self.configuration = configuration
    self.identity = identity
    self.store = store
    self.logger = logger
    planner = GatewayPlanner(configuration, identity)
  }

  /// Opens ports, or gets ready to write plans. What fails is said, and the rest of the peer works.
  /// `onChange`: something happened that planning has to know.
  func open(onChange: @escaping @Sendable (PendingNews.Kind) -> Void) {
    state.withLock { $0.onChange = onChange }
    open()
  }

  /// Tries again after a failure: the address may have come late, or the port may be free by now.
  func reopen() {
    guard state.withLock({ $0.problem != nil }) else { return }
    open()
    guard state.withLock({ $0.problem == nil }) else { return }
    logger.notice("gateway started")
    wake()
  }

  private func open() {
    guard let listen = configuration.gateway.listen.map(keepingFamily) else { return }
    let files = configuration.gateway.planFiles
    do {
      guard files.count <= StoreMeta.gatewayLimit else {
        throw GatewayError.refused(
          "gateway.planFile names \(files.count) gateways; \(StoreMeta.gatewayLimit) are allowed")
      }
      var members: [Member] = []
      for index in 0..<max(1, files.count) {
        members.append(try make(index, listen, planFile: files.isEmpty ? nil : files[index]))
      }
      let addresses = PacedValue(GatewayAddresses(configuration, listen: listen))
      state.withLock {
        ($0.members, $0.problem, $0.listen, $0.addresses) = (members, nil, listen, addresses)
      }
    } catch {
      let known = state.withLock { exchange(&$0.problem, with: "\(error)") }
      guard known != "\(error)" else { return }
      logger.error("gateway not started", metadata: ["error": "\(error)"])
    }
  }

  private func make(_ index: Int, _ listen: IPEndpoint, planFile: String?) throws -> Member {
    let key = try PeerIdentity.gatewayKey(index, in: store)
    let replica = "\(index)"
    let gateway = GatewayConfiguration(
      cluster: identity.cluster, replica: replica, listen: Self.at(listen, index), staticKey: key,
      workers: configuration.gateway.workers,
      onEvent: { [weak self] in self?.take($0, of: replica) })
    let runner: any GatewayRunner =
      if let planFile { PlannedGateway(gateway, path: planFile) } else { try Gateway(gateway) }
    return Member(replica: replica, key: Gateway.publicKey(of: key) ?? [], runner: runner)
  }

  /// A gateway process refuses a plan with another socket. So if the option is not set, the processes of a release whose
  /// default was 0.0.0.0 keep that address.
  private func keepingFamily(_ listen: IPEndpoint) -> IPEndpoint {
    guard configuration.isDefault("gateway.listen"),
      let path = configuration.gateway.planFiles.first,
      let content = try? Files.read(path, limit: GatewayPlanFile.limit),
      let file = try? GatewayPlanFile(json: content.bytes),
      file.listen == IPEndpoint(IPAddress(v4: 0), port: listen.port)
    else { return listen }
    return file.listen
  }

  /// The n-th gateway has the n-th port.
  private static func at(_ endpoint: IPEndpoint, _ index: Int) -> IPEndpoint {
    endpoint.following(index)
  }

  /// Calls `onChange` if the gateways have other addresses now.
  func followAddresses() {
    guard let listen = state.withLock({ $0.listen }) else { return }
    let present = GatewayAddresses(configuration, listen: listen)
    if state.withLock({ $0.addresses.follow(present, now: SystemClock.instant) }) { wake() }
  }

  private func wake(for news: PendingNews.Kind = .change) {
    state.withLock { $0.onChange }?(news)
  }

  private var members: [Member] { state.withLock { $0.members } }

  func stop() {
    let members = state.withLock { state in
      defer { (state.members, state.problem, state.listen) = ([], nil, nil) }
      return state.members
    }
    for member in members { member.runner.stop() }
  }

  // MARK: Status

  /// What the signed state is to say of them.
  var published: [LocalGateway] {
    let (members, own) = state.withLock { ($0.members, $0.addresses.value) }
    return members.enumerated().map { index, member in
      LocalGateway(
        replica: member.replica, endpoints: own.endpoints.map { Self.at($0, index) },
        streams: own.streams.map { Self.at($0, index) }, names: own.names.following(index),
        key: member.key)
    }
  }

  var statuses: [GatewayStatus] { members.compactMap(\.runner.latestStatus) }

  /// Why no tunnel works.
  var problem: String? {
    let (members, problem) = state.withLock { ($0.members, $0.problem) }
    let problems = members.compactMap(\.runner.problem)
    return problem
      ?? (members.isEmpty || problems.count < members.count
        ? nil : problems.joined(separator: "; "))
  }

  /// Why some of them carry nothing, while others do.
  var lost: [String] {
    let members = members
    let problems = members.compactMap(\.runner.problem)
    return problems.count < members.count ? problems : []
  }

  /// Clusters that the tunnel of any of them reaches, by slice.
  var reachable: [String: Set<String>] {
    state.withLock {
      $0.reaching.keys.reduce(into: [:]) { $0[$1.slice, default: []].insert($1.cluster) }
    }
  }

  /// Returns the number of gateway processes that still run an earlier plan. `poll` calls `onChange` when none is left.
  func countLagging() -> Int {
    let count = members.count(where: \.runner.isLagging)
    state.withLock { $0.wasLagging = count > 0 }
    return count
  }

  /// Reads the status of the gateway processes.
  func poll() {
    let members = members
    for member in members { member.runner.look() }
    guard !members.contains(where: \.runner.isLagging) else { return }
    if state.withLock({ exchange(&$0.wasLagging, with: false) }) { wake() }
  }

  private func take(_ event: GatewayEvent, of replica: String) {
    switch event {
    case .cipher(let library, nil):
      logger.info("tunnel encryption uses \(library)")
    case .cipher(let library, let reason?):
      logger.info(
        "tunnel encryption uses \(library), not libipsec-mb", metadata: ["reason": "\(reason)"])
    case .smallBuffer(let bytes):
      logger.warning("\(GatewayEvent.advice(smallBuffer: bytes))")
    case .reachability(let slice, let cluster, let isReachable):
      let link = Link(slice: slice, cluster: cluster)
      let change = state.withLock { state -> Bool? in
        let before = state.reaching[link] != nil
        if isReachable {
          state.reaching[link, default: []].insert(replica)
        } else {
          state.reaching[link]?.remove(replica)
          if state.reaching[link]?.isEmpty == true { state.reaching[link] = nil }
        }
        let now = state.reaching[link] != nil
        return now == before ? nil : now
      }
      guard let change else { return }
      logger.notice(
        change ? "tunnel up" : "tunnel down",
        metadata: ["slice": "\(slice)", "cluster": "\(cluster)"])
      // A failover waits for no pace.
      wake(for: change ? .liveness : .change)
    case .established(let slice, let cluster, _):
      logger.info(
        "tunnel established", metadata: ["slice": "\(slice)", "cluster": "\(cluster)"])
    case .roamed(let slice, let cluster, _, let endpoint):
      logger.notice(
        "remote gateway changed address",
        metadata: ["slice": "\(slice)", "cluster": "\(cluster)", "address": "\(endpoint)"])
    case .streaming(let slice, let cluster, _, let isStreaming):
      logger.notice(
        isStreaming
          ? "no answer over UDP; tunnel switched to TCP"
          : "tunnel switched back to UDP",
        metadata: ["slice": "\(slice)", "cluster": "\(cluster)"])
    case .handshakeFailed(let slice, let cluster, _, let reason):
      logger.warning(
        "tunnel handshake failed",
        metadata: ["slice": "\(slice)", "cluster": "\(cluster)", "reason": "\(reason)"])
    case .unreachable(_, let reason):
      logger.warning("gateway unreachable", metadata: ["reason": "\(reason)"])
    case .mended(let slice):
      logger.warning(
        "another program changed the device of a slice; restoring it",
        metadata: ["slice": "\(slice)"])
    case .sliceFailed(let slice, let reason):
      logger.error("slice not served", metadata: ["slice": "\(slice)", "reason": "\(reason)"])
    }
  }

  // MARK: What they are to do

  /// Gives the gateways their plans.
  func apply(
    _ gateway: Slices.GatewayState, _ view: ClustersetView, _ needs: HostNeeds, doubt: Doubt
  ) -> HostPlanner.GatewayOutcome {
    var outcome = HostPlanner.GatewayOutcome()
    let members = members
    guard !members.isEmpty else {
      let problem = state.withLock { $0.problem }
      outcome.refusals = [gateway.devices.reduce(into: [:]) { $0[$1.slice] = problem }]
      return outcome
    }
    let certificates = renewCertificates(gateway, view, replicas: members.map(\.replica))
    outcome.lacksCertificate = !certificates.missing.isEmpty
    outcome.nextRenewal = certificates.nextMilliseconds.map(WallTime.init)
    outcome.refusals = members.map { member in
      member.runner.apply(plan(gateway, view, needs, of: member.replica)) {
        doubt.mayLack(slice: $0, member: $1, in: view)
      }
    }
    return outcome
  }

  private func plan(
    _ gateway: Slices.GatewayState, _ view: ClustersetView, _ needs: HostNeeds, of replica: String
  ) -> GatewayPlan {
    let leaves = state.withLock { $0.leaves.mapValues(\.identity) }
    var plan = planner.plan(
      gateway, replica: replica, leaves: leaves, isShared: members.count > 1, address: \.address)
    for (index, slice) in plan.slices.enumerated() {
      plan.slices[index].forwarded = needs.forwarded[slice.slice] ?? []
    }
    plan.services = GatewayPlanner.services(view, gateway)
    plan.streamListen = configuration.gateway.streamListen.map { Self.at($0, Int(replica) ?? 0) }
    return plan
  }

  // MARK: Certificates

  private func renewCertificates(
    _ gateway: Slices.GatewayState, _ view: ClustersetView, replicas: [String]
  ) -> GatewayPlanner.Certificates {
    let now = SystemClock.now
    var problem: ClusterCAError?
    let certificates = planner.certificates(
      gateway, view, replicas: replicas, present: state.withLock { $0.leaves },
      now: now.wallMilliseconds
    ) { identity, lifetime in
      do throws(ClusterCAError) {
        let issued = try self.identity.authority.issue(identity, for: lifetime, now: now)
        return TunnelIdentity(certificate: issued.certificate, privateKey: issued.privateKey)
      } catch {
        problem = error
        return nil
      }
    }
    state.withLock { $0.leaves = certificates.leaves }
    for place in certificates.issued {
      logger.info("new gateway certificate", metadata: ["slice": "\(place.slice)"])
    }
    if let problem, let place = certificates.missing.first {
      logger.error(
        "cannot issue a gateway certificate",
        metadata: ["slice": "\(place.slice)", "error": "\(problem)"])
    }
    return certificates
  }
}

extension Doubt {
  /// Returns true if the state may lack a slice, or a member's gateways in it.
  fileprivate func mayLack(slice: String, member: String?, in view: ClustersetView) -> Bool {
    guard let member else { return clusterSet != nil && covers(slice) }
    return covers(member, in: slice) && !revoked.contains(member)
      && (clusterSet != nil || view.slices[slice]?.member(member) != nil)
  }
}
