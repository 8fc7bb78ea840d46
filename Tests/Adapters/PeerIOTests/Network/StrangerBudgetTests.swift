import Base
import Testing

@testable import Fixtures
@testable import Sockets

@Suite(.adapter) struct StrangerBudgetTests {
  func source(_ number: UInt32) -> IPAddress { IPAddress(v4: number) }

  @Test func aSourceHasAShare() {
    let budget = StrangerBudget(bytes: 1000, perSource: 100)
    #expect(budget.reserve(60, for: source(1)))
    #expect(!budget.reserve(60, for: source(1)))
    #expect(budget.reserve(0, for: source(1)))
    #expect(budget.reserve(90, for: source(2)))
    budget.release(60, for: source(1))
    #expect(budget.reserve(90, for: source(1)))
    #expect(budget.heldBytes == 180)
  }

  @Test func greedySourcesLeaveRoomForOthers() {
    let budget = StrangerBudget()
    for number in 1...32 {
      while budget.reserve(1 << 10, for: source(UInt32(number))) {}
    }
    #expect(budget.heldBytes < 32 << 20)
    #expect(budget.reserve(64 << 10, for: source(99)))
  }

  @Test func aNetworkOfIPv6IsOneSource() throws {
    let budget = StrangerBudget(bytes: 1000, perSource: 100)
    #expect(budget.reserve(100, for: try #require(IPAddress("2001:db8::1"))))
    #expect(!budget.reserve(1, for: try #require(IPAddress("2001:db8::2"))))
    #expect(budget.reserve(1, for: try #require(IPAddress("2001:db8:0:1::2"))))
  }

  @Test func whatWasNotReservedIsNotReleased() {
    let budget = StrangerBudget(bytes: 1000, perSource: 100)
    #expect(!budget.reserve(.max, for: source(1)))
    #expect(!budget.reserve(-1, for: source(1)))
    budget.release(10, for: source(1))
    #expect(budget.reserve(5, for: source(1)))
    budget.release(10, for: source(1))
    budget.release(-10, for: source(1))
    #expect(budget.heldBytes == 0)
  }
}
