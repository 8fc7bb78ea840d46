internal import Base
internal import NIOCore
internal import NIOPosix
internal import NIOSSL
internal import Sockets

// MARK: - Sending

extension StreamHub {
  func send(_ frame: [UInt8], to node: NodeID, addresses: [String], of cluster: String) {
    guard frame.count <= StreamFrame.maximumBytes, !isShutDown else {
      return onEvent(.dropped(node, bytes: frame.count))
    }
    if let connection = connection(to: node) { return write(frame, on: connection) }
    var link = links[node] ?? StreamLink()
    if !link.isDialing, NIODeadline.now() < link.retryAt {
      return onEvent(.unreachable(node, reason: link.lastReason, frames: 1))
    }
    guard hasRoom(for: frame, behind: link.queuedBytes) else {
      return onEvent(.dropped(node, bytes: frame.count))
    }
    link.queue.append(frame)
    link.queuedBytes += frame.count
    queuedBytes += frame.count
    let mustDial = !link.isDialing
    link.isDialing = true
    links[node] = link
    if mustDial { dial(node, addresses: addresses, of: cluster) }
  }

  func send(_ frame: [UInt8], on id: StreamID) {
    guard frame.count <= StreamFrame.maximumBytes, let connection = connections[id],
      connection.phase == .open
    else { return }
    write(frame, on: connection)
  }

  /// Of several connections both ends take the one that the smaller NodeID opened, and of those the
  /// newest: the other becomes idle. A doubted one is the last choice.
  private func connection(to node: NodeID) -> StreamConnection? {
    let open = (links[node]?.connections ?? []).compactMap { connections[$0] }
      .filter { $0.phase == .open && $0.closure == nil }
    let preferred: StreamDirection = me < node ? .outbound : .inbound
    let sound = open.filter { !$0.isDoubted }
    return sound.last { $0.direction == preferred } ?? sound.last ?? open.last
  }

  /// A peer for which nothing waits always gets a frame, however much waits for peers that do not read.
  private func hasRoom(for frame: [UInt8], behind waiting: Int) -> Bool {
    waiting == 0
      || (waiting + frame.count <= limits.queuedBytes
        && queuedBytes + frame.count <= limits.queuedBytesInAll)
  }

  func write(_ frame: [UInt8], on connection: StreamConnection) {
    guard hasRoom(for: frame, behind: connection.waitingBytes) else {
      if let node = connection.node { onEvent(.dropped(node, bytes: frame.count)) }
      return
    }
    var buffer = connection.channel.allocator.buffer(
      capacity: StreamFrame.headerBytes + frame.count)
    StreamFrame.encode(frame, into: &buffer)
    let count = frame.count
    connection.waitingBytes += count
    queuedBytes += count
    markUsed(connection)
    if connection.isStranger {
      connection.sentBytes += count
      updateReservation(of: connection)
    }
    let bound = NIOLoopBound(connection, eventLoop: loop)
    connection.channel.writeAndFlush(buffer).whenComplete { _ in
      bound.value.waitingBytes -= count
      self.queuedBytes -= count
    }
  }

  // MARK: Connecting

  func connect(to node: NodeID, addresses: [String], of cluster: String) {
    guard !isShutDown, links[node]?.isDialing != true else { return }
    links[node, default: StreamLink()].isDialing = true
    dial(node, addresses: addresses, of: cluster)
  }

  private func dial(_ node: NodeID, addresses: [String], of cluster: String) {
    connect(addresses, of: cluster, expected: node, joining: false).whenComplete { result in
      self.links[node]?.isDialing = false
      guard case .failure(let error) = result else { return }
      self.dialFailed(node, reason: "\(error)")
    }
  }

  private func dialFailed(_ node: NodeID, reason: String) {
    guard var link = links[node] else { return }
    let frames = link.queue.count
    queuedBytes -= link.queuedBytes
    (link.queue, link.queuedBytes) = ([], 0)
    let ceiling = min(
      limits.firstDelay * (1 << min(link.failures, 16)), limits.lastDelay)
    link.failures += 1
    link.lastReason = reason
    link.retryAt = .now() + .nanoseconds(Int64.random(in: 0...max(ceiling.nanoseconds, 1)))
    links[node] = link
    onEvent(.unreachable(node, reason: reason, frames: frames))
  }

