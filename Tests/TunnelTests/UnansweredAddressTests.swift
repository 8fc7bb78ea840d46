import Base
import Testing

@testable import Simulator
@testable import Tunnel

/// A member publishes addresses at which none of its gateways is.
@Suite struct UnansweredAddressTests {
  private static func elsewhere(_ port: Int) -> IPEndpoint {
    IPEndpoint(IPAddress(v4: 0xcb00_7109), port: UInt16(port))
  }

  /// Links to 16 gateways of one cluster in two slices, each with 8 addresses for UDP and one for TCP.
  private static func links(firstPort: Int) -> [LinkConfig] {
    (0..<32).map { number in
      var config = SimulatedNetwork.config(from: 0, to: 9)
      config.id = LinkID(slice: "s\(number / 16)", cluster: "c9", replica: "\(number % 16)")
      config.endpoints = (0..<8).map { elsewhere(firstPort + number * 8 + $0) }
      config.streams = [elsewhere(firstPort + number)]
      return config
    }
  }

  private func packets(_ network: SimulatedNetwork) -> Int {
    network.recorded.count { $0.to.address == Self.elsewhere(1).address }
      + 3 * network.streams.dialled
  }

  private func alone() -> SimulatedNetwork {
    var network = SimulatedNetwork(seed: 1)
    network.gateways = [network.makeGateway(0)]
    return network
  }

  @Test func allGatewaysAndSlicesOfAMemberShareAPacketASecond() {
    var network = alone()
    network.gateways[0].handle(.configure(Self.links(firstPort: 1)), network.time)
    network.run(for: .seconds(10))
    let early = packets(network)
    #expect(early <= 256 + 10 + 3)
    network.run(for: .seconds(120))
    #expect((100...123).contains(packets(network) - early))
  }

  @Test func newAddressesAndNewLinksRenewNothing() {
    var network = alone()
    for round in 0..<30 {
      network.gateways[0].handle(.configure([]), network.time)
      network.gateways[0].handle(.configure(Self.links(firstPort: 1 + round * 256)), network.time)
      network.run(for: .seconds(2))
    }
    #expect(packets(network) <= 256 + 60 + 3)
  }

  @Test func anotherMemberIsCalledAtOnce() {
    var network = alone()
    let hostile = Self.links(firstPort: 1)
    network.gateways[0].handle(.configure(hostile), network.time)
    network.run(for: .seconds(30))
    connect(&network, beside: hostile)
    network.run(for: .milliseconds(100))
    #expect(network.gateways[0].link(to: 1, network.now)?.state == .established)
  }

  /// Starts a gateway that knows no address of the first, which so has to find it.
  private func connect(
    _ network: inout SimulatedNetwork, at endpoints: [IPEndpoint] = [SimulatedNetwork.endpoint(1)],
    beside others: [LinkConfig] = []
  ) {
    var (there, back) = (
      SimulatedNetwork.config(from: 0, to: 1), SimulatedNetwork.config(from: 1, to: 0)
    )
    (there.endpoints, back.endpoints) = (endpoints, [])
    if network.gateways.count == 1 { network.gateways.append(network.makeGateway(1)) }
    network.gateways[1].handle(.configure([back]), network.time)
    network.gateways[0].handle(.configure(others + [there]), network.time)
  }

  @Test func aMemberThatMovesIsCalledAtOnce() {
    var network = alone()
    let stale = (1...7).map(Self.elsewhere)
    connect(&network, at: stale)
    network.run(for: .seconds(600))
    connect(&network, at: stale + [SimulatedNetwork.endpoint(1)])
    network.run(for: .milliseconds(100))
    #expect(network.established)
  }

  /// The address that answered is outside of the budget at first, and later takes turns with seven others.
  @Test(arguments: [(300, 3), (3_600, 12)])
  func aMemberThatComesBackIsFound(away: Int, within: Int) {
    var network = alone()
    connect(&network, at: (1...7).map(Self.elsewhere) + [SimulatedNetwork.endpoint(1)])
    network.run(for: .seconds(1))
    network.silent = [SimulatedNetwork.endpoint(1)]
    network.run(for: .seconds(away - 100))
    let before = network.recorded.count
    network.run(for: .seconds(100))
    if away > 600 { #expect(network.recorded.count - before <= 110) }
    network.gateways[1] = network.makeGateway(1, boot: 1)
    network.silent = []
    connect(&network, at: (1...7).map(Self.elsewhere) + [SimulatedNetwork.endpoint(1)])
    network.run(for: .seconds(within))
    #expect(network.established)
  }

  @Test func aSessionThatLosesItsStreamSendsNothingToAnAddressThatNeverAnswered() {
    var network = alone()
    network.gateways.append(network.makeGateway(1))
    var (there, back) = (
      SimulatedNetwork.config(from: 0, to: 1), SimulatedNetwork.config(from: 1, to: 0)
    )
    there.endpoints = [Self.elsewhere(1)]
    (back.endpoints, back.streams) = ([], [SimulatedNetwork.streamEndpoint(0)])
    network.gateways[0].handle(.configure([there]), network.time)
    network.gateways[1].handle(.configure([back]), network.time)
    network.run(for: .seconds(10))
    #expect(network.established)
    network.streams.areBlocked = true
    network.cutStreams()
    network.recorded = []
    for number in 0..<100 as Range<UInt32> {
      network.gateways[0].inject(SimulatedNetwork.packet(from: 0, to: 1, number: number))
      network.run(for: .milliseconds(100))
    }
    let sent = network.recorded.filter { $0.to == Self.elsewhere(1) }
    #expect(sent.allSatisfy { PacketHeader.kind(of: $0.bytes[0]) == .handshake })
  }
}
