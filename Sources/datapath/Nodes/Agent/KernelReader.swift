public import Base
internal import NodeObjects
internal import Slices

/// Reads what `ip -j` and `bridge -j` print: only what the agent may have made itself.
public enum KernelReader {
  /// Of slices, as `SlicePart.device` names them.
  static let devicePrefix = "sx-"

  /// Parses the kernel's items from the output of `ip` and `bridge`.
  ///
  /// - Parameters:
  ///   - links: of `ip -j -d link show type vxlan`.
  ///   - addresses: of `ip -j addr show`.
  ///   - routes: of `ip -j route show proto 83`, both families.
  ///   - neighbours: of `ip -j neigh show nud permanent`.
  ///   - forwarding: of `bridge -j fdb show`.
  ///   - isMasqueraded: true if the node translates its VXLAN packets, so that those over IPv4 must have no checksum.
  public static func items(
    links: JSON, addresses: JSON, routes: [JSON], neighbours: JSON, forwarding: JSON,
    isMasqueraded: Bool = false
  ) -> Set<KernelItem> {
    var out: Set<KernelItem> = []
    for link in links.array ?? [] { out.formUnion(device(link, isMasqueraded)) }
    for link in addresses.array ?? [] { out.formUnion(addressItems(link)) }
    for list in routes { for item in list.array ?? [] { out.formUnion(route(item)) } }
    for item in neighbours.array ?? [] { out.formUnion(neighbour(item)) }
    for item in forwarding.array ?? [] { out.formUnion(forwardingItem(item)) }
    return out
  }

  /// The node's own addresses, but for those that every machine has.
  ///
  /// - Parameter addresses: of `ip -j addr show` in the node's own network.
  public static func ownAddresses(_ addresses: JSON) -> Set<IPAddress> {
    var out: Set<IPAddress> = []
    for info in (addresses.array ?? []).flatMap({ $0["addr_info"]?.array ?? [] }) {
      guard info["scope"]?.string == "global", info["tentative"]?.bool != true else { continue }
      if let address = info["local"]?.string.flatMap({ IPAddress($0) }) { out.insert(address) }
    }
    return out
  }

  /// Returns the ranges that the node reaches without slices: the networks of its devices and the destinations of its
  /// routes.
  ///
  /// - Parameters:
  ///   - addresses: of `ip -j addr show` in the node's own network.
  ///   - routes: of `ip -j route show` there, of each family.
  public static func networks(_ addresses: JSON, routes: [JSON]) -> Set<IPPrefix> {
    var out: Set<IPPrefix> = []
    for link in addresses.array ?? [] where !isOurs(link["ifname"]) {
      for info in link["addr_info"]?.array ?? [] {
        if let address = info["local"]?.string.flatMap({ IPAddress($0) }),
          let length = info["prefixlen"]?.integer,
          let network = IPPrefix(address, length: Int(clamping: length))
        {
          out.insert(network)
        }
      }
    }
    for route in routes.flatMap({ $0.array ?? [] })
    where !isOurs(route["dev"]) && route["protocol"] != "83" {
      guard let destination = route["dst"]?.string.flatMap(prefix) else { continue }
      // A router's route to a whole site: slices may have their ranges in it.
      let isSite = destination.length < (destination.network.family == .v4 ? 16 : 48)
      let isRouted = route["gateway"] != nil || route["nexthops"] != nil
      if !isSite || !isRouted { out.insert(destination) }
    }
    return out
  }

  /// Whether a device was made for slices.
  private static func isOurs(_ name: JSON?) -> Bool {
    let name = name?.string ?? ""
    return name == NodePacketRules.hostLink || name.hasPrefix(devicePrefix)
      || name.hasPrefix(GatewayDevice.namePrefix)
  }

  /// Returns the MTU, in bytes, of the device that has an address; `nil` if no device has it.
  public static func mtu(of address: IPAddress, _ addresses: JSON) -> Int? {
    link(with: address, addresses)?["mtu"]?.integer.map { Int($0) }
  }