  func contact(_ address: String, of cluster: String, joining: Bool) {
    guard !isShutDown else { return }
    connect([address], of: cluster, expected: nil, joining: joining).whenFailure { error in
      self.onEvent(.addressUnreachable(address, reason: "\(error)"))
    }
  }

  /// Tries the addresses until the right peer answers at one: numeric ones first, since they need no name
  /// server. Then the same through the proxy, or before where that was the way the last time.
  private func connect(
    _ addresses: [String], of cluster: String, expected: NodeID?, joining: Bool
  ) -> EventLoopFuture<Void> {
    let numeric = addresses.filter { IPEndpoint($0) != nil }
    let places = (numeric + addresses.filter { IPEndpoint($0) == nil })[...]
    let attempt = { @Sendable (isProxied: Bool) -> EventLoopFuture<Void> in
      self.first(places) { address in
        guard !isProxied else {
          return self.withinBudget(.proxied(address), of: cluster) {
            self.connectByProxy(to: address, expected: expected, joining: joining)
          }
        }
        return self.resolve(address, of: cluster).flatMap { endpoints in
          self.first(endpoints[...]) { endpoint in
            self.withinBudget(.direct(endpoint), of: cluster) {
              self.connect(endpoint, expected: expected, joining: joining)
            }
          }
        }
      }.map { if let expected { self.links[expected]?.isProxied = isProxied } }
    }
    guard proxy != nil else { return attempt(false) }
    let isProxied = expected.flatMap { links[$0]?.isProxied } ?? false
    return attempt(isProxied).flatMapError { first in
      attempt(!isProxied).flatMapErrorThrowing { throw NetworkError.both("\(first)", "\($0)") }
    }
  }

  func resolve(_ address: String, of cluster: String) -> EventLoopFuture<[IPEndpoint]> {
    if let numeric = IPEndpoint(address) { return loop.makeSucceededFuture([numeric]) }
    let resolver = resolver
    let promise = loop.makePromise(of: [IPEndpoint].self)
    promise.completeWithTask { try await resolver.resolve(address, of: cluster) }
    return promise.futureResult
  }

  /// Makes an attempt at each place until one succeeds: the next one begins when the last has failed, or has taken a
  /// while, since an address that no router knows gives no answer. Fails like the last.
  func first<Place: Sendable>(
    _ places: ArraySlice<Place>, _ attempt: @escaping @Sendable (Place) -> EventLoopFuture<Void>
  ) -> EventLoopFuture<Void> {
    guard let place = places.first else {
      return loop.makeFailedFuture(NetworkError.failed("no address", "none is known"))
    }
    let (opened, rest) = (attempt(place), places.dropFirst())
    guard !rest.isEmpty else { return opened }
    let result = loop.makePromise(of: Void.self)
    let next = loop.makePromise(of: Void.self)
    let patience = loop.scheduleTask(in: TimeAmount(limits.attemptInterval)) { next.succeed(()) }
    opened.whenSuccess {
      patience.cancel()
      result.succeed(())
      next.fail(ChannelError.operationUnsupported)
    }
    opened.whenFailure { _ in
      patience.cancel()
      next.succeed(())
    }
    let others = next.futureResult.flatMap { self.first(rest, attempt) }
    others.whenSuccess { result.succeed(()) }
    others.whenFailure { error in opened.whenFailure { _ in result.fail(error) } }
    return result.futureResult
  }

  private func connect(
    _ endpoint: IPEndpoint, expected: NodeID?, joining: Bool
  ) -> EventLoopFuture<Void> {
    guard !isShutDown else {
      return loop.makeFailedFuture(NetworkError.failed("\(endpoint)", Self.sentence(.shutdown)))
    }
    let target: SocketAddress
    do { target = try endpoint.socketAddress() } catch { return loop.makeFailedFuture(error) }
    let opened = loop.makePromise(of: Void.self)
    client(for: endpoint).channelInitializer { channel in
      self.loop.makeCompletedFuture {
        let connection = try self.start(
          channel, .outbound, remote: endpoint, expected: expected, joining: joining)
        connection.opened.futureResult.cascade(to: opened)
      }
    }
    .connect(to: target)
    .whenFailure { error in
      // Does nothing if the connection has already said why.
      opened.fail(NetworkError(error, at: "\(endpoint)"))
    }
    return opened.futureResult
  }

