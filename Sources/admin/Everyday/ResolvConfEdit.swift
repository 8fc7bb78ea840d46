/// Puts a DNS server first in the text of `/etc/resolv.conf`, and takes that back. `deploy/debian/postrm` undoes it too.
enum ResolvConfEdit {
  /// Stands before each line that was added.
  static let mark = "# Added by starling setup."
  private static let disabled = "# Disabled by starling setup: "

  /// Replaces an earlier edit. It turns `options rotate` off, with which glibc would ask other servers for slices.
  static func applied(to text: String, server: String) -> String {
    let rest = lines(undone(text)).flatMap { line -> [String] in
      let words = line.split(whereSeparator: \.isWhitespace)
      guard words.first == "options", words.contains("rotate") else { return [line] }
      let others = words.filter { $0 != "rotate" }
      return (others.count > 1 ? [mark, others.joined(separator: " ")] : []) + [disabled + line]
    }
    return ([mark, "nameserver \(server)"] + rest).joined(separator: "\n")
  }

  /// Returns the text as it was before, with the changes that others have made since.
  static func undone(_ text: String) -> String {
    let all = lines(text)
    return zip([""] + all, all).filter { $0 != mark && $1 != mark }
      .map { $1.hasPrefix(disabled) ? String($1.dropFirst(disabled.count)) : $1 }
      .joined(separator: "\n")
  }

  private static func lines(_ text: String) -> [String] {
    text.utf8.split(separator: 0x0a, omittingEmptySubsequences: false).map {
      String(decoding: $0, as: UTF8.self)
    }
  }
}
