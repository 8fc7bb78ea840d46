import Base
import POSIX
import Testing

@testable import Fixtures
@testable import PeerIO

@Suite(.adapter) struct ReachableAddressesTests {
  private let interfaces = [
    "127.0.0.1", "169.254.3.4", "10.0.0.7", "192.0.2.9", "::1", "fe80::1", "2001:db8::7",
  ].compactMap { IPAddress($0) }

  private func told(_ listen: String, _ addresses: [IPAddress]) -> [String] {
    let interfaces = addresses.map { InterfaceAddress($0, device: "eth0") }
    return IPEndpoint(listen).map {
      ReachableAddresses.of($0, interfaces: interfaces).map(\.description)
    } ?? []
  }

  /// Returns the addresses of a socket on [::].
  private func chosen(
    _ all: [(String, String, InterfaceAddress.Standing)], first: [String] = []
  ) throws -> [String] {
    let interfaces = try all.map {
      InterfaceAddress(try #require(IPAddress($0.0)), device: $0.1, standing: $0.2)
    }
    return ReachableAddresses.of(
      IPEndpoint(IPAddress(v6: 0), port: 1), interfaces: interfaces,
      first: first.compactMap { IPAddress($0) }
    ).map(\.address.description)
  }

  @Test func whatIsBoundToOneAddressIsReachedThere() {
    #expect(told("10.0.0.7:7946", interfaces) == ["10.0.0.7:7946"])
    #expect(told("127.0.0.1:7946", interfaces) == ["127.0.0.1:7946"])
  }

  @Test func aWildcardStandsForTheInterfaces() {
    #expect(told("0.0.0.0:7946", interfaces) == ["10.0.0.7:7946", "192.0.2.9:7946"])
    #expect(
      Set(told("[::]:7946", interfaces)) == [
        "10.0.0.7:7946", "192.0.2.9:7946", "[2001:db8::7]:7946",
      ])
  }

  @Test func theAddressOfTheDefaultRouteComesBeforeThoseOfBridges() {
    let bridges = (0..<20).map { IPAddress(v4: 0x0a00_0001 + $0 << 8) }
    let home = IPAddress(v4: 0xc0a8_0107)
    let listen = IPEndpoint(IPAddress(v4: 0), port: 7946)
    let interfaces = (bridges + [home]).map { InterfaceAddress($0, device: "\($0)") }
    let told = ReachableAddresses.of(listen, interfaces: interfaces, first: [home])
    #expect(told.first?.address == home)
    #expect(told.count == ReachableAddresses.limit)
  }

  @Test func eachFamilyHasAPlaceAmongTheFirst() throws {
    let four = (1...9).map { ("192.0.2.\($0)", "eth0", InterfaceAddress.Standing.stable) }
    let all = try chosen(four + [("2001:db8::7", "eth0", .stable)], first: ["192.0.2.5"])
    #expect(all.prefix(3) == ["192.0.2.5", "2001:db8::7", "192.0.2.1"])
  }

  @Test func aStableAddressStandsInForPrivacyAndDeprecatedOnes() throws {
    let passing: [(String, String, InterfaceAddress.Standing)] = [
      ("172.17.0.1", "docker0", .stable), ("2001:db8::1", "eth0", .deprecated),
      ("2001:db8::2", "eth0", .temporary), ("2001:db8::3", "eth0", .tentative),
    ]
    let first = ["2001:db8::2"]
    #expect(try chosen(passing, first: first) == ["2001:db8::2", "172.17.0.1"])
    #expect(
      try chosen(passing + [("2001:db8::4", "eth0", .stable)], first: first) == [
        "2001:db8::4", "172.17.0.1",
      ])
    #expect(try chosen([passing[3]]).isEmpty)
  }

  @Test func aLinkThatIsDownCountsOnlyIfAllAre() throws {
    let down = ("192.0.2.1", "eth0", InterfaceAddress.Standing.disconnected)
    #expect(try chosen([down, ("198.51.100.1", "eth1", .stable)]) == ["198.51.100.1"])
    #expect(try chosen([down, ("127.0.0.1", "lo", .stable)]) == ["192.0.2.1"])
  }

  @Test func theKernelsFlagsAreRead() {
    let table = ["80", "01", "21", "c0", "88"].enumerated().map {
      "20010db800000000000000000000000\($0) 04 40 00 \($1)     eth0\n"
    }
    let standings = InterfaceAddress.standings(in: table.joined() + "short line\n")
    #expect(
      standings.sorted { $0.key < $1.key }.map(\.value) == [
        .stable, .temporary, .deprecated, .tentative, .tentative,
      ])
  }

  @Test func loopbackIsNeverPublishedUnasked() {
    #expect(told("0.0.0.0:7946", Array(interfaces.prefix(2))) == [])
    #expect(told("0.0.0.0:7946", []) == [])
  }

  @Test func thereIsABound() {
    let many = (0..<100).map { IPAddress(v4: 0x0a00_0001 + $0) }
    #expect(told("0.0.0.0:7946", many).count == ReachableAddresses.limit)
  }
}
