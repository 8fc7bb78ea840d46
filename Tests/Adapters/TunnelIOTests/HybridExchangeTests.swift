import Base
import Crypto
import Foundation
import Testing
import Tunnel

@testable import Fixtures
@testable import Identity
@testable import TunnelIO

/// The known answers are computed with kyber-py and Python's `hmac`. The seed of the key is the bytes 0 to 63, and the
/// randomness of the encapsulation the bytes 100 to 131.
@Suite(.adapter) struct HybridExchangeTests {
  private static let ciphertext = Array(
    Data(
      base64Encoded: """
        169o+NhNwat4NKO6kb5VgxUr4HOYHm+OB3t5HurAtD09YJ2jNiDBucx7tD6npRnQknTvDSrLGzxuntWDOdl2zvNY
        4LFM+L4xnRtefMXyJjzuB3huC6UzZwyPS4wHVdPx84awHJMI9DeNoA7rGsyVHXDB18mse+janFO8cSw8ZxdUNvIw
        WI1DvQRxgdOBT4SiCGurIf6vyGxsif4+BIi07RQcS0cyoXgrS3btHj1o+2WyGnS3JXdHf8fpAjJPT3LdcjIFsbvS
        9czNsSL5DflUNiZ5azYZEM75JKPVN9Lx5nLAxKkJaVItywusCUw2QoAssNEa06ubHeMFf8dOjgSGAtkCPUOfetBz
        4DndyOIxVG6oduX2F4bbAfUhGUfHFVIeOZy6D5UdRZ1XzInDkv1jugyMEXFV4c79LK9175Zw0m5/X0tsZNAjPMOI
        4aAsGVRE+EfeRLh9EQuaTVIKrQMfV2UEEva2CJgEUESzZ+JkeVivqTGscuVruegqRZK7eL4RYIV6gfZ2X4dmV8x0
        fF04qS+Tg/1J8KKweEmnuvpnpR01vbK+U3vMVsSLMDFw30BFvSvJSbGu7qsEuYr7ag2XAZ6fKQLpPMMPX2VvBJeY
        9anT3AUjSN/TDlEPidFrNjW8Rer6+UI5uzohlkbXUnpZaAi8G+7Hzo6E0V5E4pUabpca83MLN1ALwGLgnWlBf8jC
        UFCH+JI7NyY3DTnRZ+7bi+b2smGQ81EmjWzEkCnXo9vS4XBkvu1UEjXPxRxdnrNkEp6F2zluRDiMmlJxdc3Mfw3J
        pKZey/j4pDda5wWFBOCMddJ6bk9amf+EXi7Be5PFQvg05NV1xqD2HtB7yQHR1YuYkwzwkSecBvZTme7/XCl2zzhY
        gGNcEgCPD/nB0aJx2JGpKmnVXal0Wrwke/ISIVxJS+dyHr2Nzc3GrTn+RSjscCL+1DSxgI7+5Y921l2S0tawOhwI
        UZWkEwKktNjAqSfIWHmhm+ufiv3w5zKoSXTw0byOwN4OM6SEa7M5UNv7jK4wKds+2l3P76Rn38j3Lig1gwytD6pO
        E1PjZyQNGi1cIABO13w00ARH/OphCrrs8IYeN/GYHyDT1UluIxRRFURBZAn9vbv0ZQyReyIhtvLNjnzqrNUrw4EA
        WP7JrvuKTU4jFaEAtsTTExZFotDL/akvK2+xQwfTuAHmcK+SOV0IMbqS1gzUCVy/CRrXuOrN1r1ADc0hgBJATbej
        xnPv4niNlNu5OmUCj2iB+LejiR8A/ma0UahE4j0SW/HOzA4RW7W+/235+KVIyaZXAK6KWDx/YGaBJaV7XacIFnNV
        q2qVeC98CTkeEU3sl/680txvLwmNmnJpQnVFmPwi/KxocHliCsGcY8pSQR6aC2DWcOBUI6En+9MLyD04XykVAEsE
        UEpNbRuARml909OtnJnKDvL3oJE9gidCH7opr2YCm9s=
        """, options: .ignoreUnknownCharacters) ?? Data())
  private static let exported = [UInt8](repeating: 7, count: 32)
  /// The type and the length of the client's extension.
  private static let extensionHeader: [UInt8] = [0xff, 0x53, 0x04, 0xa0]

