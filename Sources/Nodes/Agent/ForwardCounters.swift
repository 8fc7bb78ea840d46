public import Base

/// Notices that a node's filters drop all new connections of slices, by counting them before and after those filters.
///
/// A `FirewallChain` alone proves nothing on a node, because most network plugins accept their Pods' packets in it.
public struct ForwardCounters: Sendable {
  private static let directions = ["iifname", "oifname"]
  private var previous: [String: Int64] = [:]
  /// The directions in which connections were dropped, with the observations for which that still counts.
  private var blocked: [String: Int] = [:]
  /// About a minute, so that one refused connection does not mark a quiet node for ever.
  private static let memory = 15

  public init() {}

  /// Whether none of the latest connections in one direction passed.
  public var isBlocked: Bool { !blocked.isEmpty }

  /// The counters and their chains, for the table `inet starling-node`.
  static var declarations: String {
    [("before", -300), ("after", 300)].flatMap { place, priority in
      directions.map { "counter \(place)-\($0) { }" }
        + [
          "chain \(place)-filters {",
          "  type filter hook forward priority \(priority); policy accept;",
        ]
        + directions.map {
          "  \($0) \"\(NodePacketRules.hostLink)\" ct state new counter name \(place)-\($0)"
        } + ["}"]
    }.joined(separator: "\n  ")
  }

  /// Reads the output of `nft -j list counters table inet starling-node`.
  public mutating func observe(_ listing: JSON) {
    var growth: [String: Int64] = [:]
    for item in listing["nftables"]?.array ?? [] {
      guard let name = item.at("counter", "name")?.string,
        let packets = item.at("counter", "packets")?.integer
      else { continue }
      growth[name] = packets &- (previous.updateValue(packets, forKey: name) ?? 0)
    }
    for direction in Self.directions {
      if growth["after-\(direction)"] != 0 {
        blocked[direction] = nil
      } else if growth["before-\(direction)", default: 0] > 0 {
        blocked[direction] = Self.memory
      } else if let left = blocked[direction] {
        blocked[direction] = left > 1 ? left - 1 : nil
      }
    }
  }
}
