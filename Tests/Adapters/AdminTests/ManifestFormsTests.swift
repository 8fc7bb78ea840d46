import Admin
import Base
import Host
import Slices
import Testing

@testable import Fixtures

/// Manifests as people, editors and other tools write them.
@Suite(.adapter) struct ManifestFormsTests {
  func slice(_ name: String = "red", _ spec: String = "") -> String {
    """
    apiVersion: starling.dev/v1alpha1
    kind: Slice
    metadata: {name: \(name)}
    spec:
      cidr: 10.12.0.0/16
      \(spec)

    """
  }

  func read(_ text: String) throws(AdminError) -> [ManifestFile] {
    try ManifestFile.parse(text, file: "a.yaml")
  }

  func failure(_ text: String) -> String {
    do {
      return "read with the bases \(try read(text).map { try $0.checkedBase() })"
    } catch {
      return (error as? AdminError)?.message ?? "\(error)"
    }
  }

  @Test(arguments: [
    "0042", "012345678901", "0x1f", "0o17", "0b1", "1e3", "1.10", "1_000", "42", "no", "On", "y",
    "2026-01-31", "99999999999999999999",
  ])
  func labelsKeepTheirSpellingInAndOut(_ label: String) throws {
    let manifest = try read(slice("red", "placement: {labels: {a: \(label)}}"))[0].manifest
    #expect(manifest.placement.labels == ["a": label])
    let written = ManifestFile.text(manifest, base: nil)
    #expect(written.contains("a: \"\(label)\""))
    #expect(try read(written)[0].manifest == manifest)
  }

  @Test(arguments: [
    ("isolation: {ports: [\"8080\"]}", "found \"8080\"; remove the quotes"),
    ("isolation: {ports: [0443]}", "0443 may be octal or decimal; remove the leading zeros"),
    ("qos: {ceilingKbps: 1.000}", "expected a whole number, found \"1.000\""),
    ("dns: {keepLast: \"true\"}", "remove the quotes"),
    ("dns: {keepLast: maybe}", "expected true or false, found \"maybe\""),
    ("dns: {ttl: 0}", "write 0s"),
    ("isolation: {enabled: true, ports: }", "has no value; name ports"),
    ("isolation: {enabled: }", "has no value; write true or false"),
    ("rotation: {interval: 12M}", "write minutes as m"),
    ("dns: {suffixes: [Corp.Example.]}", "remove the last dot and replace the capitals"),
    ("placement: {labels: {a: True}}", "put it in quotes"),
    ("placement: {labels: {a: }}", "write \"\" for empty text"),
    ("placement: {quotas: {cpu: 1e99}}", "is not a quantity"),
    ("members: [eu-1]", "expected a map"),
  ])
  func oneMessageNamesLineAndCure(_ spec: String, _ expected: String) {
    let message = failure(slice("red", spec))
    #expect(message.hasPrefix("a.yaml:6: spec.") && message.contains(expected), "\(message)")
    #expect(!message.contains("\n"))
  }

  @Test func eachDocumentHasItsOwnBase() throws {
    let (a, b, c) = (slice("a"), slice("b"), slice("c"))
    let cases: [(String, [String?])] = [
      ("# base: aa\n\(a)---\n\(b)---\n# base: cc\n\(c)", ["aa", nil, "cc"]),
      ("\(a)---\n#Base:bb  # of Monday\n\(b)", [nil, "bb"]),
      ("# base: aa\n---\n\(a)# base: bb\n---\n\(b)", ["aa", "bb"]),
      ("\(a)# base: aa\n---\n\(b)# base: bb\n", ["aa", "bb"]),
      ("\u{feff}# base: aa\r\n\(a)--- # base: bb\r\n\(b)", ["aa", "bb"]),
      ("\(a)---\n\u{feff}# base: bb\n\(b)", [nil, "bb"]),
    ]
    for (text, bases) in cases {
      #expect(try read(text).map { try $0.checkedBase() } == bases, "\(text)")
    }
  }

  @Test(arguments: [
    ("# base:\n", "a.yaml:1: the base of slice red is not"),
    ("# base: our usual one\n", "a.yaml:1: the base of slice red is not"),
    ("# base: aa\n# base: bb\n", "a.yaml:2: slice red has another base in line 1"),
  ])
  func anUnusableBaseStopsOnlyTheGuard(_ comments: String, _ expected: String) throws {
    #expect(try read(comments + slice()).count == 1)
    #expect(failure(comments + slice()).hasPrefix(expected))
  }

