public import Base

extension IPPrefix {
  /// The ranges that a slice may use: RFC 1918 and RFC 4193 (ULA).
  public static let privateRanges: [IPPrefix] = [
    "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7",
  ].compactMap { IPPrefix($0) }

  public var isPrivate: Bool {
    Self.privateRanges.contains { $0.contains(self) }
  }
}

extension [IPPrefix] {
  /// The right side of an nftables match for these ranges. There has to be one at least.
  public var nftRanges: String {
    let list = map(\.description).joined(separator: ", ")
    return count == 1 ? list : "{ \(list) }"
  }

  /// Returns true if one of the ranges has the address.
  public func hold(_ address: IPAddress) -> Bool { contains { $0.contains(address) } }

  /// Returns true if one of the ranges has all of `range`.
  public func hold(_ range: IPPrefix) -> Bool { contains { $0.contains(range) } }
}

/// How a slice's CIDR is cut into equal blocks, one for each cluster.
public struct BlockLayout: Hashable, Sendable {
  public let cidr: IPPrefix
  public let maxClusters: Int
  /// Prefix length of a block.
  public let blockLength: Int

  /// A block has room for at least 16 addresses: network, gateways, nodes and some endpoints.
  public static let minimumHostBits = 4
  public static let clusterRange = 2...1024

  /// Divides `cidr` into blocks. Returns `nil` if `maxClusters` is outside `clusterRange` or if the blocks would be too
  /// small.
  public init?(cidr: IPPrefix, maxClusters: Int) {
    guard Self.clusterRange.contains(maxClusters) else { return nil }
    let indexBits = Int.bitWidth - (maxClusters - 1).leadingZeroBitCount
    let length = cidr.length + indexBits
    guard length + Self.minimumHostBits <= cidr.network.family.bits else { return nil }
    self.cidr = cidr
    self.maxClusters = maxClusters
    blockLength = length
  }

  /// Blocks that exist: `maxClusters` rounded up to a power of two.
  public var blockCount: Int { 1 << (blockLength - cidr.length) }

  /// Returns the block at `index`, or `nil` for an index that does not exist.
  public func block(_ index: Int) -> IPPrefix? {
    guard (0..<blockCount).contains(index) else { return nil }
    let shift = UInt128(cidr.network.family.bits - blockLength)
    return cidr.address(at: UInt128(index) << shift).flatMap { IPPrefix($0, length: blockLength) }
  }

  /// The index of the block that holds an address, `nil` outside the slice.
  public func index(of address: IPAddress) -> Int? {
    guard cidr.contains(address) else { return nil }
    let shift = UInt128(cidr.network.family.bits - blockLength)
    return Int((address.value - cidr.network.value) >> shift)
  }

  /// Returns all indices in the order in which this cluster would take them (highest random weight), so that two admins
  /// who add two clusters in two halves of a partition rarely choose the same one.
  public func preference(of cluster: String) -> [Int] {
    let seed = StableHash.of(cluster)
    let weights = (0..<blockCount).map { (index: Int) -> UInt64 in
      StableHash.mix(seed ^ (UInt64(index) &* 0x9e37_79b9_7f4a_7c15))
    }
    return weights.indices.sorted { (a: Int, b: Int) -> Bool in
      weights[a] == weights[b] ? a < b : weights[a] > weights[b]
    }
  }
}
