public import Base

/// A dual-stack slice allocates IPv4 addresses only. Each has an IPv6 twin: the slice's `ipv6Cidr` with the IPv4 address in
/// its last 32 bits, as in RFC 6052. So IPv6 can be added to a running slice, and twins collide only if the originals do.
extension IPPrefix {
  /// Whether the prefix can be an `ipv6Cidr`.
  public var canEmbed: Bool { network.family == .v6 && length <= 96 && isPrivate }

  /// Returns the twin of an IPv4 address.
  public func embedding(_ address: IPAddress) -> IPAddress {
    IPAddress(v6: network.value | address.value)
  }

  /// Returns the twin of an IPv4 range.
  public func embedding(_ range: IPPrefix) -> IPPrefix {
    IPPrefix(embedding(range.network), length: 96 + range.length) ?? range
  }
}

extension [IPPrefix] {
  /// Returns the ranges, followed by their twins if there is a prefix for those.
  public func withTwins(in prefix: IPPrefix?) -> [IPPrefix] {
    self + (prefix.map { prefix in map(prefix.embedding) } ?? [])
  }
}

extension SliceNetwork {
  /// The slice's range in each of its families.
  public var ranges: [IPPrefix] { ranges(of: cidr) }

  /// Returns a part of `cidr` and its twin, if it has one.
  public func ranges(of block: IPPrefix?) -> [IPPrefix] {
    [block, block.flatMap { ipv6Cidr?.embedding($0) }].compactMap { $0 }
  }

  /// Returns parts of `cidr` and their twins.
  public func ranges(of blocks: [IPPrefix]) -> [IPPrefix] { blocks.withTwins(in: ipv6Cidr) }

  /// Returns an allocated address or its twin; `nil` if the slice lacks the family.
  public func address(_ allocated: IPAddress, in family: IPAddress.Family) -> IPAddress? {
    allocated.family == family ? allocated : ipv6Cidr?.embedding(allocated)
  }

  /// Returns the allocated address of which `address` is the twin, or else `address` itself.
  public func allocated(_ address: IPAddress) -> IPAddress {
    let original = IPAddress(v4: UInt32(truncatingIfNeeded: address.value))
    return ipv6Cidr?.embedding(original) == address ? original : address
  }

  package func overlap(with other: SliceNetwork?) -> IPPrefix? {
    other?.ranges.first { ranges.contains(where: $0.overlaps) }
  }
}
