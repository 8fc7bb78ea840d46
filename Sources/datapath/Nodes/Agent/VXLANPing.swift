internal import Base
internal import NodeObjects

/// An echo request to a gateway as a node's VXLAN device would send it. Built by hand, it can take another way than the
/// device's packets.
public struct VXLANPing: Hashable, Sendable {
  /// The sequence number that tells its answer from that of other pings.
  public static let sequence: UInt16 = 2

  /// The gateway's address in the slice.
  let target: IPAddress
  private let source: IPAddress
  /// The VXLAN header (RFC 7348 section 5) and the Ethernet header.
  private let head: [UInt8]

  init(to gateway: Neighbour, in slice: SlicePart, from underlay: IPAddress) {
    (target, source) = (gateway.address, slice.nodeAddress)
    let network = [16, 8, 0].map { UInt8(truncatingIfNeeded: slice.network >> $0) }
    let addresses = [gateway.underlay, underlay].flatMap(KernelPlan.hardwareBytes)
    let kind = Self.bytes(target.family == .v4 ? 0x0800 : 0x86dd)
    head = [[8, 0, 0, 0], network, [0], addresses, kind].flatMap { $0 }
  }

  /// Returns the UDP payload. The packets are those of RFC 792, and of RFC 4443 sections 2.3 and 4.1.
  func bytes(identifier: UInt16) -> [UInt8] {
    let (ends, echo) = (
      source.bytes + target.bytes, [identifier, Self.sequence].flatMap(Self.bytes)
    )
    guard target.family == .v4 else {
      let sum = Self.checksum(ends + [0, 8, 0, 58, 128, 0] + echo)
      return [head, [0x60, 0, 0, 0, 0, 8, 58, 64], ends, [128, 0], sum, echo].flatMap { $0 }
    }
    let start: [UInt8] = [0x45, 0, 0, 28, 0, 0, 0x40, 0, 64, 1]
    let (outer, inner) = (Self.checksum(start + ends), Self.checksum([8, 0] + echo))
    return [head, start, outer, ends, [8, 0], inner, echo].flatMap { $0 }
  }

  private static func bytes(_ word: UInt16) -> [UInt8] { [UInt8(word >> 8), UInt8(word & 255)] }

  /// RFC 1071.
  private static func checksum(_ content: [UInt8]) -> [UInt8] {
    var sum = content.enumerated().reduce(UInt32(0)) {
      $0 + UInt32($1.element) << ($1.offset % 2 == 0 ? 8 : 0)
    }
    while sum > 0xffff { sum = (sum & 0xffff) + (sum >> 16) }
    return bytes(~UInt16(sum))
  }
}
