import Base
import Testing

@testable import Simulator
@testable import Tunnel

/// Gateway 0 is reachable, and 1 and 2 are behind NATs.
@Suite struct HolePunchTests {
  private func relayed(
    _ first: SimulatedNAT.Kind, _ second: SimulatedNAT.Kind, seed: UInt64 = 1
  ) throws -> SimulatedNetwork {
    var network = SimulatedNetwork.sites(
      behind: [nil, .router(1, first), .router(2, second)], seed: seed
    ) { $0.weather.delay = .milliseconds(5 + Int64(seed % 5) * 15) }
    while network.way(1, 2) == .none || network.way(2, 1) == .none {
      try #require(network.now < Instant.zero + .seconds(10))
      network.run(for: .milliseconds(5))
    }
    return network
  }

  private static func isDirect(_ network: SimulatedNetwork) -> Bool {
    network.way(1, 2) == .udp && network.way(2, 1) == .udp
  }

  @Test(arguments: 0..<10 as Range<UInt64>)
  func masqueradedSitesGoDirectWithinThreeSecondsAndLoseNothing(seed: UInt64) throws {
    var network = try relayed(.masquerading, .masquerading, seed: seed)
    let (time, lost) = network.talk(1, 2, for: .seconds(3), until: Self.isDirect)
    #expect(time != nil && lost == 0)
    network.silent = [network.gateways[0].endpoint]
    network.gateways[Int(1 + seed % 2)].handle(.renew(slice: "blue"), network.time)
    #expect(network.talk(1, 2, for: .seconds(40)).lost == 0)
    #expect(Self.isDirect(network) && network.gateways[1].link(to: 2, network.now)?.handshakes == 3)
  }

  /// A NAT that keeps its port can be entered from a known port, or from any if its filter ignores ports.
  @Test(arguments: SimulatedNAT.Kind.all, SimulatedNAT.Kind.all)
  func everyPairOfKindsHasAWay(first: SimulatedNAT.Kind, second: SimulatedNAT.Kind) throws {
    func isEntered(_ nat: SimulatedNAT.Kind, from other: SimulatedNAT.Kind) -> Bool {
      nat.mapping == .none && (nat.filtering != .addressAndPort || other.mapping == .none)
    }
    var network = try relayed(first, second)
    #expect(network.talk(1, 2, for: .seconds(4)).lost == 0)
    if isEntered(first, from: second) || isEntered(second, from: first) {
      #expect(Self.isDirect(network))
    }
  }

  /// Such a router is spoilt for 30 s by a hello that comes before its site has opened it.
  @Test(arguments: [(1, 1, 3), (2, 2, 90), (3, 3, 150), (1, 2, 600)], 0..<3 as Range<UInt64>)
  func sitesBehindRoutersWithoutAFilterGoDirect(
    depths: (first: Int, second: Int, seconds: Int), seed: UInt64
  ) throws {
    var (first, second) = (SimulatedNAT.Kind.masquerading, SimulatedNAT.Kind.masquerading)
    (first.depth, first.tracksStrays) = (depths.first, true)
    (second.depth, second.tracksStrays) = (depths.second, true)
    var network = try relayed(first, second, seed: seed)
    network.run(for: .seconds(depths.seconds))
    #expect(Self.isDirect(network))
  }

  @Test func theSlicesOfAPairDoNotSpoilEachOthersRounds() {
    var kind = SimulatedNAT.Kind.masquerading
    (kind.depth, kind.tracksStrays) = (2, true)
    var network = SimulatedNetwork.sites(
      behind: [nil, .router(1, kind), .router(2, kind)], seed: 1)
    for index in 0..<3 {
      network.gateways[index].handle(
        .configure(SimulatedNetwork.configs(index, of: 3, slices: 3)), network.time)
    }
    network.talk(1, 2, for: .seconds(150), until: Self.isDirect)
    network.run(for: .seconds(10))
    let statuses = network.gateways[1].control.status(network.now).map(\.status)
    #expect(statuses.allSatisfy { $0.state == .established && $0.relay == nil })
  }

  @Test func symmetricNATsStayRelayedAndGetFewHellos() throws {
    var network = try relayed(.symmetric, .symmetric)
    network.recorded = []
    for _ in 0..<60 {
      network.run(for: .seconds(10))
      #expect(network.way(1, 2) == .relay("c0"))
    }
    let outer = network.nats[network.gateways[2].endpoint]?.address
    let hellos = network.recorded.count {
      $0.to.address == outer && $0.from.address == network.gateways[1].endpoint.address
    }
    #expect((5...120).contains(hellos))
    #expect(network.gateways[1].link(to: 2, network.now)?.handshakes == 1)
  }

  @Test(arguments: 0..<6 as Range<UInt64>) func aRenumberedNATIsPunchedAgain(seed: UInt64) throws {
    var network = try relayed(.masquerading, .masquerading, seed: seed)
    network.run(for: .seconds(20))
    network.nats[network.gateways[Int(1 + seed % 2)].endpoint]?.renumber(
      to: IPAddress(v4: 0xcb00_7177))
    network.run(for: .seconds(2))
    #expect(network.talk(1, 2, for: .seconds(8), until: Self.isDirect).time != nil)
  }

  @Test func spokesOfAHubStayRelayed() {
    var network = SimulatedNetwork.mesh(3, seed: 1, apart: [[0, 2]])
    network.run(for: .seconds(90))
    #expect(network.way(0, 2) == .relay("c1"))
  }

  @Test func aMemberAimsNoMoreAtAThirdHostThanItsBudget() throws {
    var network = try relayed(.symmetric, .symmetric)
    let victim = IPAddress(v4: 0xc633_6401)
    let forbidden = try ["127.0.0.1:53", "169.254.169.254:80", "224.0.0.1:9", "10.11.16.9:53"].map {
      try #require(IPEndpoint($0))
    }
    let control = network.gateways[1].control
    let number = try #require(control.numbers[SimulatedNetwork.config(from: 1, to: 2).id])
    let session = try #require(control.links[number]?.active)
    for step in 0..<3_000 {
      let places = (0..<4).map { IPEndpoint(victim, port: UInt16(1 + step * 4 + $0)) }
      let message = SessionMessage.punch(step % 7 == 0 ? forbidden : places, isReply: step % 2 == 0)
      network.gateways[1].handle(.message(session, message.encoded), network.time)
      network.run(for: .milliseconds(100))
    }
    #expect((1...256 + 300).contains(network.recorded.count { $0.to.address == victim }))
    #expect(!network.recorded.contains { forbidden.contains($0.to) })
  }
}
