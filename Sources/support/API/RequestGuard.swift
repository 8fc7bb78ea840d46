internal import Base
internal import HTTPTypes
internal import NIOCore
internal import NIOHTTPTypes
internal import Sockets

/// How long a client of HTTP may take.
package struct ClientTimeouts: Sendable {
  /// For the first request, from the moment it connects, and for each whole request with its body.
  var request: Duration = .seconds(10)
  /// For a stranger's answer, from its request until the stranger has read it.
  var answer: Duration = .seconds(30)
  /// A reader has the same time, and for each second more it has to read so much of its answer.
  var bytesPerSecond = 16 << 10
  /// Between requests.
  var idle: Duration = .seconds(60)
}

/// Bounds what one HTTP connection may cost: requests have to arrive in time, few may wait for their
/// answers at once, and clients have to read theirs. Small pieces of a body are joined, since each costs
/// far more than its bytes until it is read.
final class RequestGuard: ChannelDuplexHandler, RemovableChannelHandler {
  typealias InboundIn = HTTPRequestPart
  typealias InboundOut = HTTPRequestPart
  typealias OutboundIn = HTTPResponsePart
  typealias OutboundOut = HTTPResponsePart

  /// Pipelined requests (RFC 9112, section 9.3.2) that may wait for their answers. One more ends the
  /// connection after these answers.
  static let pipelinedLimit = 8
  /// How long the connection stays open after its last answer, if the client has sent its whole request.
  /// Closing at once, with input unread, would reset it, and the client would lose the answer.
  private static let lingering: Duration = .seconds(2)

  private let client: ClientConnection
  private let timeouts: ClientTimeouts
  /// Requests that have no whole answer yet.
  private var unanswered = 0
  /// A request has begun to arrive and has not ended.
  private var isReceiving = false
  /// The client announced that the request which arrives is its last.
  private var isLastRequest = false
  /// No more requests are read: what still arrives is dropped.
  private var isDropping = false
  /// The answer that is being written announces the end of the connection.
  private var isLastAnswer = false
  private var hasEnded = false
  private var body = ByteBuffer()
  private var deadline: Scheduled<Void>?
  /// For a reader to read the answer that is being written.
  private var answerDeadline: Scheduled<Void>?

  init(_ client: ClientConnection, _ timeouts: ClientTimeouts) {
    self.client = client
    self.timeouts = timeouts
  }

  func handlerAdded(context: ChannelHandlerContext) {
    close(after: timeouts.request, .noRequest, context)
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    deadline?.cancel()
    answerDeadline?.cancel()
  }

  private func close(
    after time: Duration, _ reason: ClientClosure?, _ context: ChannelHandlerContext
  ) {
    deadline?.cancel()
    deadline = context.eventLoop.scheduleTask(in: .nanoseconds(time.nanoseconds)) { [client] in
      client.close(reason)
    }
  }

  // MARK: Requests

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard !isDropping else { return }
    switch unwrapInboundIn(data) {
    case .head(let head):
      guard unanswered < Self.pipelinedLimit else {
        client.count(.pipelined)
        dropInput(context)
        return
      }
      unanswered += 1
      isReceiving = true
      isLastRequest = head.headerFields[.connection]?.lowercased() == "close"
      close(after: timeouts.request, .noRequest, context)
    case .body(var part):
      body.writeBuffer(&part)
      return
    case .end:
      forwardBody(context)
      isReceiving = false
      if isLastRequest { dropInput(context) }
      client.setBusy(true)
      if client.isStranger {
        close(after: timeouts.answer, .unread, context)
      } else {
        deadline?.cancel()
      }
    }
    context.fireChannelRead(data)
  }

  /// A read that brings only a part of a TLS record is not passed on, and NIOSSL reads again only if `autoRead` is off
  /// (`doFlushReadData` in NIOSSLHandler.swift). The automatic read would end at the handlers behind this one.
  private func dropInput(_ context: ChannelHandlerContext) {
    isDropping = true
    try? context.channel.syncOptions?.setOption(.autoRead, value: false)
    context.read()
  }

  private func forwardBody(_ context: ChannelHandlerContext) {
    guard body.readableBytes > 0 else { return }
    context.fireChannelRead(wrapInboundOut(.body(body)))
    body = ByteBuffer()
  }

  func channelReadComplete(context: ChannelHandlerContext) {
    forwardBody(context)
    // Handlers behind this one stop reading while requests wait; these get no more.
    if isDropping { context.read() }
    context.fireChannelReadComplete()
  }

  // MARK: Answers

  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    guard !hasEnded else {
      promise?.fail(ChannelError.outputClosed)
      return
    }
    switch unwrapOutboundIn(data) {
    case .head(let head):
      isLastAnswer = head.headerFields[.connection]?.lowercased() == "close"
      if isLastAnswer, !isDropping {
        // Nothing else reads what the client still sends, and it may read its answer only after that.
        dropInput(context)
      }
      limitReading(of: head, context)
      context.write(data, promise: promise)
    case .body:
      context.write(data, promise: promise)
    case .end:
      unanswered = max(0, unanswered - 1)
      hasEnded = isLastAnswer || (isDropping && unanswered == 0)
      let written = promise ?? context.eventLoop.makePromise(of: Void.self)
      let deadline = answerDeadline
      answerDeadline = nil
      written.futureResult.assumeIsolated().whenComplete { result in
        deadline?.cancel()
        if case .success = result { self.written(context) }
      }
      context.write(data, promise: written)
    }
  }

  /// Streams of events have no length, and no limit.
  private func limitReading(of head: HTTPResponse, _ context: ChannelHandlerContext) {
    guard client.member != nil else { return }
    // That of a stranger, which the client was until its signature was checked.
    if !isReceiving { deadline?.cancel() }
    guard let length = head.headerFields[.contentLength].flatMap({ Int($0) }) else { return }
    let time = timeouts.answer + .seconds(length / timeouts.bytesPerSecond)
    answerDeadline = context.eventLoop.scheduleTask(in: .nanoseconds(time.nanoseconds)) {
      [client] in client.close(.unread)
    }
  }

  /// The kernel has taken a whole answer.
  private func written(_ context: ChannelHandlerContext) {
    if hasEnded {
      context.close(mode: .output, promise: nil)
      close(after: isReceiving ? timeouts.request : Self.lingering, nil, context)
    } else if unanswered == 0, !isReceiving {
      client.setBusy(false)
      close(after: timeouts.idle, nil, context)
    }
  }
}
