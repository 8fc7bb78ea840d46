import Base
import NIOCore
import NIOPosix
import Testing
import Wire

@testable import Fixtures
@testable import PeerIO

@Suite(.adapter) struct SiblingRelayTests {
  /// A peer's port with its relay, and the sibling's port.
  private struct Ports {
    let loop = MultiThreadedEventLoopGroup.singleton.next()
    let atSibling = Inbox<ReceivedDatagram>()
    let own: DatagramEndpoint
    let sibling: DatagramEndpoint
    let bound: NIOLoopBound<SiblingRelay>

    init(_ limits: SiblingRelay.Limits) async throws {
      let port = UInt16(try freePort())
      let own = try await DatagramEndpoint.bind(
        to: IPEndpoint(host(2), port: port), on: loop, onReceive: { _ in })
      self.own = own
      sibling = try await DatagramEndpoint.bind(
        to: IPEndpoint(host(3), port: port), on: loop,
        onReceive: { [atSibling] in atSibling.add($0) })
      let siblings = try #require(Siblings([host(3)], listen: own.localAddress))
      bound = try await loop.submit { [loop] in
        NIOLoopBound(
          SiblingRelay(to: siblings, from: own, on: loop, limits: limits), eventLoop: loop)
      }.get()
    }

    func with<T: Sendable>(_ body: @escaping @Sendable (SiblingRelay) -> T) async throws -> T {
      try await loop.submit { [bound] in body(bound.value) }.get()
    }

    func relay(_ byte: UInt8, from source: IPEndpoint, at second: Int = 0) async throws -> Bool {
      try await with {
        $0.relay(ReceivedDatagram(from: source, bytes: [byte]), now: .zero + .seconds(second))
      }
    }

    func close() async throws {
      try await with { $0.closeAllFlows() }
      await own.close()
      await sibling.close()
    }
  }

  @Test func anAnsweredFlowOutlastsAFloodAndThenExpires() async throws {
    let ports = try await Ports(SiblingRelay.Limits(flows: 4))
    let atRemote = Inbox<ReceivedDatagram>()
    let remote = try await DatagramEndpoint.bind(
      to: IPEndpoint(loopback, port: 0), on: ports.loop, onReceive: { atRemote.add($0) })
    let source = remote.localAddress
    #expect(try await ports.relay(0, from: source))
    try #require(await eventually { !ports.atSibling.all.isEmpty })
    let flow = ports.atSibling.all[0].from
    #expect(flow.address == host(2))
    // Only the sibling can answer.
    remote.send([OutgoingDatagram(to: flow, bytes: [98])])
    ports.sibling.send([OutgoingDatagram(to: flow, bytes: [99])])
    try #require(await eventually { !atRemote.all.isEmpty })
    #expect(atRemote.all.map(\.bytes) == [[99]] && atRemote.all[0].from == ports.own.localAddress)

    for number in UInt8(1)...50 {
      #expect(try await ports.relay(number, from: IPEndpoint(host(9), port: UInt16(number)), at: 1))
    }
    let remotes = try await ports.with { $0.remotes }
    #expect(remotes.count == 4 && remotes.contains(source))
    try await ports.with { $0.closeIdleFlows(now: .zero + .seconds(60)) }
    #expect(try await ports.with { $0.remotes } == remotes.subtracting([source]))
    await remote.close()
    try await ports.close()
  }

  @Test func loopsAndTooManyNewFlowsAreRefused() async throws {
    let ports = try await Ports(SiblingRelay.Limits(newFlowsOfSource: .init(1, burst: 2)))
    #expect(try await !ports.relay(1, from: IPEndpoint(host(3), port: 1)))
    #expect(try await ports.relay(2, from: IPEndpoint(host(9), port: 1)))
    #expect(try await !ports.relay(2, from: IPEndpoint(host(9), port: 2)))
    #expect(try await ports.relay(3, from: IPEndpoint(host(9), port: 2)))
    #expect(try await !ports.relay(4, from: IPEndpoint(host(9), port: 3)))
    #expect(try await ports.relay(5, from: IPEndpoint(host(9), port: 1)))
    try await ports.close()
  }

  @Test func siblingsAreFewAndReachableAndNotThisPeer() {
    let listen = IPEndpoint(host(2), port: 7946)
    #expect(Siblings([host(2), loop6], listen: listen) == nil)
    let siblings = Siblings((2...20).map(host) + [host(3)], listen: listen)
    #expect(siblings?.endpoints == (3...9).map { IPEndpoint(host($0), port: 7946) })
  }
}

private func host(_ number: UInt32) -> IPAddress { IPAddress(v4: 0x7f00_0000 + number) }
