import Base
import Rulesets
import Testing

@Suite struct RuleChangeTests {
  private func table(
    _ pairs: [(UInt32, UInt16)] = [], rule: String = "accept", hook: ChainHook = .input
  ) -> TextTable {
    let elements = pairs.map { ElementSet.Element(.address(IPAddress(v4: $0)), .number($1)) }
    return TextTable(
      "t", sets: [ElementSet("m", ["type ipv4_addr : mark"], elements)],
      chains: [.init("c", .filter, hook, priority: 0, rules: [rule]), .init("d", rules: ["drop"])])
  }

  @Test func anEditNamesOnlyWhatDiffers() {
    let old = table([(1, 1), (2, 2), (3, 3)])
    #expect(
      old.changes(from: old) == nil && table([(3, 3), (1, 1), (2, 2)]).changes(from: old) == nil)
    #expect(
      table([(1, 1), (2, 5), (4, 4)], rule: "drop").changes(from: old)?.script == """
        delete element inet t m { 0.0.0.2, 0.0.0.3 }
        add element inet t m { 0.0.0.2 : 5, 0.0.0.4 : 4 }
        flush chain inet t c
        add rule inet t c drop

        """)
  }

  @Test func theFirstElementOfAKeyCounts() {
    let old = table([(1, 1), (2, 2), (1, 7)])
    #expect(old.script.contains("elements = { 0.0.0.1 : 1, 0.0.0.2 : 2 }"))
    #expect(table([(1, 1), (2, 2)]).changes(from: old) == nil)
    #expect(
      table([(2, 2), (1, 7)]).changes(from: old)?.script
        == "delete element inet t m { 0.0.0.1 }\nadd element inet t m { 0.0.0.1 : 7 }\n")
  }

  @Test func otherDeclarationsAndIntervalsReplaceTheTable() throws {
    var (counting, ranged, other) = (table(), table(), table())
    counting.counters = ["n"]
    ranged.sets = [ElementSet("m", .v4, prefixes: [try #require(IPPrefix("10.0.0.0/8"))])]
    other.sets = [ElementSet("m", .v4, prefixes: [try #require(IPPrefix("10.0.0.0/9"))])]
    for (new, old) in [
      (table(), nil), (table(hook: .output), table()), (counting, table()), (other, ranged),
    ] {
      #expect(new.changes(from: old)?.script == new.script)
    }
    var (filled, refilled) = (table(), table(rule: "drop"))
    (filled.sets[0].elements, refilled.sets[0].elements) = (nil, nil)
    #expect(refilled.changes(from: filled)?.script == refilled.script)
    #expect(TextTable("t").changes(from: table())?.script == table().removal)
  }

  @Test func aRefusedEditIsFollowedByTheWholeTable() throws {
    struct Refusal: Error {}
    var (loader, scripts) = (TableLoader<String>(), [String]())
    func load(_ table: TextTable, refusing refusals: Int = 0) throws {
      scripts = []
      try loader.load(table) {
        scripts.append($0.script)
        if scripts.count <= refusals { throw Refusal() }
      }
    }
    let (first, second) = (table(), table([(1, 1)]))
    try load(first)
    try load(first)
    #expect(scripts.isEmpty)
    try load(second, refusing: 1)
    #expect(scripts == ["add element inet t m { 0.0.0.1 : 1 }\n", second.script])
    #expect(throws: Refusal.self) { try load(first, refusing: 2) }
    try load(second)
    #expect(scripts == [second.script])
  }
}
