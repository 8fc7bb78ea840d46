/// A JSON value (RFC 8259) as the Kubernetes API uses it.
///
/// Unlike `Value`, which holds registers, it has fractions and nests deeper. Objects are kept
/// sorted by name, each name once, so equal documents are equal values.
///
/// Names compare by their bytes, as in the API server. Swift's strings compare by Unicode equivalence, under which
/// "caf\u{e9}" equals "cafe\u{301}", and the Kelvin sign equals "K".
public enum JSON: Hashable, Sendable {
  case null
  case bool(Bool)
  case integer(Int64)
  /// Never NaN or infinite: JSON has no such numbers.
  case number(Double)
  case string(String)
  case array([JSON])
  case object([Member])

  public struct Member: Hashable, Sendable {
    public var name: String
    public var value: JSON

    public init(_ name: String, _ value: JSON) {
      self.name = name
      self.value = value
    }

    func isNamed(_ other: String) -> Bool { name == other && name.utf8.elementsEqual(other.utf8) }

    func precedes(_ other: Member) -> Bool { name.utf8.lexicographicallyPrecedes(other.name.utf8) }
  }

  public static let empty = JSON.object([])

  /// An object of members in any order; of two with one name the last stays. Members that are `nil`
  /// are left out.
  public static func object(_ members: [String: JSON?]) -> JSON {
    .object(
      members.compactMap { name, value in value.map { Member(name, $0) } }
        .sorted { $0.precedes($1) })
  }

  /// The member of an object; `nil` if this is none or has no such member.
  public subscript(name: String) -> JSON? {
    get {
      guard case .object(let members) = self, let index = Self.index(of: name, in: members) else {
        return nil
      }
      return members[index].value
    }
    set {
      var members = self.members ?? []
      if let index = Self.index(of: name, in: members) {
        if let newValue {
          members[index].value = newValue
        } else {
          members.remove(at: index)
        }
      } else if let newValue {
        let new = Member(name, newValue)
        members.insert(new, at: members.firstIndex(where: new.precedes) ?? members.count)
      }
      self = .object(members)
    }
  }

  private static func index(of name: String, in members: [Member]) -> Int? {
    members.firstIndex { $0.isNamed(name) }
  }

  /// The value at a path of member names.
  public func at(_ path: String...) -> JSON? {
    var value = self
    for name in path {
      guard let next = value[name] else { return nil }
      value = next
    }
    return value
  }

  public var string: String? {
    if case .string(let text) = self { text } else { nil }
  }

  public var bool: Bool? {
    if case .bool(let truth) = self { truth } else { nil }
  }

  /// The value as a whole number, or `nil` if it is not one. `1.0` and `1e3` are whole numbers too.
  public var integer: Int64? {
    switch self {
    case .integer(let number): number
    case .number(let number): Int64(exactly: number)
    default: nil
    }
  }

  public var array: [JSON]? {
    if case .array(let items) = self { items } else { nil }
  }

  public var members: [Member]? {
    if case .object(let members) = self { members } else { nil }
  }

  /// Members whose value is text, as labels and annotations are.
  public var texts: [String: String] {
    (members ?? []).reduce(into: [:]) { out, member in
      if let text = member.value.string { out[member.name] = text }
    }
  }

  /// The same with printable text (`String.printable`), for people who read it with kubectl.
  public var printable: JSON {
    switch self {
    case .string(let text): .string(text.printable())
    case .array(let items): .array(items.map(\.printable))
    case .object(let members): .object(members.map { Member($0.name, $0.value.printable) })
    case .null, .bool, .integer, .number: self
    }
  }

  /// The approximate number of bytes that the value takes on the heap.
  public var heapBytes: Int {
    // A string of up to 15 bytes is stored inline. Longer ones and arrays have a header.
    let header = 48
    func size(of text: String) -> Int { text.utf8.count > 15 ? header + text.utf8.count : 0 }
    return switch self {
    case .null, .bool, .integer, .number: 0
    case .string(let text): size(of: text)
    case .array(let items): items.reduce(header) { $0 + MemoryLayout<JSON>.stride + $1.heapBytes }
    case .object(let members):
      members.reduce(header) {
        $0 + MemoryLayout<Member>.stride + size(of: $1.name) + $1.value.heapBytes
      }
    }
  }

  public static func texts(_ map: [String: String]) -> JSON {
    .object(map.mapValues { .string($0) })
  }
}

extension JSON: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral,
  ExpressibleByBooleanLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral
{
  public init(stringLiteral value: String) { self = .string(value) }
  public init(integerLiteral value: Int64) { self = .integer(value) }
  public init(booleanLiteral value: Bool) { self = .bool(value) }
  public init(arrayLiteral elements: JSON...) { self = .array(elements) }
  public init(dictionaryLiteral elements: (String, JSON)...) {
    self = .object(Dictionary(elements, uniquingKeysWith: { $1 }).mapValues { Optional($0) })
  }
}

extension JSON {
  /// Converts a register's value. Bytes become `{"$bytes": HEX}`, as in the API.
  public init(_ value: Base.Value) {
    switch value {
    case .null: self = .null
    case .bool(let truth): self = .bool(truth)
    case .integer(let number): self = .integer(number)
    case .string(let text): self = .string(text)
    case .bytes(let bytes): self = ["$bytes": .string(bytes.hex)]
    case .list(let items): self = .array(items.map { JSON($0) })
    case .map(let fields): self = .object(fields.map { Member($0.name, JSON($0.value)) })
    }
  }
}
