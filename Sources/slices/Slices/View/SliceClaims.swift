internal import Base

/// The namespaces and ranges that slices claim in each cluster. It finds a slice's rivals without a look at all slices.
package struct SliceClaims: Sendable {
  /// Slices by cluster, then namespace.
  private var namespaces: [String: [String: Set<String>]] = [:]
  /// By cluster.
  private var ranges: [String: RangeIndex] = [:]

  package init() {}

  package mutating func add(
    _ slice: String, network: SliceNetwork?, members: some Sequence<SliceMember>
  ) {
    let own = network?.ranges ?? []
    for member in members {
      for namespace in member.namespaces {
        namespaces[member.cluster, default: [:]][namespace, default: []].insert(slice)
      }
      for range in own { ranges[member.cluster, default: RangeIndex()].add(range, of: slice) }
    }
  }

  package func slices(naming namespace: String, in cluster: String) -> Set<String> {
    namespaces[cluster]?[namespace] ?? []
  }

  package func slices(overlapping network: SliceNetwork?, in cluster: String) -> Set<String> {
    guard let index = ranges[cluster] else { return [] }
    return Set((network?.ranges ?? []).flatMap { index.slices(overlapping: $0) })
  }

  func namespaces(in cluster: String, besides slice: String) -> Set<String> {
    Set((namespaces[cluster] ?? [:]).filter { $0.value != [slice] }.keys)
  }
}

/// Two prefixes overlap only if one contains the other.
private struct RangeIndex: Sendable {
  private var holders: [IPPrefix: Set<String>] = [:]
  /// The keys of `holders`, ascending by their first address, and their lengths.
  private var ascending: [IPPrefix] = []
  private var lengths: Set<Int> = []

  mutating func add(_ range: IPPrefix, of slice: String) {
    if holders[range] == nil { ascending.insert(range, at: place(of: range)) }
    holders[range, default: []].insert(slice)
    lengths.insert(range.length)
  }

  func slices(overlapping range: IPPrefix) -> [String] {
    let wider = lengths.filter { $0 < range.length }.compactMap {
      IPPrefix(range.network, length: $0)
    }
    let inside = ascending[place(of: range)...].prefix { range.contains($0.network) }
    return (wider + Array(inside)).flatMap { holders[$0] ?? [] }
  }

  private func place(of range: IPPrefix) -> Int {
    let start = (range.network.family.bits, range.network.value)
    return ascending.lowerBound { ($0.network.family.bits, $0.network.value) < start }
  }
}
