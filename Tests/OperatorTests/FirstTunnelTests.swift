import Base
import Controller
import Testing

@testable import Operator

@Suite struct FirstTunnelTests {
  private var first = FirstTunnels()

  private mutating func counts(at second: Int, isReported: Bool = true, areNodesReady: Bool = false)
    -> Bool
  {
    var tunnels = TunnelStates(answering: isReported ? ["blue": ["b"]] : [:])
    first.hold(
      &tunnels, of: ["blue"], reported: isReported ? ["blue"] : [], areNodesReady: areNodesReady,
      now: .zero + .seconds(second))
    return tunnels.answering["blue"] == ["b"]
  }

  @Test mutating func aNewSliceWaitsForItsNodesOnce() {
    let seen = [
      counts(at: 0, isReported: false), counts(at: 9), counts(at: 10, areNodesReady: true),
      counts(at: 11),
    ]
    #expect(seen == [false, false, true, true] && first.recheckAfter == nil)
  }

  @Test mutating func aNodeThatHangsDelaysItByFiveSeconds() {
    let seen = [counts(at: 0, isReported: false)] + [9, 13, 14].map { counts(at: $0) }
    #expect(seen == [false, false, false, true])
  }

  @Test mutating func aPeerThatStartsBesideWorkingTunnelsDoesNotWait() {
    let seen = counts(at: 0)
    #expect(seen)
  }
}
