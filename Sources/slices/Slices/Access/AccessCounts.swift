public import Base

/// The connections that the access filters of nodes have counted.
public struct AccessCounts: Hashable, Sendable {
  public enum Direction: String, Codable, Sendable { case outbound, inbound }

  /// Connections that no rule allowed, with their ends.
  public struct Flow: Hashable, Sendable {
    public var direction: Direction
    public var slice: String
    public var source: IPAddress
    public var destination: IPAddress
    public var port: PolicyPort
    public var count: Int64
  }

  /// Stands for a rule's name in the count of the connections that no rule allowed.
  public static let noRule = "_none"
  /// The flows that a node lists for each slice, direction and family.
  public static let flowLimit = 1_024
  /// The arguments of the `nft` command whose output `init(listing:)` reads.
  public static let listing = ["-j", "list", "table", "inet", AccessTable.name]

  /// Keyed by `direction/slice/rule` or `direction/slice/source/destination/protocol/port`.
  private var counts: [String: Int64] = [:]

  public init(listing: JSON) {
    for item in listing["nftables"]?.array ?? [] {
      if let counter = item["counter"] {
        add(counter["packets"], to: counter["name"]?.string ?? "")
      }
      let prefix = (item.at("set", "name")?.string ?? "").split(separator: "/").prefix(2).map(
        String.init)
      for element in item.at("set", "elem")?.array ?? [] {
        let parts = (element.at("elem", "val", "concat")?.array ?? []).map { $0.string ?? "\($0)" }
        add(element.at("elem", "counter", "packets"), to: (prefix + parts).joined(separator: "/"))
      }
    }
  }

  /// Replaces the counts of rules by the packets of the table's counters, keyed by name. The flows stay.
  public mutating func replace(counters: [String: Int64]) {
    for (name, packets) in counters {
      counts[name] = nil
      add(.integer(packets), to: name)
    }
  }

  /// Adds up the `json` of several nodes.
  public init(summing reports: [JSON] = []) {
    for member in reports.flatMap({ $0.members ?? [] }) { add(member.value, to: member.name) }
  }

  private mutating func add(_ count: JSON?, to key: String) {
    guard let count = count?.integer, count > 0 else { return }
    counts[key] = min(1 << 40, counts[key, default: 0] + min(count, 1 << 40))
  }

  /// An object with the largest counts, at most 64 KiB of rules and as much of flows; `nil` without any.
  public var json: JSON? {
    var kept: [String: JSON?] = [:]
    for kind in Dictionary(
      grouping: counts, by: { $0.key.utf8.count { $0 == UInt8(ascii: "/") } > 2 }
    ).values {
      var room = 1 << 16
      for (key, count) in kind.sorted(by: { ($1.value, $0.key) < ($0.value, $1.key) }) {
        room -= key.utf8.count + 18
        if room > 0 { kept[key] = .integer(count) }
      }
    }
    return kept.isEmpty ? nil : .object(kept)
  }

  public func count(_ direction: Direction, slice: String, rule: String) -> Int64 {
    counts["\(direction.rawValue)/\(slice)/\(rule)"] ?? 0
  }

  /// The flows of the last day, in no order.
  public var flows: [Flow] {
    // nft prints numbers on a host without /etc/protocols.
    let numbers: [String: TransportProtocol] = ["6": .tcp, "17": .udp, "132": .sctp]
    return counts.compactMap { key, count in
      let parts = key.split(separator: "/").map(String.init)
      guard parts.count == 6, let direction = Direction(rawValue: parts[0]),
        let source = IPAddress(parts[2]),
        let destination = IPAddress(parts[3]), let port = Int(parts[5]),
        let transport = numbers[parts[4]] ?? TransportProtocol(rawValue: parts[4].uppercased())
      else { return nil }
      return Flow(
        direction: direction, slice: parts[1], source: source, destination: destination,
        port: PolicyPort(port: port, transport: transport), count: count)
    }
  }

  /// Replaces source addresses in the flows: the peer does not know the addresses of Pods' own links.
  public mutating func renameSources(_ names: [IPAddress: IPAddress]) {
    for (key, count) in counts {
      var parts = key.split(separator: "/").map(String.init)
      guard parts.count == 6, let name = IPAddress(parts[2]).flatMap({ names[$0] }) else {
        continue
      }
      parts[2] = "\(name)"
      counts[key] = nil
      add(.integer(count), to: parts.joined(separator: "/"))
    }
  }
}