  /// Returns the devices at which no packet of the node's Pods arrives: those of VPNs, which have no link layer, and the one
  /// with the node's address, unless it is a bridge with Pods.
  public static func uplinks(with address: IPAddress, _ addresses: JSON) -> [String] {
    let (all, main) = (addresses.array ?? [], link(with: address, addresses)?["ifname"])
    let hasPods = all.contains { $0["master"] == main && $0["link_netnsid"] != nil }
    return all.filter { $0["link_type"] == "none" || ($0["ifname"] == main && !hasPods) }
      .compactMap { $0["ifname"]?.string }
  }

  static func link(with address: IPAddress, _ addresses: JSON) -> JSON? {
    (addresses.array ?? []).first { link in
      (link["addr_info"]?.array ?? []).contains {
        $0["local"]?.string.flatMap { IPAddress($0) } == address
      }
    }
  }

  /// Ends of Pods' links.
  public static func podDevices(_ addresses: JSON) -> [String] {
    (addresses.array ?? []).compactMap { $0["ifname"]?.string }
      .filter { $0.hasPrefix(AttachmentID.devicePrefix) && $0.utf8.count == 14 }.sorted()
  }

  private static func name(_ json: JSON, _ field: String) -> String? {
    json[field]?.string.flatMap { $0.hasPrefix(devicePrefix) ? $0 : nil }
  }

  private static func device(_ json: JSON, _ isMasqueraded: Bool) -> [KernelItem] {
    guard let name = name(json, "ifname"), let data = json.at("linkinfo", "info_data"),
      let network = data["id"]?.integer,
      let local = (data["local"] ?? data["local6"])?.string.flatMap({ IPAddress($0) }),
      let mtu = json["mtu"]?.integer
    else { return [] }
    // One that is down has lost its routes and takes none: it is not the device that should be there.
    let isUp = (json["flags"]?.array ?? []).contains("UP")
    // Earlier releases made devices with checksums, and Linux cannot change that (`vxlan_nl2conf`).
    let isUsable = isUp && !(isMasqueraded && local.family == .v4 && data["udp_csum"] != false)
    return [
      .device(name, network: UInt32(clamping: network), local: local, mtu: isUsable ? Int(mtu) : 0)
    ]
  }

  private static func addressItems(_ json: JSON) -> [KernelItem] {
    guard let name = name(json, "ifname") else { return [] }
    return (json["addr_info"]?.array ?? []).compactMap { info in
      // The kernel gives link-local addresses itself.
      guard info["scope"]?.string != "link",
        let address = info["local"]?.string.flatMap({ IPAddress($0) })
      else { return nil }
      return .address(address, device: name)
    }
  }

  private static func route(_ json: JSON) -> [KernelItem] {
    guard let destination = json["dst"]?.string.flatMap(prefix) else { return [] }
    let hops = json["nexthops"]?.array ?? [json]
    guard let device = hops.first.flatMap({ name($0, "dev") }) else { return [] }
    let addresses = hops.compactMap { $0["gateway"]?.string.flatMap { IPAddress($0) } }
    return [.route(destination, hops: addresses.sorted(), device: device)]
  }

  /// `ip` leaves out the length of a host's route.
  static func prefix(_ text: String) -> IPPrefix? {
    IPPrefix(text) ?? IPAddress(text).flatMap { IPPrefix($0, length: $0.family.bits) }
  }

  private static func neighbour(_ json: JSON) -> [KernelItem] {
    guard let device = name(json, "dev"),
      let address = json["dst"]?.string.flatMap({ IPAddress($0) }),
      let hardware = json["lladdr"]?.string
    else { return [] }
    return [.neighbour(address, hardware: hardware, device: device)]
  }

  private static func forwardingItem(_ json: JSON) -> [KernelItem] {
    guard let device = name(json, "ifname"), let hardware = json["mac"]?.string,
      let to = json["dst"]?.string.flatMap({ IPAddress($0) })
    else { return [] }
    return [.forwarding(hardware: hardware, to: to, device: device)]
  }
}
