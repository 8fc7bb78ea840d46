import Glibc
internal import POSIX

/// The table `nat` of `iptables-legacy` for one family. Netlink does not show it.
///
/// The requests are `ipt_getinfo` and `ipt_get_entries` in the kernel's `include/uapi/linux/netfilter_ipv4/ip_tables.h`.
/// IPv6 has the same numbers and layouts.
struct LegacyNATTable {
  static let all: [LegacyNATTable] = [
    LegacyNATTable(domain: AF_INET, level: Int32(IPPROTO_IP), index: "ip_tables_names"),
    LegacyNATTable(domain: AF_INET6, level: Int32(IPPROTO_IPV6), index: "ip6_tables_names"),
  ]

  private static let name: [UInt8] = Array("nat".utf8)
  private static let (getInfo, getEntries): (Int32, Int32) = (64, 65)
  private static let (nameBytes, infoBytes, headerBytes): (Int, Int, Int) = (32, 84, 40)

  private let domain: Int32
  private let level: Int32
  /// The file that lists the family's tables.
  private let index: String

  /// The bytes of all rules; `nil` if the table does not exist.
  var size: Int? {
    // A request would create the table (`xt_request_find_table_lock` in `net/netfilter/x_tables.c`).
    let names = (try? Files.read("/proc/thread-self/net/\(index)", limit: 4_096))?.bytes ?? []
    guard names.split(separator: UInt8(ascii: "\n")).contains(Self.name[...]) else { return nil }
    return request(Self.getInfo, length: Self.infoBytes)?.suffix(4).withUnsafeBytes {
      Int($0.loadUnaligned(as: UInt32.self))
    }
  }

  /// Returns whether the table has the chain; `nil` if its size has changed.
  func hasChain(_ chain: String, size: Int) -> Bool? {
    request(Self.getEntries, length: Self.headerBytes + size, size: size).map { entries in
      // A chain begins with an entry that has its name between zero bytes (`xt_error_target` in `x_tables.h`).
      let name: [UInt8] = [0] + chain.utf8 + [0]
      return entries.indices.contains {
        entries[$0] == name[1] && $0 > 0 && entries[($0 - 1)...].starts(with: name)
      }
    }
  }

  private func request(_ option: Int32, length: Int, size: Int = 0) -> [UInt8]? {
    let file = socket(domain, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard file >= 0 else { return nil }
    defer { close(file) }
    var buffer = Self.name + [UInt8](repeating: 0, count: length - Self.name.count)
    buffer.withUnsafeMutableBytes {
      $0.storeBytes(of: UInt32(size), toByteOffset: Self.nameBytes, as: UInt32.self)
    }
    var count = socklen_t(length)
    return getsockopt(file, level, option, &buffer, &count) == 0 ? buffer : nil
  }
}
