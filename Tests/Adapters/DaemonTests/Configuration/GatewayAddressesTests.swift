import Base
import Slices
import Testing

@testable import Daemon
@testable import Fixtures

@Suite(.adapter) struct GatewayAddressesTests {
  /// Returns the addresses and then the names of a host with 10.0.0.1 and fd00::1.
  private func published(_ flags: [String: String]) throws -> (udp: [String], tcp: [String]) {
    let configuration = try DaemonConfiguration(ConfigurationLoader(flags: flags))
    let own = GatewayAddresses(configuration, listen: try #require(configuration.gateway.listen)) {
      socket in
      ["10.0.0.1", "fd00::1"].compactMap { IPAddress($0) }
        .filter { $0.family <= socket.address.family }.map { IPEndpoint($0, port: socket.port) }
    }
    return (
      own.endpoints.map(\.description) + own.names.datagrams.map(\.description),
      own.streams.map(\.description) + own.names.streams.map(\.description)
    )
  }

  @Test func aGatewayIsFoundUnderTheNamesOfGossip() throws {
    let own = try published([
      "advertise": "EU.example.org:7946", "gateway.streamListen": "0.0.0.0:443",
    ])
    #expect(own.udp == ["10.0.0.1:7900", "[fd00::1]:7900", "eu.example.org:7900"])
    #expect(own.tcp == ["10.0.0.1:443", "eu.example.org:443"])
  }

  @Test func theOptionsOfTheGatewayReplaceThoseOfGossip() throws {
    var flags = ["advertise": "192.0.2.1:7946", "gateway.streamAdvertise": "lb.example.org:443"]
    #expect(try published(flags) == (["192.0.2.1:7900"], []))
    flags["gateway.advertise"] = "gw.example.org:17900"
    flags["gateway.streamListen"] = "[::]:8443"
    #expect(try published(flags) == (["gw.example.org:17900"], ["lb.example.org:443"]))
  }

  @Test(arguments: ["gw.example.org", "gw.example.org:0", "10.0.0.256:7900", "a b:7900"])
  func aMistypedNameIsRefused(text: String) {
    #expect(throws: ConfigurationErrors.self) { try published(["gateway.advertise": text]) }
  }
}
