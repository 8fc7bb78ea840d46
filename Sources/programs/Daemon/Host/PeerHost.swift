internal import API
internal import Base
internal import DiagnosisIO
internal import Foundation
public import Host
public import Identity
public import Logging
internal import Membership
public import NIOCore
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
public import ServiceLifecycle
internal import Slices
internal import Sockets
internal import Synchronization
internal import Wire

/// A cluster's peer with everything around it: store, transports, reconcilers. A `Service` of the
/// daemon, and the `PeerService` behind its API.
public final class PeerHost: Service, Sendable {
  let configuration: DaemonConfiguration
  let store: ChangesetStore
  let commanded: CommandedServices
  let key: SigningKey
  let logger: Logger
  let registry: MetricsRegistry
  let group: any EventLoopGroup
  let started = SystemClock.now
  /// Bytes held for senders that no admitted peer vouches for, of every protocol.
  let strangers = StrangerBudget.shared
  private let joined = Mutex<Joined?>(nil)
  private let phase: Mutex<(APIStatus.Phase, String)>
  /// The tokens to try, in order, if the present one is refused.
  let fallbackTokens = Mutex<[JoinToken]>([])
  let lock = AsyncLock()
  let watchdog = Watchdog()
  /// Yields after each answer that needed much memory.
  public let largeAnswers = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
  let joinEvents = AsyncStream<(PeerEngine, JoinEvent)>.makeStream()

  struct Joined: Sendable {
    var identity: PeerIdentity
    var engine: PeerEngine
    var transports: PeerEngine.Transports
    var platform: (any Platform)?
    var fleet: Fleet?
    var metrics: FleetMetrics?
    var traces: TraceExporter?
    var stateVault: StateVault?
  }

  /// Opens the data directory; fails with one clear line where it cannot be used.
  public init(
    configuration: DaemonConfiguration, group: any EventLoopGroup, registry: MetricsRegistry,
    logger: Logger
  ) throws {
    self.configuration = configuration
    self.group = group
    self.registry = registry
    self.logger = logger
    try FileManager.default.createDirectory(
      atPath: configuration.dataDir, withIntermediateDirectories: true,
      attributes: [.posixPermissions: 0o700])
    store = try PeerStore.open(configuration, logger: logger)
    commanded = try CommandedServices(store: store, logger: logger)
    key = try PeerIdentity.key(in: configuration.dataDir)
    phase = Mutex((.starting, "The peer is starting."))
  }

  var engine: PeerEngine? { joined.withLock { $0?.engine } }
  var current: Joined? { joined.withLock { $0 } }
  var currentPhase: (APIStatus.Phase, String) { phase.withLock { $0 } }

  func setPhase(_ phase: APIStatus.Phase, _ detail: String) {
    self.phase.withLock { $0 = (phase, detail) }
  }

  public func run() async throws {
    let watching = Task { await watch() }
    defer { watching.cancel() }
    let following = Task { await followJoining() }
    defer { following.cancel() }
    try await begin()
    let addresses = Task { await followAddresses() }
    defer { addresses.cancel() }
    try await gracefulShutdownOrNever()
    following.cancel()
    addresses.cancel()
    await end()
  }

  public var hang: String? { watchdog.problem }

  private func watch() async {
    var known: String?
    while (try? await Task.sleep(for: Watchdog.interval)) != nil {
      watchdog.tick(probing: group)
      let problem = watchdog.problem
      if let problem, known == nil {
        logger.error("the daemon does not work; restart it", metadata: ["reason": "\(problem)"])
      }
      known = problem
    }
  }

  static func problem(starting error: any Error) -> APIProblem {
    .conflict(
      "This peer cannot start with its configuration: \(error)",
      fix: "Correct the configuration and start starlingd again.")
  }

