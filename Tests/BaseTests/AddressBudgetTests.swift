import Base
import Testing

@Suite struct AddressBudgetTests {
  private var budget = AddressBudget<Int>()
  private var now = Instant.zero + .seconds(1_000)

  /// Asks for each address twice a second, always in the same order, and returns the packets that each got.
  private mutating func ask(_ addresses: Range<Int>, seconds: Int) -> [Int] {
    var counts = addresses.map { _ in 0 }
    for _ in 0..<2 * seconds {
      for address in addresses where budget.admit(to: address, now: now) {
        counts[address - addresses.lowerBound] += 1
      }
      now = now + .milliseconds(500)
    }
    return counts
  }

  @Test mutating func newAddressesDoNotRenewIt() {
    var total = 0
    for round in 0..<100 { total += ask(round * 100..<round * 100 + 100, seconds: 1).reduce(0, +) }
    #expect(total <= 256 + 100)
  }

  @Test mutating func addressesTakeTurns() {
    _ = ask(0..<16, seconds: 200)
    let counts = ask(0..<16, seconds: 320)
    #expect(counts.allSatisfy { (16...24).contains($0) }, "\(counts)")
  }

  @Test mutating func aNewAddressGoesFirst() {
    _ = ask(0..<16, seconds: 200)
    #expect(ask(0..<17, seconds: 4).last == 8)
  }

  @Test mutating func anAddressThatAnsweredIsFreeForTenMinutes() {
    budget.answered(0, now: now)
    #expect(ask(0..<200, seconds: 600).first == 1_200)
    #expect(ask(0..<200, seconds: 100).reduce(0, +) <= 101)
    #expect(!budget.isIdle(now: now) && budget.isIdle(now: now + .seconds(300)))
  }
}
