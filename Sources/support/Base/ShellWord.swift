extension String {
  /// The text as one word of a POSIX shell, with quotes if it needs them.
  public var shellWord: String {
    let isPlain = allSatisfy { $0.isLetter || $0.isNumber || "-_.:/@".contains($0) }
    return isPlain && !isEmpty ? self : "'\(map { $0 == "'" ? #"'\''"# : "\($0)" }.joined())'"
  }
}
