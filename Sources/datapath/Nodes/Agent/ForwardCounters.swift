internal import Base
internal import Netlink
internal import Rulesets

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

  /// The chains that count, for `HostRules`.
  ///
  /// - Parameter probers: the addresses from which the agent probes. A NetworkPolicy may refuse all of those.
  static func chains(besides probers: [IPAddress]) -> [NFTable.Chain] {
    let skipped = probers.map { [NFTerm.sender($0), .accept] }
    let devices = [NFTerm.from(NodePacketRules.hostLink), .to(NodePacketRules.hostLink)]
    let places: [(String, Int32)] = [("before", -300), ("after", 300)]
    return places.map { place, priority in
      let rules = zip(directions, devices).map { direction, device -> [NFTerm] in
        [device, .isNew, .count("\(place)-\(direction)")]
      }
      return NFTable.Chain(
        "\(place)-filters", .filter, .forward, priority: priority, rules: skipped + rules)
    }
  }

  /// Call it when the table is replaced, and so counts from 0 again.
  public mutating func restart() { previous = [:] }

  /// Takes the packets of each counter, by name.
  public mutating func observe(_ counters: [String: Int64]) {
    var growth: [String: Int64] = [:]
    for (name, packets) in counters {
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
