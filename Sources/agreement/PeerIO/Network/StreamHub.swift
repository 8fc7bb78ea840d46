internal import Base
internal import Identity
internal import NIOCore
internal import NIOPosix
internal import NIOSSL
internal import Sockets
internal import Wire

/// The state of the stream transport: connections, and the way to each peer. Everything runs on one
/// event loop.
final class StreamHub: @unchecked Sendable {
  let me: NodeID
  let loop: any EventLoop
  let resolver: AddressResolver
  /// For peers that are not reached directly.
  let proxy: HTTPProxy?
  let limits: StreamLimits
  let strangers: StrangerBudget
  let authenticator: StreamAuthenticator
  let onEvent: @Sendable (StreamEvent) -> Void
  var tls: StreamTLS

  var connections: [StreamID: StreamConnection] = [:]
  var places: ConnectionTable
  var links: [NodeID: StreamLink] = [:]
  var queuedBytes = 0
  /// By cluster.
  var budgets: [String: AddressBudget<StreamWay>] = [:]
  /// `nil` without siblings.
  var router: StreamRouter?
  var relayed: RelayedConnections
  /// Peers that may share their address with a sibling, so calls to them carry a TLS server name.
  var namedPeers: Set<NodeID> = []
  private var sources: SourceLimiter
  private var nextID: StreamID = 1
  private var isSweeping = false
  private var isChecking = false
  private var mustCheckAgain = false
  private(set) var isShutDown = false

  /// Idle connections keep little.
  static let receiveAllocator = AdaptiveRecvByteBufferAllocator(
    minimum: 1_024, initial: 2_048, maximum: 65_536)
  /// TCP_USER_TIMEOUT of connections between peers.
  static let deadAfterMilliseconds = 10_000

  init(
    me: NodeID, tls: StreamTLS, loop: any EventLoop, resolver: AddressResolver, proxy: HTTPProxy?,
    limits: StreamLimits, strangers: StrangerBudget, authenticator: @escaping StreamAuthenticator,
    onEvent: @escaping @Sendable (StreamEvent) -> Void
  ) {
    self.me = me
    self.tls = tls
    self.loop = loop
    self.resolver = resolver
    self.proxy = proxy
    self.limits = limits
    self.strangers = strangers
    self.authenticator = authenticator
    self.onEvent = onEvent
    places = ConnectionTable(limits.connections)
    relayed = RelayedConnections(places: ConnectionTable(limits.connections))
    sources = SourceLimiter(secret: Sodium.randomSeed(), limits.accepts)
  }

  var now: Instant { Instant(nanoseconds: Int64(clamping: NIODeadline.now().uptimeNanoseconds)) }

  // MARK: Coming up

  /// An inbound socket. Throws if it is refused, which closes it.
  func accept(_ channel: any Channel) throws {
    loop.preconditionInEventLoop()
    guard !isShutDown, let remote = channel.remoteAddress.flatMap({ IPEndpoint($0) }) else {
      throw ChannelError.ioOnClosedChannel
    }
    let now = self.now
    guard sources.allows(remote.address, now: now) else {
      onEvent(.refused(.tooOften, source: remote))
      throw RefusedConnection(refusal: .tooOften)
    }
    sources.charge(remote.address, now: now)
    // A connection is relayed once at most.
    if router?.siblings.includes(remote.address) == false {
      return try route(channel, from: remote)
    }
    try start(channel, .inbound, remote: remote, expected: nil, joining: true)
  }

  /// Puts TLS and frames on a socket.
  @discardableResult
  func start(
    _ channel: any Channel, _ direction: StreamDirection, remote: IPEndpoint, expected: NodeID?,
    joining: Bool
  ) throws -> StreamConnection {
    let connection = StreamConnection(
      id: nextID, direction: direction, remote: remote, channel: channel, expected: expected)
    nextID += 1
    let name = expected.flatMap { namedPeers.contains($0) ? StreamTLS.serverName(of: $0) : nil }
    let security = try tls.handler(direction, serverName: name) { [self] chain, promise in
      connection.chain = chain
      authenticate(connection, joining: joining, promise)
    }
    let pipeline = channel.pipeline.syncOperations
    try pipeline.addHandlers([
      connection.gate, security, StreamChannelHandler(hub: self, connection: connection),
    ])
    connections[connection.id] = connection
    makeRoom(
      places.add(
        connection.id,
        of: direction == .inbound
          ? .stranger(connection.source) : .called(remote, expected: expected)))
    // A channel that closes before it is active tells its handlers nothing.
    let bound = NIOLoopBound(connection, eventLoop: loop)
    channel.closeFuture.whenComplete { _ in self.closed(bound.value) }
    limitHandshake(connection.id, renewals: limits.handshakeRenewals)
    sweepLater()
    return connection
  }

  /// Ends a handshake that takes too long. A deadline that itself comes late is renewed: this process is starved, and a
  /// new call would repeat the work that keeps it so.
  private func limitHandshake(_ id: StreamID, renewals: Int) {
    let due = now + limits.handshakeTimeout
    connections[id]?.deadline = loop.scheduleTask(in: TimeAmount(limits.handshakeTimeout)) {
      guard let connection = self.connections[id] else { return }
      if renewals > 0, self.now - due >= self.limits.starvedFrom {
        return self.limitHandshake(id, renewals: renewals - 1)
      }
      self.close(connection, .refused(.handshakeTimeout))
    }
  }

