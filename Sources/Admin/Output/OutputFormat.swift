internal import Base
public import Console
internal import FoundationEssentials

/// The values of `-o`.
public enum OutputFormat: String, CaseIterable, Hashable, Sendable {
  case table, wide, json, yaml

  /// Whether the format is for programs rather than people.
  public var isStructured: Bool { self == .json || self == .yaml }

  /// A value as JSON or YAML; field names are those of the API. Ends with a newline. Characters that are
  /// not printable are escaped, so nothing is lost and a terminal shows them.
  public func text(_ value: some Encodable) throws(AdminError) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
    do {
      let data = try encoder.encode(value)
      guard self == .yaml else {
        return String(decoding: data, as: UTF8.self).printableLines + "\n"
      }
      return try JSON(parsing: data, limits: JSONLimits(bytes: .max, values: .max)).yaml
    } catch {
      throw AdminError(.failed, "cannot write the answer as \(rawValue): \(error)")
    }
  }
}