  var client: ClientBootstrap {
    ClientBootstrap(group: loop)
      .connectTimeout(TimeAmount(limits.connectTimeout))
      .channelOption(.tcpOption(.tcp_nodelay), value: 1)
      .channelOption(.tcpOption(.userTimeout), value: Self.deadAfterMilliseconds)
      .channelOption(.recvAllocator, value: Self.receiveAllocator)
  }
}

// MARK: - Receiving and closing

extension StreamHub {
  func frameLimit(_ connection: StreamConnection) -> Int {
    connection.isStranger ? limits.unadmittedBytes : StreamFrame.maximumBytes
  }

  func frameRefusal(_ connection: StreamConnection, _ error: WireError) -> StreamRefusal {
    if case .overLimit = error, connection.isStranger { .unadmittedLimit } else { .badFrame }
  }

  func received(_ frame: [UInt8], on connection: StreamConnection) {
    guard let identity = connection.identity else { return }
    markUsed(connection)
    connection.isDoubted = false
    if connection.isStranger {
      connection.receivedFrames += 1
      // A compressed frame counts with its decompressed size.
      connection.receivedBytes += frame.count
      guard connection.receivedFrames <= limits.unadmittedFrames,
        connection.receivedBytes <= 2 * limits.unadmittedBytes
      else { return close(connection, .refused(.unadmittedLimit)) }
    }
    onEvent(.frame(connection.id, identity, frame))
  }

  func setReading(_ isReading: Bool, on id: StreamID) {
    guard let connection = connections[id], connection.gate.isOpen != isReading else { return }
    connection.gate.isOpen = isReading
    guard isReading else { return }
    // Whole frames may have come before the pause.
    connection.channel.pipeline.syncOperations.fireUserInboundEventTriggered(
      StreamChannelHandler.Resumed())
  }

  func close(_ id: StreamID) {
    connections[id].map { close($0, .shutdown) }
  }

  func close(_ connection: StreamConnection, _ closure: StreamClosure) {
    if connection.closure == nil { connection.closure = closure }
    // A BoringSSL server sends its session tickets with its first write, even if that is the alert that closes
    // (`do_send_new_session_ticket` in ssl/tls13_server.cc). They have some kB, and peers do not resume sessions.
    if connection.isStranger || closure == .idle {
      connection.gate.closeSocket()
    } else {
      connection.channel.close(promise: nil)
    }
  }

  func failed(_ connection: StreamConnection, _ error: any Error) {
    // An idle connection ends without an alert. Frames have lengths, so none is cut short unnoticed.
    if connection.phase == .open, error as? NIOSSLError == .uncleanShutdown {
      return close(connection, .remote)
    }
    let closure: StreamClosure =
      connection.phase == .handshaking
      ? .refused(.handshakeFailed)
      : .failed(NetworkError(error, at: "\(connection.remote)").description)
    close(connection, closure)
  }

  /// The socket is gone.
  func closed(_ connection: StreamConnection) {
    guard connection.phase != .closed else { return }
    let wasOpen = connection.phase == .open
    connection.phase = .closed
    connection.deadline?.cancel()
    connections[connection.id] = nil
    places.remove(connection.id)
    updateReservation(of: connection)
    let closure = connection.closure ?? (wasOpen ? .remote : .refused(.handshakeFailed))
    if let node = connection.node {
      links[node]?.connections.removeAll { $0 == connection.id }
    }
    if wasOpen { noteAnswer(on: connection) }
    connection.opened.fail(
      NetworkError.failed("\(connection.remote)", Self.sentence(closure)))
    if case .refused(let refusal) = closure {
      onEvent(.refused(refusal, source: connection.remote))
    }
    if wasOpen {
      onEvent(.closed(connection.id, connection.identity ?? .unadmitted, closure))
    }
  }

  private static func sentence(_ closure: StreamClosure) -> String {
    switch closure {
    case .remote: "the far end closed the connection"
    case .idle: "idle"
    case .untrusted: "the peer is no longer a member"
    case .replaced: "replaced by a newer connection"
    case .refused(.wrongPeer): "the address belongs to another peer or ClusterSet"
    case .refused(.handshakeTimeout): "the TLS handshake timed out"
    case .refused(let refusal): "refused: \(refusal.label)"
    case .failed(let reason): reason
    case .shutdown: "this peer is stopping"
    }
  }
}
