import Base
import Standalone
import Testing

@Suite struct FormerGuestsTests {
  @Test func theLatestAreRememberedUntilTheyReturn() {
    var former = FormerGuests()
    let all = (1...1_000).map { IPAddress(v4: $0) }
    for address in all { former.follow([address]) }
    #expect(former.addresses == Array(all.dropLast().suffix(FormerGuests.limit)))
    former.follow(Set(all.dropLast()))
    #expect(former.addresses == [all[999]])
  }
}
