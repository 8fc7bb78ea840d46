internal import Base
internal import CLinux
internal import Glibc
internal import POSIX
internal import Tunnel

/// The TUN device of one slice. It is there as long as this object is; a shared one as long as any
/// gateway of this machine has it.
final class TunnelDevice: Sendable {
  let name: String
  /// Where packets are written.
  let descriptor: Int32
  /// Where packets are read: the kernel gives each flow to one of them.
  let queues: [Int32]
  /// The kernel knows packets of several UDP datagrams (Linux 6.2).
  let mergesUDP: Bool
  /// The way back into the tunnels for what the gateway itself answers.
  let replies: ReplyQueue

  /// Makes the device in the network namespace of the calling thread, with this number of queues. A
  /// shared device has one for each gateway; so has one that was there before.
  init(_ config: TunnelSliceConfig, queues count: Int) throws(GatewayError) {
    guard (576...GatewayLimits.largestMTU).contains(config.mtu) else {
      throw .refused(
        "slice \(config.slice): MTU \(config.mtu) is not within 576 to \(GatewayLimits.largestMTU)")
    }
    replies = try ReplyQueue()
    var cutsUDP: Int32 = 0
    var opened: [Int32] = []
    var result = -EBUSY
    if count > 1, !config.isShared {
      result = Self.open(config.device, queues: count, &opened, &cutsUDP)
    }
    if result == -EBUSY {
      result = starling_tun_open(
        config.device, config.isShared ? starling_tun_shared : starling_tun_single, &cutsUDP)
      opened = [result]
    }
    guard result >= 0, let last = opened.last else {
      throw .refused(Self.explain(-result, config.device))
    }
    name = config.device
    descriptor = last
    queues = opened.count > 1 ? opened.dropLast() : opened
    mergesUDP = cutsUDP != 0
    try configure(config)
  }

  deinit {
    for queue in queues where queue != descriptor { close(queue) }
    close(descriptor)
  }

  /// Makes a device with several queues, and one more that takes no part and is only written to:
  /// the kernel moves a flow to the queue that its packets are written to, which would be one for all.
  /// Gives 0 or more; or a negative error code, with nothing open.
  private static func open(
    _ name: String, queues count: Int, _ opened: inout [Int32], _ cutsUDP: inout Int32
  ) -> Int32 {
    var result: Int32 = 0
    while result >= 0, opened.count <= count {
      result = starling_tun_open(
        name, opened.isEmpty ? starling_tun_first : starling_tun_shared, &cutsUDP)
      if result >= 0 { opened.append(result) }
    }
    if result >= 0 { result = starling_tun_attach(result, 0) }
    guard result < 0 else { return result }
    for file in opened { close(file) }
    opened = []
    return result
  }

  /// Takes part in a shared device: gets those flows that the kernel chooses. False if the kernel
  /// refuses the change.
  func setAttached(_ isAttached: Bool) -> Bool {
    starling_tun_attach(descriptor, isAttached ? 1 : 0) >= 0
  }

  /// The MTU that it was given last.
  var mtu: Int? {
    let mtu = starling_link_mtu(name)
    return mtu > 0 ? Int(mtu) : nil
  }

  /// Whether the kernel still has it: any program may delete it.
  var exists: Bool { starling_tun_exists(descriptor) != 0 }

  /// Brings addresses, routes and MTU to what the configuration says; `mtu`: what the paths carry, if less.
  ///
  /// The device has addresses of single hosts, and a route to the slice's range. With a longer network around its
  /// address, glibc would sort a name's IPv4 addresses by the bits that they share with it (RFC 6724, rule 9), and
  /// programs on this host would connect to the same cluster each time.
  ///
  /// - Returns: whether something was missing.
  @discardableResult
  func configure(_ config: TunnelSliceConfig, mtu: Int? = nil) throws(GatewayError) -> Bool {
    // Below 1,280 bytes the kernel takes IPv6 addresses away (RFC 8200 section 5); with larger packets
    // lost the others still go.
    let least = config.addresses.contains { $0.address.family == .v6 } ? 1_280 : 0
    // IPv6 needs the interface up before it takes addresses.
    var result = starling_link_up(name, Int32(clamping: max(mtu ?? config.mtu, least)))
    var isChanged = result > 0
    if let families = config.forwarded { forward(families) }
    for assignment in config.addresses where result >= 0 {
      let (bytes, bits) = (assignment.address.bytes, assignment.address.family.bits)
      result = starling_link_add_address(name, bytes, bytes.count, Int32(bits))
      // A host without IPv6 takes part in a dual-stack slice with IPv4.
      if assignment != config.addresses.first, [EACCES, EAFNOSUPPORT, EOPNOTSUPP].contains(-result)
      {
        return isChanged
      }
      isChanged = isChanged || result > 0
      guard result >= 0, let range = IPPrefix(assignment.address, length: assignment.prefixLength)
      else { continue }
      result = starling_link_add_route(
        name, range.network.bytes, bytes.count, Int32(range.length))
      isChanged = isChanged || result > 0
    }
    guard result >= 0 else {
      throw .refused("cannot set up the device \(name): \(GatewayError.text(-result))")
    }
    return isChanged
  }

