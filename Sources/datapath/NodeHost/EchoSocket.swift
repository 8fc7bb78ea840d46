public import Base
internal import CNode
internal import Glibc
internal import Nodes
public import POSIX

/// Asks whether a gateway or a node is there (ICMP echo), from where the slices' devices are.
public struct EchoSocket: ~Copyable {
  private let file: Descriptor
  private let family: IPAddress.Family
  public let identifier: UInt16

  /// Opens the socket.
  ///
  /// - Parameter hearsQuestions: false for a gateway, which all nodes ask.
  public init(_ family: IPAddress.Family, hearsQuestions: Bool = true) throws(SystemError) {
    let number = starling_node_echo_socket(Int32(family.rawValue))
    guard number >= 0 else { throw SystemError("a socket for echo requests", -number) }
    file = Descriptor(number)
    self.family = family
    identifier = UInt16(truncatingIfNeeded: getpid())
    // Room for the answers of a whole round.
    var size: Int32 = 1 << 20
    setsockopt(number, SOL_SOCKET, SO_RCVBUFFORCE, &size, socklen_t(MemoryLayout<Int32>.size))
    guard !hearsQuestions else { return }
    // `ICMP_FILTER` at `SOL_RAW` (raw(7)), or `ICMP6_FILTER` (RFC 3542 section 3.2). On Linux a set bit blocks its type.
    let blocked: [UInt32] = family == .v4 ? [1 << 8] : [0, 0, 0, 0, 1, 0, 0, 0]
    setsockopt(number, family == .v4 ? 255 : 58, 1, blocked, socklen_t(4 * blocked.count))
  }

  public var number: Int32 { file.number }

  /// Returns false if the question cannot be sent.
  ///
  /// - Parameter source: `nil` leaves it to the kernel.
  @discardableResult
  public func ask(_ address: IPAddress, from source: IPAddress? = nil, telling data: [UInt8] = [])
    -> Bool
  {
    var packet: [UInt8] =
      [family == .v4 ? 8 : 128, 0, 0, 0, UInt8(identifier >> 8), UInt8(identifier & 255), 0, 1]
      + data
    // The kernel fills in the checksum of ICMPv6.
    if family == .v4 {
      var sum = packet.enumerated().reduce(UInt32(0)) {
        $0 + UInt32($1.element) << ($1.offset % 2 == 0 ? 8 : 0)
      }
      while sum > 0xffff { sum = (sum & 0xffff) + (sum >> 16) }
      (packet[2], packet[3]) = (~UInt8(sum >> 8), ~UInt8(sum & 255))
    }
    let from = source ?? (family == .v4 ? IPAddress(v4: 0) : IPAddress(v6: 0))
    if family == .v4 {
      var to = sockaddr_in()
      to.sin_family = sa_family_t(AF_INET)
      withUnsafeMutableBytes(of: &to.sin_addr) { $0.copyBytes(from: address.bytes) }
      return send(packet, from: from, to: to)
    }
    var to = sockaddr_in6()
    to.sin6_family = sa_family_t(AF_INET6)
    withUnsafeMutableBytes(of: &to.sin6_addr) { $0.copyBytes(from: address.bytes) }
    return send(packet, from: from, to: to)
  }

  private func send<Address>(_ packet: [UInt8], from source: IPAddress, to address: Address) -> Bool
  {
    let number = file.number
    return packet.withUnsafeBytes { bytes in
      withUnsafeBytes(of: address) { DatagramSocket.send(bytes, on: number, from: source, to: $0) }
    }
  }

  /// The packets since the last call.
  public struct Heard {
    /// The addresses that answered.
    public var answers: [IPAddress] = []
    /// Those that answered a `VXLANPing`.
    public var answersToVXLAN: [IPAddress] = []
    /// The data of the latest question of each address that asked.
    public var questions: [IPAddress: ArraySlice<UInt8>] = [:]
  }

  /// Reads at most some thousand packets, so that a flood of pings does not stop the agent.
  public func receive() -> Heard {
    var out = Heard()
    var buffer = [UInt8](repeating: 0, count: 256)
    for _ in 0..<4_096 {
      var from = sockaddr_in6()
      var size = socklen_t(MemoryLayout<sockaddr_in6>.size)
      let count = withUnsafeMutablePointer(to: &from) { pointer in
        pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
          recvfrom(file.number, &buffer, 256, 0, $0, &size)
        }
      }
      guard count > 0 else { break }
      // Raw IPv4 sockets give the IP header too: 20 bytes and its options.
      let start = family == .v4 ? Int(buffer[0] & 15) * 4 : 0
      let bytes =
        family == .v4
        ? Array(buffer[12..<16]) : withUnsafeBytes(of: &from.sin6_addr) { Array($0) }
      guard count >= start + 8, let address = IPAddress(bytes: bytes) else { continue }
      if buffer[start] == (family == .v4 ? 8 : 128) {
        out.questions[address] = ArraySlice(Array(buffer[(start + 8)..<count]))
      } else if buffer[start] == (family == .v4 ? 0 : 129),
        UInt16(buffer[start + 4]) << 8 | UInt16(buffer[start + 5]) == identifier
      {
        if UInt16(buffer[start + 6]) << 8 | UInt16(buffer[start + 7]) == VXLANPing.sequence {
          out.answersToVXLAN.append(address)
        } else {
          out.answers.append(address)
        }
      }
    }
    return out
  }
}
