import Foundation
import Testing
import Wire

@testable import Fixtures
@testable import Identity

/// Peers of one fleet run different releases during an upgrade.
@Suite(.adapter) struct RecordedMessagesTests {
  /// Recorded from `deploy/demo` of release 0.1.0, one of each combination: `datagram|frame HEX`.
  static let recorded: [Substring] = {
    guard let file = Bundle.module.url(forResource: "Messages-0.1.0", withExtension: "txt"),
      let text = try? String(contentsOf: file, encoding: .utf8)
    else { return [] }
    return text.split(separator: "\n")
  }()

  @Test("messages of release 0.1.0 mean the same today")
  func decodes() throws {
    try #require(Self.recorded.count == 26)
    for line in Self.recorded {
      let fields = line.split(separator: " ")
      let bytes = try #require(octets(fields[1]))
      let messages = try EnvelopeCodec.decode(bytes, crypto: .sodium)
      #expect(!messages.isEmpty, "\(line)")
      #expect(EnvelopeCodec.encode(messages) == bytes, "\(line)")
    }
  }

  private func octets(_ hex: Substring) -> [UInt8]? {
    let digits = hex.compactMap(\.hexDigitValue)
    guard digits.count == hex.count, digits.count.isMultiple(of: 2) else { return nil }
    return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
  }
}
