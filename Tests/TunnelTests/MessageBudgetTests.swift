import Base
import Testing

@testable import Simulator
@testable import Tunnel

/// Gateway 1 floods gateway 0 with session messages, and gateway 2 is honest.
@Suite struct MessageBudgetTests {
  private static let probe = SessionMessage.probe(number: 0, traits: []).encoded

  private func mesh() -> SimulatedNetwork {
    var network = SimulatedNetwork.mesh(3, seed: 1)
    network.run(for: .seconds(5))
    return network
  }

  private func link(_ network: SimulatedNetwork, _ from: Int, _ to: Int) throws -> (
    number: Int, session: SessionID
  ) {
    let control = network.gateways[from].control
    let number = try #require(control.numbers[SimulatedNetwork.config(from: from, to: to).id])
    return (number, try #require(control.links[number]?.active))
  }

  @Test func aFloodEndsAtItsBudgetAndIsCountedForItsTunnel() throws {
    var network = mesh()
    let session = try link(network, 1, 0).session
    network.recorded = []
    for _ in 0..<5_000 { network.gateways[1].perform(.sendMessage(session, Self.probe)) }
    network.gateways[2].inject(SimulatedNetwork.packet(from: 2, to: 0, number: 0))
    for _ in 0..<200 { network.step(to: network.now + .milliseconds(10)) }
    let drops = try [1, 2].map { other in
      let number = try link(network, 0, other).number
      return network.gateways[0].receive.links[number].drops[TunnelDrop.rateLimited.rawValue]
    }
    #expect((2_800...2_900).contains(drops[0]) && drops[1] == 0)
    #expect(network.way(2, 0) == .udp && network.way(0, 2) == .udp)
  }

  @Test func theLinksOfAClusterShareWhatIsAboveTheirOwnRates() {
    var budgets = MessageBudgets()
    for link in 0..<3 { budgets.open(link, cluster: link < 2 ? "eu" : "us") }
    let admitted = (0..<3).map { link in
      (0..<5_000).count { _ in budgets.admit(from: link, now: .zero) }
    }
    #expect(admitted == [2_150, 150, 2_150])
  }

  @Test func aFullQueueStillTakesOtherClustersAndWhatIsSaidOnce() {
    var queue = ControlQueue()
    let (flooder, honest) = (SessionID(index: 1), SessionID(index: 2))
    let source = TunnelSource.address(SimulatedNetwork.endpoint(1), at: LocalEnd())
    let handshakes = (0..<5_000).count { _ in queue.add(.init(.datagram([], from: source))) }
    let messages = (0..<5_000).count { _ in queue.add(.init(.message(flooder, []), from: "eu")) }
    #expect(handshakes == ControlQueue.handshakeCapacity && messages == ControlQueue.capacity)
    holds(queue.add(.init(.heard(honest, epoch: 0))))
    holds(queue.add(.init(.message(honest, Self.probe), from: "us")))
    let inputs = queue.take()
    #expect(inputs.count == handshakes + messages + 2)
    #expect(inputs.firstIndex { if case .datagram = $0 { true } else { false } } == messages + 2)
  }

  @Test func anAnswerWithAnotherAddressTouchesNoOtherLink() throws {
    let network = mesh()
    let (number, session) = try link(network, 0, 1)
    let other = try link(network, 0, 2).number
    var (control, effects) = (network.gateways[0].control, [TunnelEffect]())
    control.links[other]?.punch.begin(at: network.now + .seconds(60))
    let answer = SessionMessage.answer(number: 0, observed: SimulatedNetwork.endpoint(9))
    control.receive(answer.encoded, on: session, network.now, &effects)
    #expect(control.touched.allSatisfy { $0 == number })
    #expect(control.outer.deadline == network.now + TunnelTiming().punchEvery)
  }

  @Test func changingTraitsAreReportedSeldomAndTheLastOnesInTheEnd() throws {
    var network = mesh()
    let (number, session) = try link(network, 0, 1)
    func takesParts() -> Bool? { network.gateways[0].control.links[number]?.reported?.takesParts }
    network.silent = [SimulatedNetwork.endpoint(1)]
    var reports = 0
    for step in 0..<1_001 {
      let before = takesParts()
      let probe = SessionMessage.probe(number: 0, traits: step % 2 == 0 ? [] : [.extended])
      network.gateways[0].handle(.message(session, probe.encoded), network.time)
      if takesParts() != before { reports += 1 }
    }
    #expect(reports <= TunnelLimits.resizes.burst)
    network.run(for: .milliseconds(150))
    #expect(takesParts() == false)
  }
}
