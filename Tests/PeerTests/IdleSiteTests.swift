import Base
import Peer
import Replication
import Testing

@testable import Simulator

/// What a site's peer, controller and gateway send together without traffic.
@Suite struct IdleSiteTests {
  private static let (sites, seconds) = (10, 300)

  /// Returns the bytes a second of each site, ascending.
  private func rates(slices count: Int) throws -> [Int] {
    let fleet = Fleet("idle", seed: 1, nodes: Self.sites, lan: true)
    let invariants = Invariants()
    fleet.simulation.observers += [invariants, SliceInvariants(invariants)]
    fleet.run(for: .seconds(5))
    for number in 0..<count {
      let slice = fleet.slice(number, of: Array(0..<Self.sites), seenBy: 0)
      fleet.push(try #require(slice), at: 0)
    }
    let tunnels = FleetTunnels(fleet)
    tunnels.connect(slices: count)
    tunnels.run(for: .seconds(60))
    let bytes = tunnels.sentBytes(during: .seconds(Self.seconds))
    #expect(tunnels.established == Self.sites * (Self.sites - 1) * count)
    #expect(fleet.simulation.peer(Self.sites - 1)?.state.scopes.count == count + 1)
    #expect(invariants.violations == [])
    return bytes.map { $0 / Self.seconds }.sorted()
  }

  @Test func tenSitesSendLittleAndHardlyMoreInSixSlices() throws {
    let (one, six) = (try rates(slices: 1), try rates(slices: 6))
    #expect((one + six).allSatisfy { (1...1_000).contains($0) })
    #expect(six[Self.sites / 2] * 10 <= one[Self.sites / 2] * 12, "\(one), then \(six)")
  }
}
