import Base
import Testing

@testable import Fixtures
@testable import PeerIO

@Suite(.adapter) struct ReachabilityTests {
  private let other = NodeID(words: (1, 2, 3, 4))
  private let third = NodeID(words: (5, 6, 7, 8))
  private let start = Instant.zero + .seconds(60)

  @Test func twoPeersDialEachMemberOnce() {
    let members = (1...30).map { NodeID(words: ($0, 0, 0, 0)) }
    let dials = members.flatMap { Reachability().untried(of: members, after: $0) }
    #expect(dials.sorted() == (members + members).sorted())
    var first = Reachability()
    first.connected(to: members[1])
    #expect(first.untried(of: members, after: members[0]) == [members[2]])
  }

  @Test func aMemberThatMovesIsAskedAtOnceButNotWithoutEnd() {
    var reachability = Reachability()
    let (old, new) = (IPAddress(v4: 0xcb00_7101), IPAddress(v4: 0xcb00_7102))
    let sources = [old, old, new].map { reachability.heard(other, at: $0) }
    #expect(sources == [nil, nil, old])
    let asks = (0..<10).map { _ in
      _ = reachability.moved(other, now: start)
      return reachability.failed(to: other, now: start)
    }
    #expect(asks.count { $0 } == Reachability.moves.burst && reachability.hasMoved(other))
    _ = reachability.connected(from: other, now: start)
    #expect(!reachability.hasMoved(other))
  }

  @Test func aMemberThatMissesASharedAddressKeepsItsConnectionWithoutAWarning() {
    var reachability = Reachability()
    #expect(reachability.missed(by: other, now: start) == .zero)
    #expect(reachability.missed(by: other, now: start + .seconds(70)) == .seconds(70))
    #expect(reachability.unable(now: start).isEmpty)
    #expect(reachability.dependents(now: start) == [other])
    _ = reachability.connected(from: other, now: start + .seconds(80))
    #expect(reachability.missed(by: other, now: start + .seconds(90)) == .zero)
    reachability.retain(now: start + .seconds(90) + Reachability.reportLifetime) { _ in true }
    #expect(reachability.dependents(now: start).isEmpty)
  }

  @Test func aMemberIsAskedToConnectLessAndLessOften() {
    var reachability = Reachability()
    var asked: [Int] = []
    for second in 0..<200 where reachability.failed(to: other, now: start + .seconds(second)) {
      asked.append(second)
    }
    #expect(asked == [0, 1, 3, 7, 15, 31, 63, 127, 191])
    // It connected, and that connection ended.
    _ = reachability.connected(from: other, now: start + .seconds(200))
    let isAsked = reachability.failed(to: other, now: start + .seconds(200))
    #expect(isAsked)
  }

  @Test func oneMoreCallFollowsAFirstRequestAndEachConnection() {
    var reachability = Reachability()
    #expect(!reachability.isWorthRetrying(other))
    let retries = [0, 1, 3].map {
      reachability.failed(to: other, now: start + .seconds($0))
        && reachability.isWorthRetrying(other)
    }
    #expect(retries == [true, false, false])
    _ = reachability.connected(from: other, now: start + .seconds(4))
    #expect(reachability.isWorthRetrying(other))
  }

  @Test func whetherAMemberCanBeReachedByNowIsTriedNowAndThen() {
    var reachability = Reachability()
    _ = reachability.failed(to: other, now: start)
    #expect(reachability.retries(now: start + .seconds(4)).isEmpty)
    #expect(reachability.retries(now: start + .seconds(5)) == [other])
    #expect(reachability.retries(now: start + .seconds(14)).isEmpty)
    #expect(reachability.retries(now: start + .seconds(15)) == [other])
    reachability.connected(to: other)
    #expect(reachability.retries(now: start + .seconds(1_000)).isEmpty)
  }

  @Test func reportsOfOthersEndWhenTheyConnectOrFallSilent() {
    var reachability = Reachability()
    let isFirst = reachability.reported(by: other, now: start)
    let isSecondFirst = reachability.reported(by: third, now: start + .seconds(60))
    #expect(isFirst && !isSecondFirst)
    #expect(reachability.unable(now: start + .seconds(299)) == [other, third])
    #expect(reachability.unable(now: start + .seconds(300)) == [third])
    let isLast = reachability.connected(from: third, now: start)
    #expect(!isLast)
    reachability.retain(now: start + .seconds(300)) { _ in true }
    #expect(reachability.unable(now: start).isEmpty)
  }
}
