/// The text of one JSON value, whose parts can be parsed separately.
///
/// It only finds the ends of values, without recursion and in linear time, so a part that the parser refuses leaves the other
/// parts readable. It does not validate the text.
public struct JSONSpan: Sendable {
  public let bytes: ArraySlice<UInt8>

  public init(_ bytes: ArraySlice<UInt8>) {
    func isText(_ byte: UInt8) -> Bool { byte > 0x20 || ![0x20, 0x09, 0x0a, 0x0d].contains(byte) }
    let rest = bytes.drop { !isText($0) }
    self.bytes = rest[..<(rest.lastIndex(where: isText).map { $0 + 1 } ?? rest.startIndex)]
  }

  public func parse(limits: JSONLimits = .object) throws(JSONError) -> JSON {
    try JSON(parsing: bytes, limits: limits)
  }

  /// The value, if it is a string.
  public var string: String? { bytes.first == UInt8(ascii: "\"") ? (try? parse())?.string : nil }

  /// The items of an array; `nil` if this is not an array, or its end is missing.
  public var items: [JSONSpan]? {
    var out: [JSONSpan] = []
    let isWhole = split(UInt8(ascii: "["), UInt8(ascii: "]")) { out.append($0) }
    return isWhole ? out : nil
  }

  /// Returns those members of an object that have one of these names. It is empty if this is not an object, or its end is missing.
  public func members(_ names: Set<String>) -> [String: JSONSpan] {
    var out: [String: JSONSpan] = [:]
    var (name, isName) = (String?.none, true)
    let isWhole = split(UInt8(ascii: "{"), UInt8(ascii: "}")) { part in
      if isName {
        name = part.string
      } else if let name, let index = names.firstIndex(of: name),
        names[index].utf8.elementsEqual(name.utf8)
      {
        out[name] = part
      }
      isName.toggle()
    }
    return isWhole ? out : [:]
  }

  /// Passes each part between two brackets to `body`. Commas and colons separate the parts.
  ///
  /// - Returns: true if the text ends with the closing bracket.
  private func split(_ open: UInt8, _ close: UInt8, _ body: (JSONSpan) -> Void) -> Bool {
    guard bytes.first == open, bytes.last == close else { return false }
    var (start, index, depth) = (bytes.startIndex + 1, bytes.startIndex + 1, 0)
    var isInString = false
    let end = bytes.endIndex - 1
    while index < end {
      switch bytes[index] {
      case UInt8(ascii: "\""): isInString.toggle()
      case UInt8(ascii: "\\") where isInString: index += 1
      case _ where isInString: break
      case UInt8(ascii: "["), UInt8(ascii: "{"): depth += 1
      case UInt8(ascii: "]"), UInt8(ascii: "}"):
        guard depth > 0 else { return false }
        depth -= 1
      case UInt8(ascii: ",") where depth == 0, UInt8(ascii: ":") where depth == 0:
        let part = JSONSpan(bytes[start..<index])
        guard !part.bytes.isEmpty else { return false }
        body(part)
        start = index + 1
      default: break
      }
      index += 1
    }
    guard depth == 0, !isInString else { return false }
    let last = JSONSpan(bytes[start..<end])
    guard !last.bytes.isEmpty else { return start == bytes.startIndex + 1 }
    body(last)
    return true
  }
}
