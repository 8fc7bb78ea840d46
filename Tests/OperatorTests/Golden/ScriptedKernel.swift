import Testing

/// The nftables state after scripts for `nft -f`. Equal rules give equal `entries`, whatever the layout of the scripts is.
struct ScriptedKernel {
  private struct Item {
    var lines: [String] = []
    /// The values, keyed by the elements' keys.
    var elements: [String: String] = [:]
  }

  /// The chains, sets, maps and counters, keyed by table, kind and name.
  private var items: [String: Item] = [:]

  /// The standard priorities of nft(8), as numbers.
  private static let priorities = [
    "raw": "-300", "mangle": "-150", "dstnat": "-100", "filter - 1": "-1", "filter": "0",
    "srcnat": "100",
  ]

  init(_ script: String = "") { run(script) }

  var entries: [String: [String]] {
    items.mapValues { $0.lines + $0.elements.map { $0 + $1 }.sorted() }
  }

  mutating func run(_ script: String) {
    var (table, item) = (String?.none, String?.none)
    for line in script.split(separator: "\n") {
      let words = line.split(separator: " ").map(String.init)
      let rest = words.drop { $0 != "{" }.dropFirst().joined(separator: " ")
      if words == ["}"] {
        if item.take() == nil { table = nil }
      } else if let item {
        add(words.joined(separator: " "), to: item)
      } else if let table {
        let name = "\(table) \(words[0]) \(words[1])"
        declare(name, rest)
        item = words.last == "}" ? nil : name
      } else if words[0] == "table" {
        table = words.last == "{" ? words[2] : nil
      } else {
        command(words, rest)
      }
    }
  }

  private mutating func command(_ words: [String], _ rest: String) {
    let (table, name) = (words[3], words.count > 4 ? words[4] : "")
    switch (words[0], words[1]) {
    case ("delete", "table"): items = items.filter { !$0.key.hasPrefix(table + " ") }
    case ("flush", "table"):
      for chain in items.keys where chain.hasPrefix("\(table) chain ") { flush(chain) }
    case ("flush", "chain"): flush("\(table) chain \(name)")
    case ("flush", let kind): items["\(table) \(kind) \(name)"]?.elements = [:]
    case ("add", "rule"): add(words[5...].joined(separator: " "), to: "\(table) chain \(name)")
    case (let verb, "element"):
      let kind = items["\(table) set \(name)"] == nil ? "map" : "set"
      edit("\(table) \(kind) \(name)", rest, isAdding: verb == "add")
    case ("add", let kind): declare("\(table) \(kind) \(name)", rest)
    default: Issue.record("nft has no command \(words)")
    }
  }

  private mutating func flush(_ chain: String) {
    #expect(items[chain] != nil, "\(chain) does not exist")
    items[chain]?.lines.removeAll { !$0.hasPrefix("type ") && !$0.hasPrefix("policy ") }
  }

  private mutating func declare(_ name: String, _ rest: String) {
    if items[name] == nil { items[name] = Item() }
    if !rest.isEmpty { add(rest.hasSuffix(" }") ? String(rest.dropLast(2)) : rest, to: name) }
  }

  private mutating func add(_ line: String, to name: String) {
    #expect(items[name] != nil, "\(name) does not exist")
    guard !line.hasPrefix("elements") else {
      return edit(name, String(line.dropFirst("elements = { ".count)), isAdding: true)
    }
    guard line.hasPrefix("type ") || !name.contains(" chain ") else {
      items[name]?.lines.append(line)
      return
    }
    for part in line.split(separator: ";").map({ $0.drop { $0 == " " } }) {
      let halves = part.split(separator: " priority ").map(String.init)
      let text = (halves.prefix(1) + halves.dropFirst().map { Self.priorities[$0] ?? $0 })
        .joined(separator: " priority ")
      if items[name]?.lines.contains(text) == false { items[name]?.lines.append(text) }
    }
  }

  /// - Parameter list: the elements, and the closing brace.
  private mutating func edit(_ name: String, _ list: String, isAdding: Bool) {
    #expect(items[name] != nil, "\(name) does not exist")
    for element in list.dropLast(2).split(separator: ", ") {
      let key = element.split(separator: " : ")[0]
      let value = isAdding ? String(element[key.endIndex...]) : nil
      let old = items[name]?.elements[String(key)]
      #expect((old == nil) == isAdding, "\(element) in \(name)")
      items[name]?.elements[String(key)] = value
    }
  }
}
