public import Base
internal import Glibc
public import Netlink
public import POSIX

extension TrackedFlow {
  /// Makes the kernel forget some flows of this network namespace. Their next packets meet the current rules.
  ///
  /// - Parameter transport: the number of their protocol; by default UDP.
  public static func forget(
    _ family: IPAddress.Family, transport: UInt8 = 17, where isOutdated: (TrackedFlow) -> Bool
  ) throws(SystemError) {
    let socket = try NetlinkSocket(.netfilter)
    // A deletion ends the first flow that has the tuple in either direction (`ctnetlink_del_conntrack`). That may be
    // the opposite flow between the same ports, so the list is read again.
    for _ in 0..<3 {
      var outdated: [TrackedFlow] = []
      try socket.request(listing(family, transport: transport), "cannot list connections") {
        if let flow = TrackedFlow($0, transport: transport), isOutdated(flow) {
          outdated.append(flow)
        }
      }
      if outdated.isEmpty { return }
      for flow in outdated {
        try socket.request(flow.deletion, "cannot end a connection", ignoring: [ENOENT])
      }
    }
  }
}
