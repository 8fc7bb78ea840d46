public import Base

/// The routes on which the network plugin wraps packets between nodes in VXLAN or IPIP, as flannel and Calico do.
public struct PodTunnels: Hashable, Sendable {
  /// True for a destination behind such a device.
  private var routes: [IPPrefix: Bool] = [:]

  /// True if the node has a VPN's device. Calico's WireGuard takes the packets for Pods by a routing rule, and a tunnel can
  /// run over such a device too.
  private(set) var mayBeEncrypted = false

  /// Creates the routes of a node without such a device.
  public init() {}

  /// Reads the main table.
  ///
  /// - Parameters:
  ///   - addresses: the output of `ip -j addr show`.
  ///   - vxlan: that of `ip -j link show type vxlan`.
  ///   - routes: that of `ip -j route show`, for each family.
  public init(addresses: JSON, vxlan: JSON, routes: [JSON]) {
    let links = (addresses.array ?? []).filter { $0["link_type"] == "ipip" } + (vxlan.array ?? [])
    let devices = Set(links.compactMap { $0["ifname"]?.string })
    mayBeEncrypted = (addresses.array ?? []).contains { $0["link_type"] == "none" }
    for route in routes.flatMap({ $0.array ?? [] }) where !devices.isEmpty {
      guard let prefix = route["dst"]?.string.flatMap(KernelReader.prefix) else { continue }
      self.routes[prefix] = devices.contains(route["dev"]?.string ?? "")
    }
  }

  /// True if any IPv4 address lies behind a tunnel.
  var exist: Bool { routes.contains { $0.value && $0.key.network.family == .v4 } }

  /// Returns true if the route to an address leads into a tunnel.
  func carry(_ address: IPAddress) -> Bool {
    (0...address.family.bits).reversed().lazy.compactMap { length in
      IPPrefix(address, length: length).flatMap { routes[$0] }
    }.first ?? false
  }
}
