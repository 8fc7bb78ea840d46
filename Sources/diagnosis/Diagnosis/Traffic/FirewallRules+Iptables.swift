public import Base

extension FirewallRules {
  /// Adds the table `filter` from the output of `iptables-save`. Its chains replace those that nft has listed, because
  /// nft's JSON has only the names of iptables' extensions, such as `conntrack`, and not their arguments.
  public mutating func add(iptables text: String, family: IPAddress.Family) {
    let table = [family == .v4 ? "ip" : "ip6", "filter"]
    var found: [[String]: Chain] = [:]
    for line in text.split(separator: "\n").drop(while: { $0 != "*filter" }) {
      if line == "COMMIT" { break }
      let words = Self.words(line)
      guard words.count > 1 else { continue }
      if words[0].hasPrefix(":") {
        let name = String(words[0].dropFirst())
        found[table + [name]] = Chain(
          hook: words[1] == "-" ? nil : Hook(rawValue: name.lowercased()),
          dropsByDefault: words[1] == "DROP")
      } else if words[0] == "-A" {
        let rule = Self.rule(words.dropFirst(2)) { found[table + [$0]] != nil }
        found[table + [words[1]]]?.rules.append(rule)
      }
    }
    chains.merge(found) { $1 }
  }

  /// Splits a line at spaces outside of quotes. A quoted word keeps its quotes, so it is never an option.
  private static func words(_ line: Substring) -> [String] {
    var (isQuoted, isEscaped) = (false, false)
    return line.split { character in
      if character == "\"", !isEscaped { isQuoted.toggle() }
      isEscaped = character == "\\" && !isEscaped
      return character == " " && !isQuoted
    }.map(String.init)
  }

  private static func rule(_ words: ArraySlice<String>, isChain: (String) -> Bool) -> Rule {
    var (out, rest) = (Rule(), words)
    while let word = rest.popFirst() {
      let option = word == "!" ? rest.popFirst() ?? "" : word
      let values = rest.prefix { !$0.hasPrefix("-") && $0 != "!" }
      rest = rest.dropFirst(values.count)
      let value = values.first ?? ""
      switch option {
      case "-g": return Rule(conditions: out.conditions, action: .go(value))
      case "-j":
        let known: [String: Action] = [
          "ACCEPT": .accept, "DROP": .drop, "REJECT": .drop, "RETURN": .back, "NFQUEUE": .unknown,
        ]
        out.action = known[value] ?? (isChain(value) ? .jump(value) : .proceed)
        return out
      case "--comment": continue
      case "-m" where ["tcp", "udp", "multiport", "conntrack", "state", "comment"].contains(value):
        continue
      default:
        let found = condition(option, value) ?? .unknown
        out.conditions.append(word == "!" ? .not(found) : found)
      }
    }
    return out
  }

  private static func condition(_ option: String, _ value: String) -> Condition? {
    let items = value.lowercased().split(separator: ",").map(String.init)
    switch option {
    case "-s", "-d":
      return IPPrefix(value).map { .address(isSource: option == "-s", [$0.addresses]) }
    case "-i", "-o":
      return .device(
        isSource: option == "-i", [value.hasSuffix("+") ? "\(value.dropLast())*" : value])
    case "-p": return UInt8(value) == nil ? .transport(items) : nil
    case "--sport", "--sports", "--dport", "--dports":
      let ranges = items.compactMap { item -> ClosedRange<UInt16>? in
        let bounds = item.split(separator: ":").compactMap { UInt16($0) }
        guard let low = bounds.first, let high = bounds.last, low <= high else { return nil }
        return low...high
      }
      return ranges.count == items.count ? .port(isSource: option.hasPrefix("--s"), ranges) : nil
    case "--ctstate", "--state": return items.contains("snat") ? nil : .state(items)
    default: return nil
    }
  }
}
