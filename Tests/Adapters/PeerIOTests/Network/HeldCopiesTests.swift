import Base
import Testing

@testable import Fixtures
@testable import Identity
@testable import PeerIO

@Suite(.adapter) struct HeldCopiesTests {
  private func copy(_ unknown: [Digest]) -> HeldCopies.Copy {
    HeldCopies.Copy(sender: .zero, bytes: [], messages: [], unknown: unknown)
  }

  @Test func copiesWaitForTheFirstCheck() {
    let (a, b) = (Sodium.sha256([1]), Sodium.sha256([2]))
    var copies = HeldCopies()
    // Before anything is checked; twice the same; with something that is not checked; the other one.
    var held = [copies.hold(copy([a]))]
    copies.begin([a])
    held += [copies.hold(copy([a])), copies.hold(copy([a])), copies.hold(copy([a, b]))]
    copies.begin([a, b])
    held.append(copies.hold(copy([b])))
    #expect(held == [false, true, true, false, true])
    let released = [copies.finish([a]), copies.finish([a, b]), copies.finish([b])]
    #expect(released.map { $0.map(\.unknown) } == [[[a], [a]], [[b]], []])
  }

  @Test func fewWait() {
    let a = Sodium.sha256([1])
    var copies = HeldCopies()
    copies.begin([a])
    var held = 0
    for _ in 0..<1_000 where copies.hold(copy([a])) { held += 1 }
    #expect(held == HeldCopies.limit)
  }
}
