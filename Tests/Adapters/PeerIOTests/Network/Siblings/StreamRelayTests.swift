import Base
import NIOCore
import NIOPosix
import Testing

@testable import Fixtures
@testable import PeerIO
@testable import Sockets

@Suite(.adapter) struct StreamRelayTests {
  private let loop = MultiThreadedEventLoopGroup.singleton.next()
  private let trust = TestTrust()

  /// A caller, and two siblings of which the first receives all calls and relays those that do not name it.
  private struct Peers {
    var caller, front, back: TestPeer
    var shared: IPEndpoint

    func send(_ frame: [UInt8], to peer: TestPeer) {
      caller.transport.send(frame, to: peer.id, addresses: ["\(shared)"])
    }

    func shutdown() async {
      for peer in [caller, front, back] { await peer.transport.shutdown() }
    }
  }

  private func peers(_ limits: StreamLimits = .patient) async throws -> Peers {
    var limits = limits
    limits.siblingTimeout = .seconds(120)
    let caller = try TestPeer("us", trust: trust, on: loop)
    let front = try TestPeer("eu", trust: trust, on: loop, limits: limits)
    let back = try TestPeer("eu", trust: trust, on: loop)
    for peer in [caller, front, back] { trust.admit(peer) }
    let port = UInt16(try freePort())
    let shared = try await front.transport.listen(
      on: IPEndpoint(IPAddress(v4: 0x7f00_0002), port: port))
    let inside = try await back.transport.listen(
      on: IPEndpoint(IPAddress(v4: 0x7f00_0003), port: port))
    let siblings = try #require(Siblings([inside.address], listen: shared))
    front.transport.setRouter(
      StreamRouter(siblings: siblings) { [id = front.id] name in
        name == StreamTLS.serverName(of: id) ? nil : inside
      })
    caller.transport.setNamedPeers([front.id, back.id])
    return Peers(caller: caller, front: front, back: back, shared: shared)
  }

  @Test func eachCallReachesThePeerThatItNames() async throws {
    let peers = try await peers()
    peers.send([1], to: peers.front)
    peers.send([2], to: peers.back)
    #expect(await eventually { peers.front.frames == [[1]] && peers.back.frames == [[2]] })
    await peers.front.transport.shutdown()
    #expect(await eventually { peers.back.events.all.closures.count == 1 })
    await peers.shutdown()
  }

  @Test func aSpliceReadsOnlyAsFastAsItCanSend() async throws {
    let peers = try await peers()
    peers.send([0], to: peers.back)
    try #require(await eventually { peers.back.frames.count == 1 })
    let stream = peers.back.events.all.opened[0].id
    peers.back.transport.setReading(false, on: stream)
    var generator = SeededGenerator(seed: 1)
    let frame = (0..<500_000).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
    // The caller's queue overflows only if the splice stops reading.
    var sent = 0
    while peers.caller.events.all.dropped == 0, sent < 400 {
      peers.send(frame, to: peers.back)
      sent += 1
      try await Task.sleep(for: .milliseconds(10))
    }
    try await loop.submit {}.get()
    let dropped = peers.caller.events.all.dropped
    #expect(dropped > 0)
    peers.back.transport.setReading(true, on: stream)
    #expect(await eventually { peers.back.frames.count == 1 + sent - dropped })
    #expect(peers.back.frames.dropFirst().allSatisfy { $0 == frame })
    await peers.shutdown()
  }

  @Test func ifTheSiblingIsDownOnlyACallWithoutANameEndsHere() async throws {
    let peers = try await peers()
    await peers.back.transport.shutdown()
    peers.send([1], to: peers.back)
    #expect(await eventually { peers.front.events.all.refusals == [.notRelayed] })
    peers.caller.transport.contact("\(peers.shared)")
    #expect(await eventually { peers.front.events.all.opened.count == 1 })
    await peers.shutdown()
  }

  @Test func splicesAreLimited() async throws {
    var limits = StreamLimits.patient
    limits.splicedConnections = 1
    let peers = try await peers(limits)
    peers.send([1], to: peers.back)
    try #require(await eventually { peers.back.frames == [[1]] })
    peers.caller.transport.contact("\(peers.shared)")
    #expect(await eventually { peers.front.events.all.refusals == [.notRelayed] })
    // The place is free again after the connection has ended.
    peers.back.transport.close(peers.back.events.all.opened[0].id)
    #expect(
      await eventually {
        peers.send([2], to: peers.back)
        return peers.back.events.all.opened.count > 1
      })
    await peers.shutdown()
  }

  @Test(arguments: [StreamRefusal.madeRoom, .handshakeTimeout])
  func callersWithoutAClientHelloAreClosed(refusal: StreamRefusal) async throws {
    var limits = StreamLimits.patient
    if refusal == .madeRoom {
      limits.connections = .init(connections: 1, perHolder: 1)
    } else {
      limits.handshakeTimeout = .milliseconds(50)
    }
    let peers = try await peers(limits)
    let address = try peers.shared.socketAddress()
    let first = try await ClientBootstrap(group: loop).connect(to: address).get()
    let second = try await ClientBootstrap(group: loop).connect(to: address).get()
    #expect(await eventually { !first.isActive && !peers.front.events.all.refusals.isEmpty })
    #expect(peers.front.events.all.refusals.first == refusal)
    try? await second.close().get()
    await peers.shutdown()
  }
}
