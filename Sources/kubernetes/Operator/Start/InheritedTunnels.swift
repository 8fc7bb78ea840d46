internal import Base
internal import Tunnel

/// The differences between a gateway's written plan and the first plan of a state in doubt. The written side stays: an old
/// state may lack a tunnel, or still have that of a former member.
struct InheritedTunnels: Sendable {
  private struct Key: Hashable {
    var link: SliceTrace.Link
    var replica: String

    init(_ peer: TunnelPeerConfig) {
      (link, replica) = (SliceTrace.Link(slice: peer.slice, cluster: peer.cluster), peer.replica)
    }
  }

  private var slices: [TunnelSliceConfig] = []
  /// Each ends when the state asks for another tunnel than `planned`.
  private var differences: [(key: Key, written: TunnelPeerConfig?, planned: TunnelPeerConfig?)] = []

  /// The cluster's own blocks, keyed by each slice in which the state lacks some. They end like `differences`.
  private var blocks: [String: (written: [IPPrefix], planned: [IPPrefix])] = [:]

  /// Compares two plans.
  ///
  /// - Parameter written: `nil` if the gateway has no plan yet.
  init(written: GatewayPlan?, planned: GatewayPlan) {
    guard let written else { return }
    slices = written.slices
    for slice in planned.slices {
      guard let old = slices.first(where: { $0.slice == slice.slice })?.localBlocks,
        Set(slice.localBlocks).isStrictSubset(of: old)
      else { continue }
      blocks[slice.slice] = (old, slice.localBlocks)
    }
    let (old, new) = (Self.tunnels(of: written), Self.tunnels(of: planned))
    let keys = written.peers.map(Key.init) + planned.peers.map(Key.init).filter { old[$0] == nil }
    differences = keys.filter { old[$0] != new[$0] }.map {
      (key: $0, written: old[$0], planned: new[$0])
    }
  }

  /// Doubts are a leader's own, so they are left out.
  private static func tunnels(of plan: GatewayPlan) -> [Key: TunnelPeerConfig] {
    plan.peers.reduce(into: [:]) { out, peer in
      out[Key(peer)] = peer
      out[Key(peer)]?.isDoubted = false
    }
  }

  /// Forgets the tunnels that are confirmed or have changed, and the slices that have no such tunnel.
  mutating func release(planned: GatewayPlan, keeping links: Set<SliceTrace.Link>) {
    let new = differences.isEmpty ? [:] : Self.tunnels(of: planned)
    differences.removeAll { !links.contains($0.key.link) || new[$0.key] != $0.planned }
    blocks = blocks.filter { name, known in
      links.contains { $0.slice == name }
        && planned.slices.first { $0.slice == name }?.localBlocks == known.planned
    }
    let needed = Set(differences.compactMap(\.written?.slice))
    slices.removeAll { !needed.contains($0.slice) }
  }

  /// Puts the written side into a plan.
  ///
  /// - Parameter doubted: the clusters that gossip misses.
  func apply(to plan: inout GatewayPlan, doubted: Set<String>) {
    let planned = Set(plan.slices.map(\.slice))
    plan.slices += slices.filter { !planned.contains($0.slice) }
    for index in plan.slices.indices {
      if let kept = blocks[plan.slices[index].slice] {
        plan.slices[index].localBlocks = kept.written
      }
    }
    for difference in differences {
      let index = plan.peers.firstIndex { Key($0) == difference.key }
      var peer = difference.written
      peer?.isDoubted = doubted.contains(difference.key.link.cluster)
      let start = index ?? plan.peers.count
      let range = start..<(index == nil ? start : start + 1)
      plan.peers.replaceSubrange(range, with: peer.map { [$0] } ?? [])
    }
  }
}
