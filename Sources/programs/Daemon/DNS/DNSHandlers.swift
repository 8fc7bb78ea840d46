internal import Base
internal import NIOCore
internal import Naming
internal import Sockets

/// One datagram, one answer.
final class DNSDatagramHandler: ChannelInboundHandler {
  typealias InboundIn = AddressedEnvelope<ByteBuffer>
  typealias OutboundOut = AddressedEnvelope<ByteBuffer>

  private let state: DNSServer.State
  private let counters: DNSCounters

  init(state: DNSServer.State, counters: DNSCounters) {
    self.state = state
    self.counters = counters
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    let envelope = unwrapInboundIn(data)
    let (channel, client) = (context.channel, envelope.remoteAddress)
    let outcome = answer(
      envelope.data, from: client, on: channel, over: .udp, state: state, counters: counters
    ) { channel.writeAndFlush(AddressedEnvelope(remoteAddress: client, data: $0), promise: nil) }
    guard case .now(let reply)? = outcome else { return }
    context.write(
      wrapOutboundOut(AddressedEnvelope(remoteAddress: envelope.remoteAddress, data: reply)),
      promise: nil)
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    // An error for one datagram does not close the socket.
    counters.failed()
  }
}

/// Messages behind a two-byte length (RFC 1035 section 4.2.2).
///
/// While the client does not read its answers, no more of its queries are read.
final class DNSStreamHandler: ChannelDuplexHandler {
  typealias InboundIn = ByteBuffer
  typealias OutboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer

  /// A query is a name and a few options.
  static let longestQuery = 4_096

  private let state: DNSServer.State
  private let counters: DNSCounters
  private let client: ClientConnection
  private let timeout: TimeAmount
  private var pending = ByteBuffer()
  private var isReadHeld = false
  private var deadline: Scheduled<Void>?

  /// - Parameter timeout: for each whole query.
  init(
    state: DNSServer.State, counters: DNSCounters, client: ClientConnection, timeout: TimeAmount
  ) {
    self.state = state
    self.counters = counters
    self.client = client
    self.timeout = timeout
  }

  func handlerAdded(context: ChannelHandlerContext) {
    awaitQuery(context, else: .noRequest)
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    deadline?.cancel()
  }

  private func awaitQuery(_ context: ChannelHandlerContext, else reason: ClientClosure?) {
    deadline?.cancel()
    deadline = context.eventLoop.scheduleTask(in: timeout) { [client] in client.close(reason) }
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    var incoming = unwrapInboundIn(data)
    pending.writeBuffer(&incoming)
    answerPending(context)
  }

  func read(context: ChannelHandlerContext) {
    isReadHeld = !context.channel.isWritable
    if !isReadHeld { context.read() }
  }

  func channelWritabilityChanged(context: ChannelHandlerContext) {
    if context.channel.isWritable {
      answerPending(context)
      if isReadHeld { read(context: context) }
    }
    context.fireChannelWritabilityChanged()
  }

  private func answerPending(_ context: ChannelHandlerContext) {
    guard let remote = context.remoteAddress else { return context.close(promise: nil) }
    while context.channel.isWritable,
      let length = pending.getInteger(at: pending.readerIndex, as: UInt16.self)
    {
      guard length <= Self.longestQuery else { return context.close(promise: nil) }
      guard pending.readableBytes >= 2 + Int(length) else { break }
      pending.moveReaderIndex(forwardBy: 2)
      let channel = context.channel
      guard let query = pending.readSlice(length: Int(length)),
        let outcome = answer(
          query, from: remote, on: channel, over: .tcp, state: state, counters: counters,
          later: { channel.writeAndFlush(Self.framed($0), promise: nil) })
      else { return context.close(promise: nil) }
      awaitQuery(context, else: nil)
      client.setBusy(false)
      guard case .now(let reply) = outcome else { continue }
      context.write(wrapOutboundOut(Self.framed(reply)), promise: nil)
    }
    pending.discardReadBytes()
    context.flush()
  }

  private static func framed(_ reply: ByteBuffer) -> ByteBuffer {
    var framed = ByteBufferAllocator().buffer(capacity: reply.readableBytes + 2)
    framed.writeInteger(UInt16(clamping: reply.readableBytes))
    framed.writeImmutableBuffer(reply)
    return framed
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    context.close(promise: nil)
  }
}

private enum Answer {
  case now(ByteBuffer)
  case later
}

/// Returns `nil` if the message gets no answer at all.
///
/// - Parameter later: sends the answer to a query that was forwarded.
private func answer(
  _ query: ByteBuffer, from source: SocketAddress, on channel: any Channel,
  over transport: Naming.Resolver.Transport, state: DNSServer.State, counters: DNSCounters,
  later: @escaping @Sendable (ByteBuffer) -> Void
) -> Answer? {
  guard let resolver = state.resolver, let address = source.base else { return nil }
  let local = channel.localAddress.flatMap { IPEndpoint($0) }
  let capacity = transport == .udp ? 4096 : 65_535
  var reply = channel.allocator.buffer(capacity: capacity)
  var outcome: Naming.Resolver.Outcome?
  query.withUnsafeReadableBytes { input in
    _ = reply.writeWithUnsafeMutableBytes(minimumWritableBytes: capacity) { output in
      let result = resolver.answer(
        input, from: address, at: local?.address, over: transport, into: output)
      outcome = result
      return result.length
    }
  }
  guard let outcome else { return nil }
  if outcome.code == .refused, let local, let forwarder = state.forwarder,
    forwarder.forward(
      query, from: address, at: local, over: transport, on: channel.eventLoop,
      done: { [reply] in later($0 ?? reply) })
  {
    counters.forwarded()
    return .later
  }
  counters.answered(outcome)
  return outcome.length > 0 ? .now(reply) : nil
}

extension SocketAddress {
  var base: IPAddress? {
    ipAddress.flatMap { IPAddress($0) }
  }
}
