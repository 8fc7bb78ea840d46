public import Base

/// A policy routing rule (`struct fib_rule_hdr` and `FRA_...` of `linux/fib_rules.h`). Of a rule that selects by more
/// than its destination, only these fields are read.
public struct RoutingRule: Hashable, Sendable {
  /// The range of all addresses if the rule names none.
  public var destination: IPPrefix
  public var priority: UInt32
  public var table: UInt32
  /// The number by which a program marks its rules (Linux 4.17).
  public var owner: UInt8

  public static let mainTable: UInt32 = 254
  /// Has the routes to the machine's own addresses.
  public static let localTable: UInt32 = 255

  public init(to destination: IPPrefix, priority: UInt32, table: UInt32, owner: UInt8) {
    self.destination = destination
    self.priority = priority
    self.table = table
    self.owner = owner
  }

  init?(_ body: [UInt8]) {
    guard body.count >= 12 else { return nil }
    let attributes = NetlinkReply.attributes(body, from: 12)
    let zero = body[0] == LinkRequests.family(.v4) ? IPAddress(v4: 0) : IPAddress(v6: 0)
    let network = attributes[1].flatMap { IPAddress(bytes: $0) } ?? zero
    guard let destination = IPPrefix(network, length: Int(body[1])) else { return nil }
    func number(_ type: UInt16) -> UInt32? {
      attributes[type].flatMap { NetlinkReply.number($0, 0, 4) }.map { UInt32($0) }
    }
    self.init(
      to: destination, priority: number(6) ?? 0, table: number(15) ?? UInt32(body[4]),
      owner: attributes[21]?.first ?? 0)
  }
}

/// Requests of rtnetlink(7) about the way that packets take.
public enum RouteRequests {
  /// `RTN_LOCAL` and `RTN_UNREACHABLE`.
  static let localType: UInt8 = 2
  static let unreachableType: UInt8 = 7

  public static func routes(_ family: IPAddress.Family) -> [UInt8] {
    header(NetlinkNumbers.getRoute, NetlinkNumbers.dump, family).bytes
  }

  public static func rules(_ family: IPAddress.Family) -> [UInt8] {
    header(NetlinkNumbers.getRule, NetlinkNumbers.dump, family).bytes
  }

  public static func add(_ rule: RoutingRule) -> [UInt8] {
    request(rule, NetlinkNumbers.newRule, NetlinkNumbers.create | NetlinkNumbers.exclusive)
  }

  public static func delete(_ rule: RoutingRule) -> [UInt8] {
    request(rule, NetlinkNumbers.deleteRule, 0)
  }

  /// Adds a route to the main table that refuses packets while no other route of this length takes them.
  public static func addFallback(_ range: IPPrefix, owner: UInt8) -> [UInt8] {
    fallback(
      range, owner, NetlinkNumbers.newRoute, NetlinkNumbers.create | NetlinkNumbers.exclusive)
  }

  public static func deleteFallback(_ range: IPPrefix, owner: UInt8) -> [UInt8] {
    fallback(range, owner, NetlinkNumbers.deleteRoute, 0)
  }

  /// Asks which route the machine's own packets to an address take.
  public static func lookup(_ address: IPAddress) -> [UInt8] {
    var message = header(
      NetlinkNumbers.getRoute, NetlinkNumbers.acknowledge, address.family,
      length: address.family.bits)
    message.attribute(1, address.bytes)
    return message.bytes
  }

  private static func request(_ rule: RoutingRule, _ type: UInt16, _ flags: UInt16) -> [UInt8] {
    let range = rule.destination
    // The action is FR_ACT_TO_TBL.
    var message = header(
      type, NetlinkNumbers.acknowledge | flags, range.network.family, length: range.length, kind: 1)
    message.attribute(1, range.network.bytes)
    message.attribute(6, number: rule.priority)
    message.attribute(15, number: rule.table)
    message.attribute(21, [rule.owner])
    return message.bytes
  }

  private static func fallback(
    _ range: IPPrefix, _ owner: UInt8, _ type: UInt16, _ flags: UInt16
  ) -> [UInt8] {
    var message = header(
      type, NetlinkNumbers.acknowledge | flags, range.network.family, length: range.length,
      table: LinkRequests.mainTable, owner: owner, kind: unreachableType)
    message.attribute(1, range.network.bytes)
    // RTA_PRIORITY: every other route of this length comes first.
    message.attribute(6, number: .max - 1)
    return message.bytes
  }

  /// `struct rtmsg` and `struct fib_rule_hdr` have one layout; `kind` is the type of a route, or the action of a rule.
  private static func header(
    _ type: UInt16, _ flags: UInt16, _ family: IPAddress.Family, length: Int = 0, table: UInt8 = 0,
    owner: UInt8 = 0, kind: UInt8 = 0
  ) -> NetlinkMessage {
    var message = NetlinkMessage(type, flags: flags)
    for byte in [LinkRequests.family(family), UInt8(length), 0, 0, table, owner, 0, kind] {
      message.append(byte)
    }
    message.append(UInt32(0))
    message.finish()
    return message
  }
}
