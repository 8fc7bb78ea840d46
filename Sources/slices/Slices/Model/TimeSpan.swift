/// A length of time as manifests write it: `24h`, `10m`, `1h30m`, `2s`, `500ms`.
public struct TimeSpan: Hashable, Comparable, Sendable, CustomStringConvertible {
  public var milliseconds: Int64

  public init(milliseconds: Int64) {
    self.milliseconds = milliseconds
  }

  public static func seconds(_ count: Int64) -> TimeSpan {
    TimeSpan(milliseconds: count &* 1000)
  }

  public static let rule = "a duration such as 7d, 24h, 90m, 1h30m, 2s or 500ms"

  private static let units: [(name: String, milliseconds: Int64)] = [
    ("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1),
  ]

  /// Parses what Kubernetes takes as a duration (Go's `time.ParseDuration`), and days. Returns `nil` for a negative
  /// span, and for one that is not a whole number of milliseconds.
  public init?(_ text: some StringProtocol) {
    guard text.utf8.count <= 32 else { return nil }
    var rest = String(text).dropFirst(text.first == "+" ? 1 : 0)
    guard !rest.isEmpty else { return nil }
    if rest == "0" { rest = "" }
    var nanoseconds: Int128 = 0
    while !rest.isEmpty {
      let number = rest.prefix { "0123456789.".contains($0) }
      let name = rest.dropFirst(number.count).prefix(while: \.isLetter)
      rest = rest.dropFirst(number.count + name.count)
      let parts = number.split(separator: ".", omittingEmptySubsequences: false)
      guard parts.count <= 2, let digits = Int64(parts.joined()),
        let unit = Self.nanoseconds(inUnit: name)
      else { return nil }
      let scale = parts.dropFirst().joined().reduce(Int128(1)) { scale, _ in scale * 10 }
      let (part, remainder) = (Int128(digits) * unit).quotientAndRemainder(dividingBy: scale)
      guard remainder == 0 else { return nil }
      nanoseconds += part
    }
    guard nanoseconds % 1_000_000 == 0, let total = Int64(exactly: nanoseconds / 1_000_000) else {
      return nil
    }
    milliseconds = total
  }

  private static func nanoseconds(inUnit name: Substring) -> Int128? {
    switch name {
    case "ns": 1
    case "us", "\u{b5}s", "\u{3bc}s": 1000
    default: units.first { $0.name == name }.map { Int128($0.milliseconds) * 1_000_000 }
    }
  }

  public static func < (a: TimeSpan, b: TimeSpan) -> Bool { a.milliseconds < b.milliseconds }

  /// The shortest form that reads back the same. Days are written in hours, as `24h` is.
  public var description: String {
    guard milliseconds > 0 else { return "0s" }
    var (out, rest) = ("", milliseconds)
    for unit in Self.units.dropFirst() where rest >= unit.milliseconds {
      out += "\(rest / unit.milliseconds)\(unit.name)"
      rest %= unit.milliseconds
    }
    return out
  }
}
