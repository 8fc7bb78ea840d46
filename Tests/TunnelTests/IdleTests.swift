import Base
import Testing

@testable import Simulator
@testable import Tunnel

/// What gateways send without traffic, and how they find a dead path all the same.
@Suite struct IdleTests {
  private static let (a, b) = (SimulatedNetwork.endpoint(0), SimulatedNetwork.endpoint(1))

  private func fleet(_ count: Int, slices: Int, seed: UInt64 = 1) -> SimulatedNetwork {
    var network = SimulatedNetwork(seed: seed)
    for index in 0..<count { network.gateways.append(network.makeGateway(index)) }
    for index in 0..<count {
      network.gateways[index].handle(
        .configure(SimulatedNetwork.configs(index, of: count, slices: slices)), network.time)
    }
    network.run(for: .seconds(5))
    return network
  }

  /// Bytes a second that gateway 0 sends, with the headers of UDP and IPv4.
  private func rate(_ network: inout SimulatedNetwork, seconds: Int) -> Int {
    network.recorded = []
    network.run(for: .seconds(seconds))
    return network.recorded.filter { $0.from.address == Self.a.address }
      .reduce(0) { $0 + $1.bytes.count + 28 } / seconds
  }

  private func states(_ network: SimulatedNetwork) -> Set<TunnelState> {
    Set(network.gateways[0].control.status(network.now).map(\.status.state))
  }

  @Test func theCostFollowsNeitherSlicesNorGatewaysNorTime() {
    var (one, six, more) = (fleet(10, slices: 1), fleet(10, slices: 6), fleet(16, slices: 1))
    let rates = [rate(&one, seconds: 900), rate(&six, seconds: 900), rate(&more, seconds: 900)]
    #expect(rates.allSatisfy { (100...170).contains($0) }, "\(rates)")
    #expect(rates[1] * 10 <= rates[0] * 11)
    #expect(states(six) == [.established])
  }

  @Test func aDeadOrRelayedPairCostsTheSameInAnyNumberOfSlices() {
    for isDead in [true, false] {
      let rates = [1, 6].map { slices in
        var network = fleet(3, slices: slices)
        if isDead { network.silent = [Self.b] } else { network.blocked = [[Self.a, Self.b]] }
        network.run(for: .seconds(120))
        #expect(states(network) == (isDead ? [.established, .unreachable] : [.established]))
        return rate(&network, seconds: 400)
      }
      #expect(rates[1] * 10 <= rates[0] * 13, "\(isDead) \(rates)")
    }
  }

  @Test(arguments: [true, false]) func allSlicesComeBackWithTheFirst(isDead: Bool) {
    var network = fleet(3, slices: 6)
    if isDead { network.silent = [Self.b] } else { network.blocked = [[Self.a, Self.b]] }
    network.run(for: .seconds(200))
    (network.silent, network.blocked) = ([], [])
    network.run(for: .seconds(isDead ? 4 : 10))
    #expect(states(network) == [.established])
    #expect(network.gateways[0].control.status(network.now).allSatisfy { $0.status.relay == nil })
  }

  /// A Linux router forgets a flow after 30 s.
  @Test func eachPathIsKeptOpen() {
    var network = fleet(24, slices: 1)
    network.run(for: .seconds(60))
    for _ in 0..<6 {
      network.recorded = []
      network.run(for: .seconds(26))
      #expect(Set(network.recorded.filter { $0.from == Self.a }.map(\.to)).count == 23)
    }
  }

  @Test(arguments: 0..<10 as Range<UInt64>)
  func theFirstPacketIntoADeadPathFindsAnotherGateway(seed: UInt64) {
    var network = SimulatedNetwork(seed: seed)
    for index in 0..<3 { network.gateways.append(network.makeGateway(index)) }
    var configs = SimulatedNetwork.configs(0, of: 3, slices: 1)
    configs[1].remoteBlocks = configs[0].remoteBlocks
    network.gateways[0].handle(.configure(configs), network.time)
    for index in 1..<3 {
      var config = SimulatedNetwork.config(from: index, to: 0)
      config.localBlocks = configs[0].remoteBlocks
      network.gateways[index].handle(.configure([config]), network.time)
    }
    network.run(for: .milliseconds(60_000 + Int64(seed) * 137))
    network.gateways[0].inject(SimulatedNetwork.packet(from: 0, to: 1, number: 0))
    network.run(for: .seconds(5))
    let first = network.gateways[1].delivered.isEmpty ? 2 : 1
    network.silent = [SimulatedNetwork.endpoint(first)]
    network.gateways[0].inject(SimulatedNetwork.packet(from: 0, to: 1, number: 0))
    network.run(for: .milliseconds(480))
    network.gateways[0].inject(SimulatedNetwork.packet(from: 0, to: 1, number: 0))
    network.run(for: .milliseconds(20))
    #expect(network.gateways[3 - first].delivered.count == 1)
  }

  enum Reason: CaseIterable { case packet, gossip, none }

  @Test(arguments: Reason.allCases) func aDeathIsNoticedInAllSlices(reason: Reason) {
    var network = fleet(2, slices: 6)
    network.run(for: .seconds(60))
    network.silent = [Self.b]
    if reason == .packet {
      network.gateways[0].inject(SimulatedNetwork.packet(from: 0, to: 1, number: 0))
    } else if reason == .gossip {
      var configs = SimulatedNetwork.configs(0, of: 2, slices: 6)
      for index in configs.indices { configs[index].isDoubted = true }
      network.gateways[0].handle(.configure(configs), network.time)
    }
    network.run(for: reason == .none ? .milliseconds(5_200) : .seconds(1))
    #expect(states(network) == [.unreachable])
  }

