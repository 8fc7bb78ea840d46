import Foundation
import Testing

/// The stages of a scenario, for a file of `Tests/Golden/routes`. A later stage lists only the entries that changed.
struct Recording {
  private(set) var text = ""
  private var previous: [String: [String]] = [:]

  mutating func add(_ stage: String, _ entries: [String: [String]], absence: String = "gone") {
    text += "== \(stage)\n"
    for name in Set(entries.keys).union(previous.keys).sorted()
    where entries[name] != previous[name] {
      guard let lines = entries[name] else {
        text += "\(name): \(absence)\n"
        continue
      }
      text += ([name] + lines).joined(separator: "\n    ") + "\n"
    }
    previous = entries
  }

  /// Compares the text with the file. With `STARLING_RECORD_GOLDEN` it writes the file.
  func check(against name: String) throws {
    let file = URL(filePath: #filePath).resolvingSymlinksInPath()
      .appending(path: "../../../Golden/routes/\(name).txt").standardized
    if ProcessInfo.processInfo.environment["STARLING_RECORD_GOLDEN"] != nil {
      try text.write(to: file, atomically: true, encoding: .utf8)
    }
    let recorded = try String(contentsOf: file, encoding: .utf8).components(separatedBy: "\n")
    let found = text.components(separatedBy: "\n")
    guard recorded != found else { return }
    let line = zip(recorded, found).prefix { $0 == $1 }.count
    let (was, now) = (recorded.dropFirst(line).prefix(3), found.dropFirst(line).prefix(3))
    Issue.record("\(file.path):\(line + 1) has \(Array(was)), and the test finds \(Array(now))")
  }
}
