public import Base
internal import Netlink

/// Policy routing rules that send the ranges of slices to the main table, where their routes are.
///
/// Some plugins give Pods a table of their own, whose default route would take these packets out of the node
/// unencrypted: the Amazon VPC CNI at priority 1536, Cilium with ENIs at 111.
public enum RoutingRules {
  /// Arguments of `ip rule` that mark a rule as Starling's.
  public static let selector = "priority 83 table main protocol \(LinkRequests.routeProtocol)"

  /// Returns the arguments of each `ip` command that is needed.
  ///
  /// - Parameter observed: the output of `ip -j rule show` with `selector`, for each family.
  public static func commands(for ranges: Set<IPPrefix>, observed: [JSON]) -> [String] {
    // `ip rule show` of iproute2 6.1 ignores `protocol` and lists the rules of other programs too.
    // Without this filter they would be deleted.
    let own = JSON.string("\(LinkRequests.routeProtocol)")
    let present = Set(
      observed.flatMap { $0.array ?? [] }.filter { $0["protocol"] == own }.compactMap { rule in
        IPPrefix("\(rule["dst"]?.string ?? "")/\(rule["dstlen"]?.integer ?? 0)")
      })
    return present.symmetricDifference(ranges).sorted().map { range in
      let family = range.network.family == .v4 ? "-4" : "-6"
      return "\(family) rule \(ranges.contains(range) ? "add" : "del") to \(range) \(selector)"
    }
  }
}
