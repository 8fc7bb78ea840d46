internal import Base
internal import Foundation
package import Kubernetes
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import NIOSSL
internal import NIOWebSocket
internal import Synchronization

/// Opens streams into Pods through the API server, as `kubectl port-forward` and `kubectl exec` do: a
/// WebSocket whose messages begin with the number of a channel.
package struct PodConnector: Sendable {
  let source: CredentialSource
  let access: ClusterAccess

  /// Of one message; the API server sends smaller ones.
  static let messageLimit = 16 << 20

  package init(_ access: ClusterAccess) {
    self.access = access
    source = CredentialSource.of(access)
  }

  /// - Parameters:
  ///   - target: path and query of a Pod's subresource.
  ///   - patience: for the TCP connection.
  /// - Throws: `TransportFailure`, or `APIFailure` where the server refused.
  func open(
    _ target: String, subprotocol: String, patience: TimeAmount = APITransport.connectTimeout
  ) async throws -> PodStream {
    let snapshot = try await source.snapshot()
    do {
      return try await connect(target, subprotocol, snapshot, patience)
    } catch let failure as APIFailure where failure.code == 401 {
      await source.refused()
      let next = try await source.snapshot()
      guard next.token != snapshot.token else { throw failure }
      return try await connect(target, subprotocol, next, patience)
    }
  }

  private enum Outcome: Sendable {
    case opened(PodStream)
    case refused(NIOAsyncChannel<HTTPClientResponsePart, HTTPClientRequestPart>)
  }

  private func connect(
    _ target: String, _ subprotocol: String, _ snapshot: CredentialSource.Snapshot,
    _ patience: TimeAmount
  ) async throws -> PodStream {
    let server = try ServerAddress(access)
    let tls = try APITransport.tls(snapshot)
    let tunnel = try ProxyTunnel(access, tls)
    let direct = tunnel == nil ? try NIOSSLContext(configuration: tls) : nil
    var headers: HTTPHeaders = [
      "host": server.authority, "sec-websocket-protocol": subprotocol, "content-length": "0",
    ]
    headers.add(contentsOf: APITransport.identity(access, snapshot))
    let head = HTTPRequestHead(
      version: .http1_1, method: .GET, uri: server.path + target, headers: headers)
    let cause = FirstError()
    do {
      let outcome: EventLoopFuture<Outcome> = try await ClientBootstrap(
        group: MultiThreadedEventLoopGroup.singleton
      )
      .connectTimeout(patience)
      .channelOption(.allowRemoteHalfClosure, value: true)
      .connect(
        host: access.proxy?.endpoint.host ?? server.host,
        port: access.proxy.map { Int($0.endpoint.port) } ?? server.port
      ) { channel in
        channel.eventLoop.makeCompletedFuture {
          let handlers = channel.pipeline.syncOperations
          try tunnel?.install(on: channel)
          if let direct {
            let name = ProxyTunnel.indication(access.serverName ?? server.host)
            try handlers.addHandler(NIOSSLClientHandler(context: direct, serverHostname: name))
          }
          try handlers.addHandler(cause)
          var pipeline = NIOUpgradableHTTPClientPipelineConfiguration(
            upgradeConfiguration: Self.upgrade(head))
          // The server's first messages can arrive in one read with its HTTP answer.
          pipeline.leftOverBytesStrategy = .forwardBytes
          let outcome = try handlers.configureUpgradableHTTPClientPipeline(configuration: pipeline)
          try handlers.addHandler(
            CloseAfterUpgrade(outcome.map { _ in }), position: .after(cause))
          return outcome
        }
      }
      switch try await outcome.get() {
      case .opened(let stream): return stream
      case .refused(let channel): throw try await Self.refusal(channel)
      }
    } catch let failure as APIFailure {
      throw failure
    } catch {
      throw APITransport.failure(cause.error ?? error, through: access.proxy)
    }
  }

  private static func upgrade(
    _ head: HTTPRequestHead
  ) -> NIOTypedHTTPClientUpgradeConfiguration<Outcome> {
    let upgrader = NIOTypedWebSocketClientUpgrader<Outcome>(maxFrameSize: messageLimit) {
      channel, _ in
      channel.eventLoop.makeCompletedFuture {
        let pipeline = channel.pipeline.syncOperations
        try pipeline.addHandler(
          NIOWebSocketFrameAggregator(
            minNonFinalFragmentSize: 0, maxAccumulatedFrameCount: 4096,
            maxAccumulatedFrameSize: messageLimit))
        try pipeline.addHandler(MessageHandler())
        return .opened(
          PodStream(channel: try NIOAsyncChannel(wrappingChannelSynchronously: channel)))
      }
    }
    return NIOTypedHTTPClientUpgradeConfiguration(
      upgradeRequestHead: head, upgraders: [upgrader],
      notUpgradingCompletionHandler: { channel in
        channel.eventLoop.makeCompletedFuture {
          .refused(try NIOAsyncChannel(wrappingChannelSynchronously: channel))
        }
      })
  }

  /// What the server answered instead of opening a WebSocket.
  private static func refusal(
    _ channel: NIOAsyncChannel<HTTPClientResponsePart, HTTPClientRequestPart>
  ) async throws -> APIFailure {
    try await withDeadline(.seconds(10)) {
      try await channel.executeThenClose { inbound, _ in
        var status = 0
        var body: [UInt8] = []
        for try await part in inbound {
          switch part {
          case .head(let head): status = Int(head.status.code)
          case .body(let bytes) where body.count < 1 << 20: body += bytes.readableBytesView
          case .body: break
          case .end: return APIFailure(code: status, body: body)
          }
        }
        return APIFailure(code: status, body: body)
      }
    }
  }
}

