import Testing
import Tunnel

/// The earlier process had tunnels to b and c in the slices blue and red.
@Suite struct InheritedPlanTests {
  private var inherited = InheritedPlan(plan(["blue": ["b", "c"], "red": ["b", "c"]]))

  private static func plan(_ members: [String: [String]]) -> GatewayPlan {
    GatewayPlan(
      slices: members.keys.map {
        TunnelSliceConfig(
          slice: $0, device: $0, addresses: [], localBlocks: [],
          identity: TunnelIdentity(certificate: [], privateKey: []))
      },
      peers: members.flatMap { slice, clusters in
        clusters.map {
          TunnelPeerConfig(
            slice: slice, cluster: $0, replica: "0", endpoints: [], staticKey: [],
            certificateAuthority: [], spiffeURI: "", remoteBlocks: [])
        }
      })
  }

  private mutating func tunnels(_ members: [String: [String]], doubting slices: [String])
    -> [String]
  {
    var plan = Self.plan(members)
    inherited.complete(&plan) { slice, _ in slices.contains(slice) }
    return plan.peers.map { "\($0.slice)/\($0.cluster)" }.sorted()
  }

  @Test mutating func doubtInOneSliceKeepsNoTunnelOfAnother() {
    let all = tunnels(["blue": ["b"]], doubting: ["blue", "red"])
    #expect(all == ["blue/b", "blue/c", "red/b", "red/c"])
    let rest = tunnels(["blue": ["b"]], doubting: ["red"])
    #expect(rest == ["blue/b", "red/b", "red/c"])
  }

  @Test mutating func whatTheStateHasShownCanBeRemovedInDoubt() {
    _ = tunnels([:], doubting: ["blue"])
    let shown = tunnels(["blue": ["b", "c"]], doubting: ["blue"])
    #expect(shown == ["blue/b", "blue/c"])
    let rest = tunnels(["blue": ["b"]], doubting: ["blue"])
    #expect(rest == ["blue/b"])
  }
}
