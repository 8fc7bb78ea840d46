import Base
import Testing

@testable import Simulator
@testable import Tunnel

/// Gateways that have more handshakes to make than their processors allow.
@Suite struct OverloadTests {
  private static func inFlight(_ gateway: SimulatedGateway) -> (calls: Int, callers: Int) {
    func count(_ attempts: [Handshake?]) -> Int {
      attempts.count { $0?.phase == .flights || $0?.phase == .finished }
    }
    let links = gateway.control.links
    return (count(links.map { $0?.initiating }), count(links.map { $0?.responding }))
  }

  private static func statuses(_ network: SimulatedNetwork, of index: Int) -> [TunnelStatus] {
    network.gateways[index].control.status(network.now).map(\.status)
  }

  /// Returns gateway 0 with `count` others, which know only it.
  private static func star(_ count: Int, slices: Int = 1) -> SimulatedNetwork {
    var network = SimulatedNetwork(seed: 1)
    for index in 0...count {
      network.gateways.append(network.makeGateway(index))
      let configs = SimulatedNetwork.configs(index, of: count + 1, slices: slices)
      network.gateways[index].handle(
        .configure(configs.filter { index == 0 || $0.id.cluster == "c0" }), network.time)
    }
    return network
  }

  /// The gateways learn of the slice one after the other, and each gets a two-hundredth of a core.
  @Test func aMeshFormsOnScarceProcessorsAndWastesLittle() {
    let count = 60
    var network = SimulatedNetwork(seed: 1)
    network.isRecording = false
    network.ledger = NonceLedger(isKept: false)
    for index in 0..<count { network.gateways.append(network.makeGateway(index)) }
    var machine = SharedProcessors(network, cores: 0.3)
    let start = network.now
    for index in 0..<count {
      let configs = SimulatedNetwork.configs(index, of: count, slices: 1)
      machine.network.gateways[index].handle(.configure(configs), machine.network.time)
      machine.run(for: .milliseconds(200))
    }
    func isFormed() -> Bool {
      (0..<count).allSatisfy { index in
        Self.statuses(machine.network, of: index).allSatisfy { $0.state == .established }
      }
    }
    while !isFormed(), machine.network.now < start + .seconds(600) { machine.run(for: .seconds(5)) }
    #expect(isFormed())
    #expect(machine.flights <= count * (count - 1) * 2 * 5 / 4)
    #expect(machine.losses <= count)
  }

  @Test func aResponderTakesItsCallersInTurnAndLosesNone() {
    var network = Self.star(100)
    // Gateway 0 can only respond.
    var configs = SimulatedNetwork.configs(0, of: 101, slices: 1)
    for index in configs.indices { configs[index].endpoints = [] }
    network.gateways[0] = network.makeGateway(0)
    network.gateways[0].handle(.configure(configs), network.time)
    var machine = SharedProcessors(network, cores: 200)
    machine.prices.flight = .milliseconds(150)
    var most = 0
    for _ in 0..<450 {
      machine.run(for: .milliseconds(100))
      most = max(most, Self.inFlight(machine.network.gateways[0]).callers)
    }
    #expect(most <= 64)
    #expect(Self.statuses(machine.network, of: 0).allSatisfy { $0.state == .established })
    let callers = (1...100).flatMap { Self.statuses(machine.network, of: $0) }
    let failed = callers.enumerated().filter { $1.handshakes != 1 || $1.failedHandshakes > 0 }
    #expect(failed.map { "\($0) \($1.handshakes) \($1.failedHandshakes)" } == [])
  }

  /// Of the others, one answers only hellos in each of its slices, and one nothing.
  @Test func membersThatStallOrAreSilentKeepNoOtherWaiting() {
    var network = Self.star(3, slices: 100)
    let places = (0..<4).map(SimulatedNetwork.endpoint)
    network.sizes[[places[0], places[1]]] = 140
    network.silent = [places[2], places[3]]
    for _ in 0..<100 {
      network.step(to: network.now + .milliseconds(10))
      network.step(to: network.now + .milliseconds(10))
      #expect(Self.inFlight(network.gateways[0]).calls <= 64)
    }
    #expect(Self.inFlight(network.gateways[0]).calls > 32)
    network.silent = [places[2]]
    let config = SimulatedNetwork.config(from: 3, to: 0)
    network.gateways[3] = network.makeGateway(3, boot: 1)
    network.gateways[3].handle(.configure([config]), network.time)
    for _ in 0..<50 { network.step(to: network.now + .milliseconds(10)) }
    #expect(network.gateways[3].link(network.now)?.state == .established)
  }

  @Test func aFewLateMembersDoNotSlowTheOthers() {
    var late = Lateness()
    let timing = TunnelTiming()
    for answer in 0..<100 { late.answerWaited(.seconds(2), at: "c\(answer % 7)", timing, .zero) }
    #expect(late.any(.zero) == .zero)
    late.answerWaited(.seconds(2), at: "c7", timing, .zero)
    #expect(late.any(.zero) == .seconds(1) && late.own(.zero) == .zero)
    #expect(late.any(.zero + .seconds(20)) == .zero)
  }
}
