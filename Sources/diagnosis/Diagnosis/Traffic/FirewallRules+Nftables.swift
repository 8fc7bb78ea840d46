public import Base

extension FirewallRules {
  /// Adds the chains of a table, from the output of `nft -j list table`.
  public mutating func add(nftables listing: JSON) {
    var found: [[String]: Chain] = [:]
    for item in listing["nftables"]?.array ?? [] {
      if let chain = item["chain"] {
        let path = ["family", "table", "name"].map { chain[$0]?.string ?? "" }
        found[path, default: Chain()].hook =
          chain["type"] == "filter" ? chain["hook"]?.string.flatMap(Hook.init) : nil
        found[path]?.dropsByDefault = chain["policy"] == "drop"
      } else if let rule = item["rule"] {
        let path = ["family", "table", "chain"].map { rule[$0]?.string ?? "" }
        found[path, default: Chain()].rules += Self.rules(rule["expr"]?.array ?? [])
      }
    }
    chains.merge(found) { $1 }
  }

  /// A verdict map becomes one rule for each of its elements.
  private static func rules(_ statements: [JSON]) -> [Rule] {
    var conditions: [Condition] = []
    for statement in statements {
      if let match = statement["match"] {
        conditions += self.conditions(match["left"], match["op"]?.string, match["right"])
      } else if let map = statement["vmap"] {
        guard let elements = map.at("data", "set")?.array else {
          return [Rule(conditions: conditions, action: .unknown)]
        }
        return elements.map {
          Rule(
            conditions: conditions + self.conditions(map["key"], "==", $0.array?.first),
            action: $0.array?.last.flatMap(action) ?? .unknown)
        }
      } else if let action = action(statement) {
        return [Rule(conditions: conditions, action: action)]
      } else if !["counter", "log", "mangle"].contains(statement.members?.first?.name),
        statement.at("xt", "name") != "comment"
      {
        conditions.append(.unknown)
      }
    }
    return []
  }

  private static func action(_ statement: JSON) -> Action? {
    switch statement.members?.first?.name {
    case "accept": .accept
    case "drop", "reject": .drop
    case "return": .back
    case "jump": statement.at("jump", "target")?.string.map(Action.jump)
    case "goto": statement.at("goto", "target")?.string.map(Action.go)
    case "queue": .unknown
    case "xt" where statement.at("xt", "type") == "target":
      statement.at("xt", "name") == "REJECT" ? .drop : .proceed
    default: nil
    }
  }

  private static func conditions(_ left: JSON?, _ operation: String?, _ right: JSON?) -> [Condition]
  {
    // A field of a header also asks for that header, even in a negated match.
    let header = left?.at("payload", "protocol")?.string
    let implied: [Condition] =
      switch header {
      case nil, "th": []
      case "ip": [.family(.v4)]
      case "ip6": [.family(.v6)]
      case "tcp", "udp", "sctp", "icmp", "icmpv6": [.transport([header ?? ""])]
      default: [.unknown]
      }
    guard let left, let right, ["==", "!=", "in"].contains(operation),
      let condition = condition(left, right["set"]?.array ?? right.array ?? [right])
    else { return implied + [.unknown] }
    return implied + [operation == "!=" ? .not(condition) : condition]
  }

  /// `nil` for other fields, and for named sets.
  private static func condition(_ left: JSON, _ values: [JSON]) -> Condition? {
    func all<Value>(_ read: (JSON) -> Value?) -> [Value]? {
      let out = values.compactMap(read)
      return out.count == values.count ? out : nil
    }
    let names = all { $0.string?.hasPrefix("@") == false ? $0.string : nil }
    let field =
      left.at("payload", "field")?.string ?? left.at("meta", "key")?.string
      ?? left.at("ct", "key")?.string.map { "ct \($0)" }
    switch field {
    case "saddr", "daddr": return all(addresses).map { .address(isSource: field == "saddr", $0) }
    case "sport", "dport":
      return all { range($0) { $0.integer.flatMap(UInt16.init(exactly:)) } }.map {
        .port(isSource: field == "sport", $0)
      }
    case "iifname", "iif": return names.map { .device(isSource: true, $0) }
    case "oifname", "oif": return names.map { .device(isSource: false, $0) }
    case "l4proto", "protocol", "nexthdr":
      return left.at("meta", "key") == "protocol" ? nil : names.map(Condition.transport)
    case "nfproto": return names == ["ipv4"] ? .family(.v4) : names == ["ipv6"] ? .family(.v6) : nil
    case "ct state": return names.map(Condition.state)
    case "ct status": return names == ["dnat"] ? .state(["dnat"]) : nil
    default: return nil
    }
  }

  private static func addresses(_ value: JSON) -> ClosedRange<IPAddress>? {
    guard let prefix = value["prefix"] else {
      return range(value) { $0.string.flatMap { IPAddress($0) } }
    }
    return IPPrefix("\(prefix["addr"]?.string ?? "")/\(prefix["len"]?.integer ?? -1)")?.addresses
  }

  private static func range<Bound>(_ value: JSON, _ read: (JSON) -> Bound?) -> ClosedRange<Bound>? {
    let bounds = value["range"]?.array ?? [value]
    guard let low = bounds.first.flatMap(read), let high = bounds.last.flatMap(read), low <= high
    else { return nil }
    return low...high
  }
}
