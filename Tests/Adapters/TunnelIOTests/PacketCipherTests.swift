import Base
import Foundation
import Testing
import Tunnel

@testable import Fixtures
@testable import TunnelIO

/// AES-256-GCM of both libraries that seal packets, and of the control path.
@Suite(.adapter) struct PacketCipherTests {
  /// BoringSSL, and Intel's library where this machine has it.
  static let libraries: [PacketCipherLibrary] =
    PacketCipherLibrary.obstacle == nil ? [.boringSSL, .ipsecMB] : [.boringSSL]

  /// Test cases 13 and 14 of McGrew and Viega, The Galois/Counter Mode of Operation, appendix B.
  @Test func controlPathSealsAsSpecified() {
    let (key, nonce) = ([UInt8](repeating: 0, count: 32), [UInt8](repeating: 0, count: 12))
    let sealed = TunnelOpenSSL.crypto.seal(key, nonce, [], [UInt8](repeating: 0, count: 16))
    let expected = "cea7403d4d606b6e074ec5d3baf39d18d0d1c8a799996bf0265b98b5d48ab919"
    #expect(sealed == Self.bytes(expected))
    let empty = TunnelOpenSSL.crypto.seal(key, nonce, [], [])
    #expect(empty == Self.bytes("530f8afbc74536b9a963b4f1c4cb738b"))
  }

  struct Vector: Sendable {
    var key: String
    var iv: String
    var header: String
    var text: String
    var sealed: String
  }

  /// Of NIST's gcmEncryptExtIV256.rsp, with 16 authenticated bytes as packets have them.
  static let vectors = [
    Vector(
      key: "92e11dcdaa866f5ce790fd24501f92509aacf4cb8b1339d50c9c1240935dd08b",
      iv: "ac93a1a6145299bde902f21a", header: "1e0889016f67601c8ebea4943bc23ad6",
      text: "2d71bcfa914e4ac045b2aa60955fad24",
      sealed: "8995ae2e6df3dbf96fac7b7137bae67feca5aa77d51d4a0a14d9c51e1da474ab"),
    Vector(
      key: "78dc4e0aaf52d935c3c01eea57428f00ca1fd475f5da86a49c8dd73d68c8e223",
      iv: "d79cf22d504cc793c3fb6c8a", header: "b96baa8c1c75a671bfb2d08d06be5f36",
      text: "", sealed: "3e5d486aa2e30b22e040b85723a06e76"),
  ]

  @Test(arguments: libraries, vectors)
  func packetsAreSealedAsSpecified(_ library: PacketCipherLibrary, _ vector: Vector) throws {
    let key = LaneKey(
      key: Self.bytes(vector.key), iv: try #require(PacketIV(Self.bytes(vector.iv))))
    let (header, text) = (Self.bytes(vector.header), Self.bytes(vector.text))
    let sealer = try #require(PacketCipher(key, library: library))
    let opener = try #require(PacketCipher(key, library: library))
    defer {
      sealer.free()
      opener.free()
    }
    var packet = header + text + [UInt8](repeating: 0, count: PacketHeader.tagSize)
    #expect(sealer.seal(&packet, counter: 0))
    #expect(packet == header + Self.bytes(vector.sealed))
    #expect(opener.open(&packet, counter: 0))
    #expect(packet.prefix(header.count + text.count) == (header + text)[...])
  }

  /// One context for many packets in any order seals and opens as a fresh one for each.
  @Test(arguments: libraries)
  func contextsAreUsedAgain(_ library: PacketCipherLibrary) throws {
    let iv = try #require(PacketIV((1...12).map { UInt8($0) }))
    let key = LaneKey(key: (0..<32).map { UInt8($0) }, iv: iv)
    let sealer = try #require(PacketCipher(key, library: library))
    let opener = try #require(PacketCipher(key, library: library))
    defer {
      sealer.free()
      opener.free()
    }
    for counter: UInt64 in [0, 1, 7, 3, 0xff00_0000_0000_0001, 2, 1 << 55] {
      for length in [0, 1, 16, 100, 1_420] {
        let text = (0..<length).map { UInt8(truncatingIfNeeded: $0 &+ Int(counter & 0xff)) }
        let header = (0..<16).map { UInt8(truncatingIfNeeded: $0 &* length) }
        var packet = header + text + [UInt8](repeating: 0, count: 16)
        #expect(sealer.seal(&packet, counter: counter))
        let fresh = TunnelOpenSSL.crypto.seal(key.key, iv.nonce(counter).bytes, header, text)
        #expect(Array(packet.dropFirst(16)) == fresh)
        var forged = packet
        forged[forged.count - 1] ^= 1
        #expect(!opener.open(&forged, counter: counter))
        #expect(opener.open(&packet, counter: counter))
        #expect(Array(packet.dropFirst(16).dropLast(16)) == text)
      }
    }
  }

  /// What one library seals the other opens, and neither opens it with a changed bit.
  @Test(
    .enabled(
      if: PacketCipherLibrary.obstacle == nil,
      "libipsec-mb cannot be used here: \(PacketCipherLibrary.obstacle ?? "")"),
    arguments: [
      (PacketCipherLibrary.boringSSL, PacketCipherLibrary.ipsecMB), (.ipsecMB, .boringSSL),
    ])
  func librariesOpenPacketsOfEachOther(
    _ sealing: PacketCipherLibrary, _ opening: PacketCipherLibrary
  ) throws {
    var random = SeededGenerator(seed: 7)
    for _ in 0..<20 {
      let iv = PacketIV(high: random.next(), low: random.next())
      let key = LaneKey(key: random.bytes(32), iv: iv)
      let sealer = try #require(PacketCipher(key, library: sealing))
      let opener = try #require(PacketCipher(key, library: opening))
      defer {
        sealer.free()
        opener.free()
      }
      for _ in 0..<10 {
        let plain = random.bytes(PacketHeader.overhead + Int.random(in: 0...4_000, using: &random))
        let counter: UInt64 = random.next()
        var packet = plain
        #expect(sealer.seal(&packet, counter: counter))
        var forged = packet
        let bit = UInt8.random(in: 0..<8, using: &random)
        forged[Int.random(in: forged.indices, using: &random)] ^= 1 << bit
        #expect(!opener.open(&forged, counter: counter))
        var other = packet
        #expect(!opener.open(&other, counter: counter ^ 1))
        #expect(opener.open(&packet, counter: counter))
        #expect(packet.dropLast(PacketHeader.tagSize) == plain.dropLast(PacketHeader.tagSize))
      }
    }
  }

  private static func bytes(_ hex: String) -> [UInt8] {
    stride(from: 0, to: hex.count, by: 2).compactMap {
      UInt8(hex.dropFirst($0).prefix(2), radix: 16)
    }
  }
}

extension PacketCipher {
  /// A whole packet: header, text and room for the tag.
  fileprivate func seal(_ packet: inout [UInt8], counter: UInt64) -> Bool {
    let length = packet.count - PacketHeader.overhead
    return packet.withUnsafeMutableBufferPointer { buffer in
      buffer.baseAddress.map { seal($0, length: length, counter: counter) } ?? false
    }
  }

  fileprivate func open(_ packet: inout [UInt8], counter: UInt64) -> Bool {
    let length = packet.count - PacketHeader.overhead
    return packet.withUnsafeMutableBufferPointer { buffer in
      buffer.baseAddress.map { open($0, length: length, counter: counter) } ?? false
    }
  }
}

extension SeededGenerator {
  fileprivate mutating func bytes(_ count: Int) -> [UInt8] {
    (0..<count).map { _ in UInt8(truncatingIfNeeded: next() as UInt64) }
  }
}