  /// Removes the addresses and routes that only the old configuration has. The others stay, and so do their connections.
  ///
  /// Errors are ignored: another gateway of a shared device may have been first, and a host without IPv6 never had them.
  func withdraw(_ old: TunnelSliceConfig, keeping new: TunnelSliceConfig) {
    func ranges(_ config: TunnelSliceConfig) -> Set<IPPrefix> {
      Set(config.addresses.compactMap { IPPrefix($0.address, length: $0.prefixLength) })
    }
    for range in ranges(old).subtracting(ranges(new)) {
      let bytes = range.network.bytes
      _ = starling_link_remove_route(name, bytes, bytes.count, Int32(range.length))
    }
    for address in Set(old.addresses.map(\.address)).subtracting(new.addresses.map(\.address)) {
      let bytes = address.bytes
      _ = starling_link_remove_address(name, bytes, bytes.count, Int32(address.family.bits))
    }
  }

  /// Without `force_forwarding` (Linux 6.17) IPv6 has one switch for the whole host, which the peer sets.
  private func forward(_ families: Set<IPAddress.Family>) {
    let isRouter = NetworkSetting.read("ipv4/ip_forward") != "0"
    try? NetworkSetting.write(
      "ipv4/conf/\(name)/forwarding", isRouter || families.contains(.v4) ? "1" : "0")
    try? NetworkSetting.write(
      "ipv6/conf/\(name)/force_forwarding", families.contains(.v6) ? "1" : "0")
    // For endpoints on loopback. The gateway itself writes only packets between addresses of the slice.
    try? NetworkSetting.write("ipv4/conf/\(name)/route_localnet", "1")
  }

  private static func explain(_ code: Int32, _ name: String) -> String {
    switch code {
    case ENOENT, ENODEV, ENXIO:
      "/dev/net/tun not found: load the tun module, or add the device to the container"
    case EPERM, EACCES:
      // opencontainers/runc#4555, containers/crun#1637.
      "permission denied: creating the TUN device \(name) needs CAP_NET_ADMIN, and in a container a runtime "
        + "that allows /dev/net/tun: not runc 1.2.0 to 1.2.3, nor crun 1.5 to 1.19"
    case EBUSY: "the TUN device \(name) is in use by another process"
    case EINVAL where !name.isEmpty && name.utf8.count < 16:
      "the TUN device \(name) is in use by another process with other settings"
    case EINVAL: "\"\(name)\" is not a valid name for a TUN device (1 to 15 bytes)"
    default: "cannot create the TUN device \(name): \(GatewayError.text(code))"
    }
  }
}

/// Bounds of the gateway's own I/O.
enum GatewayLimits {
  static let largestMTU = 9_000
  /// What a TUN device gives at once.
  static let largestPacket = 65_535
  /// Messages received per system call, and how many where each is several datagrams.
  static let messages = 64
  static let joinedMessages = 8
  /// Packets read from a device before another one's turn.
  static let reads = 64
  /// Work of a turn that is worth a thread, and bytes of datagrams after which a shaped slice sends.
  static let flush = 60 << 10
  /// Bytes of datagrams for one system call while a device has more. Three trains wake the far side a third as often.
  static let batch = 180 << 10
  /// What reading one packet costs, in bytes handled.
  static let packetWork = 1 << 10
  /// A turn with less work had little to do; after this number the receiving thread does the work
  /// too.
  static let quietTurn = 8 << 10
  static let quietTurns = 64
  static let devices = TunnelLimits.devices
  /// Devices with a queue for each worker; those behind them have one queue. The kernel lays out
  /// 256 for each of these devices, which takes 4 MB and more.
  static let queuedDevices = 8
  /// How long the data threads sleep at least while packets wait for their slice's rate, in
  /// nanoseconds: a fraction of what a bucket saves up.
  static let leastWait: Int64 = 200_000
}

extension GatewayError {
  package static func text(_ code: Int32) -> String {
    String(cString: strerror(code))
  }
}
