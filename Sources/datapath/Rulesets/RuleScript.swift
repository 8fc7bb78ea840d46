extension RuleTable<String> {
  /// The input for `nft -f -` that deletes the table. It declares the table first, in case that is missing.
  public var removal: String { "table inet \(name)\ndelete table inet \(name)\n" }

  /// The input for `nft -f -` that replaces the table.
  public var script: String {
    guard !chains.isEmpty else { return removal }
    guard isPersistent else { return removal + text(block(sets.flatMap(Self.lines))) }
    let table = "inet \(name)"
    let objects =
      counters.map { "add counter \(table) \($0)" }
      + sets.map {
        "add \($0.kind) \(table) \($0.name) { \($0.declaration.joined(separator: "; ")); }"
      }
    func refills(_ kind: String) -> [String] {
      sets.filter { $0.kind == kind && $0.elements != nil }.flatMap { set in
        ["flush \(kind) \(table) \(set.name)"]
          + edit("add", set.name, Array(ElementSet.effective(set.elements ?? []).values))
      }
    }
    // In this order and outside of the table's block: nftables 0.9.8 crashes otherwise. Maps lead to chains, so they come last.
    return text(
      ["table \(table)", "flush table \(table)"] + objects.sorted() + refills("set") + block([])
        + refills("map"))
  }

  private func block(_ sets: [String]) -> [String] {
    let lines = chains.flatMap { chain -> [String] in
      let policy = chain.isDropping ? "drop" : "accept"
      let hook = chain.hook.map {
        [
          "type \(chain.kind.rawValue) hook \($0.name) priority \(chain.priority); policy \(policy);"
        ]
      }
      return Self.block("chain \(chain.name)", (hook ?? []) + chain.rules)
    }
    return Self.block("table inet \(name)", sets + lines)
  }

  private static func lines(of set: ElementSet) -> [String] {
    let elements = Array(ElementSet.effective(set.elements ?? []).values)
    return block(
      "\(set.kind) \(set.name)",
      set.declaration + (elements.isEmpty ? [] : ["elements = \(list(elements))"]))
  }

  private static func block(_ head: String, _ lines: [String]) -> [String] {
    ["\(head) {"] + lines.map { "  " + $0 } + ["}"]
  }

  /// Returns the line that adds or deletes elements, if there are any.
  fileprivate func edit(_ verb: String, _ set: String, _ items: [some CustomStringConvertible])
    -> [String]
  {
    items.isEmpty ? [] : ["\(verb) element inet \(name) \(set) \(list(items))"]
  }
}

extension RuleChange<String> {
  /// The input for `nft -f -`.
  public var script: String {
    switch self {
    case .replace(let table): return table.script
    case .edit(let edit):
      let table = edit.table
      let elements = edit.sets.flatMap {
        table.edit("delete", $0.name, $0.deleted) + table.edit("add", $0.name, $0.added)
      }
      let rules = edit.chains.map(\.new).flatMap { chain in
        ["flush chain inet \(table.name) \(chain.name)"]
          + chain.rules.map { "add rule inet \(table.name) \(chain.name) \($0)" }
      }
      return text(elements + rules)
    }
  }
}

private func list(_ items: [some CustomStringConvertible]) -> String {
  "{ \(items.map(\.description).sorted().joined(separator: ", ")) }"
}

private func text(_ lines: [String]) -> String { lines.map { $0 + "\n" }.joined() }
