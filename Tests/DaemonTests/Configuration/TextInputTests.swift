import Host
import Testing

/// A text as editors and shells save it.
func savedForms(of text: String) -> [[UInt8]] {
  func bytes(_ units: [UInt32], width: Int, isBigEndian: Bool) -> [UInt8] {
    units.flatMap { (unit: UInt32) -> [UInt8] in
      let little = (0..<width).map { UInt8(truncatingIfNeeded: unit >> UInt32(8 * $0)) }
      return isBigEndian ? Array(little.reversed()) : little
    }
  }
  var forms: [[UInt8]] = []
  for end in ["\n", "\r\n", "\r"] {
    for mark in ["", "\u{feff}"] {
      let saved =
        mark + text.split(separator: "\n", omittingEmptySubsequences: false).joined(separator: end)
      forms.append(Array(saved.utf8))
      for isBigEndian in [false, true] {
        forms.append(bytes(saved.utf16.map { UInt32($0) }, width: 2, isBigEndian: isBigEndian))
        forms.append(bytes(saved.unicodeScalars.map(\.value), width: 4, isBigEndian: isBigEndian))
      }
    }
  }
  return forms
}

@Suite(.adapter) struct TextInputTests {
  @Test(arguments: ["", "a", "a: 1\n\nb: grüße 🐦\n", "Ärger mit Umlauten\n", "a: x\u{feff}y\n"])
  func everyFormGivesTheSameText(_ text: String) throws {
    for bytes in savedForms(of: text) {
      #expect(try Array(TextInput.decode(bytes, file: "f").utf8) == Array(text.utf8), "\(bytes)")
    }
  }

  @Test func joinedFilesLoseEachMark() throws {
    for bytes in savedForms(of: "a: 1\n\u{feff}---\n\u{feff}b: 2\n") {
      #expect(try TextInput.decode(bytes, file: "f") == "a: 1\n---\nb: 2\n")
    }
  }

  @Test func otherBytesAreNamedWithTheirLine() {
    let cases: [([UInt8], String)] = [
      ([0x61, 0x0d, 0x0a, 0x62, 0xfc, 0x0a], "f:2: is not UTF-8 text"),
      (Array("abc: def\n\nghi".utf8) + [0], "f:3: is not text: this line has a zero byte"),
      ([0xff, 0xfe, 0x61, 0, 0x0a, 0, 0x00, 0xd8, 0x61, 0], "f:2: is not UTF-16 text"),
      ([0xff, 0xfe, 0x61, 0, 0x62], "f:1: is not UTF-16 text"),
    ]
    for (bytes, start) in cases {
      let error = #expect(throws: LocatedError.self) { try TextInput.decode(bytes, file: "f") }
      #expect(error?.description.hasPrefix(start) == true)
      #expect(error?.description.hasSuffix("save the file as UTF-8") == true)
    }
  }

  @Test func latin1IsReadInCommentsAlone() throws {
    let comment: [UInt8] = Array("a: b # f".utf8) + [0xfc, 0x0a]
    _ = try YAMLDocument.parse(bytes: comment, file: "f")
    let value: [UInt8] = Array("\na: f".utf8) + [0xfc, 0x0a]
    let error = #expect(throws: LocatedError.self) {
      try YAMLDocument.parse(bytes: value, file: "f")
    }
    #expect(error?.line == 2)
  }
}
