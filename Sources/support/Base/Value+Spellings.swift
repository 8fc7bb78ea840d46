/// What text means in a field of another type. A file's `yes` or `0x1f` arrives as text, since it must stay so in a
/// label. The spellings are those of YAML 1.1 (https://yaml.org/type/), which kubectl reads.
extension Value {
  /// The value of a boolean field: also `yes`, `no`, `on`, `off`, `y` and `n`.
  public var truth: Bool? {
    switch string?.lowercased() {
    case "yes", "y", "on": true
    case "no", "n", "off": false
    default: bool
    }
  }

  /// The value of a number field: also `+5`, `0x1f`, `0o17`, `0b11`, `1_000`, `1e3`, `2.0` and `0080`.
  ///
  /// `nil` for `010`, which is 8 to kubectl and 10 in YAML 1.2, and for a number in quotes.
  public var wholeNumber: Int64? {
    guard let text = string else { return integer }
    guard text.utf8.count <= 32, text.first != "_", !isQuotedNumber, !isAmbiguousNumber else {
      return nil
    }
    let digits = text.filter { $0 != "_" }
    for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2)] where digits.hasPrefix(prefix) {
      return UInt64(digits.dropFirst(2), radix: radix).flatMap { Int64(exactly: $0) }
    }
    if let number = Int64(digits) { return number }
    // `1.000` is a thousand in much of the world. Doubles are exact below 2^53 only.
    guard !hasThousandsDot, let number = Double(digits), abs(number) < 0x1p53 else { return nil }
    return Int64(exactly: number)
  }

  /// True for digits that would be a number without their quotes.
  public var isQuotedNumber: Bool {
    string.flatMap { Int64($0) }.map { String($0) == string } ?? false
  }

  /// Digits after a zero that have another value as an octal number.
  public var isAmbiguousNumber: Bool {
    guard let digits = string?.filter({ !"_+-".contains($0) }), digits.first == "0",
      let octal = Int64(digits, radix: 8)
    else { return false }
    return octal != Int64(digits)
  }

  private var hasThousandsDot: Bool { string?.hasSuffix(".000") == true }
}