  private func knownKey() throws -> MLKEM768.PrivateKey {
    try MLKEM768.PrivateKey(seedRepresentation: Array(UInt8(0)..<64), publicKey: nil)
  }

  @Test func theSessionSecretHasItsKnownAnswer() throws {
    let key = try knownKey()
    #expect(
      Array(SHA256.hash(data: key.publicKey.rawRepresentation)).hex
        == "0b7934c83125c788995e2ba6bd761e33046b3e40571be53e023309a29f398cc9")
    let exchange = HybridExchange(role: .client, privateKey: key)
    #expect(exchange.combine(with: Self.exported) == Self.exported)
    #expect(exchange.accept(Self.ciphertext))
    #expect(
      exchange.combine(with: Self.exported).hex
        == "caf5997ae09f44703e6d52d75596e8da4542a25ce7e2fbf3e438d1036e820d95")
  }

  @Test func anAlteredCiphertextGivesTheSecretOfImplicitRejection() throws {
    var altered = Self.ciphertext
    altered[0] ^= 1
    let exchange = HybridExchange(role: .client, privateKey: try knownKey())
    #expect(exchange.accept(altered))
    #expect(
      exchange.combine(with: Self.exported).hex
        == "c77c537814fe345915d7d8d90b51550aadac92d706f9f204a040bf98b7828f6b")
  }

  @Test(arguments: [0, 1, 1_087, 1_089, 1_183, 1_184, 1_185])
  func malformedExtensionsAreRefused(count: Int) throws {
    // A key of only 0xff has coefficients beyond the modulus (FIPS 203 section 7.2).
    let bytes = [UInt8](repeating: 0xff, count: count)
    #expect(!HybridExchange(role: .server).accept(bytes))
    #expect(!HybridExchange(role: .client, privateKey: try knownKey()).accept(bytes))
  }

  /// Returns the key exchange and the secret of each side that finishes.
  private func shakeHands(offers: [Bool], alter: (inout [UInt8]) -> Void = { _ in }) throws
    -> [(exchange: KeyExchange, secret: [UInt8]?)]
  {
    let certificates = GatewayCertificates()
    let sides = try (0..<2).map { index in
      try TunnelTLS(
        role: index == 0 ? .client : .server,
        credentials: TunnelTLS.Credentials(certificates.leaf(index)),
        certificateAuthority: certificates.authority(1 - index),
        spiffeURI: certificates.uri(1 - index),
        offersMLKEM: offers[index]
      ).engine
    }
    var (bytes, out) = ([UInt8](), [(exchange: KeyExchange, secret: [UInt8]?)]())
    for round in 0..<4 {
      let progress = sides[round % 2].advance(bytes)
      if case .finished(let peer) = progress.state {
        out.append((peer.keyExchange, sides[round % 2].export("test", [1], 32)))
      }
      bytes = progress.output
      if round == 0 { alter(&bytes) }
    }
    return out
  }

  @Test(arguments: [[true, true], [true, false], [false, true]])
  func bothSidesAgreeWithOrWithoutIt(offers: [Bool]) throws {
    let sides = try shakeHands(offers: offers)
    try #require(sides.count == 2)
    #expect(sides.allSatisfy { $0.exchange == (offers == [true, true] ? .hybrid : .classical) })
    #expect(sides[0].secret != nil && sides[0].secret == sides[1].secret)
  }

  @Test func hidingTheExtensionFromTheServerEndsTheHandshake() throws {
    var isFound = false
    let sides = try shakeHands(offers: [true, true]) { hello in
      guard let range = hello.firstRange(of: Self.extensionHeader) else { return }
      // The server ignores an unknown type.
      hello[range.lowerBound + 1] += 1
      isFound = true
    }
    #expect(isFound && sides.isEmpty)
  }
}