  /// Rebuilds the state, opens the ports and begins to take part.
  ///
  /// - Parameters:
  ///   - token: of a peer that may not be admitted yet.
  ///   - isAttended: true during `join` and `admit`. A missing DNS listen address then fails the command. At boot its
  ///     interface may not be up yet.
  func boot(
    _ identity: PeerIdentity, with token: JoinToken? = nil, isAttended: Bool = false
  ) async throws {
    defer { store.handOverFiles() }
    let now = SystemClock.now
    let loaded = try loadState(of: identity, now: now)
    let isAdmitted = loaded.state.admittedPeers[identity.key.publicKey] == identity.cluster
    let attempt = isAdmitted ? nil : token.flatMap { JoinAttempt($0, of: identity.key) }
    let epoch = try store.nextBootEpoch(wallMilliseconds: now.wallMilliseconds)
    let loop = group.next()
    let addresses =
      await AddressFollower.firstAddresses(configuration, identity, in: loaded.state)
      ?? configuration.gossipAddresses
    let engine = PeerEngine(
      identity: identity, state: loaded.state, bootEpoch: epoch, addresses: addresses,
      seeds: try seeds(without: addresses), limits: configuration.limits,
      clockTolerance: configuration.clockWarnOffset,
      isRestored: try loaded.isDamaged || store.restoredMilliseconds() != nil,
      missing: loaded.missing,
      hasPlatform: configuration.platform != .none, joining: attempt,
      store: store,
      loop: loop, strangers: strangers, metrics: PeerMetrics(registry),
      logger: logger)
    let leaf = try issuePeerLeaf(identity)
    let transports = try await openTransports(engine, identity, leaf, on: loop)
    let record = record(of: identity, at: addresses)
    engine.start(transports, record: record) { [joinEvents, weak engine] event in
      if let engine { joinEvents.continuation.yield((engine, event)) }
    }
    var joined = Joined(
      identity: identity, engine: engine, transports: transports, platform: nil)
    self.joined.withLock { $0 = joined }
    do {
      joined.platform = try await startPlatform(engine, identity)
      if isAttended, configuration.platform == .standalone, let host = joined.platform,
        let error = host.dns.missingAddress
      {
        await host.stop()
        throw error
      }
    } catch {
      // Its ports are free again for the next attempt.
      await close()
      let problem = Self.problem(starting: error)
      setPhase(.unjoined, problem.detail)
      // The exit status has to tell a port in use, which a restart may mend, from a wrong configuration.
      if error is DNSServerError { throw error }
      throw problem
    }
    startDiagnosis(&joined)
    joined.stateVault = startStateVault(joined)
    self.joined.withLock { $0 = joined }
    keepLeaf(leaf, of: engine, on: loop)
    collectMetrics(engine)
    if attempt != nil, let token {
      announceJoining(identity, with: token)
    } else {
      await announceJoined(joined)
    }
  }

  private func openTransports(
    _ engine: PeerEngine, _ identity: PeerIdentity, _ leaf: LeafIdentity,
    on loop: any EventLoop
  ) async throws -> PeerEngine.Transports {
    let datagrams = try await DatagramEndpoint.bind(
      to: configuration.listen, on: loop, onLost: { engine.metrics.lostDatagram() },
      onReceive: { engine.receive($0) })
    do {
      let streams = try StreamTransport(
        me: engine.nodeID, leaf: leaf, on: loop, resolver: engine.resolver,
        proxy: configuration.proxy, strangers: strangers,
        authenticator: PeerAuthenticator.make(clusterSet: identity.genesis.id) { cluster, node in
          engine.authority(of: cluster, node)
        }, onEvent: { engine.receive($0) })
      _ = try await streams.listen(on: configuration.listen)
      return PeerEngine.Transports(datagrams: datagrams, streams: streams)
    } catch {
      await datagrams.close()
      throw error
    }
  }

  /// A fresh leaf for the API over TCP: the peer's own, so that its CA vouches for it.
  public func apiLeaf() throws -> LeafIdentity {
    guard let identity = current?.identity else {
      throw APIProblem.unavailable("This peer has no certificate before it has joined.")
    }
    return try issuePeerLeaf(identity)
  }

  func issuePeerLeaf(_ identity: PeerIdentity) throws -> LeafIdentity {
    try identity.authority.issue(
      SPIFFEIdentity(
        clusterSet: identity.genesis.id, cluster: identity.cluster,
        role: .peer(identity.key.nodeID)),
      now: SystemClock.now)
  }

