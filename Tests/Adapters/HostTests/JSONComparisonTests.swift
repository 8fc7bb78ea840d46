import Base
import Foundation
import Testing

@testable import Fixtures

/// Compares the JSON parser with Foundation's `JSONDecoder`.
@Suite(.adapter) struct JSONComparisonTests {
  private struct Decoded: Decodable {
    var json: JSON

    init(from decoder: any Decoder) throws {
      let value = try decoder.singleValueContainer()
      if value.decodeNil() {
        json = .null
      } else if let truth = try? value.decode(Bool.self) {
        json = .bool(truth)
      } else if let number = try? value.decode(Double.self) {
        json = .number(number)
      } else if let text = try? value.decode(String.self) {
        json = .string(text)
      } else if let items = try? value.decode([Decoded].self) {
        json = .array(items.map(\.json))
      } else {
        json = .object(try value.decode([String: Decoded].self).mapValues { Optional($0.json) })
      }
    }
  }

  /// Writes documents with all spellings of strings, numbers and white space.
  private struct Generator {
    var rng: SeededGenerator

    mutating func pick(_ texts: [String]) -> String { texts.randomElement(using: &rng) ?? "" }

    mutating func string(ending: String = "") -> String {
      let parts = [
        "a", "é", "e\u{301}", "😀", "\u{212a}", "\u{7f}", ",", ":", "]", "}", "[{", #"\""#, #"\\"#,
        #"\/"#,
        #"\n"#, #"\b\f\r\t"#, #"\u0001"#, #"\u003c"#, #"\u00E9"#, #"\u2028"#, #"\ud83d\ude00"#,
        #"\uffff"#,
      ]
      return "\"" + (0..<Int.random(in: 0...4, using: &rng)).map { _ in pick(parts) }.joined()
        + ending + "\""
    }

    mutating func value(depth: Int) -> String {
      let count = Int.random(in: 0...4, using: &rng)
      let text =
        switch Int.random(in: 0..<(depth > 0 ? 7 : 3), using: &rng) {
        case 0: pick(["null", "true", "false", "0", "-0", "0.5"])
        case 1:
          // `JSONDecoder` refuses 0e2, which is valid.
          pick(["", "-"]) + pick(["7", "9223372036854775807", "9223372036854775808"])
            + pick(["", "", ".5", ".0", "e2", "E-3", ".25e+1"])
        case 2: string()
        case 3, 4:
          "[" + (0..<count).map { _ in value(depth: depth - 1) }.joined(separator: ",") + "]"
        default:
          "{"
            + (0..<count).map { "\(string(ending: "\($0)")) : \(value(depth: depth - 1))" }.joined(
              separator: ",") + "}"
        }
      return pick(["", "", " ", "\n\t"]) + text + pick(["", "", "\r\n"])
    }
  }

  /// Returns the text of a value with all numbers as fractions. Texts compare by their bytes.
  private func canonical(_ json: JSON) -> [UInt8] {
    func rounded(_ json: JSON) -> JSON {
      switch json {
      case .integer(let number): .number(Double(number))
      case .number(0): .number(0)
      case .array(let items): .array(items.map(rounded))
      case .object(let members): .object(members.map { JSON.Member($0.name, rounded($0.value)) })
      default: json
      }
    }
    return rounded(json).bytes
  }

  @Test(arguments: UInt64(0)..<4) func bothReadGeneratedDocumentsAlike(seed: UInt64) throws {
    var generator = Generator(rng: SeededGenerator(seed: seed))
    for _ in 0..<250 {
      let text = generator.value(depth: 4)
      let ours = try JSON(parsing: text)
      #expect(
        canonical(ours)
          == canonical(try JSONDecoder().decode(Decoded.self, from: Data(text.utf8)).json),
        "\(text)")
      #expect(
        try JSONSpan(Array(text.utf8)[...]).items?.map { try $0.parse() } == ours.array, "\(text)")

      var damaged = Array(text.utf8)
      damaged.remove(at: Int.random(in: damaged.indices, using: &generator.rng))
      guard let accepted = try? JSON(parsing: damaged) else { continue }
      #expect(
        canonical(accepted)
          == canonical(try JSONDecoder().decode(Decoded.self, from: Data(damaged)).json), "\(text)")
    }
  }
}
