import Foundation
import Kubernetes
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import NIOWebSocket

@testable import Fixtures

/// The part of an API server that leads into Pods: port-forwards go to a port of this machine, commands to a closure.
final class FakePods: Sendable {
  typealias Command = @Sendable (_ words: [String], _ input: [UInt8]) -> (code: Int, output: String)

  let identity: FakeCertificates
  /// Who does not have it is refused.
  let token: String
  private let forwardedPort: Int
  private let command: Command

  init(forwardedPort: Int = 0, command: @escaping Command = { _, _ in (0, "") }) throws {
    identity = try FakeCertificates()
    token = "secret"
    self.forwardedPort = forwardedPort
    self.command = command
  }

  private enum Connection: Sendable {
    case opened(NIOAsyncChannel<WebSocketFrame, WebSocketFrame>, String)
    case refused(NIOAsyncChannel<HTTPServerRequestPart, HTTPServerResponsePart>)
  }

  /// For the time of `body`, which receives the way there.
  func with(_ body: (ClusterAccess) async throws -> Void) async throws {
    let tls = try NIOSSLContext(
      configuration: .makeServerConfiguration(
        certificateChain: try NIOSSLCertificate.fromPEMBytes(Array(identity.certificatePEM.utf8))
          .map { .certificate($0) },
        privateKey: .privateKey(
          try NIOSSLPrivateKey(bytes: Array(identity.keyPEM.utf8), format: .pem))))
    let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .bind(host: "127.0.0.1", port: 0) { channel in
        channel.eventLoop.makeCompletedFuture {
          let pipeline = channel.pipeline.syncOperations
          try pipeline.addHandler(NIOSSLServerHandler(context: tls))
          return try pipeline.configureUpgradableHTTPServerPipeline(
            configuration: .init(upgradeConfiguration: self.upgrade))
        }
      }
    let port = server.channel.localAddress?.port ?? 0
    let task = Task {
      try await server.executeThenClose { connections in
        try await withThrowingDiscardingTaskGroup { group in
          for try await connection in connections {
            group.addTask { try? await self.serve(try await connection.get()) }
          }
        }
      }
    }
    defer { task.cancel() }
    try await body(
      ClusterAccess(
        server: "https://127.0.0.1:\(port)",
        certificateAuthority: .bytes(Array(identity.authorityPEM.utf8)), credentials: .token(token))
    )
  }

  private var upgrade: NIOTypedHTTPServerUpgradeConfiguration<Connection> {
    let upgrader = NIOTypedWebSocketServerUpgrader<Connection>(
      maxFrameSize: 1 << 20,
      shouldUpgrade: { channel, head in
        let isKnown = head.headers.first(name: "authorization") == "Bearer \(self.token)"
        let version = head.headers.first(name: "sec-websocket-protocol") ?? ""
        return channel.eventLoop.makeSucceededFuture(
          isKnown ? ["sec-websocket-protocol": version] : nil)
      },
      upgradePipelineHandler: { channel, head in
        channel.eventLoop.makeCompletedFuture {
          .opened(try NIOAsyncChannel(wrappingChannelSynchronously: channel), head.uri)
        }
      })
    return .init(
      upgraders: [upgrader],
      notUpgradingCompletionHandler: { channel in
        channel.eventLoop.makeCompletedFuture {
          .refused(try NIOAsyncChannel(wrappingChannelSynchronously: channel))
        }
      })
  }

  private func serve(_ connection: Connection) async throws {
    switch connection {
    case .opened(let channel, let target):
      try await channel.executeThenClose { inbound, outbound in
        if target.contains("/portforward?") {
          try await forward(inbound, outbound)
        } else {
          try await run(target, inbound, outbound)
        }
      }
    case .refused(let channel):
      try await channel.executeThenClose { inbound, outbound in
        for try await part in inbound {
          guard case .end = part else { continue }
          let body = ByteBuffer(
            string: #"{"kind": "Status", "reason": "Forbidden", "message": "not you"}"#)
          let headers: HTTPHeaders = ["content-length": "\(body.readableBytes)"]
          try await outbound.write(
            .head(.init(version: .http1_1, status: .forbidden, headers: headers)))
          try await outbound.write(.body(.byteBuffer(body)))
          try await outbound.write(.end(nil))
          return
        }
      }
    }
  }

  private func message(_ channel: UInt8, _ bytes: some Collection<UInt8>) -> WebSocketFrame {
    WebSocketFrame(fin: true, opcode: .binary, data: ByteBuffer(bytes: [channel] + bytes))
  }

  private func forward(
    _ inbound: NIOAsyncChannelInboundStream<WebSocketFrame>,
    _ outbound: NIOAsyncChannelOutboundWriter<WebSocketFrame>
  ) async throws {
    let number = withUnsafeBytes(of: UInt16(7443).littleEndian) { Array($0) }
    for channel: UInt8 in [0, 1] { try await outbound.write(message(channel, number)) }
    let far = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .connect(host: "127.0.0.1", port: forwardedPort) { channel in
        channel.eventLoop.makeCompletedFuture {
          try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
        }
      }
    try await far.executeThenClose { fromPort, toPort in
      try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask {
          for try await frame in inbound where frame.opcode == .binary {
            var data = frame.unmaskedData
            data.moveReaderIndex(forwardBy: 1)
            try await toPort.write(data)
          }
        }
        group.addTask {
          for try await bytes in fromPort {
            try await outbound.write(self.message(0, bytes.readableBytesView))
          }
        }
        defer { group.cancelAll() }
        try await group.next()
      }
    }
  }

  private func run(
    _ target: String, _ inbound: NIOAsyncChannelInboundStream<WebSocketFrame>,
    _ outbound: NIOAsyncChannelOutboundWriter<WebSocketFrame>
  ) async throws {
    let query = URLComponents(string: target)?.queryItems ?? []
    var input: [UInt8] = []
    if query.contains(where: { $0.name == "stdin" }) {
      for try await frame in inbound where frame.opcode == .binary {
        let bytes = Array(frame.unmaskedData.readableBytesView)
        if bytes == [255, 0] { break }
        if bytes.first == 0 { input += bytes.dropFirst() }
      }
    }
    let words = query.filter { $0.name == "command" }.compactMap(\.value)
    let result = command(words, input)
    // In pieces, as a slow command prints.
    for piece in result.output.utf8.map({ [$0] }) { try await outbound.write(message(1, piece)) }
    let status =
      result.code == 0
      ? #"{"status": "Success"}"#
      : """
      {"status": "Failure", "details": {"causes": [{"reason": "ExitCode", "message": "\(result.code)"}]}}
      """
    try await outbound.write(message(3, Array(status.utf8)))
  }
}