  /// Renews the certificate that streams show, as long as the peer runs. Looks often: a clock that is set makes a
  /// certificate invalid at once, and those of the gateways with it.
  private func keepLeaf(_ leaf: LeafIdentity, of engine: PeerEngine, on loop: any EventLoop) {
    loop.scheduleTask(in: Self.leafCheck) { [weak self] in
      guard let self, let joined = self.current, joined.engine === engine else { return }
      var leaf = leaf
      if leaf.isDue(at: SystemClock.now.wallMilliseconds) {
        do {
          leaf = try self.issuePeerLeaf(joined.identity)
          try joined.transports.streams.setLeaf(leaf)
          joined.platform?.passes.wake()
        } catch {
          self.logger.error("no new leaf certificate", metadata: ["error": "\(error)"])
        }
      }
      self.keepLeaf(leaf, of: engine, on: loop)
    }
  }

  private static let leafCheck = TimeAmount.seconds(5)

  private func startPlatform(
    _ engine: PeerEngine, _ identity: PeerIdentity
  ) async throws -> (any Platform)? {
    switch configuration.platform {
    case .none: return nil
    case .standalone:
      return try await started(
        StandalonePlatform(
          configuration: configuration, identity: identity, engine: engine, store: store,
          commanded: commanded,
          registry: registry, loop: group.next(), watchdog: watchdog, logger: logger))
    case .kubernetes:
      return try await started(
        try KubernetesPlatform(
          configuration: configuration, engine: engine, store: store, registry: registry,
          loop: group.next(), watchdog: watchdog, logger: logger))
    }
  }

  private func started(_ platform: some Platform) async throws -> any Platform {
    do {
      try await platform.start()
      return platform
    } catch {
      await platform.stop()
      throw error
    }
  }

  /// `cluster/<c>/info`: where this cluster's peers are and which CAs vouch for them.
  private func record(of identity: PeerIdentity, at addresses: [String]) -> ClusterInfo {
    let ranges = configuration.ranges
    return ClusterInfo(
      certificateAuthority: identity.authority.certificate,
      peers: [.init(key: identity.key.publicKey, addresses: addresses, abilities: .current)],
      version: StarlingVersion.current,
      ranges: ClusterRanges(
        pods: ranges.pods, services: ranges.services, nodes: ranges.nodes,
        hosts: configuration.platform == .standalone ? HostNetworks.networks() : []))
  }

  /// The addresses published to other peers.
  var advertised: [String] { engine?.advertised ?? configuration.gossipAddresses }

  private func seeds(without own: [String]) throws -> [String] {
    let fromToken =
      try store.value("seeds").map { String(decoding: $0, as: UTF8.self) }?
      .split(separator: "\n").map(String.init) ?? []
    return Array(Set(configuration.seeds + fromToken).subtracting(own)).sorted()
  }

  private func end() async {
    let isServing = configuration.platform == .kubernetes && currentPhase.0 == .joined
    setPhase(.stopping, "The peer is stopping.")
    // Clients send queries to a Pod until its removal from the Service has reached their nodes.
    if isServing { try? await Task.sleep(for: configuration.kubernetes.stopDelay) }
    await close()
    store.close()
  }

  func close() async {
    guard let joined = current else { return }
    await joined.stateVault?.stop()
    await joined.platform?.stop()
    await joined.engine.leave()
    await joined.transports.streams.shutdown()
    await joined.transports.datagrams.close()
    self.joined.withLock { $0 = nil }
  }

  private func gracefulShutdownOrNever() async throws {
    try? await gracefulShutdown()
  }
}

/// One at a time, in order of arrival: joining is asked for by the configuration and by the API.
actor AsyncLock {
  private var tail: Task<Void, Never>?

  func run<T: Sendable>(_ body: @escaping @Sendable () async throws -> T) async throws -> T {
    let previous = tail
    let task = Task { () async throws -> T in
      await previous?.value
      return try await body()
    }
    tail = Task { _ = try? await task.value }
    return try await task.value
  }
}
