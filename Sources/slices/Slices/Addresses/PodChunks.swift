public import Base

/// How a cluster's block is shared where Pods have addresses of their own (overlay `pod`): the first
/// quarter belongs to gateways, nodes and endpoints, the rest is cut into equal chunks, of which each
/// node has one for itself, so that a Pod gets its address without a request.
public struct PodChunks: Hashable, Sendable {
  public let block: IPPrefix
  /// Prefix length of a chunk: 16 to 128 addresses, so that there are at least 48 chunks.
  public let length: Int

  /// The host bits that a block needs to have chunks: 2^10 addresses.
  public static let minimumHostBits = 10
  /// The limit of chunks in a block. The first chunks of a huge IPv6 block are enough.
  public static let chunkLimit: UInt64 = 65_536

  /// Creates the chunks of `block`, or returns `nil` if the block is too small.
  public init?(block: IPPrefix) {
    let bits = block.network.family.bits - block.length
    guard bits >= Self.minimumHostBits else { return nil }
    self.block = block
    length = block.network.family.bits - min(max(bits - 6, 4), 7)
  }

  /// The part of the block in which single addresses are allotted.
  public static func allotted(of block: IPPrefix, overlay: SliceOverlay?) -> IPPrefix {
    guard overlay == .pod, PodChunks(block: block) != nil else { return block }
    return IPPrefix(block.network, length: block.length + 2) ?? block
  }

  private var family: IPAddress.Family { block.network.family }
  private var quarter: UInt64 { UInt64(1) << UInt64(min(length - block.length - 2, 60)) }
  /// How many there are.
  public var count: UInt64 { min(quarter * 3, Self.chunkLimit) }

  /// Returns the chunk at `index`, or `nil` if `index` is `count` or more.
  public func chunk(_ index: UInt64) -> IPPrefix? {
    guard index < count else { return nil }
    let offset = UInt128(quarter + index) << UInt128(family.bits - length)
    return block.address(at: offset).flatMap { IPPrefix($0, length: length) }
  }

  public func isChunk(_ prefix: IPPrefix) -> Bool {
    guard prefix.length == length, block.contains(prefix) else { return false }
    let offset = (prefix.network.value - block.network.value) >> UInt128(family.bits - length)
    return offset >= UInt128(quarter) && offset < UInt128(quarter + count)
  }

  /// The number of addresses in a chunk.
  public var size: Int { 1 << (family.bits - length) }

  /// Gives each node its chunk; a node that has one keeps it. Of two with one chunk the first by name does.
  ///
  /// - Parameters:
  ///   - nodes: ascending, each once.
  ///   - known: as last written; values outside of the blocks' chunks are ignored.
  ///   - further: the blocks that are used, in their order, when this one is full.
  /// - Returns: no entry for nodes that found none left.
  public func allot(_ nodes: [String], known: [String: IPPrefix], further: [IPPrefix] = [])
    -> [String: IPPrefix]
  {
    let pools = [self] + further.compactMap(PodChunks.init)
    var out: [String: IPPrefix] = [:]
    var taken = [Set<IPPrefix>](repeating: [], count: pools.count)
    for node in nodes {
      guard let chunk = known[node], let index = pools.firstIndex(where: { $0.isChunk(chunk) })
      else { continue }
      if taken[index].insert(chunk).inserted { out[node] = chunk }
    }
    for (index, pool) in pools.enumerated() {
      for node in nodes where out[node] == nil && taken[index].count < Int(pool.count) {
        let first = StableHash.of(node) % pool.count
        for step in 0..<pool.count {
          guard let chunk = pool.chunk((first + step) % pool.count) else { break }
          if taken[index].insert(chunk).inserted {
            out[node] = chunk
            break
          }
        }
      }
    }
    return out
  }
}
