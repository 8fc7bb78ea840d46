internal import Base
public import NodeObjects
internal import Slices

/// Reads one version of a document after the other. Of the lists that grow with the cluster, it parses only the items whose
/// text is new.
public struct DocumentReader: Sendable {
  private var nodes = Memo<Int, [UInt8], Neighbour>()
  private var diversions = Memo<Int, [UInt8], NodeDiversion>()
  private var destinations = Memo<Int, [UInt8], AccessFilter.Destination>()

  public init() {}

  public mutating func read(_ bytes: [UInt8]) throws(FieldProblem) -> NodeDocument {
    defer {
      nodes.endRound()
      diversions.endRound()
      destinations.endRound()
    }
    let outline = DocumentOutline(bytes)
    if let json = try? JSON(parsing: outline.rest),
      let document = try? NodeDocument(
        json,
        part: { (part) throws(FieldProblem) in
          try self.part(part, outline)
        })
    {
      return document
    }
    // An error has to name its place in the whole text.
    return try NodeDocument(try Self.parse(bytes))
  }

  private mutating func part(_ json: JSON, _ outline: DocumentOutline) throws(FieldProblem)
    -> SlicePart
  {
    var part = try SlicePart(json)
    part.nodes += try Self.items(outline.list(json["nodes"]), &nodes, Neighbour.init)
    part.diversions += try Self.items(
      outline.list(json["diversions"]), &diversions, NodeDiversion.init)
    let outbound = try Self.items(outline.list(json.at("access", "outbound")), &destinations) {
      (item) throws(FieldProblem) in AccessFilter.Destination(item)
    }
    part.access?.outbound += outbound
    return part
  }

  private static func items<Item>(
    _ texts: [[UInt8]], _ memo: inout Memo<Int, [UInt8], Item>,
    _ read: (JSON) throws(FieldProblem) -> Item
  ) throws(FieldProblem) -> [Item] {
    guard texts.count <= JSON.itemLimit else { throw FieldProblem("too many items") }
    var out: [Item] = []
    out.reserveCapacity(texts.count)
    for text in texts {
      var hasher = Hasher()
      text.withUnsafeBytes { hasher.combine(bytes: $0) }
      out.append(
        try memo.output(for: hasher.finalize(), text) { () throws(FieldProblem) in
          try read(try parse(text))
        })
    }
    return out
  }

  private static func parse(_ bytes: [UInt8]) throws(FieldProblem) -> JSON {
    do throws(JSONError) {
      return try JSON(parsing: bytes, limits: .page)
    } catch {
      throw FieldProblem(error.description)
    }
  }
}

/// The text of a document without its long lists. It only finds the ends of items; the parser judges them.
private struct DocumentOutline {
  /// The text in which each list is replaced by its number.
  private(set) var rest: [UInt8] = []
  private var lists: [[[UInt8]]] = []

  /// The names of the lists, keyed by the depth of their object: a slice, and its `access`.
  private static let names: [Int: [[UInt8]]] = [
    3: [Array("nodes".utf8), Array("diversions".utf8)], 4: [Array("outbound".utf8)],
  ]

  /// Returns the texts of a list's items.
  func list(_ number: JSON?) -> [[UInt8]] {
    number?.integer.flatMap { lists.indices.contains(Int($0)) ? lists[Int($0)] : nil } ?? []
  }

  init(_ bytes: [UInt8]) {
    var (index, depth, copied, name) = (0, 0, 0, 0..<0)
    while index < bytes.count {
      switch bytes[index] {
      case UInt8(ascii: "\""):
        name = index + 1..<Self.endOfString(bytes, from: index)
        index = name.upperBound
      case UInt8(ascii: "[") where Self.names[depth]?.contains(Array(bytes[name])) == true:
        rest += bytes[copied..<index] + "\(lists.count)".utf8
        lists.append(Self.items(bytes, &index))
        (copied, name) = (min(index + 1, bytes.count), 0..<0)
      case UInt8(ascii: "["), UInt8(ascii: "{"): (depth, name) = (depth + 1, 0..<0)
      case UInt8(ascii: "]"), UInt8(ascii: "}"): depth -= 1
      case UInt8(ascii: ","): name = 0..<0
      default: break
      }
      index += 1
    }
    rest += bytes[copied...]
  }

  /// Returns the place of the closing quote, or the end of the text.
  private static func endOfString(_ bytes: [UInt8], from start: Int) -> Int {
    var index = start + 1
    while index < bytes.count, bytes[index] != UInt8(ascii: "\"") {
      index += bytes[index] == UInt8(ascii: "\\") ? 2 : 1
    }
    return min(index, bytes.count)
  }

  /// Cuts the list at `index` into its items, and leaves `index` at its end.
  private static func items(_ bytes: [UInt8], _ index: inout Int) -> [[UInt8]] {
    var (out, depth, start) = ([[UInt8]](), 0, index + 1)
    while index < bytes.count {
      switch bytes[index] {
      case UInt8(ascii: "\""): index = endOfString(bytes, from: index)
      case UInt8(ascii: ",") where depth == 1:
        out.append(Array(bytes[start..<index]))
        start = index + 1
      case UInt8(ascii: "]") where depth == 1:
        return out.isEmpty && start == index ? [] : out + [Array(bytes[start..<index])]
      case UInt8(ascii: "["), UInt8(ascii: "{"): depth += 1
      case UInt8(ascii: "]"), UInt8(ascii: "}"): depth -= 1
      default: break
      }
      index += 1
    }
    return out
  }
}
