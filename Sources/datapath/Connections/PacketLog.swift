internal import Netlink

/// The kernel's copies of packets that meet a rule with `log group`. The numbers are those of
/// `linux/netfilter/nfnetlink_log.h`.
public enum PacketLog {
  /// One socket in a network namespace can read a group.
  public static let group: UInt16 = 0x5354
  /// The largest datagram with copies.
  public static let datagramBytes = 15 << 10
  /// The time for which the kernel collects copies before it sends them, in milliseconds.
  public static let delayMilliseconds = 50

  /// The request that makes a socket the group's reader.
  public static var subscription: [UInt8] {
    func bigEndian(_ number: Int) -> [UInt8] {
      [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: number >> $0) }
    }
    // `NFULNL_MSG_CONFIG` of `NFNL_SUBSYS_ULOG`, then `struct nfgenmsg`.
    var message = NetlinkMessage(4 << 8 | 1, flags: NetlinkNumbers.acknowledge)
    message.append(UInt16(0))
    message.append(group.bigEndian)
    // Bind; copy the headers, also those that an error of ICMPv6 quotes; the size, delay and length of a batch; number them.
    message.attribute(1, [1])
    message.attribute(2, bigEndian(96) + [2, 0])
    message.attribute(3, bigEndian(datagramBytes))
    message.attribute(4, bigEndian(delayMilliseconds / 10))
    message.attribute(5, bigEndian(128))
    message.attribute(6, [0, 1])
    return message.bytes
  }

  struct Copy {
    var number: UInt32 = 0
    /// True if it is from the hook `postrouting`.
    var isLeaving = false
    /// The place of the packet in the datagram.
    var packet = 0..<0
  }

  /// Passes on each copy among the first `count` bytes of a datagram.
  static func read(_ bytes: [UInt8], count: Int, _ take: (Copy) -> Void) {
    func short(_ offset: Int) -> Int { Int(bytes[offset]) | Int(bytes[offset + 1]) << 8 }
    var start = 0
    while start + 20 <= min(count, bytes.count) {
      let end = start + short(start)
      guard end >= start + 20, end <= min(count, bytes.count) else { return }
      var (copy, offset) = (Copy(), start + 20)
      while offset + 4 <= end, case let next = offset + short(offset), next >= offset + 4,
        next <= end
      {
        // `NFULA_PACKET_HDR`, `NFULA_PAYLOAD` and `NFULA_SEQ`.
        switch short(offset + 2) {
        case 1 where next >= offset + 7: copy.isLeaving = bytes[offset + 6] == 4
        case 9: copy.packet = offset + 4..<next
        case 12 where next == offset + 8: copy.number = bytes.bigEndian(at: offset + 4)
        default: break
        }
        offset = (next + 3) & ~3
      }
      if short(start + 4) == 4 << 8 { take(copy) }
      start = (end + 3) & ~3
    }
  }
}

extension [UInt8] {
  func bigEndian<Number: FixedWidthInteger>(at offset: Int) -> Number {
    var out = Number.zero
    for index in offset..<offset + Number.bitWidth / 8 { out = out << 8 | Number(self[index]) }
    return out
  }
}
