public import Base

/// A YAML document as a `Value`, with the line of every field, so that a validator can
/// say where it is wrong.
///
/// No value changes on the way in. Only `true`, `false`, `null` and digits that print back the same get a type.
/// `yes`, `no` (also a country), `0042`, `0.5` and dates stay the text that was written, and the reader of a field
/// decides what they mean there.
public struct YAMLDocument: Sendable {
  public var file: String
  public var value: Value { root.value }
  private let root: YAMLNode

  // The limits of one file; docs/reference/client.md#files lists them.
  public static let maximumBytes = 16 << 20
  /// Scalars, lists and maps, with each alias counted as what it stands for.
  public static let maximumNodes = 500_000
  public static let maximumDepth = 64
  static let maximumKeyBytes = 1024
  static let maximumAnchors = 50_000
  static let maximumDirectives = 100

  /// All documents of a stream (separated by `---`), without empty ones.
  public static func parseAll(
    _ text: String, file: String, depthLimit: Int = maximumDepth
  ) throws(LocatedError) -> [YAMLDocument] {
    guard text.utf8.count <= maximumBytes else {
      throw LocatedError(
        file: file, reason: "is larger than \(maximumBytes >> 20) MiB; split it into several files")
    }
    var reader = YAMLReader(events: try YAMLEvents(text, file: file), depthLimit: depthLimit)
    var documents: [YAMLDocument] = []
    while let root = try reader.nextDocument() {
      if root.value != .null { documents.append(YAMLDocument(file: file, root: root)) }
    }
    return documents
  }

  /// The only document of the text; an empty text is an empty map.
  public static func parse(_ text: String, file: String) throws(LocatedError) -> YAMLDocument {
    let documents = try parseAll(text, file: file)
    guard documents.count < 2 else {
      throw LocatedError(
        file: file, line: documents[1].line(of: ""), reason: "a second document begins here",
        allowed: "one document")
    }
    return documents.first
      ?? YAMLDocument(file: file, root: YAMLNode(value: .map([]), place: YAMLPlace(line: 1)))
  }

  /// The items of a `List` or of a list of one kind, such as `SliceList`; of any other document, the document itself.
  public var objects: [YAMLDocument] {
    guard value["kind"]?.string?.hasSuffix("List") == true, let items = root.field("items"),
      items.value.list != nil || items.value == .null
    else { return [self] }
    return items.items.flatMap { YAMLDocument(file: file, root: $0).objects }
  }

  /// Returns the line of a field (`spec.members[1].cluster`; "" is the document); for a missing field, the line of the
  /// nearest enclosing field.
  public func line(of field: String) -> Int? {
    root.nearest(to: field[...]).line
  }

  /// Returns the text in double quotes, with escape sequences for unprintable characters.
  public static func quoted(_ text: String) -> String {
    var out = "\""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\"", "\\": out += "\\\(scalar)"
      case _ where scalar.isPrintable: out.unicodeScalars.append(scalar)
      case _ where scalar.value > 0xffff:
        // YAML knows no pairs of surrogates.
        out += "\\U" + withUnsafeBytes(of: scalar.value.bigEndian) { Array($0).hex }
      default: out += scalar.escaped
      }
    }
    return out + "\""
  }

  public func error(_ field: String, _ reason: String, allowed: String = "") -> LocatedError {
    LocatedError(
      file: file, line: line(of: field), field: field, reason: reason, allowed: allowed)
  }
}
