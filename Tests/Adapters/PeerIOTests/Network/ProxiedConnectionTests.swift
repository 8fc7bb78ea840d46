import Base
import NIOCore
import NIOPosix
import Testing

@testable import Fixtures
@testable import PeerIO
@testable import Sockets

@Suite(.adapter) struct ProxiedConnectionTests {
  /// Nothing listens there.
  private static let unreachable = "127.0.0.1:1"

  /// Two members, the second of which only the proxy reaches.
  private func peers(
    _ answer: ProxyServer.Answer? = nil, _ limits: StreamLimits = .patient
  ) async throws -> (TestPeer, TestPeer, ProxyServer) {
    let (trust, loop) = (TestTrust(), MultiThreadedEventLoopGroup.singleton.next())
    let b = try await TestPeer("b", trust: trust, on: loop).listen()
    let proxy = try await ProxyServer(answer ?? .connection(to: b.address))
    let a = try TestPeer("a", trust: trust, on: loop, limits: limits, proxy: proxy.address)
    for peer in [a, b] { trust.admit(peer) }
    return (a, b, proxy)
  }

  private func close(_ a: TestPeer, _ b: TestPeer, _ proxy: ProxyServer) async {
    await a.transport.shutdown()
    await b.transport.shutdown()
    await proxy.close()
  }

  @Test func framesTakeTheProxyWhereNothingElseLeads() async throws {
    let (a, b, proxy) = try await peers()
    a.transport.send([1, 2, 3], to: b.id, addresses: [Self.unreachable])
    #expect(await b.waitFor { $0.frames == [[1, 2, 3]] })
    b.send([4], to: a)
    #expect(await a.waitFor { $0.frames == [[4]] }, "over the same connection")
    await close(a, b, proxy)
  }

  @Test(arguments: [
    ("HTTP/1.1 403 Forbidden\r\n\r\n", "refuses: 403 Forbidden"), ("", "closed the connection"),
    ("SSH-2.0-x\r\n", "does not speak HTTP"),
  ])
  func aProxyThatRefusesIsNamed(answer: String, reason: String) async throws {
    let (a, b, proxy) = try await peers(.text(answer))
    a.transport.send([1], to: b.id, addresses: [Self.unreachable])
    #expect(await a.waitFor { $0.unreachable > 0 })
    let said = a.events.all.compactMap { event -> String? in
      if case .unreachable(_, let reason, _) = event { reason } else { nil }
    }.first
    #expect(said?.hasPrefix("\(Self.unreachable): ") == true, "\(said ?? "")")
    #expect(said?.hasSuffix("; the proxy \(proxy.address): \(reason)") == true, "\(said ?? "")")
    await close(a, b, proxy)
  }

  @Test func aSilentProxyIsGivenUp() async throws {
    var limits = StreamLimits.patient
    limits.handshakeTimeout = .milliseconds(100)
    let (a, b, proxy) = try await peers(.silence, limits)
    a.transport.send([1], to: b.id, addresses: [Self.unreachable])
    #expect(await a.waitFor { $0.unreachable > 0 })
    await close(a, b, proxy)
  }
}

/// An HTTP proxy on loopback that gives every client the same answer.
private final class ProxyServer: Sendable {
  enum Answer: Sendable {
    /// Ignores the requested destination.
    case connection(to: String)
    case text(String)
    case silence
  }

  let address: HTTPProxy
  private let listener: any Channel

  init(_ answer: Answer) async throws {
    listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandler(ProxyClient(answer))
        }
      }
      .bind(host: "127.0.0.1", port: 0).get()
    address = try #require(HTTPProxy("127.0.0.1:\(listener.localAddress?.port ?? 0)"))
  }

  func close() async {
    try? await listener.close().get()
  }
}

private final class ProxyClient: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer

  private let answer: ProxyServer.Answer
  private var server: (any Channel)?

  init(_ answer: ProxyServer.Answer) {
    self.answer = answer
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    let bytes = unwrapInboundIn(data)
    if let server { return server.writeAndFlush(bytes, promise: nil) }
    let client = context.channel
    switch answer {
    case .silence: break
    case .text(let text):
      client.writeAndFlush(ByteBuffer(string: text))
        .whenComplete { _ in client.close(promise: nil) }
    case .connection(let place):
      let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
      guard let target = try? IPEndpoint(place)?.socketAddress() else { return }
      ClientBootstrap(group: context.eventLoop)
        .channelInitializer { channel in
          channel.eventLoop.makeCompletedFuture {
            try channel.pipeline.syncOperations.addHandler(CopyingHandler(to: client))
          }
        }
        .connect(to: target)
        .whenSuccess { server in
          bound.value.server = server
          client.writeAndFlush(
            ByteBuffer(string: "HTTP/1.1 200 Connection established\r\n\r\n"), promise: nil)
        }
    }
  }

  func channelInactive(context: ChannelHandlerContext) {
    server?.close(promise: nil)
  }
}

private final class CopyingHandler: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer

  private let target: any Channel

  init(to target: any Channel) {
    self.target = target
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    target.writeAndFlush(unwrapInboundIn(data), promise: nil)
  }

  func channelInactive(context: ChannelHandlerContext) {
    target.close(promise: nil)
  }
}
