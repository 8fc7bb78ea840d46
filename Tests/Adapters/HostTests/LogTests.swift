import Base
import Foundation
import Logging
import Synchronization
import Testing

@testable import Fixtures
@testable import Host

@Suite(.adapter) struct LogTests {
  final class Lines: Sendable {
    let all = Mutex<[String]>([])
    func add(_ bytes: [UInt8]) {
      all.withLock { $0.append(String(decoding: bytes, as: UTF8.self)) }
    }
  }

  func logger(_ format: StandardErrorLog.Format, _ lines: Lines) -> Logger {
    Logger(label: "starling.test") { label in
      StandardErrorLog(
        label: label, level: .info, format: format, write: { lines.add($0) },
        now: { 1_769_847_300_250 })
    }
  }

  @Test func textHasOneLineAnEntry() {
    let lines = Lines()
    var logger = logger(.text, lines)
    logger[metadataKey: "cluster"] = "eu-1"
    logger.debug("not shown")
    logger.info("joined", metadata: ["peers": "3", "why": "a \"token\"", "empty": ""])
    logger.warning("two\nlines\u{1b}[31m")
    #expect(
      lines.all.withLock { $0 } == [
        "2026-01-31T08:15:00.250Z info starling.test: joined cluster=eu-1 empty=\"\" peers=3 "
          + "why=\"a \\\"token\\\"\"\n",
        "2026-01-31T08:15:00.250Z warning starling.test: two\\nlines\\u001b[31m cluster=eu-1\n",
      ])
  }

  @Test(arguments: [StandardErrorLog.Format.text, .json])
  func textFromOthersIsPrintableAndBounded(_ format: StandardErrorLog.Format) {
    let lines = Lines()
    let hostile = "\u{1b}]0;x\u{7}\u{9b}2J\u{7f}\u{202e}\u{200b}\u{2028}\r\n"
    let long = String(repeating: "a", count: 1 << 20)
    logger(format, lines).info("\(hostile)", metadata: ["why": "\(hostile)", "long": "\(long)"])
    let line = lines.all.withLock { $0.joined() }
    #expect(line.unicodeScalars.dropLast().allSatisfy { $0.isPrintable })
    #expect(line.hasSuffix("\n") && line.contains("\\u202e") && line.utf8.count < 10_000)
  }

  @Test func jsonHasOneObjectALine() throws {
    let lines = Lines()
    logger(.json, lines).error("bad \"thing\"\n", metadata: ["level": "x", "n": "1"])
    let line = try #require(lines.all.withLock { $0.first })
    #expect(line.hasSuffix("}\n"))
    let object = try JSONDecoder().decode([String: String].self, from: Data(line.utf8))
    #expect(
      object == [
        "time": "2026-01-31T08:15:00.250Z", "level": "error", "logger": "starling.test",
        "message": "bad \"thing\"\n", "meta.level": "x", "n": "1",
      ])
  }
}
