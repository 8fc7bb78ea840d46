internal import Base

/// A field of an object, written as kustomize names it: `spec.containers.[name=peer].image`.
struct FieldPath: Hashable, Sendable, CustomStringConvertible {
  enum Step: Hashable, Sendable {
    case member(String)
    /// The item of a list that has all members of this object.
    case item(JSON)
  }

  private(set) var steps: [Step]

  init(steps: [Step] = []) { self.steps = steps }

  /// A path of members, whose names may contain dots.
  init(members: String...) { steps = members.map(Step.member) }

  /// `nil` where it is not one.
  init?(_ text: String) {
    steps = []
    var rest = text[...]
    while !rest.isEmpty {
      if rest.first == "[" {
        guard let end = rest.firstIndex(of: "]") else { return nil }
        let parts = rest[..<end].dropFirst().split(
          separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2 else { return nil }
        steps.append(.item(.texts([String(parts[0]): String(parts[1])])))
        rest = rest[end...].dropFirst()
      } else {
        let name = rest.prefix { $0 != "." }
        guard !name.isEmpty else { return nil }
        steps.append(.member(String(name)))
        rest = rest[name.endIndex...]
      }
      if rest.first == "." { rest = rest.dropFirst() }
    }
    guard !steps.isEmpty else { return nil }
  }

  /// Reads what `json` wrote.
  init?(json: JSON?) {
    guard let items = json?.array, (1...JSONLimits.depth).contains(items.count) else { return nil }
    steps = items.map { $0.string.map(Step.member) ?? .item($0) }
  }

  var json: JSON {
    .array(
      steps.map { step in
        switch step {
        case .member(let name): .string(name)
        case .item(let key): key
        }
      })
  }

  /// `spec.containers[peer].image`.
  var description: String {
    steps.reduce("") { text, step in
      switch step {
      case .member(let name): text.isEmpty ? name : "\(text).\(name)"
      case .item(let key):
        "\(text)[\((key.members ?? []).map { $0.value.string ?? "\($0.value)" }.joined(separator: " "))]"
      }
    }
  }

  /// The names of the members, without the items.
  var names: [String] {
    steps.compactMap { if case .member(let name) = $0 { name } else { nil } }
  }

  static func + (path: FieldPath, step: Step) -> FieldPath { FieldPath(steps: path.steps + [step]) }

  /// Whether this is `other`, or a field inside of it.
  func isWithin(_ other: FieldPath) -> Bool { steps.starts(with: other.steps) }

  func value(in json: JSON) -> JSON? {
    steps.reduce(Optional(json)) { value, step in
      switch step {
      case .member(let name): value?[name]
      case .item(let key): value?.array?.first { $0.covers(key) }
      }
    }
  }

  /// - Returns: whether there is such a field.
  @discardableResult
  func change(_ json: inout JSON, _ body: (inout JSON) -> Void) -> Bool {
    guard var value = value(in: json) else { return false }
    body(&value)
    set(value, in: &json)
    return true
  }

  /// Sets the field, or removes it. Missing objects on the way to it are made, and missing items of lists are not.
  func set(_ value: JSON?, in json: inout JSON) {
    json = Self.setting(value, at: steps[...], in: json) ?? json
  }

  private static func setting(_ value: JSON?, at steps: ArraySlice<Step>, in json: JSON?) -> JSON? {
    guard let step = steps.first else { return value }
    switch step {
    case .member(let name):
      let inner = setting(value, at: steps.dropFirst(), in: json?[name])
      guard json != nil || inner != nil else { return nil }
      var out = json ?? .empty
      out[name] = inner
      return out
    case .item(let key):
      guard var items = json?.array, let index = items.firstIndex(where: { $0.covers(key) }) else {
        return json
      }
      let inner = setting(value, at: steps.dropFirst(), in: items[index])
      items.replaceSubrange(index...index, with: inner.map { [$0] } ?? [])
      return .array(items)
    }
  }
}

extension JSON {
  /// Returns the fields of this value that `other` lacks, or has with another value.
  ///
  /// An API server adds defaults and drops empty values, so neither counts. Items with names are compared by name.
  func fields(notIn other: JSON?, at path: FieldPath = FieldPath()) -> [FieldPath] {
    guard let other, other != JSON.null else { return isZero ? [] : [path] }
    if let members {
      return members.flatMap { $0.value.fields(notIn: other[$0.name], at: path + .member($0.name)) }
    }
    guard let items = array, let others = other.array else {
      return other.covers(self) ? [] : [path]
    }
    let names = items.compactMap { $0["name"]?.string }
    guard !items.isEmpty, Set(names).count == items.count else {
      let isSame =
        items.count == others.count
        && zip(items, others).allSatisfy { $0.fields(notIn: $1).isEmpty }
      return isSame ? [] : [path]
    }
    return zip(names, items).flatMap { name, item in
      item.fields(
        notIn: others.first { $0["name"]?.string == name }, at: path + .item(.texts(["name": name]))
      )
    }
  }

  private var isZero: Bool {
    [JSON.null, .empty, .array([]), .bool(false), .integer(0), .string("")].contains(self)
  }
}
