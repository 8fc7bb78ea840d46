internal import Glibc
internal import Netlink
public import POSIX

/// Notices that links, routes, routing rules or forwarding settings of the network namespace have changed.
public struct NetworkWatch: ~Copyable {
  private let file: Descriptor

  /// `RTNLGRP_...` of `linux/rtnetlink.h`: links; for each family routes, rules and settings.
  private static let groups: [UInt32] = [1, 7, 8, 24, 11, 19, 25]

  /// The groups of the addresses of each family, and that of neighbours.
  private static let details: [UInt32] = [5, 9, 3]

  /// Begins to watch.
  ///
  /// - Parameter isDetailed: true if addresses and neighbours count too.
  public init(isDetailed: Bool = false) throws(SystemError) {
    let file = try NetlinkSocket.open(.route)
    // `struct sockaddr_nl`: the family, a port that the kernel chooses, and a bit for each group.
    let groups = Self.groups + (isDetailed ? Self.details : [])
    let mask = groups.reduce(into: UInt32(0)) { $0 |= UInt32(1) << ($1 - 1) }
    let address: [UInt32] = [UInt32(AF_NETLINK), 0, mask]
    let number = file.number
    let result = address.withUnsafeBytes { bytes in
      bind(
        number, bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t(bytes.count))
    }
    guard result == 0 else { throw SystemError("netlink") }
    self.file = file
  }

  /// Becomes readable with a change.
  public var number: Int32 { file.number }

  /// Returns whether something has changed since the last call. It does not wait.
  public func drain() -> Bool {
    var byte: UInt8 = 0
    for count in 0..<1_024 {
      // ENOBUFS: more has happened than the socket holds (netlink(7)).
      if recv(file.number, &byte, 1, Int32(MSG_DONTWAIT)) < 0, errno != ENOBUFS { return count > 0 }
    }
    return true
  }

  /// Returns the number of changes since the last call; `nil` if there were too many to tell. It does not wait.
  public func countChanges() -> Int? {
    var (buffer, count) = ([UInt8](repeating: 0, count: 8_192), 0)
    for _ in 0..<1_024 {
      let size = recv(file.number, &buffer, buffer.count, Int32(MSG_DONTWAIT))
      if size < 0, errno == EAGAIN { return count }
      guard size > 0 else { break }
      // A message that was cut off is a change too.
      let replies = NetlinkReply.all(in: Array(buffer[..<size]))
      count += replies.isEmpty ? 1 : replies.count { !$0.isTransient }
    }
    _ = drain()
    return nil
  }
}
