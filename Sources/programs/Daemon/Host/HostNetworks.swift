internal import Base
internal import Foundation
internal import Glibc
internal import POSIX
internal import Slices

/// The networks that this host is in, and how it leaves them.
enum HostNetworks {
  struct Interface {
    var addresses: Set<IPAddress> = []
    var networks: Set<IPPrefix> = []
  }

  /// Returns the private networks of the host's interfaces and routes, without those of slices.
  static func networks() -> [IPPrefix] {
    // A shorter prefix leads to a whole site, in which slices may have their ranges.
    let routed = routes().map(\.destination).filter {
      $0.length >= ($0.network.family == .v4 ? 16 : 48)
    }
    return ClusterRanges.hosts(among: attached().sorted() + routed.sorted())
  }

  /// Returns the networks on the host's interfaces, without those of slices.
  static func attached() -> Set<IPPrefix> {
    Set(
      interfaces().filter { !$0.key.hasPrefix(GatewayDevice.namePrefix) }.flatMap(\.value.networks))
  }

  /// The addresses of all interfaces.
  static func own() -> Set<IPAddress> { Set(interfaces().values.flatMap(\.addresses)) }

  /// Returns the addresses that the host's own programs can send from, without those of slices and of a link alone.
  static func ofPrograms() -> Set<IPAddress> {
    Set(
      interfaces().filter { !$0.key.hasPrefix(GatewayDevice.namePrefix) }.flatMap(\.value.addresses)
        .filter { IPPrefix("fe80::/10")?.contains($0) != true })
  }

  /// Of all interfaces, without those of a link alone.
  static func addresses(_ family: IPAddress.Family) -> [IPAddress] {
    interfaces().values.flatMap(\.addresses).filter {
      $0.family == family && IPPrefix("fe80::/10")?.contains($0) != true
    }.sorted()
  }

  private static func interfaces() -> [String: Interface] {
    var first: UnsafeMutablePointer<ifaddrs>?
    guard getifaddrs(&first) == 0 else { return [:] }
    defer { freeifaddrs(first) }
    var out: [String: Interface] = [:]
    var next = first
    while let entry = next?.pointee {
      next = entry.ifa_next
      var interface = out[String(cString: entry.ifa_name)] ?? Interface()
      if let address = address(entry.ifa_addr) {
        interface.addresses.insert(address)
        let length = self.address(entry.ifa_netmask)?.bytes.reduce(0) { $0 + $1.nonzeroBitCount }
        if let network = length.flatMap({ IPPrefix(address, length: $0) }) {
          interface.networks.insert(network)
        }
      }
      out[String(cString: entry.ifa_name)] = interface
    }
    return out
  }

  /// By the layout of sockaddr_in and sockaddr_in6 (ip(7), ipv6(7)).
  private static func address(_ pointer: UnsafeMutablePointer<sockaddr>?) -> IPAddress? {
    guard let pointer else { return nil }
    let raw = UnsafeRawPointer(pointer)
    switch Int32(raw.load(as: sa_family_t.self)) {
    case AF_INET: return IPAddress(bytes: UnsafeRawBufferPointer(start: raw + 4, count: 4))
    case AF_INET6: return IPAddress(bytes: UnsafeRawBufferPointer(start: raw + 8, count: 16))
    default: return nil
    }
  }

  /// Returns the routers that the host sends packets to.
  static func routers() -> [IPAddress] { routes().map(\.router) }

  private typealias Route = (destination: IPPrefix, router: IPAddress)

  /// Returns the routes over a router, without those of slices, from the kernel's tables (proc_net(5)).
  private static func routes() -> [Route] {
    func rows(_ name: String) -> [[String]] {
      // Foundation stops at the first short read, which in /proc comes after one page.
      let bytes = (try? Files.read("/proc/net/\(name)").bytes) ?? []
      // Every pass reads the tables, and splitting by characters is slow.
      let rows = bytes.split(separator: UInt8(ascii: "\n")).map { $0.split { $0 <= 0x20 } }
      let prefix = Array(GatewayDevice.namePrefix.utf8)
      return rows.filter { row in row.count > 9 && !row.contains { $0.starts(with: prefix) } }
        .map { $0.map { String(decoding: $0, as: UTF8.self) } }
    }
    let v4 = rows("route").compactMap { row -> Route? in
      let numbers = [1, 2, 7].compactMap { UInt32(row[$0], radix: 16)?.bigEndian }
      guard numbers.count == 3, numbers[1] != 0 else { return nil }
      return IPPrefix(IPAddress(v4: numbers[0]), length: numbers[2].nonzeroBitCount)
        .map { ($0, IPAddress(v4: numbers[1])) }
    }
    let v6 = rows("ipv6_route").compactMap { row -> Route? in
      let numbers = [0, 4, 1].compactMap { UInt128(row[$0], radix: 16) }
      guard numbers.count == 3, numbers[1] != 0 else { return nil }
      return IPPrefix(IPAddress(v6: numbers[0]), length: Int(clamping: numbers[2]))
        .map { ($0, IPAddress(v6: numbers[1])) }
    }
    return v4 + v6
  }
}
