import Base
import NIOCore
import NIOPosix
import Synchronization
import Wire

@testable import Fixtures
@testable import PeerIO
@testable import Sockets

/// A load balancer for one port, TCP and UDP. It translates addresses, and keeps a flow at one of its targets.
final class FakeBalancer: Sendable {
  /// The shared part, which the sockets' callbacks read.
  private final class Rules: Sendable {
    let targets: [IPEndpoint]
    let isSilent = Atomic(false)

    init(_ targets: [IPEndpoint]) { self.targets = targets }

    func target(of source: some Hashable) -> IPEndpoint {
      targets[Int(source.hashValue.magnitude % UInt(targets.count))]
    }
  }

  private final class Pipe: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer
    private let other: any Channel
    private let rules: Rules

    init(to other: any Channel, _ rules: Rules) { (self.other, self.rules) = (other, rules) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      guard !rules.isSilent.load(ordering: .relaxed) else {
        // This kernel acknowledges the data. Behind a real balancer the sender would reach its TCP_USER_TIMEOUT.
        let channel = context.channel
        context.eventLoop.scheduleTask(in: .seconds(2)) { channel.close(promise: nil) }
        return
      }
      other.writeAndFlush(unwrapInboundIn(data), promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
      if !rules.isSilent.load(ordering: .relaxed) { other.close(promise: nil) }
    }
  }

  private let rules: Rules
  private let listener: any Channel
  private let datagrams: Task<Void, any Error>

  init(at address: IPEndpoint, targets: [IPEndpoint]) async throws {
    let (rules, loop) = (Rules(targets), MultiThreadedEventLoopGroup.singleton.next())
    self.rules = rules
    listener = try await ServerBootstrap(group: loop)
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      .childChannelInitializer { caller in
        let target = rules.target(of: caller.remoteAddress)
        return ClientBootstrap(group: loop)
          .channelInitializer { $0.pipeline.addHandler(Pipe(to: caller, rules)) }
          .connect(host: target.address.description, port: Int(target.port))
          .flatMap { caller.pipeline.addHandler(Pipe(to: $0, rules)) }
      }
      .bind(to: try address.socketAddress()).get()
    let (arrivals, arrive) = AsyncStream<ReceivedDatagram>.makeStream()
    let front = try await DatagramEndpoint.bind(
      to: address, on: loop, onReceive: { for datagram in $0 { arrive.yield(datagram) } })
    datagrams = Task {
      var flows: [IPEndpoint: DatagramEndpoint] = [:]
      for await datagram in arrivals where !rules.isSilent.load(ordering: .relaxed) {
        let source = datagram.from
        if flows[source] == nil {
          flows[source] = try await DatagramEndpoint.bind(
            to: IPEndpoint(address.address, port: 0), on: loop,
            onReceive: { front.send($0.map { OutgoingDatagram(to: source, bytes: $0.bytes) }) })
        }
        flows[source]?.send([OutgoingDatagram(to: rules.target(of: source), bytes: datagram.bytes)])
      }
      for socket in flows.values + [front] { await socket.close() }
    }
  }

  /// Loses all from now on, also the end of a connection, as if the target's node had no power.
  func fallSilent() { rules.isSilent.store(true, ordering: .relaxed) }

  func stop() async {
    datagrams.cancel()
    _ = await datagrams.result
    try? await listener.close().get()
  }
}
