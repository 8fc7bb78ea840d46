internal import Foundation
internal import Host

/// Kernel settings of this network namespace.
enum Sysctl {
  /// A node forwards between workloads and slice devices.
  static func forward() throws(CommandError) {
    for path in ["/proc/sys/net/ipv4/ip_forward", "/proc/sys/net/ipv6/conf/all/forwarding"] {
      // A container can have it on already, and read-only.
      if (try? PrivateFile.read(path, limit: 8))?.bytes == Array("1\n".utf8) { continue }
      let file = open(path, O_WRONLY | O_CLOEXEC)
      guard file >= 0 else {
        if path.contains("ipv6") { continue }
        throw CommandError(command: path, reason: String(cString: strerror(errno)))
      }
      _ = write(file, "1", 1)
      close(file)
    }
  }
}
