internal import Base

/// One map of a kubeconfig. As in kubectl, an empty field is an absent one, and a field of another type is an error.
struct KubeconfigFields {
  let value: Value
  let path: String

  init(_ value: Value, at path: String) throws(AccessError) {
    guard value == .null || value.fields != nil else {
      throw .invalid(path.isEmpty ? "the document" : path, "expected a map")
    }
    self.value = value
    self.path = path
  }

  func path(of name: String) -> String { path.isEmpty ? name : "\(path).\(name)" }

  func text(_ name: String) throws(AccessError) -> String? {
    let text = try Self.text(value[name] ?? .null, at: path(of: name))
    return text.isEmpty ? nil : text
  }

  func isTrue(_ name: String) throws(AccessError) -> Bool {
    guard let field = value[name], field != .null else { return false }
    guard let truth = field.truth else {
      throw .invalid(path(of: name), "expected true or false, without quotes")
    }
    return truth
  }

  func list(_ name: String, limit: Int) throws(AccessError) -> [(value: Value, path: String)] {
    guard let field = value[name], field != .null else { return [] }
    guard let items = field.list, items.count <= limit else {
      throw .invalid(path(of: name), "expected a list of at most \(limit)")
    }
    return items.enumerated().map { (value: $1, path: "\(path(of: name))[\($0)]") }
  }

  /// The message does not show the value, which may be a secret.
  static func text(_ value: Value, at path: String) throws(AccessError) -> String {
    switch value {
    case .null: return ""
    case .string(let text): return text
    case .integer: throw .invalid(path, "expected text, found a number; put it in quotes")
    case .bool: throw .invalid(path, "expected text, found true or false; put it in quotes")
    case .list: throw .invalid(path, "expected text, found a list")
    case .map, .bytes: throw .invalid(path, "expected text, found a map")
    }
  }
}
