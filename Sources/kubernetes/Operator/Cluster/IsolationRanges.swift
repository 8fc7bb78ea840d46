internal import Base
internal import Slices

/// The addresses in other clusters that the policy of an isolated slice admits.
struct IsolationRanges {
  /// The limit on the ranges of all members. Each has an equal part of it, so that none can crowd out another.
  static let limit = 2_048

  private(set) var ranges: [IPPrefix] = []
  /// For each member that is not admitted in full: why, and what to do.
  private(set) var gaps: [String: String] = [:]

  /// With overlay `none` Pods call from their own addresses, or from their node's if it masquerades. A member can declare
  /// any range, so those that lead to this cluster's Pods, Services, links or other slices are left out.
  init(_ slice: SliceView, in view: ClustersetView, cluster: String) {
    ranges = slice.network?.ranges ?? []
    guard slice.network?.overlay == SliceOverlay.none else { return }
    let own = view.clusters[cluster]?.info?.ranges ?? ClusterRanges()
    let found = view.importer?.networks ?? LocalNetworks()
    let overlays = view.slices(of: cluster).compactMap(\.network).filter { $0.overlay != .none }
    let closed = [
      own.pods, own.services, found.pods, found.services, overlays.flatMap(\.ranges),
      EndpointRanges.local,
    ].flatMap { $0 }
    let others = slice.members.filter { $0.isActive && $0.cluster != cluster }
    var admitted = Set(ranges)
    for member in others {
      let declared = view.clusters[member.cluster]?.info?.ranges ?? ClusterRanges()
      let wanted = EndpointRanges(declared.pods + declared.nodes).own
      let parts = wanted.flatMap { $0.subtracting(closed) }
      let share = max(Self.limit / others.count, 1)
      admitted.formUnion(parts.prefix(share))
      if wanted.isEmpty {
        gaps[member.cluster] = "it declares no addresses. Set its ranges.pods and ranges.nodes"
      } else if let range = wanted.first(where: { closed.contains(where: $0.overlaps) }) {
        gaps[member.cluster] =
          "its range \(range) overlaps addresses of this cluster. "
          + "Narrow ranges.pods and ranges.nodes in both, or use overlay service"
      } else if parts.count > share {
        gaps[member.cluster] =
          "it declares over \(share) ranges. Merge those of its ranges.pods and ranges.nodes"
      }
    }
    ranges = admitted.sorted()
  }
}

extension IPPrefix {
  /// Returns the parts outside of `holes`, ascending.
  func subtracting(_ holes: [IPPrefix]) -> [IPPrefix] {
    let holes = holes.filter(overlaps)
    if holes.isEmpty { return [self] }
    if holes.contains(where: { $0.contains(self) }) { return [] }
    let half = UInt128(1) << (network.family.bits - length - 1)
    return [0, half].compactMap(address(at:)).compactMap { IPPrefix($0, length: length + 1) }
      .flatMap { $0.subtracting(holes) }
  }

  /// Returns prefixes that contain all addresses, ascending: one for each, or for neighbours if there are over `limit`.
  ///
  /// - Parameter limit: at least 2, since the families share no prefix.
  static func covering(_ addresses: Set<IPAddress>, limit: Int) -> [IPPrefix] {
    func hostBits(_ a: IPAddress, _ b: IPAddress) -> Int {
      a.family == b.family ? 128 - (a.value ^ b.value).leadingZeroBitCount : .max
    }
    let sorted = addresses.sorted()
    let distances = zip(sorted, sorted.dropFirst()).map(hostBits)
    let widest = distances.sorted(by: >).dropFirst(limit - 1).first ?? 0
    var out: [IPPrefix?] = []
    var start = 0
    for end in sorted.indices where end == distances.count || distances[end] > widest {
      let (first, bits) = (sorted[start], hostBits(sorted[start], sorted[end]))
      let value = (first.value >> bits) << bits
      let network = first.family == .v4 ? IPAddress(v4: UInt32(value)) : IPAddress(v6: value)
      out.append(IPPrefix(network, length: first.family.bits - bits))
      start = end + 1
    }
    return out.compactMap { $0 }
  }
}
