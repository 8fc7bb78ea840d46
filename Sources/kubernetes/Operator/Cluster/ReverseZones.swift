public import Base
public import Kubernetes
internal import NodeObjects
public import Slices

/// The DNS zones in which the addresses of slices have their PTR records.
public enum ReverseZones {
  /// The admission policy compares all stub domains with each other, and the API server limits that work.
  static let limit = 256

  /// Returns the zones that cover the ranges and nothing else, in the order of the ranges.
  ///
  /// A zone ends at an octet, or at a nibble in IPv6, so a /20 has 16 of them. Ranges that exceed `limit` are left out.
  public static func covering(_ ranges: some Sequence<IPPrefix>) -> [String] {
    var out: [String] = []
    for zones in Set(ranges).sorted().map(zones(of:)) where out.count + zones.count <= limit {
      out += zones
    }
    return out
  }

  /// Returns the zones of the slices in which a cluster has addresses.
  public static func of(_ cluster: String, in view: ClustersetView) -> [String] {
    let networks = view.slices(of: cluster).filter { $0.isActive(cluster) }.compactMap(\.network)
    return covering(networks.filter { $0.overlay != .none }.flatMap(\.ranges))
  }

  /// Returns the same zones for a program that has the cluster's objects and not the state.
  public static func of(nodeNetworks: [KubernetesObject]) -> [String] {
    covering(
      nodeNetworks.flatMap { K8s.NodeNetwork($0).slices }.flatMap { slice in
        var network = SliceNetwork(cidr: slice.cidr)
        network.ipv6Cidr = slice.ipv6Cidr
        return network.ranges
      })
  }

  /// Whether a zone is below `in-addr.arpa` or `ip6.arpa`.
  public static func contains(_ zone: String) -> Bool {
    zone.hasSuffix(".in-addr.arpa") || zone.hasSuffix(".ip6.arpa")
  }

  static func zones(of range: IPPrefix) -> [String] {
    let (step, radix, root) =
      range.network.family == .v4 ? (8, 10, "in-addr.arpa") : (4, 16, "ip6.arpa")
    let labels = (range.length + step - 1) / step
    let first = range.network.value >> (range.network.family.bits - labels * step)
    return (0..<UInt128(1) << (labels * step - range.length)).map { offset in
      let digits = (0..<labels).map { (first + offset) >> ($0 * step) & (1 << step - 1) }
      return (digits.map { String($0, radix: radix) } + [root]).joined(separator: ".")
    }
  }
}
