internal import Base
internal import Diagnosis
internal import DiagnosisIO
internal import NIOCore
internal import NIOPosix
internal import Naming
internal import POSIX
internal import Sockets
internal import Synchronization

/// Passes the names that the peer does not know to the other servers of `/etc/resolv.conf`, for the host's own programs.
///
/// glibc asks the next server after a refusal, but c-ares, `dig` and BusyBox take it for the answer.
final class DNSForwarder: Sendable {
  typealias Transport = Naming.Resolver.Transport

  private struct State {
    var stamp: FileStamp?
    var setup = ResolverSetup(resolvConf: "")
    var pending = 0
  }

  /// Further queries are refused, and their clients go on to the next server.
  private static let pendingLimit = 512

  private let state = Mutex(State())
  private let own: [IPEndpoint]

  /// - Parameter own: the addresses at which the peer's DNS server listens.
  init(own: [IPEndpoint]) { self.own = own }

  /// Forwards a query if it is for the host's resolver, and returns false otherwise. Call it on `loop`.
  ///
  /// - Parameter done: gets the answer; `nil` if no server has given one.
  func forward(
    _ query: ByteBuffer, from source: IPAddress, at local: IPEndpoint, over transport: Transport,
    on loop: any EventLoop, done: @escaping @Sendable (ByteBuffer?) -> Void
  ) -> Bool {
    guard local.port == 53, source.isLoopback || source == local.address else { return false }
    let servers = state.withLock { state -> [IPAddress] in
      let stamp = FileStamp("/etc/resolv.conf")
      if exchange(&state.stamp, with: stamp) != stamp { state.setup = SystemResolver.setup }
      let servers = state.setup.upstreams(ofPeerAt: local, own: own)
      guard !servers.isEmpty, state.pending < Self.pendingLimit else { return [] }
      state.pending += 1
      return servers
    }
    guard !servers.isEmpty else { return false }
    let race = Race(servers, query, transport, loop)
    race.result.futureResult.whenSuccess { answer in
      self.state.withLock { $0.pending -= 1 }
      done(answer)
    }
    race.askNext()
    return true
  }
}

/// One query's way through the servers, on one event loop.
private final class Race {
  /// The first answer that is neither SERVFAIL, NOTIMP nor REFUSED, or else the last of those.
  let result: EventLoopPromise<ByteBuffer?>

  /// A client's default time limit (resolv.conf(5)).
  private static let timeout = TimeAmount.seconds(5)
  /// The time after which the next server is asked too.
  private static let patience = TimeAmount.seconds(1)

  private let query: ByteBuffer
  private let transport: DNSForwarder.Transport
  private let loop: any EventLoop
  private var rest: ArraySlice<IPAddress>
  private var open = 0
  private var failure: ByteBuffer?

  init(
    _ servers: [IPAddress], _ query: ByteBuffer, _ transport: DNSForwarder.Transport,
    _ loop: any EventLoop
  ) {
    (rest, self.query, self.transport, self.loop) = (servers[...], query, transport, loop)
    result = loop.makePromise()
  }

  func askNext() {
    guard let server = rest.popFirst() else { return }
    open += 1
    let next = loop.assumeIsolated().scheduleTask(in: Self.patience) { self.askNext() }
    ask(server).assumeIsolated().whenComplete { outcome in
      next.cancel()
      self.take(try? outcome.get())
    }
  }

  private func take(_ answer: ByteBuffer?) {
    open -= 1
    if let answer, let flags = answer.getInteger(at: answer.readerIndex + 3, as: UInt8.self),
      ![2, 4, 5].contains(flags & 15)
    {
      rest = []
      return result.succeed(answer)
    }
    failure = answer ?? failure
    if rest.isEmpty, open == 0 { result.succeed(failure) }
    askNext()
  }

  /// Each query has a socket of its own, and so a port that a forger has to guess (RFC 5452 section 9.2).
  private func ask(_ server: IPAddress) -> EventLoopFuture<ByteBuffer> {
    let address: SocketAddress
    do {
      address = try IPEndpoint(server, port: 53).socketAddress()
    } catch {
      return loop.makeFailedFuture(error)
    }
    let answer = loop.makePromise(of: ByteBuffer.self)
    let id = query.getInteger(at: query.readerIndex, as: UInt16.self)
    let prepare: @Sendable (any Channel) -> EventLoopFuture<Void> = { [transport] channel in
      channel.eventLoop.makeCompletedFuture {
        try channel.pipeline.syncOperations.addHandler(AnswerReader(answer, id: id, transport))
      }
    }
    var framed = ByteBuffer()
    if transport == .tcp { framed.writeInteger(UInt16(clamping: query.readableBytes)) }
    framed.writeImmutableBuffer(query)
    let opened =
      transport == .udp
      ? DatagramBootstrap(group: loop)
        .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 65_535))
        .channelInitializer(prepare).connect(to: address)
      : ClientBootstrap(group: loop).connectTimeout(Self.timeout).channelInitializer(prepare)
        .connect(to: address)
    opened.flatMap { [framed] in $0.writeAndFlush(framed) }.cascadeFailure(to: answer)
    let deadline = loop.scheduleTask(in: Self.timeout) { answer.fail(CancellationError()) }
    result.futureResult.whenComplete { _ in answer.fail(CancellationError()) }
    return answer.futureResult.always { _ in
      deadline.cancel()
      opened.whenSuccess { $0.close(promise: nil) }
    }
  }
}

/// Reads the answer to one query. A promise keeps its first result.
private final class AnswerReader: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer

  private let answer: EventLoopPromise<ByteBuffer>
  private let id: UInt16?
  private let transport: DNSForwarder.Transport
  private var pending = ByteBuffer()

  init(_ answer: EventLoopPromise<ByteBuffer>, id: UInt16?, _ transport: DNSForwarder.Transport) {
    (self.answer, self.id, self.transport) = (answer, id, transport)
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    var message: ByteBuffer?
    if transport == .udp {
      message = DNSDatagramHandler.unwrapInboundIn(data).data
    } else {
      pending.writeImmutableBuffer(unwrapInboundIn(data))
      message = pending.readLengthPrefixedSlice(as: UInt16.self)
    }
    guard let message, message.getInteger(at: message.readerIndex, as: UInt16.self) == id else {
      return
    }
    answer.succeed(message)
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) { answer.fail(error) }

  func channelInactive(context: ChannelHandlerContext) { answer.fail(ChannelError.eof) }
}
