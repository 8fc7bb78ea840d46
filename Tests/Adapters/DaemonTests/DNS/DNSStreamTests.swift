import Base
import NIOCore
import NIOEmbedded
import NIOPosix
import Naming
import Testing

@testable import Daemon
@testable import Fixtures
@testable import Host
@testable import Sockets

/// DNS over TCP with clients that anyone may be.
@Suite(.adapter) struct DNSStreamTests {
  /// Behind its length: A of web.shop.svc.slice.local.
  static let query: [UInt8] = {
    let names = ["web", "shop", "svc", "slice", "local"]
    let message: [UInt8] =
      [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]
      + names.flatMap { [UInt8($0.utf8.count)] + Array($0.utf8) } + [0, 0, 1, 0, 1]
    return [0, UInt8(message.count)] + message
  }()

  // MARK: Real sockets

  /// On a free port of loopback.
  func start(_ server: DNSServer) async throws -> Int {
    server.serve(NamingTable())
    while true {
      let port = UInt16(try freePort())
      do {
        try await server.start([IPEndpoint(IPAddress(v4: 0x7f00_0001), port: port)])
        return Int(port)
      } catch {
        continue
      }
    }
  }

  func connect(_ port: Int) async throws -> NIOAsyncChannel<ByteBuffer, ByteBuffer> {
    try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .connect(host: "127.0.0.1", port: port) { channel in
        channel.eventLoop.makeCompletedFuture {
          try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
        }
      }
  }

  /// Sends queries at once and counts the bytes of all answers.
  func ask(_ port: Int, _ count: Int) async throws -> Int {
    try await connect(port).executeThenClose { inbound, outbound in
      try await outbound.write(
        ByteBuffer(bytes: Array(repeatElement(Self.query, count: count).joined())))
      var received = ByteBuffer()
      var answers = 0
      for try await part in inbound {
        received.writeImmutableBuffer(part)
        while let length = received.getInteger(at: received.readerIndex, as: UInt16.self),
          received.readableBytes >= 2 + Int(length)
        {
          received.moveReaderIndex(forwardBy: 2 + Int(length))
          answers += 1
        }
        if answers == count { break }
      }
      return answers
    }
  }

  @Test func silentConnectionsDoNotKeepQueriesFromBeingAnswered() async throws {
    let server = DNSServer(
      on: MultiThreadedEventLoopGroup.singleton.next(), registry: MetricsRegistry(),
      setting: "standalone.dns.listen")
    let port = try await start(server)
    var held: [any Channel] = []
    for _ in 0..<DNSServer.maximumConnections + 36 {
      held.append(
        try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
          .connect(host: "127.0.0.1", port: port).get())
    }
    #expect(try await ask(port, 1) == 1)
    #expect(try await ask(port, 1000) == 1000)
    try await held[0].closeFuture.get()
    for channel in held { channel.close(promise: nil) }
    await server.stop()
  }

  @Test func aBurstFromOneAddressIsAnswered() async throws {
    let server = DNSServer(
      on: MultiThreadedEventLoopGroup.singleton.next(), registry: MetricsRegistry(),
      setting: "standalone.dns.listen", queryTimeout: .seconds(300))
    let port = try await start(server)
    var connections: [NIOAsyncChannel<ByteBuffer, ByteBuffer>] = []
    for _ in 0..<128 { connections.append(try await connect(port)) }
    var answered = 0
    for connection in connections {
      let isAnswered = try? await connection.executeThenClose { inbound, outbound in
        try await outbound.write(ByteBuffer(bytes: Self.query))
        for try await _ in inbound { return true }
        return false
      }
      if isAnswered == true { answered += 1 }
    }
    #expect(answered == 128)
    await server.stop()
  }

  /// A host's peer binds new addresses in a task that `stop` does not wait for.
  @Test func aSocketThatIsBoundAfterTheStopIsClosed() async throws {
    let server = DNSServer(
      on: MultiThreadedEventLoopGroup.singleton.next(), registry: MetricsRegistry(),
      setting: "standalone.dns.listen")
    let port = UInt16(try await start(server))
    #expect(try descriptors(boundTo: port) > 0)
    await server.stop()
    let address = try #require(IPEndpoint("127.0.0.1:\(port)"))
    let error = await #expect(throws: DNSServerError.self) { try await server.start([address]) }
    #expect(error?.cause == NetworkError(CancellationError(), at: "tcp \(address)"))
    #expect(try descriptors(boundTo: port) == 0)
  }

  // MARK: One connection, in virtual time

  struct Connection {
    let channel = EmbeddedChannel()
    let registry = MetricsRegistry()

    init() throws {
      let remote = try SocketAddress(ipAddress: "192.0.2.1", port: 1000)
      channel.remoteAddress = remote
      let clients = ClientConnections(
        listener: "dns", limits: .network(16), budget: StrangerBudget(), registry: registry)
      let state = DNSServer.State()
      state.resolver = Naming.Resolver(NamingTable())
      try channel.pipeline.syncOperations.addHandler(
        DNSStreamHandler(
          state: state, counters: DNSCounters(), client: try clients.accept(channel),
          timeout: .seconds(10)))
      try channel.connect(to: remote).wait()
    }

    func receive(_ bytes: [UInt8]) throws { _ = try channel.writeInbound(ByteBuffer(bytes: bytes)) }

    func answers() throws -> Int {
      var count = 0
      while try channel.readOutbound(as: ByteBuffer.self) != nil { count += 1 }
      return count
    }
  }

  @Test func queriesWaitForAClientThatDoesNotRead() throws {
    let connection = try Connection()
    let channel = connection.channel
    try connection.receive(Self.query)
    #expect(try connection.answers() == 1)
    channel.isWritable = false
    try connection.receive(Self.query + Self.query)
    #expect(try connection.answers() == 0)
    channel.isWritable = true
    channel.pipeline.fireChannelWritabilityChanged()
    #expect(try connection.answers() == 2)
    channel.isWritable = false
    channel.embeddedEventLoop.advanceTime(by: .seconds(10))
    #expect(!channel.isActive)
  }

  @Test func aQueryHasToEndInTime() throws {
    let connection = try Connection()
    for byte in Self.query.prefix(9) {
      try connection.receive([byte])
      connection.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
    }
    #expect(connection.channel.isActive)
    connection.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
    #expect(!connection.channel.isActive)
  }

  @Test func longMessagesAreNoQueries() throws {
    let connection = try Connection()
    try connection.receive([0xff, 0xff])
    #expect(!connection.channel.isActive)
  }
}
