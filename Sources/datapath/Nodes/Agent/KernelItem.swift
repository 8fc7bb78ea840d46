public import Base

/// One thing that the agent keeps in the kernel of its namespace.
public enum KernelItem: Hashable, Sendable {
  case device(String, network: UInt32, local: IPAddress, mtu: Int)
  case address(IPAddress, device: String)
  /// Several hops share the flows; none: right behind the device.
  case route(IPPrefix, hops: [IPAddress], device: String)
  case neighbour(IPAddress, hardware: String, device: String)
  /// Where VXLAN packets for a hardware address go.
  case forwarding(hardware: String, to: IPAddress, device: String)

  /// Order of making; the reverse is the order of taking away.
  var order: Int {
    switch self {
    case .device: 0
    case .address: 1
    case .forwarding: 2
    case .neighbour: 3
    // IPv6 takes a hop only where a route says that it is behind the same device.
    case .route(_, let hops, _): hops.isEmpty ? 4 : 5
    }
  }

  /// The kernel has one item of each identity.
  var identity: String {
    switch self {
    case .device(let name, _, _, _): "device \(name)"
    case .address(let address, let device): "address \(address) \(device)"
    case .route(let destination, _, _): "route \(destination)"
    case .neighbour(let address, _, let device): "neighbour \(address) \(device)"
    // Linux keeps one destination for a unicast address (`vxlan_fdb_update_existing` in vxlan_core.c).
    case .forwarding(let hardware, _, let device): "forwarding \(hardware) \(device)"
    }
  }

  var deviceName: String {
    switch self {
    case .device(let name, _, _, _): name
    case .address(_, let device), .route(_, _, let device), .neighbour(_, _, let device),
      .forwarding(_, _, let device):
      device
    }
  }
}

/// The steps from the actual to the desired state, as lines for `ip -batch` and `bridge -batch`.
public struct KernelPlan: Hashable, Sendable {
  public struct Command: Hashable, Sendable {
    public enum Program: String, Hashable, Sendable { case ip, bridge }
    public var program: Program
    /// Whether the command runs in the agent's own namespace rather than in the node's.
    public var isInside: Bool
    public var arguments: String
  }

  public static let vxlanPort = 7901
  /// The source ports of VXLAN packets. Linux hashes each inner flow to one of them (`udp_flow_src_port`), and a node tracks
  /// each as a connection of its own. A few are enough to spread flows over processors.
  private static let sourcePorts = 49_152..<49_168

  /// Returns the commands that turn the observed items into the desired items.
  ///
  /// Packets pass between two commands, so a new way is complete before any part of the old one goes.
  ///
  /// - Parameter namespace: of the agent's own, where there is one: devices are made outside, so
  ///   that their packets go through the node's own network.
  public static func commands(
    desired: Set<KernelItem>, observed: Set<KernelItem>, namespace: String?
  ) -> [Command] {
    var (observed, out) = (observed, [Command]())
    for case .device(let name, let network, let local, let old) in sorted(
      observed.subtracting(desired))
    where old > 0 {
      for case .device(name, network, local, let mtu) in desired {
        out.append(command(.ip, namespace, "link set \(name) mtu \(mtu)"))
        observed.remove(.device(name, network: network, local: local, mtu: old))
        observed.insert(.device(name, network: network, local: local, mtu: mtu))
      }
    }
    // A device that is created again loses everything that was on it.
    let renewed = Set(
      observed.subtracting(desired).compactMap { item -> String? in
        if case .device(let name, _, _, _) = item { name } else { nil }
      })
    // `replace` does it in one step, without a moment in which packets are lost.
    let replaced = Set(desired.subtracting(observed).map(\.identity))
    var last: [Command] = []
    for item in sorted(observed.subtracting(desired)).reversed() {
      if case .device = item {
        out.append(remove(item, namespace))
      } else if !renewed.contains(item.deviceName), !replaced.contains(item.identity) {
        last.append(remove(item, namespace))
      }
    }
    let kept = observed.filter { !renewed.contains($0.deviceName) }
    for item in sorted(desired.subtracting(kept)) { out += make(item, namespace) }
    return out + last
  }

  private static func sorted(_ items: Set<KernelItem>) -> [KernelItem] {
    items.map { (key: ($0.order, $0.identity), item: $0) }.sorted { $0.key < $1.key }.map(\.item)
  }

  private static func command(
    _ program: Command.Program, _ namespace: String?, _ text: String
  ) -> Command {
    Command(program: program, isInside: namespace != nil, arguments: text)
  }

  private static func make(_ item: KernelItem, _ namespace: String?) -> [Command] {
    switch item {
    case .device(let name, let network, let local, let mtu):
      let target = namespace.map { " netns \($0)" } ?? ""
      // Network plugins masquerade between nodes and Pods. Linux derives the outer checksum of a single packet from the
      // inner one that the card still has to compute (`udp_set_csum`), and NAT then takes the result for an unfinished
      // sum and corrupts it (`inet_proto_csum_replace4`). RFC 7348 section 5 recommends zero. Over IPv6 the devices of
      // earlier releases would drop that, so there the inner checksum is finished first.
      let checksum = local.family == .v4 ? " noudpcsum" : ""
      return [
        Command(
          program: .ip, isInside: false,
          arguments: "link add \(name)\(target) mtu \(mtu) address \(Self.hardware(of: local)) "
            + "type vxlan id \(network) local \(local) dstport \(vxlanPort) "
            + "srcport \(sourcePorts.lowerBound) \(sourcePorts.upperBound) nolearning\(checksum)"),
        command(.ip, namespace, "link set \(name) up"),
      ]
    case .address(let address, let device):
      let flag = address.family == .v6 ? " nodad" : ""
      return [
        command(
          .ip, namespace,
          "addr replace \(address)/\(address.family.bits) dev \(device)\(flag)")
      ]
    case .route(let destination, let hops, let device):
      let head = "route replace \(destination) proto 83"
      let tail =
        switch hops.count {
        case 0: " dev \(device)"
        case 1: " via \(hops[0]) dev \(device) onlink"
        default: hops.map { " nexthop via \($0) dev \(device) onlink" }.joined()
        }
      return [command(.ip, namespace, head + tail)]
    case .neighbour(let address, let hardware, let device):
      return [
        command(
          .ip, namespace,
          "neigh replace \(address) lladdr \(hardware) dev \(device) nud permanent")
      ]
    case .forwarding(let hardware, let to, let device):
      return [
        command(
          .bridge, namespace, "fdb replace \(hardware) dev \(device) dst \(to) self permanent")
      ]
    }
  }

  private static func remove(_ item: KernelItem, _ namespace: String?) -> Command {
    switch item {
    case .device(let name, _, _, _): command(.ip, namespace, "link del \(name)")
    case .address(let address, let device):
      command(.ip, namespace, "addr del \(address)/\(address.family.bits) dev \(device)")
    case .route(let destination, _, _):
      command(.ip, namespace, "route del \(destination) proto 83")
    case .neighbour(let address, _, let device):
      command(.ip, namespace, "neigh del \(address) dev \(device)")
    case .forwarding(let hardware, let to, let device):
      command(.bridge, namespace, "fdb del \(hardware) dev \(device) dst \(to) self")
    }
  }

  /// Follows from the underlay's address, so that no neighbour has to ask for it.
  public static func hardware(of underlay: IPAddress) -> String {
    CNIResult.hardware(hardwareBytes(of: underlay))
  }

  static func hardwareBytes(of underlay: IPAddress) -> [UInt8] {
    [0x02, underlay.family == .v4 ? 0x53 : 0x54] + underlay.bytes.suffix(4)
  }
}
