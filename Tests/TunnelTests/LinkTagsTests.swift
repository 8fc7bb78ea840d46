import Base
import Testing

@testable import Simulator
@testable import Tunnel

/// Handshake datagrams from a site that is above its rate.
@Suite struct LinkTagsTests {
  private var table: ReceiveTable
  private let crypto = ToyCrypto.make(seed: 1, ledger: NonceLedger())
  private var now = Instant.zero + .seconds(1)

  init() { table = SimulatedNetwork.mesh(3, seed: 1).gateways[0].receive }

  /// Different authentic datagrams of one gateway to the first.
  private func datagrams(_ count: Int, from index: Int) throws -> [[UInt8]] {
    let keys = try #require(
      LinkKeys(
        privateKey: SimulatedNetwork.staticKey(index),
        publicKey: ToyCrypto.publicKey(SimulatedNetwork.staticKey(0)), slice: "blue",
        local: SimulatedNetwork.name(index), remote: SimulatedNetwork.name(0), crypto: crypto))
    return (0..<count).map { _ in
      let salt = crypto.random(HandshakeDatagram.saltSize)
      return HandshakeDatagram.seal(
        [UInt8](repeating: 0, count: 100), tag: keys.sendTag, salt: salt, counter: 0,
        key: keys.sendKey(salt: salt, crypto), crypto)
    }
  }

  private mutating func admitted(_ datagrams: [[UInt8]]) -> Int {
    var count = 0
    for datagram in datagrams {
      let passes = datagram.withUnsafeBytes { table.admitAuthentic($0, now: now, crypto: crypto) }
      if passes { count += 1 }
    }
    return count
  }

  @Test mutating func forgeriesAndCopiesDelayNoAuthenticDatagram() throws {
    let authentic = try datagrams(20, from: 1)
    for datagram in authentic {
      let forged = (12..<datagram.count).map { place in
        var bytes = datagram
        bytes[place] ^= 1
        return bytes
      }
      #expect(admitted(forged) == 0)
      #expect(admitted(Array(repeating: datagram, count: 100)) == 1)
    }
  }

  @Test mutating func aMemberUsesUpItsOwnAllowanceOnly() throws {
    let (flood, other) = (try datagrams(1_000, from: 1), try datagrams(10, from: 2))
    #expect(admitted(flood) == TunnelLimits.authentic.burst)
    #expect(admitted(other) == 10)
    now = now + .seconds(1)
    #expect(admitted(flood) == TunnelLimits.authentic.tokens)
  }
}
