/// The slices and tunnels that an earlier process of a host's peer has planned, and that its state has not shown since.
public struct InheritedPlan: Sendable {
  /// Returns whether the state may still lack a slice, or the tunnels to a cluster in it.
  public typealias Doubt = (_ slice: String, _ cluster: String?) -> Bool

  private var rest: GatewayPlan

  public init(_ written: GatewayPlan) { rest = written }

  /// Adds them to a plan. What a plan has had once, or what is confirmed, is forgotten, so an admin can remove it.
  public mutating func complete(_ plan: inout GatewayPlan, doubting isInDoubt: Doubt) {
    guard !rest.slices.isEmpty || !rest.peers.isEmpty else { return }
    func name(_ peer: TunnelPeerConfig) -> [String] { [peer.slice, peer.cluster, peer.replica] }
    let (planned, peers) = (Set(plan.slices.map(\.slice)), Set(plan.peers.map(name)))
    rest.slices.removeAll { planned.contains($0.slice) || !isInDoubt($0.slice, nil) }
    let slices = planned.union(rest.slices.map(\.slice))
    rest.peers.removeAll {
      peers.contains(name($0)) || !slices.contains($0.slice) || !isInDoubt($0.slice, $0.cluster)
    }
    plan.slices += rest.slices
    plan.peers += rest.peers
  }
}
