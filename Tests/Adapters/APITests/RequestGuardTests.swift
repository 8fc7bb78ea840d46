import Base
import HTTPTypes
import NIOCore
import NIOEmbedded
import NIOHTTP1
import NIOHTTPTypes
import NIOHTTPTypesHTTP1
import Testing

@testable import API
@testable import Fixtures
@testable import Host
@testable import Identity
@testable import Sockets
@testable import TunnelIO

/// Counts how often the handlers ask the socket for more.
private final class ReadCounter: ChannelOutboundHandler {
  typealias OutboundIn = Never
  var count = 0

  func read(context: ChannelHandlerContext) {
    count += 1
    context.read()
  }
}

/// A stranger's connection in virtual time.
private struct Connection {
  let channel = EmbeddedChannel()
  let registry = MetricsRegistry()
  let client: ClientConnection
  let reads = ReadCounter()

  init() throws {
    let remote = try SocketAddress(ipAddress: "192.0.2.1", port: 1000)
    channel.remoteAddress = remote
    let clients = ClientConnections(
      listener: "test", limits: .network(16), budget: StrangerBudget(), registry: registry)
    client = try clients.accept(channel)
    let pipeline = channel.pipeline.syncOperations
    try pipeline.addHandler(reads)
    try pipeline.configureHTTPServerPipeline(
      withPipeliningAssistance: false, withErrorHandling: false)
    try pipeline.addHandler(HTTP1ToHTTPServerCodec(secure: false))
    try pipeline.addHandler(RequestGuard(client, ClientTimeouts()))
    try channel.connect(to: remote).wait()
  }

  func closed(_ reason: ClientClosure) -> UInt64 {
    registry.counter(
      "starling_clients_closed_total", help: "",
      labels: ["listener": "test", "reason": reason.rawValue]
    ).value
  }

  func receive(_ text: String) throws {
    _ = try channel.writeInbound(ByteBuffer(string: text))
  }

  /// Whole requests that get through to the handlers behind.
  func requests() throws -> Int {
    var count = 0
    while let part = try channel.readInbound(as: HTTPRequestPart.self) {
      if case .end = part { count += 1 }
    }
    return count
  }

  /// - Parameter length: `nil` for a stream.
  func answer(flushing: Bool = true, closing: Bool = false, length: Int? = 0) {
    var head = HTTPResponse(status: .ok)
    head.headerFields[.contentLength] = length.map { "\($0)" }
    if closing { head.headerFields[.connection] = "close" }
    let pipeline = channel.pipeline.syncOperations
    pipeline.write(NIOAny(HTTPResponsePart.head(head)), promise: nil)
    pipeline.write(NIOAny(HTTPResponsePart.end(nil)), promise: nil)
    if flushing { pipeline.flush() }
  }

  func holdsAnswer(of bytes: Int) -> Bool { client.holdAnswer(bytes) != nil }

  func pass(_ seconds: Int64) { channel.embeddedEventLoop.advanceTime(by: .seconds(seconds)) }

  var isActive: Bool { channel.isActive }
}

/// The limits of one HTTP connection.
@Suite(.adapter) struct RequestGuardTests {
  static let get = "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n"

  @Test func silenceEndsTheConnection() throws {
    let http = try Connection()
    http.pass(9)
    #expect(http.isActive)
    http.pass(1)
    #expect(!http.isActive)
    #expect(http.closed(.noRequest) == 1)
  }

  @Test func aRequestHasToEndInTime() throws {
    let http = try Connection()
    try http.receive("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n")
    for _ in 0..<9 {
      try http.receive("x")
      http.pass(1)
    }
    #expect(http.isActive)
    http.pass(1)
    #expect(!http.isActive)
    #expect(http.closed(.noRequest) == 1)
  }

  @Test func anAnswerHasToBeReadInTime() throws {
    let http = try Connection()
    try http.receive(Self.get)
    http.answer(flushing: false)
    http.pass(29)
    #expect(http.isActive)
    http.pass(1)
    #expect(!http.isActive)
    #expect(http.closed(.unread) == 1)
  }

  @Test func readersMayReadLongAnswersSlowly() throws {
    let http = try Connection()
    http.client.identify(as: Sodium.sha256([1]))
    try http.receive(Self.get)
    http.answer(flushing: false, length: 16 << 20)
    http.pass(30 + 1023)
    #expect(http.isActive)
    // Another request gives no more time.
    try http.receive(Self.get)
    http.pass(1)
    #expect(!http.isActive)
    #expect(http.closed(.unread) == 1)
  }

  @Test func eventsMayTakeAnyTime() throws {
    let http = try Connection()
    // Until its signature is checked, a reader is a stranger.
    try http.receive(Self.get)
    http.client.identify(as: Sodium.sha256([1]))
    http.answer(flushing: false, length: nil)
    http.pass(100_000)
    #expect(http.isActive)
  }

  @Test func unreadAnswersOfReadersAreBounded() throws {
    let http = try Connection()
    #expect(!http.holdsAnswer(of: 100 << 20), "a stranger's")
    http.client.identify(as: Sodium.sha256([1]))
    // One may be larger than the share.
    guard let release = http.client.holdAnswer(100 << 20) else {
      Issue.record("a large answer is refused")
      return
    }
    #expect(!http.holdsAnswer(of: 100 << 20))
    #expect(http.holdsAnswer(of: 8 << 20))
    #expect(!http.holdsAnswer(of: 8 << 20))
    http.client.identify(as: Sodium.sha256([2]))
    #expect(http.holdsAnswer(of: 8 << 20), "each key has a share")
    release()
    #expect(http.holdsAnswer(of: 100 << 20))
  }

  @Test func anIdleConnectionStaysForAWhile() throws {
    let http = try Connection()
    for _ in 0..<3 {
      try http.receive(Self.get)
      http.answer()
      http.pass(59)
      #expect(http.isActive)
    }
    http.pass(1)
    #expect(!http.isActive)
    #expect(http.closed(.noRequest) == 0)
  }

  @Test func pipelinedRequestsAreFew() throws {
    let http = try Connection()
    try http.receive(String(repeating: Self.get, count: 1000))
    try http.receive(Self.get)
    #expect(try http.requests() == RequestGuard.pipelinedLimit)
    for _ in 0..<RequestGuard.pipelinedLimit {
      #expect(http.isActive, "what was taken is answered")
      http.answer()
    }
    #expect(http.closed(.pipelined) == 1)
    http.pass(2)
    #expect(!http.isActive)
  }

  @Test func piecesOfABodyAreJoined() throws {
    let http = try Connection()
    let chunks = String(repeating: "1\r\nx\r\n", count: 1000)
    try http.receive("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n" + chunks)
    try http.receive(chunks + "0\r\n\r\n")
    var sizes: [Int] = []
    while let part = try http.channel.readInbound(as: HTTPRequestPart.self) {
      if case .body(let body) = part { sizes.append(body.readableBytes) }
    }
    #expect(sizes == [1000, 1000])
  }

  /// A client may read its answer only after it has sent everything.
  @Test func whatFollowsTheLastAnswerIsRead() throws {
    let http = try Connection()
    try http.receive("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n")
    let before = http.reads.count
    http.answer(closing: true)
    #expect(http.reads.count == before + 1)
  }

  @Test func theLastAnswerEndsTheConnection() throws {
    let http = try Connection()
    try http.receive(Self.get + Self.get)
    #expect(try http.requests() == 2)
    http.answer(closing: true)
    try? http.receive(Self.get)
    #expect(try http.requests() == 0)
    http.pass(2)
    #expect(!http.isActive)
  }
}