  @Test func trafficBothWaysNeedsNoProbes() {
    var network = fleet(2, slices: 1)
    network.recorded = []
    network.talk(0, 1, for: .seconds(20))
    let messages = network.recorded.count { PacketHeader.kind(of: $0.bytes[0]) == .session }
    #expect(messages <= 4 * 14)
  }

  /// Data from the far side goes on arriving.
  @Test func trafficDoesNotHideLossInOneDirection() {
    var network = fleet(2, slices: 1)
    network.talk(0, 1, for: .seconds(3))
    network.oneWay = [Self.a]
    let time = network.talk(0, 1, for: .seconds(3)) { $0.way(0, 1) == .none }.time
    #expect(time ?? .seconds(3) <= .milliseconds(1_200))
  }

  /// Each gateway gets a turn every 800 ms, so a round trip takes 1.6 s.
  @Test func starvedGatewaysKeepTheirSessions() {
    var network = fleet(4, slices: 2)
    for number in 0..<60 as Range<UInt32> {
      network.gateways[0].inject(SimulatedNetwork.packet(from: 0, to: 1, number: number))
      network.step(to: network.now + .milliseconds(800))
    }
    let statuses = network.gateways.flatMap { $0.control.status(network.now).map(\.status) }
    #expect(statuses.allSatisfy { $0.state == .established && $0.handshakes == 1 })
  }

  /// Each gateway has 40 links, and gets a turn every 300 ms.
  @Test func starvedGatewaysBeginFewHandshakesAtATimeAndWasteNone() {
    var network = SimulatedNetwork(seed: 1)
    for index in 0..<5 { network.gateways.append(network.makeGateway(index)) }
    for index in 0..<5 {
      network.gateways[index].handle(
        .configure(SimulatedNetwork.configs(index, of: 5, slices: 10)), network.time)
    }
    for _ in 0..<150 {
      network.step(to: network.now + .milliseconds(300))
      #expect(network.gateways[0].control.links.count { $0?.initiating?.phase == .flights } <= 8)
    }
    let statuses = network.gateways.flatMap { $0.control.status(network.now).map(\.status) }
    #expect(statuses.allSatisfy { $0.state == .established && $0.relay == nil })
    #expect(statuses.allSatisfy { $0.failedHandshakes == 0 })
  }

  /// The gateway gets a turn every 200 ms, and no far side answers.
  @Test func aStarvedGatewayCallsAHundredLinksNoMoreOftenThanTen() {
    let rates = [10, 100].map { count in
      var network = SimulatedNetwork(seed: 1)
      network.gateways = [network.makeGateway(0)]
      network.gateways[0].handle(
        .configure(SimulatedNetwork.configs(0, of: count + 1, slices: 1)), network.time)
      for turn in 0..<900 {
        if turn == 300 { network.recorded = [] }
        network.now = max(network.now, network.gateways[0].nextDeadline + .milliseconds(200))
        network.step(to: network.now)
      }
      return (network.recorded.count, network.now)
    }
    let (few, many) = (rates[0], rates[1])
    #expect(
      many.0 > 0 && Int64(many.0) * few.1.nanoseconds <= 2 * Int64(few.0) * many.1.nanoseconds,
      "\(rates)")
  }

  @Test func keysChangeOnlyAfterData() throws {
    var network = fleet(2, slices: 1)
    network.run(for: .seconds(1_000))
    #expect(network.gateways[0].link(network.now)?.epoch == 0)
    #expect(network.talk(0, 1, for: .milliseconds(200)).lost == 0)
    #expect(network.gateways[0].link(network.now)?.epoch == 1)
    network.run(for: .seconds(1_000))
    #expect(network.gateways[0].link(network.now)?.epoch == 2)
  }

  /// 250 clusters with two gateways each, in 10 slices.
  @Test func aGatewayTakesFiveThousandLinks() {
    var gateway = SimulatedNetwork(seed: 1).makeGateway(0)
    let now = Now(instant: Instant(nanoseconds: 1), wallMilliseconds: 0)
    gateway.handle(.configure(SimulatedNetwork.configs(0, of: 501, slices: 10)), now)
    #expect(gateway.control.status(now.instant).count { $0.status.state != .established } == 5_000)
    #expect(gateway.control.slotsInUse.count == 5_000 && gateway.events.isEmpty)
    gateway.outbox = []
    gateway.handle(.tick, Now(instant: gateway.nextDeadline, wallMilliseconds: 0))
    #expect((1...3).contains(gateway.outbox.count))
  }

  @Test func deadlinesComeInOrder() {
    var (rng, deadlines, times) = (SeededGenerator(seed: 3), Deadlines(), [Int: Instant]())
    for _ in 0..<5_000 {
      let time = Instant(nanoseconds: Int64.random(in: 0..<1_000, using: &rng))
      if rng.next() % 20 == 0 {
        let due = times.filter { $0.value <= time }.map { ($0.value, $0.key) }.sorted(by: <).map(
          \.1)
        #expect(deadlines.takeDue(time) == due)
        for link in due { times[link] = nil }
      } else {
        let link = Int.random(in: 0..<60, using: &rng)
        times[link] = time
        deadlines.set(time, of: link)
      }
      #expect(deadlines.next == times.values.min() ?? .distantFuture)
    }
  }
}
