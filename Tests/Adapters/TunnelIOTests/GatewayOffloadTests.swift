import Base
import CLinux
import Foundation
import Testing
import Tunnel

@testable import Fixtures
@testable import TunnelIO

/// Super-packets through real devices, and narrow paths.
@Suite(.serialized, .blockingAdapter, .unless(GatewayLab.obstacle))
struct GatewayOffloadTests {
  private func connected(_ prepare: (GatewayPair) throws -> Void = { _ in }) throws -> GatewayPair {
    let pair = try GatewayPair()
    try prepare(pair)
    for index in 0..<2 { try pair.start(index) }
    try #require(
      pair.eventually { pair.established }, "\(String(describing: pair.tunnel(0)?.lastError))")
    return pair
  }

  /// TCP crosses the device in packets larger than any datagram, and arrives as it was said.
  @Test func streamsAreCutAndMerged() throws {
    let pair = try connected()
    let drops = pair.tunnelDrops
    let stream = try EchoedStream(pair)
    #expect(try stream.exchange(bytes: 10_000_000))
    stream.close()
    for index in 0..<2 {
      let status = try #require(pair.tunnel(index))
      // Segments of 1,368 bytes went out; had they been sent whole, there were a tenth of them.
      #expect(status.sentPackets > 7_000 && status.receivedPackets > 7_000)
    }
    #expect(pair.tunnelDrops == drops)
    pair.stop()
  }

  /// Datagrams that a sender hands over in one piece (UDP_SEGMENT) arrive one by one.
  @Test func datagramsOfOnePieceArriveOneByOne() throws {
    let pair = try connected()
    let kind = Int32(SOCK_DGRAM.rawValue)
    let receiver = try pair.lab.socket(
      pair.namespace(1), kind, bind: GatewayPair.innerB, port: 5_300)
    let sender = try pair.lab.socket(pair.namespace(0), kind, bind: GatewayPair.innerA)
    defer {
      close(sender)
      close(receiver)
    }
    var segment: Int32 = 1_000
    // SOL_UDP, UDP_SEGMENT.
    let result = setsockopt(sender, 17, 103, &segment, socklen_t(MemoryLayout<Int32>.size))
    try #require(result == 0, "UDP_SEGMENT: \(errno)")
    let payload = (0..<30_500).map { UInt8(truncatingIfNeeded: $0 / 1_000 &+ $0) }
    var target = sockaddr_in.make(GatewayPair.innerB, 5_300)
    let sent = target.with { address, length in
      sendto(sender, payload, payload.count, 0, address, length)
    }
    #expect(sent == payload.count)
    var timeout = timeval(tv_sec: 60, tv_usec: 0)
    setsockopt(receiver, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
    var received: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 2_000)
    while received.count < payload.count {
      let count = recv(receiver, &buffer, buffer.count, 0)
      guard count > 0 else { break }
      #expect(count == min(1_000, payload.count - received.count))
      received += buffer.prefix(count)
    }
    #expect(received == payload)
    pair.stop()
  }

  /// The outer link carries 1,350 bytes: the device learns it, and streams fit.
  @Test func aNarrowPathNarrowsTheDevice() throws {
    let pair = try connected { pair in
      for namespace in [pair.lab.a, pair.lab.b] {
        try pair.lab.run("ip -n \(namespace) link set veth0 mtu 1350")
      }
    }
    let largest = 1_350 - 28
    let found = pair.eventually {
      (0..<2).allSatisfy { index in
        (largest - 8...largest).contains(pair.tunnel(index)?.pathSize ?? 0)
      }
    }
    #expect(found, "\(String(describing: pair.tunnel(0)?.pathSize))")
    let stream = try EchoedStream(pair)
    #expect(try stream.exchange(bytes: 2_000_000))
    stream.close()
    func link() -> String { GatewayLab.output("ip -n \(pair.lab.a) link show slice0").text }
    let isNarrowed = pair.eventually {
      link().contains("mtu \((pair.tunnel(0)?.pathSize ?? 0) - 32) ")
    }
    #expect(isNarrowed, "\(link())")
    pair.stop()
  }
}
