public import Base

/// How much a cluster needs of one pool of addresses in a slice.
public struct AddressUse: Hashable, Sendable {
  public enum Pool: Hashable, Sendable {
    /// The single addresses of nodes and exported endpoints.
    case addresses
    /// Overlay `pod`: the `PodChunks`, of which each node needs one.
    case podRanges
    /// Overlay `pod`: the chunk of the node with the most Pods.
    case podAddresses(node: String)
  }

  public var pool: Pool
  public var slice: String
  /// The demand, which includes what has found no room.
  public var needed: Int
  public var limit: Int

  public init(_ pool: Pool, of slice: String, needed: Int, limit: Int) {
    (self.pool, self.slice) = (pool, slice)
    (self.needed, self.limit) = (needed, limit)
  }

  /// Creates the use of the Pod ranges in a member's blocks.
  public init(podRangesOf slice: String, nodes: Int, blocks: [IPPrefix]) {
    let count = blocks.compactMap(PodChunks.init).reduce(0) { $0 + Int($1.count) }
    self.init(.podRanges, of: slice, needed: nodes, limit: count)
  }

  /// True from 80 % on.
  public var isLow: Bool { needed > 0 && needed * 5 >= limit * 4 }
  /// True if something has got no address.
  public var isExhausted: Bool { needed > limit }

  /// The pool's content, for a sentence.
  public var unit: String {
    switch pool {
    case .addresses: "addresses for nodes and exported endpoints"
    case .podRanges: "Pod ranges, one for each node"
    case .podAddresses(let node): "addresses for Pods on the node \(node.printable(limit: 253))"
    }
  }

  /// The effect of a pool that is exhausted.
  public var effect: String {
    switch pool {
    case .addresses: "further nodes cannot call the slice, and further endpoints are not exported"
    case .podRanges: "the slice's Pods cannot start on further nodes"
    case .podAddresses: "further Pods of the slice cannot start there"
    }
  }

  /// Whether a further block adds room.
  public var growsWithBlocks: Bool {
    pool == .podRanges ? limit > 0 : pool == .addresses && limit < AddressAllocator.allocationLimit
  }

  /// Returns what makes room.
  public func cure(in cluster: String) -> String {
    guard !growsWithBlocks else { return "add a block: starling slice grow \(slice) \(cluster)" }
    return switch pool {
    case .addresses: "move namespaces to another slice"
    case .podRanges:
      "overlay pod needs blocks of at least \(1 << PodChunks.minimumHostBits) addresses"
    case .podAddresses: "spread the Pods over more nodes"
    }
  }
}
