internal import NIOCore
internal import NIOPosix

/// The far end of `starling verify` and `starling benchmark`. It returns datagrams, and streams that begin with `echo`.
/// It discards other streams.
package enum EchoServer {
  static let echo = UInt8(ascii: "e")

  /// Listens on all addresses until the process ends.
  package static func start(port: UInt16) async throws {
    let group = MultiThreadedEventLoopGroup.singleton
    let streams = ServerBootstrap(group: group).serverChannelOption(
      .socketOption(.so_reuseaddr), value: 1
    )
    .childChannelInitializer { channel in
      channel.eventLoop.makeCompletedFuture {
        try channel.pipeline.syncOperations.addHandler(Stream())
      }
    }
    let datagrams = DatagramBootstrap(group: group)
      .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 65_536))
      .channelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandler(Datagrams())
        }
      }
    var host = "::"
    if (try? await streams.bind(host: host, port: Int(port)).get()) == nil {
      host = "0.0.0.0"
      _ = try await streams.bind(host: host, port: Int(port)).get()
    }
    _ = try await datagrams.bind(host: host, port: Int(port)).get()
  }

  private final class Stream: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private var first: UInt8?

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      first = first ?? unwrapInboundIn(data).readableBytesView.first
      guard context.channel.isWritable else { return context.close(promise: nil) }
      if first == EchoServer.echo { context.writeAndFlush(data, promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
      context.close(promise: nil)
    }
  }

  private final class Datagrams: ChannelInboundHandler {
    typealias InboundIn = AddressedEnvelope<ByteBuffer>

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      if context.channel.isWritable { context.writeAndFlush(data, promise: nil) }
    }
  }
}
