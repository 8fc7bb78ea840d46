internal import Base
internal import Slices

/// A packet that begins a connection, or decides its outcome.
struct OpeningPacket {
  /// Both ends of a connection, as its first packet has them.
  struct Ends: Hashable, Sendable {
    var caller: IPEndpoint
    var server: IPEndpoint
    var transport: TransportProtocol
  }

  enum Meaning { case call, answer, refusal }

  var ends: Ends
  var meaning = Meaning.call

  /// Reads the headers of an IP packet; `nil` for other packets, and for those with extension headers.
  init?(_ bytes: [UInt8], in range: Range<Int>, isQuoted: Bool = false) {
    let start = range.lowerBound
    guard range.count >= 20 else { return nil }
    let isV4 = bytes[start] >> 4 == 4
    let inner = start + (isV4 ? Int(bytes[start] & 15) * 4 : 40)
    guard inner >= start + 20, inner + 4 <= range.upperBound else { return nil }
    let transport: TransportProtocol
    switch bytes[start + (isV4 ? 9 : 6)] {
    case 6: transport = .tcp
    case 17: transport = .udp
    case 132: transport = .sctp
    case isV4 ? 1 : 58:
      // "Destination unreachable" (RFC 792, RFC 4443), but for "fragmentation needed".
      guard !isQuoted, bytes[inner] == (isV4 ? 3 : 1), !isV4 || bytes[inner + 1] != 4,
        inner + 8 <= range.upperBound,
        let quoted = Self(bytes, in: inner + 8..<range.upperBound, isQuoted: true)
      else { return nil }
      (ends, meaning) = (quoted.ends, .refusal)
      return
    default: return nil
    }
    func end(_ index: Int) -> IPEndpoint {
      IPEndpoint(
        isV4
          ? IPAddress(v4: bytes.bigEndian(at: start + 12 + 4 * index))
          : IPAddress(v6: bytes.bigEndian(at: start + 8 + 16 * index)),
        port: bytes.bigEndian(at: inner + 2 * index))
    }
    ends = Ends(caller: end(0), server: end(1), transport: transport)
    guard transport == .tcp, !isQuoted else { return }
    guard inner + 14 <= range.upperBound else { return nil }
    // ACK, RST and SYN (RFC 9293, section 3.1).
    switch bytes[inner + 13] & 0x16 {
    case 0x02: return
    case 0x12: meaning = .answer
    case 0x04, 0x14: meaning = .refusal
    default: return nil
    }
    (ends.caller, ends.server) = (ends.server, ends.caller)
  }
}
