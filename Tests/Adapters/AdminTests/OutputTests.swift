import Base
import Foundation
import Replication
import Testing

@testable import API
@testable import Admin
@testable import Fixtures
@testable import Host

@Suite(.adapter) struct TableTests {
  @Test func alignsColumns() {
    var table = Table(
      [.init("NAME"), .init("N", right: true), .init("MORE", wide: true)], ifEmpty: "none")
    #expect(table.text(wide: false) == "none\n")
    table.rows = [["blue", "7", "x"], ["a-long-name", "1234", Table.Cell(String?.none)]]
    #expect(
      table.text(wide: false) == """
        NAME            N
        blue            7
        a-long-name  1234

        """)
    #expect(table.text(wide: true).description.contains("a-long-name  1234  -"))
  }

  @Test func coloursOnlyWhereWanted() {
    let table = Table([.init("A")], ifEmpty: "", rows: [[Table.Cell("x", .good)]])
    #expect(!table.text(wide: false).description.contains("\u{1b}"))
    let coloured = table.text(wide: false, style: TextStyle(isColoured: true))
    #expect(coloured.description.contains("\u{1b}[32mx"))
  }

  @Test func aCellStaysInItsRow() {
    let long = String(repeating: "x", count: 5_000)
    let table = Table(
      [.init("A"), .init("B")], ifEmpty: "", rows: [["a\u{1b}[2Jb\nc", "1"], ["\(long)", "2"]])
    let lines = table.text(wide: false).description.split(separator: "\n")
    #expect(lines.count == 3)
    #expect(lines[1] == "a\\u001b[2Jb\\nc  1")
    #expect(lines[2].utf8.count < 4_200 && lines[2].hasSuffix("x…  2"))
  }

  @Test func progress() {
    var bar = ProgressBar(total: 0)
    bar.follow(.expected(.init(clusters: ["a", "b", "c"], dead: [])))
    bar.follow(.confirmed(.init(cluster: "b", elapsedMilliseconds: 12.4, confirmed: 1, total: 3)))
    let line = bar.line(columns: 80)
    #expect(line.contains("1/3 clusters  12 ms  waiting for: a, c"))
    #expect(bar.line(columns: 40).count <= 40)
    var report = DeliveryReport()
    #expect(report.progressLine == nil)
    (report.confirmed, report.total, report.elapsedMilliseconds) = (3, 3, 182.6)
    #expect(report.progressLine == "stored in 3/3 clusters after 183 ms")
    report.missing = ["c"]
    #expect(throws: AdminError.self) { try report.checkArrival() }
  }

  @Test func diff() {
    let text = TextDiff.unified("a\nb\nc\n", "a\nB\nc\n", from: "x", to: "y")
    #expect(text == "--- x\n+++ y\n@@ -1 +1 @@\n a\n-b\n+B\n c\n")
    #expect(TextDiff.unified("a\n", "a\n", from: "x", to: "y").isEmpty)
  }

  @Test func ages() {
    let now = APITime(milliseconds: 1_000_000_000)
    #expect(Age.text(APITime(milliseconds: 999_990_000), now: now) == "10s")
    #expect(Age.text(APITime(milliseconds: 1_007_200_000), now: now) == "in 2h")
  }
}

@Suite(.adapter) struct YAMLOutputTests {
  private func yaml(_ value: Value) -> String { JSON(value).yaml }

