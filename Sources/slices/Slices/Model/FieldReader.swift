package import Base

/// Reads one map of a document field by field, and reports by path what does not fit.
///
/// An absent field and an explicit `null` are the same. Nothing here throws: a reader goes on, so
/// that a person sees all mistakes at once, and the caller looks at the list of errors in the end.
package struct FieldReader {
  let path: String
  let errors: FieldErrors
  private let fields: [Value.Field]
  private let isMap: Bool
  private var known: [String] = []
  private var ignored: [String] = []

  /// Reports and reads as an empty map if the value is not a map.
  package init(_ value: Value, at path: String, errors: FieldErrors) {
    self.path = path
    self.errors = errors
    isMap = value.fields != nil
    if let fields = value.fields {
      self.fields = fields
    } else {
      fields = []
      errors.add(path, "expected a map, found \(Self.kind(of: value))")
    }
  }

  func path(of name: String) -> String {
    path.isEmpty ? name : "\(path).\(name)"
  }

  mutating func take(_ name: String) -> Value? {
    known.append(name)
    guard let value = fields.first(where: { $0.name == name })?.value, value != .null else {
      return nil
    }
    return value
  }

  func isNull(_ name: String) -> Bool { fields.contains { $0.name == name && $0.value == .null } }

  func isAbsent(_ name: String) -> Bool {
    fields.allSatisfy { $0.name != name || $0.value == .null }
  }

  func report(_ name: String, _ reason: String, allowed: String = "") {
    errors.add(path(of: name), reason, allowed: allowed)
  }

  mutating func string(_ name: String) -> String? {
    guard let value = take(name) else { return nil }
    guard let text = value.string else {
      report(name, Self.notText(value))
      return nil
    }
    return text
  }

  mutating func bool(_ name: String) -> Bool? {
    guard let value = take(name) else { return nil }
    guard let truth = value.truth else {
      let cure = ["true", "false"].contains(value.string) ? "; remove the quotes" : ""
      report(name, "expected true or false, found \(Self.shown(value))\(cure)")
      return nil
    }
    return truth
  }

  mutating func integer(_ name: String, in range: ClosedRange<Int>) -> Int? {
    take(name).flatMap { integer($0, at: path(of: name), in: range) }
  }

  /// A list of numbers, each once; `nil` if the field is absent.
  mutating func integers(_ name: String, limit: Int, in range: ClosedRange<Int>) -> [Int]? {
    var out: [Int] = []
    for (value, path) in list(name, limit: limit) {
      guard let number = integer(value, at: path, in: range) else { continue }
      if out.contains(number) {
        errors.add(path, "\(number) is listed twice")
      } else {
        out.append(number)
      }
    }
    return isAbsent(name) ? nil : out
  }

  private func integer(_ value: Value, at path: String, in range: ClosedRange<Int>) -> Int? {
    let allowed = "\(range.lowerBound) to \(range.upperBound)"
    guard let number = value.wholeNumber else {
      errors.add(path, Self.notNumber(value), allowed: allowed)
      return nil
    }
    guard range.contains(Int(number)) else {
      errors.add(path, "\(number) is out of range", allowed: allowed)
      return nil
    }
    return Int(number)
  }

  mutating func bytes(_ name: String) -> [UInt8]? {
    guard let value = take(name) else { return nil }
    guard let raw = value.bytes else {
      report(name, "expected bytes, found \(Self.kind(of: value))")
      return nil
    }
    return raw
  }

  /// Text with a form of its own: an address, a duration, a name.
  mutating func parsed<T>(_ name: String, allowed: String, _ parse: (String) -> T?) -> T? {
    guard let text = string(name) else { return nil }
    guard let value = parse(text) else {
      report(name, Self.notValid(text, parse), allowed: allowed)
      return nil
    }
    return value
  }

  mutating func duration(_ name: String) -> TimeSpan? {
    guard let number = fields.first(where: { $0.name == name })?.value.integer else {
      return parsed(name, allowed: TimeSpan.rule) { TimeSpan($0) }
    }
    known.append(name)
    report(name, "\(number) has no unit; write \(number)s for seconds", allowed: TimeSpan.rule)
    return nil
  }

  mutating func label(_ name: String) -> String? {
    parsed(name, allowed: NameRules.labelRule) { NameRules.isLabel($0) ? $0 : nil }
  }

  /// One of a few names, spelt exactly.
  mutating func choice<T>(_ name: String, of type: T.Type) -> T?
  where T: CaseIterable & RawRepresentable, T.RawValue == String {
    guard let text = string(name) else { return nil }
    if let value = T(rawValue: text) { return value }
    let names = T.allCases.map(\.rawValue)
    let hint = NameRules.nearest(to: text, among: names).map { "; did you mean \($0)?" } ?? ""
    report(
      name, "\(Self.quoted(text)) is not known\(hint)", allowed: names.joined(separator: ", "))
    return nil
  }

  /// The items of a list with their paths; reports a list above its limit and reads none of it.
  mutating func list(_ name: String, limit: Int) -> [(value: Value, path: String)] {
    guard let value = take(name) else { return [] }
    guard let items = value.list else {
      report(name, "expected a list, found \(Self.kind(of: value))")
      return []
    }
    guard items.count <= limit else {
      report(name, "\(items.count) items are too many", allowed: "at most \(limit)")
      return []
    }
    return items.enumerated().map { ($1, "\(path(of: name))[\($0)]") }
  }

  /// A list of texts, each of one form, each once.
  mutating func texts<T: Hashable>(
    _ name: String, limit: Int, allowed: String, _ parse: (String) -> T?
  ) -> [T] {
    var out: [T] = []
    var seen: Set<T> = []
    for (value, path) in list(name, limit: limit) {
      guard let text = value.string else {
        errors.add(path, Self.notText(value))
        continue
      }
      guard let item = parse(text) else {
        errors.add(path, Self.notValid(text, parse), allowed: allowed)
        continue
      }
      guard seen.insert(item).inserted else {
        errors.add(path, "\(Self.quoted(text)) is listed twice")
        continue
      }
      out.append(item)
    }
    return out
  }

  /// A map of text to text, sorted by name.
  mutating func textMap(_ name: String, limit: Int) -> [String: String] {
    guard let value = take(name) else { return [:] }
    let reader = FieldReader(value, at: path(of: name), errors: errors)
    guard reader.fields.count <= limit else {
      report(name, "\(reader.fields.count) entries are too many", allowed: "at most \(limit)")
      return [:]
    }
    var out: [String: String] = [:]
    for field in reader.fields {
      switch field.value {
      case .string(let text): out[field.name] = text
      case .integer(let number): out[field.name] = String(number)
      default:
        reader.report(Self.bare(field.name), Self.notText(field.value))
      }
    }
    return out
  }

  mutating func map(_ name: String) -> FieldReader? {
    take(name).map { FieldReader($0, at: path(of: name), errors: errors) }
  }

  func missing(_ name: String, allowed: String) {
    // A value of another type than a map has its error already.
    if isMap { report(name, "is missing", allowed: allowed) }
  }

  /// Accepts fields that mean nothing here, without offering them in messages.
  mutating func ignore(_ names: [String]) {
    ignored += names
  }

  /// Reports every field that was not read. Not called for registers: a newer release may have
  /// written them.
  func refuseUnknownFields() {
    for field in fields where !known.contains(field.name) && !ignored.contains(field.name) {
      guard !errors.isFull else {
        errors.omit()
        continue
      }
      let hint =
        NameRules.nearest(to: field.name, among: known).map { "; did you mean \($0)?" } ?? ""
      errors.add(
        path(of: Self.bare(field.name)), "unknown field\(hint)",
        allowed: known.sorted().joined(separator: ", "))
    }
  }

  /// For a field whose default is the open one.
  func refuseNothing(in name: String, cure: String) {
    guard fields.contains(where: { $0.name == name && $0.value == .null }) else { return }
    report(name, "has no value; \(cure)")
  }

  /// For maps in which an absent field means "all": a template that left a value empty must not mean that.
  func refuseEmptyFields() {
    for field in fields where field.value == .null || field.value == [] {
      report(Self.bare(field.name), "is empty; leave the field out to match all")
    }
  }

  /// Fields that this release does not know; kept when a register is written again.
  package var unknownFields: [Value.Field] {
    fields.filter { !known.contains($0.name) }
  }

  private static func notText(_ value: Value) -> String {
    let cure =
      switch value {
      case .integer, .bool: "; put it in quotes"
      case .null: "; give a value, or write \"\" for empty text"
      default: ""
      }
    return "expected text, found \(kind(of: value))\(cure)"
  }

  private static func notNumber(_ value: Value) -> String {
    if value.isAmbiguousNumber {
      return "\(bare(value.string ?? "")) may be octal or decimal; remove the leading zeros"
    }
    return "expected a whole number, found \(shown(value))"
      + (value.isQuotedNumber ? "; remove the quotes" : "")
  }

  /// Names the slips that are hard to see, if the text is valid without them.
  private static func notValid<T>(_ text: String, _ parse: (String) -> T?) -> String {
    let repairs: [(cure: String, apply: (String) -> String)] = [
      ("remove the spaces", { $0.filter { !$0.isWhitespace } }),
      ("remove the last dot", { $0.hasSuffix(".") ? String($0.dropLast()) : $0 }),
      ("replace the capitals with small letters", { $0.lowercased() }),
    ]
    let reason = "\(quoted(text)) is not valid"
    guard text.utf8.count <= 256 else { return reason }
    // In small letters, months would become minutes.
    if text.hasSuffix("M"), parse(text.lowercased()) is TimeSpan {
      return "\(reason); write minutes as m, and months in days or hours"
    }
    var repaired = text
    var cures: [String] = []
    for repair in repairs where repair.apply(repaired) != repaired {
      repaired = repair.apply(repaired)
      cures.append(repair.cure)
      if parse(repaired) != nil { return "\(reason); \(cures.joined(separator: " and "))" }
    }
    return reason
  }

  private static func shown(_ value: Value) -> String {
    value.string.map(quoted) ?? kind(of: value)
  }

  static func kind(of value: Value) -> String {
    switch value {
    case .null: "nothing"
    case .bool: "true or false"
    case .integer: "a number"
    case .string: "text"
    case .bytes: "bytes"
    case .list: "a list"
    case .map: "a map"
    }
  }

  package static func quoted(_ text: String) -> String {
    "\"\(bare(text))\""
  }

  /// Text from outside as it may stand in a message: bounded, without control characters.
  package static func bare(_ text: String) -> String {
    let shown = text.unicodeScalars.prefix(64).map { $0.properties.isSafeToPrint ? $0 : "?" }
    var out = String.UnicodeScalarView()
    out.append(contentsOf: shown)
    return String(out) + (text.unicodeScalars.count > 64 ? "..." : "")
  }
}

