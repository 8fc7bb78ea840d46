internal import Base
internal import NodeObjects

extension [Neighbour] {
  /// While an endpoint moves, two nodes may claim it. Returns them so that it lies behind the first.
  ///
  /// - Parameter own: the addresses that lie behind none.
  func withSingleClaims(besides own: [IPAddress] = []) -> [Neighbour] {
    var claimed = Set(own.compactMap { IPPrefix($0, length: $0.family.bits) })
    claimed.reserveCapacity(reduce(own.count) { $0 + $1.behind.count })
    return map { node in
      let taken = node.behind.filter { !claimed.insert($0).inserted }
      guard !taken.isEmpty else { return node }
      var out = node
      out.behind = Set(node.behind).subtracting(taken).sorted()
      return out
    }
  }
}
