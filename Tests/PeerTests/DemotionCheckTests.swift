import Base
import Replication
import Testing

@testable import Simulator

/// Invariant 11 judges a demotion by what the network delivered.
@Suite struct DemotionCheckTests {
  @Test(arguments: [true, false]) func demotingAClusterThatSpeaksIsAViolation(isDemoted: Bool)
    throws
  {
    let fleet = Fleet("names", seed: 1, nodes: 3, lan: true)
    let invariants = Invariants()
    let slices = SliceInvariants(invariants)
    fleet.simulation.observers.append(slices)
    fleet.run(for: .seconds(5))
    let slice = fleet.slice(of: [0, 1, 2], seenBy: 0)
    fleet.push(try #require(slice), at: 0)
    fleet.run(for: .seconds(10))

    slices.agents[0].passes?.ignored = isDemoted ? ["c2"] : []
    slices.agents[0].passes?.wake()
    fleet.run(for: .seconds(20))

    #expect(slices.answers(of: 0, in: "blue").count == (isDemoted ? 4 : 6))
    #expect(invariants.violations.isEmpty == !isDemoted)
    #expect(invariants.violations.allSatisfy { $0.contains("11: peer 0 does not answer with c2") })
  }
}
