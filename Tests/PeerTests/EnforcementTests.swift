import Base
import Testing

@testable import Peer

@Suite struct EnforcementTests {
  let ids = (1...3).map { Digest(words: ($0, 0, 0, 0)) }

  @Test func aPassBringsIntoForceWhatItHasRead() {
    var enforcement = Enforcement(isNeeded: true)
    enforcement.accepted([ids[0]])
    let read = enforcement.version
    enforcement.accepted([ids[1]])
    #expect(!enforcement.isInForce(ids[0]))
    #expect(enforcement.reached(read, except: [], slices: { _ in nil }) == [ids[0]])
    #expect(enforcement.isInForce(ids[0]) && !enforcement.isInForce(ids[1]))
    // Of an earlier start.
    #expect(enforcement.isInForce(ids[2]))
  }

  @Test func aSliceThatIsNotServedHoldsUpItsOwnChanges() {
    var enforcement = Enforcement(isNeeded: true)
    enforcement.accepted(ids)
    let slices: [Digest: Set<String>] = [ids[0]: ["blue"], ids[1]: ["green"]]
    let read = enforcement.version
    #expect(
      enforcement.reached(read, except: ["blue"], slices: { slices[$0] }) == [ids[1], ids[2]])
    #expect(!enforcement.isInForce(ids[0]))
    #expect(enforcement.reached(read, except: [], slices: { slices[$0] }) == [ids[0]])
  }

  @Test func anEarlierChangeIsInForceOnlyWhileItsSliceIsServed() {
    var enforcement = Enforcement(isNeeded: true)
    let slices: [Digest: Set<String>] = [ids[0]: ["blue"], ids[1]: ["green"]]
    func inForce(afterFailureOf failed: Set<String>) -> [Bool] {
      _ = enforcement.reached(0, except: failed) { slices[$0] }
      return ids.prefix(2).map { id in enforcement.isInForce(id) { slices[$0] } }
    }
    #expect(inForce(afterFailureOf: ["blue"]) == [false, true])
    #expect(inForce(afterFailureOf: ["green"]) == [true, false])
    #expect(inForce(afterFailureOf: []) == [true, true])
  }

  @Test func withoutAPlatformWhatIsStoredIsInForce() {
    var enforcement = Enforcement(isNeeded: false)
    enforcement.accepted(ids)
    #expect(ids.allSatisfy { enforcement.isInForce($0) })
  }
}
