import Base
import Connections
import Slices

func address(_ text: String) -> IPAddress { IPAddress(text) ?? IPAddress(v4: 0) }
func prefix(_ text: String) -> [IPPrefix] { [IPPrefix(text)].compactMap { $0 } }

/// The caller 10.100.0.2 is a member. 10.11.16.0/20 is its cluster's block, and 10.11.32.0/20 that of another.
func border(_ access: JSON? = nil) -> [SliceBorder] {
  prefix("10.11.0.0/16").map {
    SliceBorder(
      cidr: $0, blocks: prefix("10.11.16.0/20"), members: [address("10.100.0.2")],
      filter: access.map(AccessFilter.init))
  }
}

/// Gives a tracker the datagrams that the kernel would.
struct Copies {
  static let (syn, answer, reset): (UInt8, UInt8, UInt8) = (0x02, 0x12, 0x14)

  var tracker: ConnectionTracker
  var number: UInt32 = 0
  private var seconds: Int64 = 0

  init(_ post: ConnectionTracker.Post = .border, access: JSON? = nil) {
    tracker = ConnectionTracker(post)
    tracker.follow(border(access))
  }

  private var now: Now {
    Now(instant: .zero + .seconds(seconds), wallMilliseconds: UInt64(seconds) * 1000)
  }

  static func packet(
    _ flags: UInt8, port: UInt16 = 1, from caller: String = "10.100.0.2",
    to server: String = "10.11.32.9", transport: UInt8 = 6
  ) -> [UInt8] {
    var ends = [(address(caller), port), (address(server), UInt16(80))]
    if flags != syn { ends.reverse() }
    let header: [UInt8] = [0x45, 0, 0, 40, 0, 0, 0, 0, 64, transport, 0, 0]
    let ports = ends.flatMap { [UInt8($0.1 >> 8), UInt8($0.1 & 255)] }
    return header + ends.flatMap(\.0.bytes) + ports + [UInt8](repeating: 0, count: 9) + [
      flags, 0, 0,
    ]
  }

  mutating func datagram(_ packet: [UInt8], hook: UInt8 = 2) -> [UInt8] {
    let sequence = [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: number >> $0) }
    number &+= 1
    let attributes: [[UInt8]] = [
      [8, 0, 1, 0, 8, 0, hook, 0], [8, 0, 12, 0] + sequence,
      [UInt8(4 + packet.count), 0, 9, 0] + packet,
    ]
    let body = [2, 0, 0x53, 0x54] + attributes.joined()
    return [UInt8(16 + body.count), 0, 0, 0, 0, 4] + [UInt8](repeating: 0, count: 10) + body
  }

  mutating func send(_ packet: [UInt8], hook: UInt8 = 2) {
    let bytes = datagram(packet, hook: hook)
    tracker.read(bytes, count: bytes.count, now: now)
  }

  /// Lets time pass, and returns the counts, keyed like `refused accessRules`.
  mutating func outcomes(after wait: Int64) -> [String: Int64] {
    seconds += wait
    tracker.settle(now: now)
    let counts = tracker.take()
    var out: [String: Int64] = counts.dropped > 0 ? ["dropped": counts.dropped] : [:]
    for (kind, tally) in counts.rows {
      let words = [kind.outcome.rawValue, kind.stop?.rawValue, kind.rule].compactMap { $0 }
      out[words.joined(separator: " "), default: 0] += tally.count
    }
    return out
  }
}
