internal import Base
internal import Slices

extension HostSlice {
  /// Returns this slice and another version of it, without most of the sources and endpoints that both have. Their rules
  /// differ just as those of the whole slices do.
  func differingParts(from other: HostSlice) -> (own: HostSlice, other: HostSlice) {
    var out = (own: self, other: other)
    (out.own.sources, out.other.sources) = Self.differing(sources, other.sources) { $0 }
    // Endpoints with one real address share elements, and those on the host itself shape rules.
    let (gone, new) = Self.differing(endpoints, other.endpoints) { $0.address }
    let targets = Set((gone + new).map(\.target)).union(ownTargets).union(other.ownTargets)
    func needed(_ all: [ExportedEndpoint]) -> [ExportedEndpoint] {
      var kinds: UInt64 = 0
      return all.filter { endpoint in
        guard !targets.contains(endpoint.target) else { return true }
        let kind = UInt64(1) << UInt64(EndpointRules.kind(of: endpoint))
        defer { kinds |= kind }
        return kinds & kind == 0
      }
    }
    (out.own.endpoints, out.other.endpoints) = (needed(endpoints), needed(other.endpoints))
    return out
  }

  /// Returns the items that only one of two lists has. Where the lists are not ascending, it returns more.
  private static func differing<Item: Equatable>(
    _ one: [Item], _ other: [Item], by key: (Item) -> IPAddress
  ) -> ([Item], [Item]) {
    guard one != other else { return ([], []) }
    var (left, right, out) = (one[...], other[...], ([Item](), [Item]()))
    while let first = left.first, let second = right.first {
      if first == second {
        (left, right) = (left.dropFirst(), right.dropFirst())
      } else if key(first) <= key(second) {
        out.0.append(left.removeFirst())
      } else {
        out.1.append(right.removeFirst())
      }
    }
    return (out.0 + left, out.1 + right)
  }
}
