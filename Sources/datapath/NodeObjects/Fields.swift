public import Base
internal import Slices

/// An error that says which field is wrong, and why. Nothing was taken from the value.
public struct FieldProblem: Error, Hashable, Sendable, CustomStringConvertible {
  public var description: String

  public init(_ description: String) { self.description = description }
}

extension JSON {
  /// The most items of a list.
  public static let itemLimit = 65_536

  /// Reads a member that is a list; an absent one is empty.
  public func list<Item>(_ field: String, _ read: (JSON) throws(FieldProblem) -> Item)
    throws(FieldProblem) -> [Item]
  {
    let items = self[field]?.array ?? []
    guard items.count <= Self.itemLimit else {
      throw FieldProblem("\(field): more than \(Self.itemLimit) items")
    }
    var out: [Item] = []
    for item in items { out.append(try read(item)) }
    return out
  }

  /// Reads a member that is a list of texts.
  public func parsedList<Item>(_ field: String, _ parse: (String) -> Item?) throws(FieldProblem)
    -> [Item]
  {
    try list(field) { item throws(FieldProblem) in try Self.parsed(item, field, parse) }
  }

  /// Reads a member that is a text, and has to be there.
  public func parsed<Value>(_ field: String, _ parse: (String) -> Value?) throws(FieldProblem)
    -> Value
  {
    try Self.parsed(self[field], field, parse)
  }

  private static func parsed<Value>(_ json: JSON?, _ field: String, _ parse: (String) -> Value?)
    throws(FieldProblem) -> Value
  {
    guard let value = json?.string.flatMap(parse) else {
      throw FieldProblem("\(field): missing or not valid")
    }
    return value
  }

  func port(_ field: String) throws(FieldProblem) -> UInt16 {
    guard let port = self[field]?.integer.flatMap({ UInt16(exactly: $0) }), port > 0 else {
      throw FieldProblem("ports: 1 to 65535")
    }
    return port
  }

  func transport() throws(FieldProblem) -> TransportProtocol {
    try parsed("transport") { TransportProtocol(rawValue: $0.uppercased()) }
  }

  /// The member `service`; `nil` unless it has the form `namespace/name`.
  var service: ServiceName? {
    let parts = (self["service"]?.string ?? "").split(separator: "/")
    return parts.count == 2 ? ServiceName(namespace: String(parts[0]), name: String(parts[1])) : nil
  }

  func strings(_ field: String) -> [String] { (self[field]?.array ?? []).compactMap(\.string) }

  static func text(_ value: some CustomStringConvertible) -> JSON { .string(value.description) }

  static func list(_ values: [some CustomStringConvertible]) -> JSON {
    .array(values.map { text($0) })
  }

  /// `nil` for an empty list, for a member that is left out then.
  var unlessEmpty: JSON? { array?.isEmpty == true ? nil : self }
}

extension ServicePort {
  var json: JSON {
    .object([
      "transport": .string(transport.rawValue), "port": .integer(Int64(targetPort)),
      "servicePort": port == targetPort ? nil : .integer(Int64(port)),
    ])
  }

  static func read(_ json: JSON) throws(FieldProblem) -> ServicePort {
    let (transport, target) = (try json.transport(), try json.port("port"))
    let port = json["servicePort"] == nil ? target : try json.port("servicePort")
    return ServicePort(port: port, transport: transport, targetPort: target)
  }
}
