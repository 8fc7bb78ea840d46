public import Base
internal import Slices

/// The range and the number of blocks of the slice that `starling install` creates.
public struct SliceSize: Hashable, Sendable {
  public var cidr: IPPrefix
  public var maxClusters: Int

  /// The addresses that a block has for each node: enough to export 30 of its Pods and to stay below 80 %.
  private static let addressesPerNode = 40
  /// The host bits of a block: from a /20 to the allocator's limit.
  private static let blockBits = 12...16

  /// Returns the sizes to try: free ranges of the right size first, then smaller ones.
  ///
  /// - Parameters:
  ///   - nodes: the number of nodes of each cluster.
  ///   - taken: the ranges that the clusters use themselves.
  public static func candidates(nodes: [Int], taken: [IPPrefix]) -> [SliceSize] {
    func bits(_ count: Int) -> Int { Int.bitWidth - max(0, count - 1).leadingZeroBitCount }
    // Half of the blocks stay free, for further clusters and further blocks.
    let indexBits = min(bits(max(2 * nodes.count, SliceNetwork.defaultMaxClusters)), 10)
    let wanted = bits((nodes.max() ?? 0) * addressesPerNode)
    let block = min(max(wanted, blockBits.lowerBound), blockBits.upperBound)
    return (max(32 - indexBits - block, 10)...16).flatMap { length in
      // Google Cloud's automatic subnets are in 10.128.0.0/9 (cloud.google.com/vpc/docs/subnets), so a wide range starts below.
      let free = ((length == 16 ? 113 : 112)...254).compactMap {
        IPPrefix("10.\($0).0.0/\(length)")
      }
      .filter { range in !taken.contains(where: range.overlaps) }
      return free.prefix(16).map { SliceSize(cidr: $0, maxClusters: 1 << indexBits) }
    }
  }
}
