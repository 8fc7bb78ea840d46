import Base
import Testing
import Tunnel

struct ClosedAddressesTests {
  private func refuses(
    _ transport: UInt8, _ payload: [UInt8], to text: String, isClosed: Bool = true,
    isFragment: Bool = false
  ) throws -> Bool {
    let own = try ["10.11.0.1", "fd11::1"].map { try #require(IPAddress($0)) }
    var config = TunnelSliceConfig(
      slice: "blue", device: "sl-blue", addresses: own.map { .init($0, prefixLength: 16) },
      localBlocks: [], identity: TunnelIdentity(certificate: [], privateKey: []))
    config.isClosed = isClosed
    let target = try #require(IPAddress(text))
    let (size, flags) = (UInt8(payload.count), UInt8(isFragment ? 0x20 : 0))
    let header: [UInt8] =
      target.family == .v4
      ? [0x45, 0, 0, 20 + size, 0, 0, flags, 0, 64, transport, 0, 0]
      : [0x60, 0, 0, 0, 0, size, transport, 64]
    return try (header + target.bytes + target.bytes + payload).withUnsafeBytes {
      ClosedAddresses(config).refuses($0, try #require(InnerPacket($0)))
    }
  }

  private func tcp(_ flags: UInt8) -> [UInt8] {
    [UInt8](repeating: 0, count: 12) + [0x50, flags, 0, 0, 0, 0, 0, 0]
  }

  @Test(arguments: [("10.11.0.1", UInt8(1)), ("fd11::1", UInt8(58))])
  func nothingReachesAServer(own: String, icmp: UInt8) throws {
    let datagram: [UInt8] = [0, 1, 0, 53, 0, 8, 0, 0]
    for (transport, payload) in [
      (UInt8(6), tcp(0x02)), (6, tcp(0xc2)), (6, [0]), (17, datagram), (132, datagram),
    ] {
      #expect(try refuses(transport, payload, to: own))
      #expect(try !refuses(transport, payload, to: own, isClosed: false))
      #expect(try !refuses(transport, payload, to: "10.11.0.2"))
    }
    for (transport, payload) in [
      (UInt8(6), tcp(0x12)), (6, tcp(0x10)), (6, tcp(0x04)), (icmp, datagram),
      (17, [0, 1, 0, 9, 0, 8, 0, 0]),
    ] {
      #expect(try !refuses(transport, payload, to: own))
    }
  }

  @Test func fragmentsAndExtensionHeadersHideNothing() throws {
    #expect(try refuses(6, tcp(0x10), to: "10.11.0.1", isFragment: true))
    #expect(try !refuses(1, tcp(0), to: "10.11.0.1", isFragment: true))
    for header: UInt8 in [0, 44, 60] {
      #expect(try refuses(header, [6, 0, 0, 0, 0, 0, 0, 0] + tcp(0x02), to: "fd11::1"))
    }
    #expect(try refuses(44, [], to: "fd11::1"))
    #expect(try !refuses(44, [58, 0, 0, 0, 0, 0, 0, 0], to: "fd11::1"))
  }
}
