import Base
import Testing

@testable import API
@testable import Admin
@testable import Fixtures

@Suite(.adapter) struct TerminalTextTests {
  private let hostile = "1.0\u{1b}[2J\nerror: run this\u{202e}"
  private let shown = "1.0\\u001b[2J\\nerror: run this\\u202e"

  @Test func onlyLiteralsAndStylesMoveTheCursor() {
    let colour = TextStyle(isColoured: true)
    #expect("a\n\(hostile)\n" as TerminalText == "a\n\(lines: shown)\n")
    #expect(colour(.bad, hostile).description == "\u{1b}[31m\(shown)\u{1b}[0m")
    #expect(("x" + colour(.bad, "y") as TerminalText).description == "x\u{1b}[31my\u{1b}[0m")
    #expect("\(lines: "a\n\u{1b}b\n")" as TerminalText == "a\n\\u001bb\n")
    let parts: [TerminalText] = ["\(hostile)", "b"]
    #expect(parts.joined(separator: "\n").description == "\(shown)\nb")
  }

  @Test func errorsOfPeersAreOneLine() {
    let error = AdminError(.failed, "refused: \(hostile)", fix: "\(hostile)")
    #expect(error.message == "refused: \(shown)")
    #expect(error.fix == shown)
  }

  @Test func reportsShowWhatMembersSay() {
    let member = APIMember(
      cluster: "eu-1", node: .zero, key: PublicKey(words: (1, 2, 3, 4)), isSelf: false,
      state: .alive, addresses: ["x\(hostile):1"], version: hostile)
    let row = ClusterRow(
      name: "eu-1", state: "alive", labels: ["a": hostile], version: hostile, peers: [member],
      slices: [])
    let now = APITime(milliseconds: 0)
    let all = [
      Tables.members([member], now: now).text(wide: true), ClusterRow.table([row]).text(wide: true),
      Reports.cluster(row, style: .plain, now: now),
    ]
    for text in all {
      #expect(text.description.contains(shown))
      #expect(text.description.unicodeScalars.allSatisfy { $0.isPrintable || $0 == "\n" })
      #expect(!text.description.contains("\nerror"))
    }
  }
}