extension Unicode.Scalar.Properties {
  fileprivate var isSafeToPrint: Bool {
    switch generalCategory {
    case .control, .format, .lineSeparator, .paragraphSeparator, .privateUse, .surrogate: false
    default: true
    }
  }
}

/// Builds a map; leaves out what has its default value unless everything is asked for.
package struct FieldWriter {
  let withDefaults: Bool
  private(set) var fields: [String: Value] = [:]

  init(withDefaults: Bool) {
    self.withDefaults = withDefaults
  }

  mutating func put(_ name: String, _ value: Value) {
    fields[name] = value
  }

  mutating func put<T: Equatable>(
    _ name: String, _ value: T, default standard: T, _ encode: (T) -> Value
  ) {
    if withDefaults || value != standard { fields[name] = encode(value) }
  }

  mutating func put(_ name: String, _ value: Int, default standard: Int) {
    put(name, value, default: standard) { .integer(Int64($0)) }
  }

  mutating func put(_ name: String, _ value: Bool, default standard: Bool) {
    put(name, value, default: standard) { .bool($0) }
  }

  mutating func put(_ name: String, _ values: [String]) {
    put(name, values, default: []) { .list($0.map { .string($0) }) }
  }

  mutating func put(_ name: String, _ map: [String: String]) {
    put(name, map, default: [:]) { .map(fields: $0.mapValues { .string($0) }) }
  }

  mutating func put<T: RawRepresentable & Equatable>(
    _ name: String, _ value: T, default standard: T
  ) where T.RawValue == String {
    put(name, value, default: standard) { .string($0.rawValue) }
  }

  var value: Value { .map(fields: fields) }
}
