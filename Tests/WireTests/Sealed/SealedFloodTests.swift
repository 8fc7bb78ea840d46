import Base
import Synchronization
import Testing

@testable import Wire

/// Datagrams that fail their seal arrive from a member's address, and a member publishes addresses of others.
@Suite struct SealedFloodTests {
  /// Uses up what the address of `a` may fail at `b`, with damaged copies of all that `a` has sent.
  private func flood(_ pair: inout Pair) {
    let sent = pair.recorded.filter { !$0.toA }.map(\.bytes)
    for number in 0..<3 * SealedLimits.failures.burst {
      var bytes = sent[number % sent.count]
      // The epoch or the counter.
      bytes[number.isMultiple(of: 5) ? 10 : 20] ^= 1
      _ = pair.arrive(bytes, toA: false)
    }
    #expect(pair.b.drops.contains(.sourceLimited))
  }

  private func talking() -> Pair {
    var pair = Pair()
    pair.fromA("one")
    pair.fromB("two")
    pair.fromA("three")
    return pair
  }

  @Test func messagesPass() {
    var pair = talking()
    flood(&pair)
    pair.fromA("four")
    #expect(text(pair.b.messages) == ["one", "three", "four"])
  }

  @Test func aMemberThatRestartedIsHeard() {
    var pair = talking()
    flood(&pair)
    pair.a = pair.a.restarted(seed: 5)
    pair.a.admit(pair.b)
    pair.fromA("four")
    #expect(text(pair.b.messages).last == "four")
  }

  @Test func aPeerThatRestartedHearsTheMember() {
    var pair = talking()
    pair.b = pair.b.restarted(seed: 5)
    pair.b.admit(pair.a)
    flood(&pair)
    // Time for one hello, and not for the source's failures.
    pair.now = pair.now + .milliseconds(250)
    for _ in 0..<300 { pair.b.sessions.sources.charge(pair.a.address.address, now: pair.now) }
    pair.fromA("lost")
    pair.fromA("four")
    #expect(text(pair.b.messages) == ["four"])
  }

  @Test func copiesOfAHelloDelayNoNewOne() {
    var pair = talking()
    let hello = pair.recorded[0].bytes
    for _ in 0..<100 { _ = pair.arrive(hello, toA: false) }
    #expect(pair.b.drops.contains(.handshakeLimited))
    pair.a = pair.a.restarted(seed: 5)
    pair.a.admit(pair.b)
    pair.fromA("four")
    #expect(text(pair.b.messages).last == "four")
  }

  private final class Counter: Sendable {
    let calls = Mutex(0)
  }

  @Test func whatNoPeerWouldSendCostsNoCryptography() {
    var pair = Pair()
    let (toy, counter) = (ToyCrypto.sealed(pair.b.key), Counter())
    let counting = SealedCrypto(
      agree: toy.agree, derive: toy.derive, seal: toy.seal,
      open: { key, number, datagram, headerBytes in
        counter.calls.withLock { $0 += 1 }
        return toy.open(key, number, datagram, headerBytes)
      })
    pair.b.sessions = SealedSessions(me: pair.b.id, crypto: counting, rng: SeededGenerator(seed: 3))
    pair.b.admit(pair.a)
    pair.fromA("one")
    let stranger = IPEndpoint(IPAddress(v4: 0xcb00_7109), port: 1)
    var answers: [OutgoingDatagram] = []
    for epoch in 1...10_000 as ClosedRange<UInt64> {
      let kind: SealedKind = [.message, .confirmation, .hello][Int(epoch % 3)]
      let header = SealedHeader(kind: kind, sender: pair.a.id.words.0, epoch: epoch, counter: 1)
      let bytes = header.bytes + [UInt8](repeating: 0, count: 24)
      _ = pair.b.sessions.open(bytes, from: stranger, now: pair.now, into: &answers)
    }
    #expect(counter.calls.withLock { $0 } <= SealedLimits.failures.burst + 2)
    #expect(answers.count <= SealedLimits.handshakes.burst)
  }

  @Test func thePeersOfAClusterShareAPacketASecond() {
    var me = Side(1, seed: 1)
    let (hostile, honest) = ((10..<26).map { Side(UInt64($0), seed: 1) }, Side(2, seed: 2))
    var clusters = Dictionary(uniqueKeysWithValues: hostile.map { ($0.id, "hostile") })
    clusters[honest.id] = "honest"
    var out: [OutgoingDatagram] = []
    var now = Instant.zero
    for second in 0..<100 {
      now = now + .seconds(1)
      me.sessions.setPeers(
        (hostile + [honest]).map { ($0.id, $0.key) }, clusters: clusters, now: now)
      let places = (1...8).map {
        IPEndpoint(IPAddress(v4: 0xcb00_7109), port: UInt16(8 * second + $0))
      }
      for peer in hostile { me.sessions.seal([1], to: peer.id, at: places, now: now, into: &out) }
      me.sessions.poll(now: now, into: &out)
    }
    #expect((256...356).contains(out.count))
    out = []
    me.sessions.seal([1], to: honest.id, at: [honest.address], now: now, into: &out)
    #expect(out.map(\.to) == [honest.address])
  }
}
