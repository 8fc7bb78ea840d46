internal import FoundationEssentials
internal import RawStructuredFieldValues

/// The part of Structured Field Values (RFC 9651) that HTTP Message Signatures are written in:
/// dictionaries of items and of inner lists, with parameters. swift-http-structured-headers parses
/// them; unused types (decimals, dates) are refused.
package enum StructuredField {
  enum Bare: Hashable, Sendable {
    case integer(Int64)
    case string(String)
    case token(String)
    case bytes([UInt8])
    case bool(Bool)

    /// RFC 9651, section 4.1.
    var serialized: String {
      switch self {
      case .integer(let number): return String(number)
      case .token(let text): return text
      case .bool(let truth): return truth ? "?1" : "?0"
      case .bytes(let raw): return ":" + Data(raw).base64EncodedString() + ":"
      case .string(let text):
        let escaped = text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"")
        return "\"" + escaped + "\""
      }
    }
  }

  package struct Parameter: Hashable, Sendable {
    var name: String
    var value: Bare

    var serialized: String {
      value == .bool(true) ? ";\(name)" : ";\(name)=\(value.serialized)"
    }
  }

  package struct Item: Hashable, Sendable {
    var value: Bare
    var parameters: [Parameter] = []

    var serialized: String { value.serialized + parameters.map(\.serialized).joined() }
  }

  enum Member: Hashable, Sendable {
    case item(Item)
    case list([Item], [Parameter])
  }

  /// The library finds a key by a linear search (`OrderedMap`), so the keys of a stranger's field are bounded.
  private static let keyLimit = 128

  /// Returns a dictionary; `nil` if it is malformed. Of two members of one name the last stays.
  static func dictionary(_ text: String) -> [String: Member]? {
    guard text.utf8.count(where: ",;".utf8.contains) < keyLimit else { return nil }
    var parser = StructuredFieldValueParser(Array(text.utf8))
    return try? parser.parseDictionaryFieldValue().reduce(into: [:]) { members, entry in
      switch entry.1 {
      case .item(let raw): members[entry.0] = .item(try item(raw))
      case .innerList(let raw):
        members[entry.0] = .list(
          try raw.bareInnerList.map(item), try parameters(raw.rfc9651Parameters))
      }
    }
  }

  static func serialized(_ items: [Item], _ parameters: [Parameter]) -> String {
    "(" + items.map(\.serialized).joined(separator: " ") + ")"
      + parameters.map(\.serialized).joined()
  }

  private struct Unsupported: Error {}

  private static func item(_ raw: RawStructuredFieldValues.Item) throws -> Item {
    Item(value: try bare(raw.rfc9651BareItem), parameters: try parameters(raw.rfc9651Parameters))
  }

  private static func parameters(_ raw: OrderedMap<String, RFC9651BareItem>) throws -> [Parameter] {
    try raw.map { Parameter(name: $0.0, value: try bare($0.1)) }
  }

  private static func bare(_ raw: RFC9651BareItem) throws -> Bare {
    switch raw {
    case .bool(let truth): return .bool(truth)
    case .integer(let number): return .integer(number)
    case .string(let text): return .string(text)
    case .token(let text): return .token(text)
    case .undecodedByteSequence(let text):
      guard let data = Data(base64Encoded: text) else { throw Unsupported() }
      return .bytes([UInt8](data))
    case .decimal, .date, .displayString: throw Unsupported()
    }
  }
}
