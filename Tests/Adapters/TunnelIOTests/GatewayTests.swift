import Base
import Foundation
import Synchronization
import Testing
import Tunnel
import TunnelIO

@testable import Fixtures

/// Real packets between two namespaces. Skipped, with the reason, where that cannot be done.
@Suite(.serialized, .blockingAdapter, .unless(GatewayLab.obstacle))
struct GatewayTests {
  private func connected(via: [[String]?] = [nil, nil]) throws -> GatewayPair {
    let pair = try GatewayPair()
    for index in 0..<2 { try pair.start(index, via: via[index]) }
    try #require(
      pair.eventually { pair.established }, "\(String(describing: pair.tunnel(0)?.lastError))")
    return pair
  }

  @Test func carriesPacketsBothWays() throws {
    let pair = try connected()
    let drops = pair.tunnelDrops
    for index in 0..<2 {
      let text = pair.ping(from: index)
      #expect(text.contains(" 0% packet loss"), "\(text)")
      #expect(!text.contains("duplicates"))
    }
    let status = try #require(pair.tunnel(0))
    #expect(status.cipher == "TLS_AES_256_GCM_SHA384" && status.keyExchange == .hybrid)
    #expect(status.sentPackets >= 40 && status.receivedPackets >= 40)
    #expect(pair.tunnelDrops == drops)
    #expect(pair.eventually { pair.tunnel(0)?.roundTripTime != nil })
    let now = Int64(Date().timeIntervalSince1970)
    #expect(status.remoteCertificateExpiry ?? 0 > now + 23 * 3_600)
    #expect(status.handshakes == 1 && status.lastError == nil)
    // Nothing but our datagrams on the outer link: the full MTU goes through unfragmented.
    let large = pair.ping(from: 0, count: 5, "-M do -s 1392")
    #expect(large.contains(" 0% packet loss"), "\(large)")
    pair.stop()
  }

  /// IPv6 outside, both families inside.
  @Test func carriesIPv6() throws {
    let pair = try GatewayPair()
    for index in 0..<2 {
      var plan = try pair.plan(index, via: ["[fd99::\(2 - index)]:\(GatewayPair.port)"])
      let inner = try #require(IPAddress("fd77:0:0:\(index)::1"))
      let blocks = try (0..<2).map { try #require(IPPrefix("fd77:0:0:\($0)::/64")) }
      plan.slices[0].addresses.append(.init(inner, prefixLength: 48))
      plan.slices[0].localBlocks.append(blocks[index])
      plan.peers[0].remoteBlocks.append(blocks[1 - index])
      try pair.start(index, plan: plan, listen: "[::]:\(GatewayPair.port)")
    }
    try #require(pair.eventually { pair.established })
    #expect(pair.tunnel(0)?.endpoint?.address.family == .v6)
    #expect(pair.ping(from: 0).contains(" 0% packet loss"))
    let text = pair.ping(from: 0, to: "fd77:0:0:1::1")
    #expect(text.contains(" 0% packet loss"), "\(text)")
    pair.stop()
  }

  /// One TCP connection lives through rekeys, rotations and the restart of the far gateway.
  @Test func connectionsSurviveRotationAndRestart() throws {
    let pair = try connected()
    let stream = try EchoedStream(pair)
    #expect(try stream.exchange(bytes: 2_000_000))
    pair.a?.rekey()
    pair.b?.rotate(slice: "blue", identity: try pair.certificates.leaf(1))
    #expect(try stream.exchange(bytes: 2_000_000))
    pair.stop(1)
    try pair.start(1)
    #expect(pair.eventually { pair.established })
    #expect(try stream.exchange(bytes: 2_000_000))
    stream.close()
    pair.stop()
  }

  /// Forced rekeys and full rotations on both sides while numbered packets run both ways.
  @Test func rotationLosesNoPacketAndNoConnection() throws {
    let pair = try connected()
    let there = try NumberedTraffic(pair, from: 0, port: 5_001)
    let back = try NumberedTraffic(pair, from: 1, port: 5_002)
    func advance() -> Bool { there.passes(100) && back.passes(100) }
    for rotation in 1...4 {
      for gateway in [pair.a, pair.b, pair.a, pair.b] {
        let before = pair.tunnel(0)?.rekeys
        // A session declines while its last rekey is under way.
        let hasRekeyed = pair.eventually {
          gateway?.rekey()
          return advance() && pair.tunnel(0)?.rekeys != before
        }
        #expect(hasRekeyed)
      }
      let index = rotation % 2
      let leaf = try pair.certificates.leaf(index)
      pair.b?.rekey()
      (index == 0 ? pair.a : pair.b)?.rotate(slice: "blue", identity: leaf)
      for side in 0..<2 {
        #expect(pair.eventually { Int(pair.tunnel(side)?.handshakes ?? 0) > rotation })
      }
      #expect(advance())
    }
    for (sent, lost, repeated) in [there.finish(), back.finish()] {
      #expect(repeated == 0, "\(repeated) of \(sent) repeated")
      GatewayLab.whole { #expect(lost == 0, "\(lost) of \(sent) lost") }
    }
    let status = try #require(pair.tunnel(0))
    #expect(status.rekeys >= 16)
    #expect(status.handshakes == 5)
    #expect(status.failedHandshakes == 0)
    let changes = pair.events.withLock { events in
      events.count { if case .reachability = $0.event { true } else { false } }
    }
    #expect(changes == 2, "a rotation is not an outage")
    pair.stop()
  }

  /// A relay says everything again, altered and unaltered, while traffic and a rotation go on.
  @Test func forgedAndReplayedDatagramsAreCountedAndChangeNothing() throws {
    let relayPort: UInt16 = 9_900
    let address = "\(GatewayLab.outerA):\(relayPort)"
    let pair = try GatewayPair()
    let file = try pair.lab.socket(
      pair.lab.a, Int32(SOCK_DGRAM.rawValue), bind: GatewayLab.outerA, port: relayPort)
    let relay = DatagramRelay(
      file: file, a: (GatewayLab.outerA, GatewayPair.port),
      b: (GatewayLab.outerB, GatewayPair.port))
    for index in 0..<2 { try pair.start(index, via: [address]) }
    try #require(pair.eventually { pair.established })
    let traffic = try NumberedTraffic(pair, from: 0, port: 5_003)
    var rng = SeededGenerator(seed: 1)
    for round in 0..<20 {
      if round == 5 {
        pair.b?.rotate(slice: "blue", identity: try pair.certificates.leaf(1))
      }
      if round % 4 == 0 { pair.a?.rekey() }
      for seen in relay.recorded.shuffled(using: &rng).prefix(200) {
        var bytes = seen.bytes
        switch Int.random(in: 0..<3, using: &rng) {
        case 0: break
        case 1: bytes[Int.random(in: 0..<bytes.count, using: &rng)] ^= 1
        default: bytes = Array(bytes.prefix(Int.random(in: 1...bytes.count, using: &rng)))
        }
        relay.send(bytes, toB: seen.toB)
      }
      #expect(traffic.passes(100))
    }
    #expect(pair.eventually { pair.tunnel(0)?.handshakes ?? 0 >= 2 })
    let (sent, lost, repeated) = traffic.finish()
    #expect(repeated == 0, "\(repeated) of \(sent) repeated")
    GatewayLab.whole { #expect(lost == 0, "\(lost) of \(sent) lost") }
    for reason in ["forged", "replayed", "malformed"] {
      #expect(pair.drops(0, reason) + pair.drops(1, reason) > 0, "\(reason)")
    }
    #expect(pair.tunnel(0)?.failedHandshakes == 0)
    #expect(pair.tunnel(0)?.handshakes == 2)
    pair.stop()
    relay.stop()
  }

  @Test func connectsThroughLoss() throws {
    let pair = try GatewayPair()
    let file = try pair.lab.socket(
      pair.lab.a, Int32(SOCK_DGRAM.rawValue), bind: GatewayLab.outerA, port: 9_900)
    let relay = DatagramRelay(
      file: file, a: (GatewayLab.outerA, GatewayPair.port),
      b: (GatewayLab.outerB, GatewayPair.port))
    relay.lose(oneIn: 3)
    for index in 0..<2 { try pair.start(index, via: ["\(GatewayLab.outerA):9900"]) }
    #expect(pair.eventually { pair.established })
    pair.stop()
    relay.stop()
  }

  enum BadLeaf: CaseIterable {
    case otherSlice, expired, fromTheFuture, otherCluster

    var reason: String {
      switch self {
      case .otherSlice: "the certificate does not name spiffe://"
      case .expired: "certificate has expired"
      case .fromTheFuture: "certificate is not yet valid"
      case .otherCluster: "unable to get local issuer certificate"
      }
    }
  }

  @Test(arguments: BadLeaf.allCases)
  func wrongCertificatesAreRefusedWithTheReasonOnBothSides(bad: BadLeaf) throws {
    let pair = try GatewayPair()
    let leaf =
      switch bad {
      case .otherSlice: try pair.certificates.leaf(0, slice: "green")
      case .expired: try pair.certificates.leaf(0, yearsAgo: 1)
      // As a cluster makes it whose clock is a year ahead.
      case .fromTheFuture: try pair.certificates.leaf(0, yearsAgo: -1)
      case .otherCluster: try pair.certificates.leaf(0, signedBy: 1)
      }
    try pair.start(0, identity: leaf)
    try pair.start(1)
    for index in 0..<2 {
      let isTold = pair.eventually { pair.tunnel(index)?.lastError?.contains(bad.reason) == true }
      #expect(isTold, "side \(index): \(pair.tunnel(index)?.lastError ?? "no error")")
    }
    #expect(!pair.established)
    pair.stop()
  }

  /// `LivenessTests` and `HandshakeTests` check how long each step takes, on a simulated clock.
  @Test func deathIsToldAndRestartHeals() throws {
    let pair = try connected()
    usleep(400_000)
    // The link goes, as in a crash: without a goodbye.
    try pair.lab.run("ip -n \(pair.lab.b) link set veth0 down")
    #expect(pair.eventually { pair.tunnel(0)?.state == .unreachable })
    try pair.lab.run("ip -n \(pair.lab.b) link set veth0 up")
    #expect(pair.eventually { pair.established })
    pair.stop(1)
    #expect(pair.eventually { pair.tunnel(0)?.state != .established })
    try pair.start(1)
    #expect(pair.eventually { pair.established })
    #expect(pair.ping(from: 0).contains(" 0% packet loss"))
    pair.stop()
  }

  @Test func removalEndsTheSessionAndItsDeviceAtOnce() throws {
    let pair = try connected()
    try pair.lab.inside(pair.lab.a) { pair.a?.apply(GatewayPlan()) }
    #expect(pair.a?.status().tunnels.isEmpty == true)
    #expect(pair.eventually { pair.tunnel(1)?.state != .established })
    let gone = pair.eventually {
      GatewayLab.shell("ip -n \(pair.lab.a) link show slice0") != nil
    }
    #expect(gone)
    // And back again.
    let plan = try pair.plan(0)
    try pair.lab.inside(pair.lab.a) { pair.a?.apply(plan) }
    #expect(pair.eventually { pair.established })
    pair.stop()
  }

  @Test func refusalsAreOneClearLine() throws {
    let pair = try GatewayPair()
    try pair.start(0)
    #expect {
      try pair.start(0)
    } throws: { error in
      "\(error)" == "cannot listen on 192.0.2.1:7900/udp: Address already in use"
    }
    var plan = try pair.plan(0)
    plan.slices[0].device = "a-name-that-is-too-long"
    plan.slices[0].slice = "green"
    plan.peers = []
    try pair.lab.inside(pair.lab.a) { [plan] in pair.a?.apply(plan) }
    let told = pair.eventually {
      pair.events.withLock { events in
        events.contains {
          if case .sliceFailed("green", let reason) = $0.event {
            reason.contains("not a valid name for a TUN device")
          } else {
            false
          }
        }
      }
    }
    #expect(told)
    pair.stop()
  }

  /// A network that does not carry whole flights: said once, not with every try.
  @Test func anMTUThatIsTooSmallIsOneClearLine() throws {
    let pair = try GatewayPair()
    for namespace in [pair.lab.a, pair.lab.b] {
      try pair.lab.run("ip -n \(namespace) link set veth0 mtu 700")
    }
    for index in 0..<2 { try pair.start(index) }
    func lines() -> [String] {
      pair.events.withLock { events in
        events.compactMap {
          if case .unreachable(_, let reason) = $0.event { reason } else { nil }
        }
      }
    }
    #expect(pair.eventually { !lines().isEmpty })
    usleep(1_000_000)
    let told = lines()
    #expect(told.count <= 2 && told.allSatisfy { $0.hasSuffix("its MTU is too small") }, "\(told)")
    // Smaller pieces get through.
    #expect(pair.eventually { pair.established })
    pair.stop()
  }
}
