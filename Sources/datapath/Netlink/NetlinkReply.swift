public import Base

/// A reply from the kernel.
public enum NetlinkReply: Hashable, Sendable {
  /// 0, or an `errno`.
  case result(Int32)
  case done
  case link(Link)
  case address(IPAddress, index: UInt32)
  case route(Route)
  case rule(RoutingRule)
  /// A message of another kind, without its header.
  case other(type: UInt16, body: [UInt8])

  public struct Link: Hashable, Sendable {
    public var index: UInt32
    public var name: String
    public var hardware: [UInt8]
    public var mtu: Int
    public var isUp: Bool
    /// The driver of a virtual device, such as `bridge`; empty for others.
    public var kind: String
    /// The identifier of the network namespace with the link's other end; `nil` if it has none.
    public var peerNamespace: UInt32?
  }

  public struct Route: Hashable, Sendable {
    public var destination: IPPrefix
    public var hop: IPAddress?
    public var index: UInt32
    /// Whether it leads to the machine itself.
    public var isLocal: Bool
  }

  /// True for a notification about a neighbour that the kernel resolves by itself: `RTM_NEWNEIGH` without
  /// `NUD_PERMANENT` in `struct ndmsg`, or `RTM_GETNEIGH`.
  public var isTransient: Bool {
    guard case .other(let type, let body) = self else { return false }
    return type == 30 || (type == 28 && (Self.number(body, 8, 2) ?? 0) & 0x80 == 0)
  }

  /// The messages of one datagram; a truncated or malformed one ends the list.
  public static func all(in bytes: [UInt8]) -> [NetlinkReply] {
    var out: [NetlinkReply] = []
    var offset = 0
    while let length = number(bytes, offset, 4), let type = number(bytes, offset + 4, 2),
      length >= NetlinkMessage.headerBytes, offset + length <= bytes.count
    {
      let body = Array(bytes[(offset + NetlinkMessage.headerBytes)..<(offset + length)])
      out.append(read(UInt16(type), body))
      offset += (length + 3) & ~3
    }
    return out
  }

  private static func read(_ type: UInt16, _ body: [UInt8]) -> NetlinkReply {
    let other = NetlinkReply.other(type: type, body: body)
    switch type {
    case NetlinkNumbers.error:
      guard let code = number(body, 0, 4) else { return other }
      return .result(-Int32(truncatingIfNeeded: code))
    case NetlinkNumbers.done: return .done
    case NetlinkNumbers.newLink: return link(body) ?? other
    case NetlinkNumbers.newAddress: return address(body) ?? other
    case NetlinkNumbers.newRoute: return route(body) ?? other
    case NetlinkNumbers.newRule: return RoutingRule(body).map { .rule($0) } ?? other
    default: return other
    }
  }

  private static func link(_ body: [UInt8]) -> NetlinkReply? {
    guard let index = number(body, 4, 4), let flags = number(body, 8, 4) else { return nil }
    let attributes = attributes(body, from: 16)
    let name = attributes[LinkRequests.nameAttribute].map(text)
    let kind = attributes[LinkRequests.linkInfo].flatMap { Self.attributes($0, from: 0)[1] }
    let mtu = attributes[LinkRequests.mtuAttribute].flatMap { number($0, 0, 4) }
    return .link(
      Link(
        index: UInt32(index), name: name ?? "",
        hardware: attributes[LinkRequests.hardwareAttribute] ?? [], mtu: mtu ?? 0,
        isUp: flags & 1 != 0, kind: kind.map(text) ?? "",
        // `IFLA_LINK_NETNSID`.
        peerNamespace: attributes[37].flatMap { number($0, 0, 4) }.map { UInt32($0) }))
  }

  private static func address(_ body: [UInt8]) -> NetlinkReply? {
    guard let index = number(body, 4, 4) else { return nil }
    let attributes = attributes(body, from: 8)
    guard let address = (attributes[2] ?? attributes[1]).flatMap({ IPAddress(bytes: $0) }) else {
      return nil
    }
    return .address(address, index: UInt32(index))
  }

  private static func route(_ body: [UInt8]) -> NetlinkReply? {
    guard body.count >= 12 else { return nil }
    let attributes = attributes(body, from: 12)
    guard let network = attributes[1].flatMap({ IPAddress(bytes: $0) }),
      let destination = IPPrefix(network, length: Int(body[1])),
      let index = attributes[4].flatMap({ number($0, 0, 4) })
    else { return nil }
    return .route(
      Route(
        destination: destination, hop: attributes[5].flatMap { IPAddress(bytes: $0) },
        index: UInt32(index), isLocal: body[7] == RouteRequests.localType))
  }

  /// Returns a string attribute without its zero byte.
  public static func text(_ bytes: [UInt8]) -> String {
    String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
  }

  /// The first of each type.
  public static func attributes(_ bytes: [UInt8], from start: Int) -> [UInt16: [UInt8]] {
    Dictionary(list(bytes, from: start)) { first, _ in first }
  }

  /// Returns all attributes with their types.
  static func list(_ bytes: [UInt8], from start: Int) -> [(UInt16, [UInt8])] {
    var out: [(UInt16, [UInt8])] = []
    var offset = start
    while let length = number(bytes, offset, 2), let type = number(bytes, offset + 2, 2),
      length >= 4, offset + length <= bytes.count
    {
      out.append((UInt16(type) & 0x3fff, Array(bytes[(offset + 4)..<(offset + length)])))
      offset += (length + 3) & ~3
    }
    return out
  }

  /// Little-endian; `nil` behind the end.
  static func number(_ bytes: [UInt8], _ offset: Int, _ count: Int) -> Int? {
    guard offset >= 0, offset + count <= bytes.count else { return nil }
    return (0..<count).reduce(0) { $0 | Int(bytes[offset + $1]) << (8 * $1) }
  }
}