  /// Within the handshake: it goes on if this peer is acceptable.
  private func authenticate(
    _ connection: StreamConnection, joining: Bool,
    _ promise: EventLoopPromise<NIOSSLVerificationResult>
  ) {
    let bound = NIOLoopBound(connection, eventLoop: loop)
    // TLS would keep all that arrives before the answer.
    connection.gate.isOpen = false
    check(connection.chain).whenSuccess { identity in
      let connection = bound.value
      connection.gate.isOpen = true
      connection.identity = identity
      let isExpected = connection.expected == nil || connection.expected == identity.node
      if identity.node == self.me || !isExpected || (identity == .unadmitted && !joining) {
        connection.closure = .refused(.wrongPeer)
        promise.succeed(.failed)
      } else {
        promise.succeed(.certificateVerified)
      }
    }
  }

  private func check(_ chain: [[UInt8]]) -> EventLoopFuture<StreamIdentity> {
    let authenticator = authenticator
    let promise = loop.makePromise(of: StreamIdentity.self)
    promise.completeWithTask { await authenticator(chain) }
    return promise.futureResult
  }

  func handshakeCompleted(_ connection: StreamConnection, protocol negotiated: String?) {
    guard connection.phase == .handshaking else { return }
    guard let identity = connection.identity, negotiated == StreamTLS.applicationProtocol else {
      return close(connection, .refused(.handshakeFailed))
    }
    connection.deadline?.cancel()
    connection.phase = .open
    markUsed(connection)
    if connection.isStranger {
      end(connection, after: limits.unadmittedLifetime, .refused(.unadmittedLimit))
    }
    onEvent(.opened(connection.id, identity, connection.direction, remote: connection.remote))
    if let node = identity.node { join(connection, node) }
    connection.opened.succeed(())
  }

  private func end(
    _ connection: StreamConnection, after delay: Duration, _ closure: StreamClosure
  ) {
    let id = connection.id
    connection.deadline = loop.scheduleTask(in: TimeAmount(delay)) {
      self.connections[id].map { self.close($0, closure) }
    }
  }

  /// An open connection becomes one of its peer's.
  private func join(_ connection: StreamConnection, _ node: NodeID) {
    makeRoom(places.identify(connection.id, as: node))
    var link = links[node] ?? StreamLink()
    link.connections.append(connection.id)
    link.failures = 0
    link.retryAt = .distantPast
    let waiting = link.queue
    queuedBytes -= link.queuedBytes
    (link.queue, link.queuedBytes) = ([], 0)
    links[node] = link
    for frame in waiting { write(frame, on: connection) }
  }

  // MARK: Trust

  func trustChanged() {
    guard !isChecking else {
      mustCheckAgain = true
      return
    }
    isChecking = true
    let open = connections.values.filter { $0.phase == .open }.sorted { $0.id < $1.id }
    let checks = open.map { connection in
      let id = connection.id
      return check(connection.chain).map { self.reidentify(id, $0) }
    }
    EventLoopFuture.andAllComplete(checks, on: loop).whenComplete { _ in
      self.isChecking = false
      guard self.mustCheckAgain else { return }
      self.mustCheckAgain = false
      self.trustChanged()
    }
  }

  /// Checks the remote identity of one connection again.
  func identify(_ id: StreamID) {
    guard let connection = connections[id], connection.phase == .open, connection.node == nil
    else { return }
    // What a member sends next may be more than a stranger may send.
    let mustPause = connection.gate.isOpen
    if mustPause { setReading(false, on: id) }
    check(connection.chain).whenSuccess { identity in
      self.reidentify(id, identity)
      if mustPause { self.setReading(true, on: id) }
    }
  }

  private func reidentify(_ id: StreamID, _ identity: StreamIdentity) {
    guard let connection = connections[id], connection.phase == .open,
      connection.identity != identity
    else { return }
    guard connection.node == nil, let node = identity.node, node != me else {
      return close(connection, .untrusted)
    }
    connection.identity = identity
    connection.deadline?.cancel()
    updateReservation(of: connection)
    onEvent(.identified(id, identity))
    join(connection, node)
  }

  /// Closes the connections from addresses that the host no longer has. TCP would need many seconds to notice.
  func closeConnections(notFrom present: Set<IPAddress>) {
    for connection in Array(connections.values) {
      guard let local = connection.channel.localAddress.flatMap({ IPEndpoint($0) })?.address,
        !present.contains(local), IPPrefix("127.0.0.0/8")?.contains(local) == false
      else { continue }
      close(connection, .failed("this host no longer has the address \(local)"))
    }
  }

  // MARK: Idle connections

  private func sweepLater() {
    guard !isSweeping else { return }
    isSweeping = true
    loop.scheduleTask(in: TimeAmount(limits.sweepInterval)) { self.sweep() }
  }

  private func sweep() {
    isSweeping = false
    let since = NIODeadline.now() - TimeAmount(limits.idleTimeout)
    let idle = connections.values.filter {
      $0.phase == .open && $0.lastUsed < since && $0.waitingBytes == 0
    }
    for connection in idle { close(connection, .idle) }
    // A peer without a connection keeps only its back-off.
    for (node, link) in links
    where link.connections.isEmpty && !link.isDialing && link.retryAt < since {
      links[node] = nil
    }
    budgets = budgets.filter { !$0.value.isIdle(now: now) }
    if !connections.isEmpty || !links.isEmpty { sweepLater() }
  }

  func shutdown() -> EventLoopFuture<Void> {
    isShutDown = true
    let closing = (connections.values.map(\.channel) + relayed.channels).map { $0.closeFuture }
    for channel in relayed.channels { channel.close(promise: nil) }
    for connection in Array(connections.values) { close(connection, .shutdown) }
    return EventLoopFuture.andAllComplete(closing, on: loop)
  }
}

struct RefusedConnection: Error {
  var refusal: StreamRefusal
}