/// Where an API server listens, out of its URL.
struct ServerAddress: Hashable {
  var host: String
  var port: Int
  /// What stands behind the host in the URL, as with servers behind a common gateway.
  var path: String

  init(_ access: ClusterAccess) throws(TransportFailure) {
    guard let parts = URLComponents(string: access.server), let name = parts.host, !name.isEmpty
    else { throw .unreachable("\(access.server) is not an address") }
    guard UInt16(exactly: parts.port ?? 443) != nil else {
      throw .unreachable("\(access.server) has an invalid port")
    }
    host = name.hasPrefix("[") ? String(name.dropFirst().dropLast()) : name
    port = parts.port ?? 443
    path = parts.percentEncodedPath
  }

  /// The header `Host`, by which a common gateway may choose the server.
  var authority: String {
    (host.contains(":") ? "[\(host)]" : host) + (port == 443 ? "" : ":\(port)")
  }
}

/// A WebSocket to a Pod. Each message begins with its channel's number.
struct PodStream: Sendable {
  let channel: NIOAsyncChannel<ByteBuffer, ByteBuffer>
}

/// Keeps the first error of a connection. SwiftNIO's upgrade only reports that the connection has closed.
private final class FirstError: ChannelInboundHandler, Sendable {
  typealias InboundIn = ByteBuffer
  private let first = Mutex<(any Error)?>(nil)

  var error: (any Error)? { first.withLock { $0 } }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    first.withLock { $0 = $0 ?? error }
    context.fireErrorCaught(error)
  }
}

/// Delays the server's close until the upgrade is done. All output of a short command can arrive in one read with the HTTP
/// answer and the close, and SwiftNIO's HTTP decoder drops the bytes that it holds when the input ends.
private final class CloseAfterUpgrade: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer
  private let upgrade: EventLoopFuture<Void>

  init(_ upgrade: EventLoopFuture<Void>) {
    self.upgrade = upgrade
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    guard event as? ChannelEvent == .inputClosed else {
      return context.fireUserInboundEventTriggered(event)
    }
    let channel = context.channel
    // For a server that closed without an answer.
    channel.eventLoop.scheduleTask(in: .seconds(1)) { channel.close(promise: nil) }
    upgrade.whenComplete { _ in channel.eventLoop.execute { channel.close(promise: nil) } }
  }
}

/// Frames to messages and back; answers pings.
private final class MessageHandler: ChannelDuplexHandler {
  typealias InboundIn = WebSocketFrame
  typealias InboundOut = ByteBuffer
  typealias OutboundIn = ByteBuffer
  typealias OutboundOut = WebSocketFrame

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    let frame = unwrapInboundIn(data)
    switch frame.opcode {
    case .binary, .text: context.fireChannelRead(wrapInboundOut(frame.unmaskedData))
    case .ping: send(frame.unmaskedData, .pong, context)
    case .connectionClose:
      send(frame.unmaskedData, .connectionClose, context)
      context.close(promise: nil)
    default: break
    }
  }

  private func send(_ data: ByteBuffer, _ code: WebSocketOpcode, _ context: ChannelHandlerContext) {
    let frame = WebSocketFrame(fin: true, opcode: code, maskKey: .random(), data: data)
    context.writeAndFlush(wrapOutboundOut(frame), promise: nil)
  }

  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    let frame = WebSocketFrame(
      fin: true, opcode: .binary, maskKey: .random(), data: unwrapOutboundIn(data))
    context.write(wrapOutboundOut(frame), promise: promise)
  }
}
