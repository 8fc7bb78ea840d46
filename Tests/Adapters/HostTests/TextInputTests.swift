import Host
import Testing

@testable import Fixtures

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
