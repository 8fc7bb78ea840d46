package import Base
internal import CLinux
package import NIOCore
internal import NIOPosix
internal import POSIX
package import Sockets

/// Sends the datagrams of a channel past it. NIO closes a channel for what the kernel says of any one
/// datagram but its size: a route that is gone for a moment, a firewall, an answer to port 0. Here such
/// a datagram is lost, as the network would lose it, and the socket stays.
///
/// A datagram with the `packetInfo` of a received one leaves from the address that received it, if the host still has that.
package final class DatagramWriter: ChannelOutboundHandler {
  package typealias OutboundIn = AddressedEnvelope<ByteBuffer>

  /// -1 once it is closed, so that sending fails.
  private var descriptor: Int32
  private let lost: () -> Void

  /// - Parameters:
  ///   - socket: of the channel; it has a descriptor of its own here, that none other can get the
  ///     number of while it is in use.
  ///   - lost: called for each datagram that was not sent.
  init(_ socket: NIOBSDSocket.Handle, lost: @escaping () -> Void) throws {
    descriptor = starling_datagram_share(socket)
    guard descriptor >= 0 else {
      throw IOError(errnoCode: -descriptor, reason: "sharing a UDP socket")
    }
    self.lost = lost
  }

  /// For a writer that no pipeline has taken.
  deinit { closeDescriptor() }

  /// NIO completes `promise` before it removes the handlers (swift-nio, `BaseSocketChannel.close0`), and the caller may
  /// bind the port again at once.
  package func close(
    context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?
  ) {
    if mode == .all { closeDescriptor() }
    context.close(mode: mode, promise: promise)
  }

  package func handlerRemoved(context: ChannelHandlerContext) { closeDescriptor() }

  private func closeDescriptor() {
    if descriptor >= 0 { starling_datagram_close(descriptor) }
    descriptor = -1
  }

  package func write(
    context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?
  ) {
    let datagram = unwrapOutboundIn(data)
    let source = datagram.metadata?.packetInfo.flatMap { IPEndpoint($0.destinationAddress) }
    let isSent = datagram.remoteAddress.withSockAddr { address, size in
      datagram.data.withUnsafeReadableBytes { bytes in
        let destination = UnsafeRawBufferPointer(start: address, count: size)
        if let source,
          DatagramSocket.send(bytes, on: descriptor, from: source.address, to: destination)
        {
          return true
        }
        return starling_datagram_send(descriptor, bytes.baseAddress, bytes.count, address, size)
          >= 0
      }
    }
    if !isSent { lost() }
    promise?.succeed()
  }
}

extension DatagramBootstrap {
  /// Opens a socket for a channel that `writer` sends for. `[::]` takes IPv4 as well.
  ///
  /// - Parameter prepare: adds the channel's handlers, `writer` first.
  package static func bind(
    _ endpoint: IPEndpoint, on loop: any EventLoop,
    lost: @escaping @Sendable () -> Void,
    _ prepare: @escaping @Sendable (any Channel, DatagramWriter) throws -> Void
  ) async throws(NetworkError) -> any Channel {
    let bytes = endpoint.address.bytes
    var local = starling_endpoint_make(
      bytes, bytes.count, endpoint.port, endpoint.address.family == .v6 ? 1 : 0)
    let socket = starling_datagram_open(&local)
    guard socket >= 0 else { throw NetworkError(code: -socket, at: "udp \(endpoint)") }
    let bootstrap = DatagramBootstrap(group: loop).channelInitializer { channel in
      channel.eventLoop.makeCompletedFuture {
        try prepare(channel, DatagramWriter(socket, lost: lost))
      }.flatMapError { error in
        // NIO leaves the socket open if the initializer fails (swift-nio, `DatagramBootstrap.withNewChannel`).
        channel.close().flatMapThrowing { () -> Void in throw error }
      }
    }
    do {
      return try await bootstrap.withBoundSocket(socket).get()
    } catch {
      throw NetworkError(error, at: "udp \(endpoint)")
    }
  }
}
