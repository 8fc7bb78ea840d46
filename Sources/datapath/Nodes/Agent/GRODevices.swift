public import Base
internal import NodeObjects

/// Finds the devices of a node at which the tunnels of a gateway's Pod arrive.
///
/// A driver joins the UDP datagrams that its node forwards only with `rx-udp-gro-forwarding` (`udp_gro_receive` in
/// net/ipv4/udp_offload.c). Without it, each datagram passes the node's stack and the Pod's by itself.
public enum GRODevices {
  /// The variable that lets the agent change the setting. The agent of an earlier release would refuse a flag.
  public static let variable = "STARLING_UDP_GRO_FORWARDING"
  /// The field of a NodeNetwork's status with the devices on which the setting is off.
  public static let statusField = "groDevices"
  private static let limit = 16

  /// Returns the devices of the default routes in the output of `ip -j route show`.
  public static func ofDefaultRoutes(_ routes: [JSON]) -> Set<String> {
    let defaults = routes.flatMap { $0.array ?? [] }.filter { $0["dst"] == "default" }
    return Set(defaults.flatMap { $0["nexthops"]?.array ?? [$0] }.compactMap { $0["dev"]?.string })
  }

  /// Returns the devices with the node's address or a default route, and those below them; empty if no gateway runs here.
  ///
  /// - Parameter addresses: the output of `ip -j addr show`.
  public static func of(_ document: NodeDocument, addresses: JSON, defaults: Set<String>)
    -> [String]
  {
    guard document.slices.contains(where: { $0.gateways.contains { $0.node == document.underlay } })
    else { return [] }
    var (out, next) = (Set<String>(), defaults)
    if let main = KernelReader.link(with: document.underlay, addresses)?["ifname"]?.string {
      next.insert(main)
    }
    while !next.isEmpty {
      out.formUnion(next)
      // The parent of a VLAN, and the ports of a bond or a bridge that do not lead to a Pod.
      let lower = (addresses.array ?? []).filter { $0["link_netnsid"] == nil }.compactMap { link in
        next.contains(link["ifname"]?.string ?? "")
          ? link["link"]?.string
          : next.contains(link["master"]?.string ?? "") ? link["ifname"]?.string : nil
      }
      next = Set(lower).subtracting(out)
    }
    return Array(out.sorted().prefix(limit))
  }
}
