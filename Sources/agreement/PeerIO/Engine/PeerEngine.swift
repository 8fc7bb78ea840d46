package import Base
internal import Dispatch
internal import Identity
package import Logging
package import Membership
package import NIOCore
internal import POSIX
package import Peer
package import Replication
package import Slices
package import Sockets
package import Synchronization
internal import Wire

/// Runs one `Peer` on one event loop: the only place that touches it. Inputs come from sockets, the
/// store, the API and timers; effects go back to them.
package final class PeerEngine: Sendable {
  package let identity: PeerIdentity
  package let loop: any EventLoop
  package let store: ChangesetStore
  package let logger: Logger
  package let metrics: PeerMetrics
  package let resolver = AddressResolver()
  /// Bytes that may be held for senders that no admitted peer vouches for.
  let strangers: StrangerBudget
  /// Addresses that a token or the configuration named; they are tried until one answers.
  package let seeds: [String]
  let exposure: Mutex<Exposure>
  let bound: NIOLoopBoundBox<Core>
  package let transports = Mutex<Transports?>(nil)
  /// Has an element when peers were admitted, removed or moved.
  package let peerChanges = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
  /// What the TLS authenticator may read on any thread.
  let trust = Mutex<[NodeID: TrustedPeer]>([:])

  package struct Transports: Sendable {
    package var datagrams: DatagramEndpoint
    package var streams: StreamTransport

    package init(
      datagrams: DatagramEndpoint, streams: StreamTransport
    ) {
      self.datagrams = datagrams
      self.streams = streams
    }
  }

  struct TrustedPeer: Sendable {
    var key: PublicKey
    var cluster: String
    var addresses: [String]
    var authority: [UInt8]?
    /// Whether its cluster's record has it. If not, `authority` may be that of another peer.
    var isListed: Bool
  }

  /// The state on the loop. It is a class, because each read of a struct in the box would copy all of it.
  final class Core {
    var peer: Peer
    var sessions: SealedSessions
    var wake: Scheduled<Void>?
    var wakeAt: Instant = .distantFuture
    /// The connection on which this peer asked last to be admitted.
    var joiningOn: StreamID?
    var onJoinEvent: (@Sendable (JoinEvent) -> Void)?
    var streams: [StreamID: OpenStream] = [:]
    var checks = CheckQueue()
    var copies = HeldCopies()
    var idleWorkers = (0..<PeerEngine.checkThreads).map {
      DispatchQueue(label: "starling.check.\($0)")
    }
    var isPaceScheduled = false
    var isDialScheduled = false
    /// Who sent what the core handles now, if no admitted peer vouches for the sender.
    var stranger: IPAddress?
    var reports = SharedPace<ReportedSender>(perSecond: 0.2, burst: .seconds(150))
    var nextIntroduction = Instant.zero
    var silence = DatagramSilence()
    var queries = Queries()
    var changes = RecentChanges()
    var reachability = Reachability()
    var siblings = SiblingState()
    /// Where this peer itself listens, as read at most 10 s ago.
    var own: Set<IPEndpoint> = []
    var ownUntil = Instant.zero
    /// The endpoints of members without host names, and the texts that they came from; valid until `own` changes.
    var endpoints: [NodeID: (addresses: [String], endpoints: [IPEndpoint])] = [:]
    var nextSilenceWarning = Instant.zero
    var tickets: [UInt64: EventLoopPromise<[Peer.Verdict]>] = [:]
    var nextTicket: UInt64 = 0
    var durable: [Digest: [EventLoopPromise<Void>]] = [:]
    var progress: [Digest: [UInt64: AsyncStream<Confirmation>.Continuation]] = [:]
    var nextWatcher: UInt64 = 0
    var memberWatchers: [UInt64: AsyncStream<MemberTransition>.Continuation] = [:]
    var received: [Digest: UInt64] = [:]
    var observers: [@Sendable (EngineChange) -> Void] = []
    var storageProblem: StorageError?
    /// Numbers of the newest write, and of the newest one that is durable.
    var lastWrite: UInt64 = 0
    var durableWrite: UInt64 = 0
    var dropped: [Dropped] = []
    var isDeletionScheduled = false
    var nextClockWarning = Instant.zero

    init(peer: Peer, sessions: SealedSessions) {
      (self.peer, self.sessions) = (peer, sessions)
    }
  }

  struct OpenStream: Sendable {
    let remote: IPAddress
    let direction: StreamDirection
    /// The admitted peer at the other end.
    var node: NodeID?
    /// This peer has said who it is.
    var isIntroduced = false
    var wasRefused = false
    var isPaused = false

    /// The sender, if it called and is not admitted: its input is within the budgets for strangers.
    var stranger: IPAddress? { direction == .inbound && node == nil ? remote : nil }
  }

  /// Whose input causes log lines.
  enum ReportedSender: Hashable, Sendable {
    case peer(NodeID)
    case stranger(IPAddress)
  }

  package struct MemberTransition: Sendable {
    package var node: NodeID
    package var previous: MemberState
    var current: MemberState
  }

  /// What reconcilers react to. Called on the loop.
  package enum EngineChange: Sendable {
    case registers([RegisterName])
    case presence(NodeID)
    /// A restored state is up to date.
    case caughtUp
    /// This peer was admitted or removed.
    case admission
  }

  package init(
    identity: PeerIdentity, state: ReplicatedState, bootEpoch: UInt64, addresses: [String],
    seeds: [String], limits: PeerLimits, clockTolerance: Duration, isRestored: Bool,
    missing: MissingState?,
    hasPlatform: Bool, joining: JoinAttempt?, store: ChangesetStore, loop: any EventLoop,
    strangers: StrangerBudget,
    metrics: PeerMetrics,
    logger: Logger
  ) {
    self.identity = identity
    self.loop = loop
    self.store = store
    self.strangers = strangers
    self.logger = logger
    self.metrics = metrics
    self.seeds = seeds
    exposure = Mutex(Exposure(addresses: addresses))
    var configuration = PeerConfiguration(
      genesis: identity.genesis, cluster: identity.cluster, signer: identity.key.signer,
      bootEpoch: bootEpoch, addresses: addresses, seed: Sodium.randomSeed(),
      seal: { ChangesetCodec.seal($0, crypto: .sodium) })
    configuration.membership.seeds = seeds
    configuration.isRestored = isRestored
    configuration.missing = missing
    configuration.hasPlatform = hasPlatform
    configuration.joining = joining
    configuration.clockTolerance = clockTolerance
    configuration.gossipBudget = .init(
      limits.gossipBytesPerSecond, burst: limits.gossipBurstBytes)
    let peer = Peer(configuration, state: state, crypto: .sodium)
    let sessions = SealedSessions(
      me: peer.id, crypto: .sodium(identity.key),
      rng: SeededGenerator(seed: Sodium.randomSeed()))
    bound = NIOLoopBoundBox.makeBoxSendingValue(
      Core(peer: peer, sessions: sessions), eventLoop: loop)
  }

  package var nodeID: NodeID { identity.key.nodeID }

  /// Begins to take part, once the transports are there.
  ///
  /// - Parameter record: what this peer says of itself in its cluster's record. In the same turn of the
  ///   loop, as a peer that contacts a seed without it is not trusted.
  package func start(
    _ transports: Transports, record: ClusterInfo,
    onJoinEvent: @escaping @Sendable (JoinEvent) -> Void
  ) {
    self.transports.withLock { $0 = transports }
    loop.execute {
      self.bound.value.onJoinEvent = onJoinEvent
      self.handle(.start)
      self.handle(.record(record))
      self.applySiblings()
    }
    let interval = TimeAmount(Reachability.keepInterval)
    loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { [weak self] task in
      guard let self else { return task.cancel() }
      self.keepConnections()
      self.bound.value.siblings.relay?.closeIdleFlows(now: SystemClock.now.instant)
    }
  }

  package func authority(of cluster: String, _ node: NodeID) -> [UInt8]? {
    trust.withLock { trust in
      guard let peer = trust[node], peer.cluster == cluster else { return nil }
      return peer.authority
    }
  }

  // MARK: Asked from elsewhere

  /// Reads the core on its loop.
  package func read<T: Sendable>(_ body: @escaping @Sendable (Peer) throws -> T) async throws -> T {
    try await loop.submit { try body(self.bound.value.peer) }.get()
  }

  package func observe(_ observer: @escaping @Sendable (EngineChange) -> Void) {
    loop.execute { self.bound.value.observers.append(observer) }
  }

  package func publish(_ registers: [LocalRegister]) {
    loop.execute { self.handle(.publish(registers)) }
  }

  package func publish(networks: [IPPrefix]) {
    loop.execute { self.handle(.networks(networks)) }
  }

  /// Reconcilers cannot act on a slice as it is, or (`nil`) they can again.
  package func report(slice: String, complaint: String?) {
    loop.execute { self.handle(.reconciled(slice: slice, complaint: complaint)) }
  }

  /// The platform has carried out what follows from this version of the state, except for these slices.
  package func enforced(_ version: UInt64, except slices: Set<String>) {
    loop.execute { self.handle(.enforced(version, except: slices)) }
  }

  /// Another replica publishes this cluster's slice registers now.
  package func relinquish() {
    loop.execute { self.handle(.relinquish) }
  }

  package func leave() async {
    try? await loop.submit {
      self.handle(.leave)
      self.bound.value.siblings.hasLeft = true
      self.applySiblings()
    }.get()
    peerChanges.continuation.finish()
  }

  /// A member has brought a changeset to a stage.
  package struct Confirmation: Sendable {
    package var node: NodeID
    package var stage: ChangeStage
  }

  /// Returns the confirmations of a changeset; `nil` if clients wait for too many other changesets.
  package func progress(
    of id: Digest, timeout: Duration
  ) async throws -> AsyncStream<Confirmation>? {
    try await loop.submit {
      let isFull = self.bound.value.progress.count >= ApplyTracking.Options().tracked
      guard !isFull || self.bound.value.progress[id] != nil else { return nil }
      let (stream, continuation) = AsyncStream<Confirmation>.makeStream(bufferingPolicy: .unbounded)
      let watcher = self.bound.value.nextWatcher
      self.bound.value.nextWatcher += 1
      self.bound.value.progress[id, default: [:]][watcher] = continuation
      continuation.onTermination = { _ in
        self.loop.execute {
          self.bound.value.progress[id]?[watcher] = nil
          if self.bound.value.progress[id]?.isEmpty == true {
            self.bound.value.progress[id] = nil
            self.handle(.untrack(id))
          }
        }
      }
      self.handle(.track(id, until: SystemClock.now.instant + timeout))
      return stream
    }.get()
  }

  package func memberTransitions() async throws -> AsyncStream<MemberTransition> {
    let (stream, continuation) = AsyncStream<MemberTransition>.makeStream(
      bufferingPolicy: .bufferingNewest(256))
    try await loop.submit {
      let watcher = self.bound.value.nextWatcher
      self.bound.value.nextWatcher += 1
      self.bound.value.memberWatchers[watcher] = continuation
      continuation.onTermination = { _ in
        self.loop.execute { self.bound.value.memberWatchers[watcher] = nil }
      }
    }.get()
    return stream
  }

  package func receivedMilliseconds(of ids: [Digest]) async throws -> [Digest: UInt64] {
    try await loop.submit {
      let received = self.bound.value.received
      return ids.reduce(into: [:]) { $0[$1] = received[$1] }
    }.get()
  }

  // MARK: Inputs and effects

  /// Reads the core in place, for code that runs for each datagram: `bound.value.peer.state` copies all of it.
  @inline(__always) func withPeer<T>(_ body: (inout Peer) -> T) -> T { body(&bound.value.peer) }

  /// - Parameter stranger: who sent it, if no admitted peer vouches for the sender.
  func handle(
    _ input: Peer.Input, reply stream: StreamID? = nil, from stranger: IPAddress? = nil
  ) {
    loop.assertInEventLoop()
    bound.value.stranger = stranger
    defer { bound.value.stranger = nil }
    var effects: [Peer.Effect] = []
    bound.value.peer.handle(input, now: SystemClock.now, effects: &effects)
    if let stream, case .received(let node, let messages) = input {
      // A member that introduces itself wants to know this peer too.
      for case .introduce in messages { sendIntroduction(on: stream, to: node) }
    }
    for effect in effects { perform(effect) }
    switch input {
    case .enforced, .stored: followChanges()
    default: break
    }
    scheduleWake()
  }

  private func perform(_ effect: Peer.Effect) {
    switch effect {
    case .datagram(let node, let messages): send(messages, to: node)
    case .frame(let node, let message): sendFrame([message], to: node)
    case .relay(let node, let relay, let messages, let isReliable):
      send(messages, to: node, through: relay, isReliable: isReliable)
    case .probeStream(let node): sendFrame([.streamPing(0)], to: node)
    case .contactSeed(let address, _):
      transports.withLock { $0 }?.streams.contact(address, joining: true)
    case .answer(let stream, let message):
      transports.withLock { $0 }?.streams.send(EnvelopeCodec.encode([message]), on: stream)
    case .store(let changesets):
      noteArrival(of: changesets)
      makeDurable(changesets)
    case .forget(let ids): forget(ids)
    case .peersChanged: peersChanged()
    case .registersChanged(let names):
      for observer in bound.value.observers { observer(.registers(names)) }
    case .judged(let ticket, let verdicts):
      bound.value.tickets.removeValue(forKey: ticket)?.succeed(verdicts)
    case .confirmed(let id, let stage, let node):
      for watcher in bound.value.progress[id]?.values.map({ $0 }) ?? [] {
        watcher.yield(Confirmation(node: node, stage: stage))
      }
    case .persistBootEpoch(let epoch):
      try? store.raiseBootEpoch(to: epoch)
    case .event(let event): note(event)
    }
  }

  private func peersChanged() {
    let peer = bound.value.peer
    var next: [NodeID: TrustedPeer] = [:]
    for admitted in peer.admitted.values {
      let info = peer.state.value(SlicePath.clusterInfo(admitted.cluster).text)
        .flatMap { try? ClusterInfo($0) }
      next[admitted.id] = TrustedPeer(
        key: admitted.key, cluster: admitted.cluster, addresses: admitted.addresses,
        authority: info?.certificateAuthority(of: admitted.key),
        isListed: info?.peers.contains { $0.key == admitted.key } ?? false)
    }
    let wasMember = trust.withLock { trust in
      defer { trust = next }
      return trust[nodeID] != nil
    }
    bound.value.endpoints = [:]
    bound.value.silence.retain { next[$0] != nil }
    bound.value.queries.budgets = bound.value.queries.budgets.filter { next[$0.key] != nil }
    bound.value.sessions.setPeers(
      next.sorted { $0.key < $1.key }.map { ($0.key, $0.value.key) },
      clusters: next.mapValues(\.cluster), now: SystemClock.now.instant)
    let clusters = Dictionary(grouping: peer.admitted.values, by: \.cluster).values
    let streams = transports.withLock { $0 }?.streams
    streams?.setNamedPeers(Set(clusters.filter { $0.count > 1 }.joined().map(\.id)))
    streams?.trustChanged()
    peerChanges.continuation.yield()
    guard wasMember != (next[nodeID] != nil) else { return }
    for observer in bound.value.observers { observer(.admission) }
  }

  private func note(_ event: PeerEvent) {
    metrics.count(event)
    switch event {
    case .membership(.state(let node, let old, let new)):
      let cluster = bound.value.peer.admitted[node]?.cluster ?? "?"
      logger.notice(
        "member \(new)", metadata: ["cluster": "\(cluster)", "node": "\(node)", "was": "\(old)"])
      for watcher in bound.value.memberWatchers.values.map({ $0 }) {
        watcher.yield(MemberTransition(node: node, previous: old, current: new))
      }
      if old == .alive { bypassIfSibling(node) }
      dialSuccessorsSoon()
      for observer in bound.value.observers { observer(.presence(node)) }
    case .refused(let id, let author, let origin, let outcome):
      recordRefused(id, by: author, from: origin, outcome)
    case .caughtUp:
      logger.notice("synced with other peers")
      try? store.clearRestored()
      for observer in bound.value.observers { observer(.caughtUp) }
    case .doubtChanged:
      for observer in bound.value.observers { observer(.caughtUp) }
    case .clockBehind(let cluster, let milliseconds): clockIsBehind(cluster, milliseconds)
    case .joining(let event): note(event)
    case .alarm(let alarm):
      logger.warning("\(alarm)")
    case .cannotPublish(let reason):
      logger.error("cannot write this cluster's records", metadata: ["reason": "\(reason)"])
    default: break
    }
  }

  /// Once a minute at most: each change would say it again.
  private func clockIsBehind(_ cluster: String?, _ milliseconds: UInt64) {
    let now = SystemClock.now.instant
    guard now >= bound.value.nextClockWarning else { return }
    bound.value.nextClockWarning = now + .seconds(60)
    logger.warning(
      "clocks differ; set the wrong one",
      metadata: ["other": "\(cluster ?? "an admin")", "milliseconds": "\(milliseconds)"])
  }

  func scheduleWake() {
    let now = SystemClock.now.instant
    var due = withPeer { $0.nextDeadline }
    if let sealed = bound.value.sessions.nextDeadline { due = min(due, sealed) }
    guard due < .distantFuture else { return }
    // Timers in the past would starve the sockets.
    due = max(due, now + .milliseconds(1))
    guard bound.value.wake == nil || due < bound.value.wakeAt else { return }
    bound.value.wake?.cancel()
    bound.value.wakeAt = due
    bound.value.wake = loop.scheduleTask(in: .nanoseconds((due - now).nanoseconds)) {
      self.bound.value.wake = nil
      var out: [OutgoingDatagram] = []
      self.bound.value.sessions.poll(now: SystemClock.now.instant, into: &out)
      self.transports.withLock { $0 }?.datagrams.send(out)
      self.handle(.tick)
    }
  }
}