  @Test func writesBlocks() {
    let value: Value = [
      "spec": ["members": [["namespaces": ["shop", "pay"], "cluster": "eu-1"]], "x": [:]],
      "kind": "Slice",
    ]
    #expect(
      yaml(value) == """
        kind: Slice
        spec:
          members:
            - cluster: eu-1
              namespaces: [shop, pay]
          x: {}

        """)
  }

  @Test(arguments: [
    "", "no", "true", "null", "8", "0x1f", "1e3", "1.5", "2026-01-31", "1:30", "a: b", "#x", "- a",
    "line\nline", "tab\t", "\u{7}", "quote\"", "back\\slash", "10.11.0.0/16", "10.0.0.1", "8s",
    "\u{1b}[2J\u{9b}1m\u{7f}", "\u{202e}fdp.exe", "\u{200b}\u{feff}\u{2028}\u{e0041}",
    "24h", "slice:*", "*", "über", " lead", "trail ", "0o17", "~", "1_000", "[a]", "{a}",
  ])
  func stringsReadBackTheSame(_ text: String) throws {
    let value: Value = ["a": .string(text), "list": [.string(text)]]
    #expect(try YAMLDocument.parse(yaml(value), file: "x").value == value)
    #expect(yaml(value).unicodeScalars.allSatisfy { $0.isPrintable || $0 == "\n" })
    let json = try OutputFormat.json.text([text])
    #expect(json.unicodeScalars.allSatisfy { $0.isPrintable || $0 == "\n" })
    #expect(try JSONDecoder().decode([String].self, from: Data(json.utf8)) == [text])
  }

  @Test func valuesReadBackTheSame() throws {
    let value: Value = [
      "a": [1, -5, true, .null, "x"], "b": [[["c": [[1, 2], [3]]], "d"]], "e": .list([]),
      "long": .list((0..<40).map { .string("item-\($0)") }),
    ]
    #expect(try YAMLDocument.parse(yaml(value), file: "x").value == value)
  }

  @Test func structuredFormats() throws {
    let member = APIMember(
      cluster: "eu-1", node: .zero, key: PublicKey(words: (1, 2, 3, 4)), isSelf: true,
      state: .alive, roundTripMilliseconds: 0.25)
    let json = try OutputFormat.json.text([member])
    #expect(json.contains("\"roundTripMilliseconds\" : 0.25"))
    let yaml = try OutputFormat.yaml.text([member])
    #expect(yaml.hasPrefix("- cluster: eu-1\n  addresses: []\n"))
    #expect(yaml.contains("roundTripMilliseconds: 0.25"))
  }
}

@Suite(.adapter) struct SignedContentTests {
  private let key = PublicKey(words: (1, 2, 3, 4))

  private func document(_ fill: (inout Changeset) -> Void) -> Value {
    var changeset = Changeset(
      id: .zero, body: [], endorsements: [], clusterSet: .zero, under: .zero, author: key,
      time: .zero)
    fill(&changeset)
    return SignedContent.document(changeset)
  }

  @Test func saysHowFarAGrantGoes() {
    var grant = Grant(subject: key, capabilities: [.admit], delegationDepth: 2)
    let endless = document { $0.grant = grant }["grant"]
    #expect(endless?["subject"] == .string(key.hex))
    #expect(endless?["notAfter"] == "never ends")
    #expect(endless?["delegationDepth"] == 2)
    grant.notAfterMilliseconds = 0
    grant.quota = Quota(registers: 1, bytes: 2, changesetsPerMinute: 3)
    let bounded = document { $0.grant = grant }["grant"]
    #expect(bounded?["notAfter"] == "1970-01-01T00:00:00.000Z")
    #expect(bounded?["quota"]?["bytes"] == 2)
  }

  @Test func namesAllKeysOfANewRootAndAllThatStays() {
    let keys = (0..<3).map { PublicKey(words: (UInt64($0), 0, 0, 0)) }
    let change = RootChange(
      root: RootKeys(keys: keys, threshold: 2), keep: [.zero], nextRoot: .zero)
    let root = document { $0.rootChange = change }["root"]
    let names = keys.map { Value.string($0.hex) }
    #expect(root?["keys"]?.list == names)
    #expect(root?["threshold"] == 2)
    let zeros = Value.string(String(repeating: "0", count: 64))
    #expect(root?["nextRoot"] == zeros)
    #expect(root?["keeps"]?.list == [zeros])
    let end = document { $0.floors = [Floor(grant: .zero, time: .max, keep: [.zero])] }["ends"]
    let wanted: Value = [["grant": zeros, "keeps": [zeros], "signedBefore": "any time"]]
    #expect(end == wanted)
  }

  @Test func cutsNoValue() {
    let long = String(repeating: "x", count: 9_000)
    let content = document {
      $0.writes = [
        Write(path: "slice/a", value: ["b": .string(long)], counter: 1, context: VersionVector()),
        Write(path: "slice/c", value: nil, counter: 1, context: VersionVector()),
      ]
    }
    #expect(JSON(content).yaml.contains(long))
    #expect(content["deletes"] == ["slice/c"])
  }
}
