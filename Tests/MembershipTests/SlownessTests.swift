import Base
import Testing

@testable import Membership

@Suite struct SlownessTests {
  /// Round trips grow to 2 s and more, above the length of an ordinary probe.
  @Test(arguments: 1...3 as ClosedRange<UInt64>)
  func membersOnAStarvedMachineAccuseNobodyAndNoticeACrash(seed: UInt64) throws {
    let network = ScenarioTests.settled(40, seed: seed)
    for milliseconds in [100, 300, 600, 1_200, 1_200, 1_200, 1_200] {
      network.starvation = .milliseconds(milliseconds)
      network.run(for: .seconds(3))
    }
    #expect(network.accusations == 0)
    network.crash(1)
    #expect(network.run(atMost: .seconds(60)) { network.allKnow(1, [.dead]) } != nil)
    network.starvation = .zero
    network.run(for: .seconds(15))
    network.crash(2)
    let took = try #require(network.run(atMost: .seconds(20)) { network.allKnow(2, [.dead]) })
    #expect(took <= .seconds(6) && network.falseEvictions().isEmpty)
  }

  /// Half a minute of heavy loss begins it. Quiet members need a speed of about 600.
  @Test func aStormOfAccusationsEndsWithItsCause() {
    let speed = 2_000
    let network = ScenarioTests.settled(100, seed: 1)
    let processor = SharedProcessor(speed: speed)
    network.processor = processor
    network.loss = { _, _ in 0.6 }
    network.run(for: .seconds(30))
    #expect(network.accusations > 1_000)
    network.loss = { _, _ in 0 }
    network.run(for: .seconds(75))
    let (accusations, work) = (network.accusations, processor.work)
    network.run(for: .seconds(20))
    #expect(network.accusations == accusations)
    #expect(processor.work - work < 20 * speed / 2)
  }

  /// A quiet member needs a speed of 6. At 4 it falls behind, and the others hold it dead.
  @Test(arguments: 1...2 as ClosedRange<UInt64>)
  func probesDoNotKeepOneMemberOverloaded(seed: UInt64) {
    let network = ScenarioTests.settled(100, seed: seed)
    let processor = SharedProcessor(speed: 4, users: [0])
    network.processor = processor
    network.run(for: .seconds(30))
    #expect(network.transitions.contains { $0.subject == 0 && $0.to == .dead })
    processor.speed = 70
    network.run(for: .seconds(75))
    let (accusations, work) = (network.accusations, processor.work)
    network.run(for: .seconds(20))
    #expect(network.accusations == accusations && network.isAccurate)
    #expect(processor.work - work < 20 * 10)
  }

  @Test func anAccusationThatWaitedThroughAPauseDelaysNoVerdict() throws {
    let network = ScenarioTests.settled(9, seed: 1)
    network.crash(1)
    let accused = network.id(1)
    try #require(
      network.run(atMost: .seconds(10)) { network.nodes[0].state(of: accused) == .suspect } != nil)
    network.crash(0)
    network.run(for: .seconds(600))
    let slot = try #require(network.nodes[2].table.slot(of: accused))
    let waiting = network.nodes[2].accusations(against: slot).map(Membership.Evidence.accusation)
    network.input(0, .messages(from: network.id(2), [.evidence(waiting)]))
    network.input(0, .tick)
    let own = try #require(network.nodes[0].table.slot(of: accused))
    let open = try #require(network.nodes[0].cases.first { $0.slot == own })
    #expect(open.accusations.count > 1 && open.due <= network.now(0).instant + .seconds(10))
  }

  @Test func aStarvedMemberMakesEachKindOfCallSeldom() {
    var slowness = Slowness()
    func admitted(_ calls: [Membership.Call], at seconds: Int) -> [Bool] {
      calls.map { slowness.admit($0, .zero + .seconds(seconds)) }
    }
    #expect(admitted([.probe, .probe], at: 0) == [true, true])
    slowness.timerWasLate(by: .milliseconds(350), .zero)
    #expect(admitted([.probe, .probe, .state], at: 0) == [true, false, true])
    #expect(admitted([.probe], at: 6) == [false])
    #expect(admitted([.probe, .probe], at: 7) == [true, false])
    #expect(admitted([.probe, .probe], at: 11) == [true, true])
  }

  @Test func oneMemberAloneSlowsNothing() {
    var slowness = Slowness()
    for _ in 0..<20 { slowness.answerWasLate(from: 1, after: .seconds(30), .zero) }
    #expect(slowness.delay(.zero) == .zero)
    slowness.answerWasLate(from: 2, after: .seconds(1), .zero)
    #expect(slowness.delay(.zero) == .seconds(1))
    slowness.answerWasLate(from: 3, after: .seconds(30), .zero)
    #expect(slowness.delay(.zero) == .seconds(4))
    #expect(slowness.delay(.zero + .seconds(10)) == .zero)
  }
}
