import Base
import Testing

@testable import Fixtures
@testable import Host

@Suite(.adapter) struct YAMLValueTests {
  func parse(_ text: String) throws(LocatedError) -> YAMLDocument {
    try YAMLDocument.parse(text, file: "a.yaml")
  }

  func failure(_ text: String) -> String {
    do {
      let document = try parse(text)
      return "read as \(document.value)"
    } catch {
      return error.description
    }
  }

  @Test func scalarsStayAsWritten() throws {
    let document = try parse(
      """
      text: no
      quoted: "5"
      tagged: !!str 5
      number: -12
      hex: 0x1f
      octal: 0o17
      zeros: 0042
      plus: +1
      typed: !!int "5"
      huge: 99999999999999999999
      fraction: 0.5
      nothing: ~
      empty:
      yes: true
      date: 2026-01-31
      """)
    let expected: Value = [
      "text": "no", "quoted": "5", "tagged": "5", "number": -12, "hex": "0x1f", "octal": "0o17",
      "zeros": "0042", "plus": "+1", "typed": 5,
      "huge": "99999999999999999999", "fraction": "0.5", "nothing": .null, "empty": .null,
      "yes": true, "date": "2026-01-31",
    ]
    #expect(document.value == expected)
  }

  @Test func everyFieldHasItsLine() throws {
    let document = try parse(
      """
      # a comment
      spec:
        members:
          - cluster: eu-1
            namespaces: [shop]
          - cluster: us-1
        qos: {priority: 1}
      """)
    #expect(document.line(of: "spec.members[1].cluster") == 6)
    #expect(document.line(of: "spec.qos.priority") == 7)
    // Missing fields stand where their parents do.
    #expect(document.line(of: "spec.members[0].gateway.type") == 4)
    #expect(document.line(of: "kind") == 2)
    #expect(
      document.error("spec.qos.priority", "is 9", allowed: "0 to 7").description
        == "a.yaml:7: spec.qos.priority: is 9; allowed: 0 to 7")
  }

  @Test func streamsHoldSeveralDocuments() throws {
    let documents = try YAMLDocument.parseAll("a: 1\n---\n---\nb: 2\n", file: "a.yaml")
    #expect(documents.map(\.value) == [["a": 1], ["b": 2]])
    #expect(failure("a: 1\n---\nb: 2\n").hasPrefix("a.yaml:3: a second document"))
    #expect(try parse("").value == .map([]))
    #expect(try parse("# nothing\n").value == .map([]))
  }

  @Test func aliasesAreResolvedWithinBounds() throws {
    #expect(try parse("a: &x [1]\nb: *x\n").value == ["a": [1], "b": [1]])
    var bomb = "a0: &a0 [1, 1, 1, 1, 1, 1, 1, 1, 1, 1]\n"
    for i in 1...12 {
      bomb += "a\(i): &a\(i) [" + Array(repeating: "*a\(i - 1)", count: 10).joined(separator: ", ")
      bomb += "]\n"
    }
    for use in ["", "? *a12\n: x\n", "b: {<<: *a12}\n"] {
      #expect(failure(bomb + use).contains("more than 500000 values with its aliases"))
    }
    let long = "a: &a \(String(repeating: "x", count: 100_000))\nb: ["
    #expect(failure(long + String(repeating: "*a,", count: 200) + "]").contains("than 16 MiB with"))
    let chain = (1...70).map { "a\($0): &a\($0) [*a\($0 - 1)]\n" }.joined()
    #expect(failure("a0: &a0 1\n" + chain).hasPrefix("a.yaml:64: is nested deeper"))
    #expect(failure("a: &a [*a]").contains("*a refers to nothing"))
  }

  @Test func ownFieldsWinOverMergedOnesAndEarlierOverLater() throws {
    let document = try parse(
      """
      a: &a {x: 1, y: 1}
      b: &b {y: 2, z: 2}
      c:
        x: 3
        <<: [*a, *b]
      d: {"<<": 1}
      """)
    #expect(document.value["c"] == ["x": 3, "y": 1, "z": 2])
    #expect(document.value["d"] == ["<<": 1])
    #expect(["c.x", "c.y", "c.z"].map(document.line(of:)) == [4, 1, 2])
  }

  @Test func itemsOfAListKeepTheirLines() throws {
    let items = try parse("kind: List\nitems:\n- a: 1\n- a: 2\n  b.c/d: {e: 1}\n").objects
    #expect(items.map { $0.value["a"] } == [1, 2])
    #expect(items.map { $0.line(of: "b.c/d.e") } == [3, 5])
    #expect(try parse("kind: List\nitems: []").objects.isEmpty)
    #expect(try parse("kind: AllowList").objects.count == 1)
  }

  @Test func tenThousandServicesFit() throws {
    let service = """
      - namespace: shop
        name: a-service-with-a-long-name
        ports: [{name: http, port: 80, protocol: TCP}]
        endpoints: [{address: 172.16.0.1}, {address: 172.16.0.2}]
        export: {slice: blue}

      """
    let document = try parse("services:\n" + String(repeating: service, count: 10_000))
    #expect(document.line(of: "services[9999].export.slice") == 50_001)
  }

  @Test(arguments: [
    ("a: 1\nb: [1\n", "a.yaml:3: is not YAML: the [ of line 2 is not closed"),
    ("a: {b: 1\nc: 2\n", "the { of line 1 is not closed"),
    ("a: 1\na: 2\n", "a.yaml:2: a: is given twice, first in line 1"),
    ("a: 1\n\"a\": 2\n", "is given twice"),
    ("a: !!set 1\n", "a.yaml:1: a: has the tag !!set; remove it"),
    ("a: !thing {b: 1}\n", "a.yaml:1: a: has the tag !thing; remove it"),
    ("a: *missing\n", "a.yaml:1: a: *missing refers to nothing"),
    ("? [a, b]\n: 1\n", "a name is a list or a map"),
    ("a: &a [1]\n*a : 1\n", "a.yaml:2: a name is a list or a map"),
    ("a:\n  <<: 1\n", "a.yaml:2: a.<<: only maps can be merged"),
    ("<<: {a: 1}\n<<: {a: 2}\n", "a.yaml:2: <<: is given twice; write one list"),
    ("a:\n\tb: 1\n", "a.yaml:2: is not YAML: a tab is used to indent; use spaces"),
    ("a: 1\n\tb: 1\n", "a.yaml:2: is not YAML: a tab"),
    ("a: 1\nb: \"x\nc: 1\n", "a.yaml:2: is not YAML: the quote that opens here is not closed"),
    ("a: \"C:\\Users\"\n", "use single quotes"),
    ("a: 1\nb:2\nc: 3\n", "a.yaml:2: is not YAML: the line has no colon with a space"),
    ("a: 1\n  b: 2\n", "a.yaml:2: is not YAML: a colon stands inside a value"),
    ("a:\n    b: 1\n  c: 2\n", "a.yaml:3: is not YAML: the line does not fit the block"),
    ("a: *.example\n", "put it in quotes"),
    ("```yaml\na: 1\n```\n", "a.yaml:1: is not YAML: the line is a Markdown fence"),
    ("a:\u{a0}1\nb: 2\n", "a.yaml:1: is not YAML: a no-break space follows the colon"),
    ("a: @b\n", "a value begins with @; put it in quotes"),
    ("a: 1\nb: \u{1b}\n", "a.yaml:2: is not YAML: the line has a control character"),
  ])
  func badTextSaysWhere(_ text: String, _ expected: String) {
    #expect(failure(text).contains(expected), "\(failure(text))")
  }

  @Test func depthAndSizeAreBounded() {
    let deep = String(repeating: "[", count: 900) + String(repeating: "]", count: 900)
    #expect(failure(deep).contains("nested deeper than 64 levels"))
    let large = "a: " + String(repeating: "x", count: YAMLDocument.maximumBytes)
    #expect(failure(large).contains("larger than 16 MiB"))
    let veryDeep = String(repeating: "[", count: 200_000)
    #expect(failure(veryDeep).contains("nested deeper than 64 levels"))
    let name = String(repeating: "k", count: 1025)
    #expect(failure("? \(name)\n: 1").hasPrefix("a.yaml:1: a name is longer than 1024 bytes"))
    let anchors = (0...50_000).map { "- &a\($0) 1\n" }.joined()
    #expect(failure(anchors).contains("more than 50000 anchors"))
    let directives = (0...100).map { "%TAG !a\($0)! b\n" }.joined()
    #expect(failure(directives + "---\na: 1").contains("more than 100 %TAG lines"))
  }
}
