public import Base

/// The address ranges in which the endpoints of a cluster may be. Other addresses would lead clients elsewhere.
public struct EndpointRanges: Hashable, Sendable {
  /// The cluster's blocks; with overlay `none` the ranges that it publishes.
  public var own: [IPPrefix]

  /// No range may be larger: a cluster does not publish half of the Internet.
  static let shortestPrefix: [IPAddress.Family: Int] = [.v4: 8, .v6: 20]
  /// Addresses that mean something else in each cluster: this host, its links, groups, IPv4 addresses in IPv6 (RFC 4291
  /// section 2.5.5, RFC 2765, RFC 6052, RFC 8215), and EC2's metadata service (`METADATA_BASE_URL_IPv6` in botocore).
  package static let local: [IPPrefix] = [
    "0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3", "::/96", "::ffff:0:0/96",
    "::ffff:0:0:0/96", "64:ff9b::/96", "64:ff9b:1::/48", "fe80::/10", "ff00::/8",
    "fd00:ec2::254/128",
  ].compactMap { IPPrefix($0) }

  public init(_ own: [IPPrefix] = []) {
    self.own = own.filter(Self.isNarrow)
  }

  static func isNarrow(_ range: IPPrefix) -> Bool {
    range.length >= shortestPrefix[range.network.family] ?? 0
  }

  /// Returns whether no other site can have this address. An address of NAT64 counts as the IPv4 address in it, because
  /// a host without IPv4 calls other sites that way.
  package static func meansOwnHostOrLink(_ address: IPAddress) -> Bool {
    let isNAT64 = address.family == .v6 && address.value >> 96 == 0x64_ff9b
    let meant = isNAT64 ? IPAddress(v4: UInt32(truncatingIfNeeded: address.value)) : address
    return local.contains { $0.contains(meant) }
  }

  public func contains(_ address: IPAddress) -> Bool {
    own.contains { $0.contains(address) } && !Self.local.contains { $0.contains(address) }
  }
}