  @Test func errorsOfManyDocumentsAreCutShort() {
    let lines = failure(String(repeating: "--- {a: 1}\n", count: 1000)).split(separator: "\n")
    #expect(lines.count == 101 && lines.last == "a.yaml: the remaining documents were not checked")
  }

  @Test(arguments: 0..<8 as Range<UInt64>)
  func everyFormGivesOneResult(seed: UInt64) throws {
    var forms = ManifestForms(random: SeededGenerator(seed: seed))
    let expected = try ["red", "green"].map { try read(slice($0, ManifestForms.spec))[0].manifest }
    for _ in 0..<25 {
      let text = forms.file(slices: [("red", "aa01"), ("green", "bb02")])
      let files = try read(try TextInput.decode(forms.saved(text), file: "a.yaml"))
      #expect(files.map(\.manifest) == expected, "\(text)")
      #expect(files.map(\.base) == ["aa01", "bb02"], "\(text)")
    }
  }
}

/// Writes one manifest in forms chosen at random.
private struct ManifestForms {
  var random: SeededGenerator

  /// What every form means.
  static let spec = """
    members: [{cluster: eu-1, namespaces: ["no", "007"]}, {cluster: us-1, namespaces: ["no", "007"]}]
      isolation: {enabled: true, ports: [{port: 8080}]}
      rotation: {interval: 1h30m}
      placement: {labels: {cost: "0042"}, quotas: {cpu: 500m, memory: 1G}}
    """

  private mutating func pick(_ forms: String...) -> String {
    forms[Int.random(in: forms.indices, using: &random)]
  }

  private mutating func document(_ name: String) -> String {
    let members = pick(
      "[{cluster: eu-1, namespaces: [no, 007]}, {cluster: 'us-1', namespaces: [no, \"007\"]},]",
      "\n  - &eu {cluster: eu-1, namespaces: [no, 007]}\n  - {<<: *eu, cluster: us-1}",
      "\n    - cluster: eu-1\n      namespaces: &n\n      - no\n      - 007\n"
        + "    - {cluster: us-1, namespaces: *n}")
    let parts = [
      "apiVersion: starling.dev/v1alpha1",
      "kind: \(pick("Slice", "\"Slice\"  # a comment", "!!str Slice", ">-\n  Slice"))",
      "metadata:\n  name: \(name)"
        + pick("", "\n  creationTimestamp: null\n  labels: {a: b}\n  namespace: x\n  uid: a-b"),
      pick("", "status: {}", "status: {ready: true}"),
      """
      spec:
        cidr: 10.12.0.0/16
        members: \(members)
        isolation:
          enabled: \(pick("true", "True", "yes", "ON", "y"))
          ports: [\(pick("8080", "port: 8080", "0x1f90", "08080", "8_080", "+8080", "8080.0"))]
        dns: \(pick("", "~", "{keepLast: no}", "{keepLast: Off, ttl: 2000ms}"))
        rotation: {interval: \(pick("90m", "1.5h", "1h30m0s", "30m1h", "5400000000us"))}
        placement:
          labels: {cost: \(pick("0042", "'0042'"))}
          quotas:
            cpu: \(pick("500m", "0.5", ".5", "5e-1", "500000u"))
            memory: \(pick("1G", "1e9", "1E+9", "1000000000", "+1000M"))
      """,
    ]
    return parts.shuffled(using: &random).joined(separator: "\n")
  }

  private func indented(_ text: String, by margin: String) -> String {
    text.split(separator: "\n").map { margin + $0 + "\n" }.joined()
  }

  mutating func file(slices: [(name: String, base: String)]) -> String {
    let isList = Bool.random(using: &random)
    var out =
      isList ? "apiVersion: v1\nkind: List\nitems:\n" : pick("", "---\n", "%YAML 1.1\n---\n")
    for (name, base) in slices {
      let comment = pick("", "# our slice\n") + pick("# base: \(base)\n", "#base:  \(base) \n")
      let text = document(name)
      if isList {
        out += comment + "- " + indented(text, by: "  ").dropFirst(2)
      } else {
        out += indented(comment + text, by: pick("", "    "))
        out += pick("---\n", "...\n---\n", "---\n\n---\n")
      }
    }
    return out
  }

  /// The bytes that an editor writes.
  mutating func saved(_ text: String) -> [UInt8] {
    let text = text.split(separator: "\n", omittingEmptySubsequences: false)
      .joined(separator: pick("\n", "\r\n", "\r"))
    let marked = "\u{feff}" + text
    switch Int.random(in: 0..<4, using: &random) {
    case 0: return Array(text.utf8)
    case 1: return Array(marked.utf8)
    case 2: return marked.utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
    default: return marked.utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xff)] }
    }
  }
}
