import Base
import Foundation
import Testing

@testable import API
@testable import Fixtures
@testable import Identity

@Suite(.adapter) struct MessageSignatureTests {
  let now: Int64 = 1_790_000_000
  let key = SigningKey()

  /// Where the requests arrive.
  let peer = ServerEndPoint(certificate: Sodium.sha256([1]), address: IPEndpoint("192.0.2.1:7443"))

  func request(_ target: String = "/v1/log?limit=5", method: String = "GET") -> SignableRequest {
    SignableRequest(method: method, authority: "192.0.2.1:7443", target: target)
  }

  func signed(
    _ request: SignableRequest, at time: Int64? = nil, for certificate: Digest? = nil
  ) -> SignableRequest {
    var request = request
    request.fields += MessageSignature.fields(
      signing: request, for: certificate, by: key.signer, nowSeconds: time ?? now)
    return request
  }

  func problem(
    _ request: SignableRequest, at peer: ServerEndPoint? = nil,
    _ verifier: SignatureVerifier = .init()
  ) -> SignatureProblem? {
    do {
      let claim = try verifier.claim(of: request, at: peer ?? self.peer, nowSeconds: now)
      #expect(claim.key == key.publicKey)
      try verifier.admit(claim, nowSeconds: now)
      return nil
    } catch {
      return error
    }
  }

  /// RFC 9421, B.2.6, with the key of B.1.4: Ed25519 is deterministic, so signing gives the same.
  @Test func signatureOfTheRFC() throws {
    // PKCS #8 ends in the 32 bytes of the seed.
    let pkcs8 = try #require(
      Data(base64Encoded: "MC4CAQAwBQYDK2VwBCIEIJ+DYvh6SEqVTm50DFtMDoQikTmiCqirVv9mWG9qfSnF"))
    let key = try #require(SigningKey(seed: Array(pkcs8.suffix(32))))
    let spki = try #require(
      Data(base64Encoded: "MCowBQYDK2VwAyEAJrQLj5P/89iXES9+vFgrIy29clF9CC/oPPsw3c5D0bs="))
    #expect(key.publicKey.bytes == Array(spki.suffix(32)))
    let request = SignableRequest(
      method: "POST", authority: "example.com", target: "/foo?param=Value&Pet=dog",
      fields: [
        ("Host", "example.com"), ("Date", "Tue, 20 Apr 2021 02:07:55 GMT"),
        ("Content-Type", "application/json"), ("Content-Length", "18"),
      ])
    let input =
      #"sig-b26=("date" "@method" "@path" "@authority" "content-type" "content-length")"#
      + #";created=1618884473;keyid="test-key-ed25519""#
    let members = try #require(StructuredField.dictionary(input))
    guard case .list(let covered, let parameters) = members["sig-b26"] else {
      Issue.record("no inner list")
      return
    }
    let base = try #require(MessageSignature.base(of: request, covered, parameters))
    #expect(
      String(decoding: base, as: UTF8.self) == """
        "date": Tue, 20 Apr 2021 02:07:55 GMT
        "@method": POST
        "@path": /foo
        "@authority": example.com
        "content-type": application/json
        "content-length": 18
        "@signature-params": ("date" "@method" "@path" "@authority" "content-type" \
        "content-length");created=1618884473;keyid="test-key-ed25519"
        """)
    let expected =
      "wqcAqbmYJ2ji2glfAMaRy4gruYYnx2nEFN2HN6jrnDnQCK1u02Gb04v9EDgwUPiu4A0w6vuQv5lIp5WPpBKRCw=="
    #expect(Data(key.sign(base).bytes).base64EncodedString() == expected)
  }

  @Test func componentsFollowTheRFC() {
    var request = SignableRequest(
      method: "GET", authority: "WWW.Example.com:443", target: "/p%20a?x=1&y=?",
      fields: [("X-A", " one "), ("x-b", "b"), ("x-a", "two\t")])
    #expect(request.value(of: "@authority") == "www.example.com")
    #expect(request.value(of: "@path") == "/p%20a")
    #expect(request.value(of: "@query") == "?x=1&y=?")
    #expect(request.value(of: "@target-uri") == "https://www.example.com/p%20a?x=1&y=?")
    #expect(request.value(of: "x-a") == "one, two")
    #expect(request.value(of: "x-c") == nil)
    #expect(request.value(of: "@status") == nil)
    request.target = "/"
    #expect(request.value(of: "@query") == "?")
  }

  @Test func whatIsAlteredDoesNotVerify() {
    let good = signed(request("/v1/changesets?a=1", method: "POST"))
    #expect(problem(good) == nil)
    var other = good
    other.method = "GET"
    #expect(problem(other) == .badSignature)
    other = good
    other.target = "/v1/changesets?a=2"
    #expect(problem(other) == .badSignature)
    other = good
    other.target = "/v1/changeset?a=1"
    #expect(problem(other) == .badSignature)
    other = signed(request(), for: peer.certificate)
    other.authority = "us-1.example:7443"
    #expect(problem(other) == .badSignature)
  }

  @Test func aRequestNamesThePeerThatAnswersIt() {
    let elsewhere = IPEndpoint("192.0.2.2:7443")
    let named = signed(request(), for: peer.certificate)
    #expect(problem(named, at: .init(certificate: peer.certificate, address: elsewhere)) == nil)
    #expect(
      problem(named, at: .init(certificate: Sodium.sha256([2]), address: peer.address))
        == .otherPeer)
    #expect(problem(named, at: .init(certificate: nil, address: peer.address)) == .otherPeer)
    // As release 0.1.0 signs.
    let unnamed = signed(request())
    #expect(problem(unnamed) == nil)
    #expect(
      problem(unnamed, at: .init(certificate: peer.certificate, address: elsewhere)) == .otherPeer)
    #expect(problem(unnamed, at: .init(certificate: peer.certificate, address: nil)) == .otherPeer)
    var byName = request()
    byName.authority = "eu-1.example:7443"
    #expect(problem(signed(byName)) == .otherPeer)
    #expect(problem(signed(byName, for: peer.certificate)) == nil)
    var standardPort = request()
    standardPort.authority = "192.0.2.1"
    let https = ServerEndPoint(certificate: nil, address: IPEndpoint("192.0.2.1:443"))
    #expect(problem(signed(standardPort), at: https) == nil)
  }

  @Test func onlyFreshRequestsPassAndOnlyOnce() {
    let verifier = SignatureVerifier()
    let good = signed(request())
    #expect(problem(good, at: nil, verifier) == nil)
    #expect(problem(good, at: nil, verifier) == .replayed)
    #expect(problem(signed(request(), at: now - 60), at: nil, verifier) == nil)
    #expect(problem(signed(request(), at: now + 60), at: nil, verifier) == nil)
    for time in [now - 61, now + 61, 0, -5] {
      #expect(
        problem(signed(request(), at: time), at: nil, verifier)
          == .outsideWindow(created: time, now: now))
    }
  }

  @Test func eachReaderHasAShareOfTheNonces() throws {
    var cache = NonceCache(limit: 400)
    let keys = (0..<4).map { _ in SigningKey().publicKey }
    func fill(_ key: PublicKey) -> Int {
      var count = 0
      while (try? cache.admit("\(count)", of: key, nowSeconds: now)) != nil { count += 1 }
      return count
    }
    #expect(fill(keys[0]) == 400)
    #expect(throws: SignatureProblem.tooMany) {
      try cache.admit("new", of: keys[0], nowSeconds: now)
    }
    // Others are not locked out, and have less only because there are more of them.
    #expect(keys.dropFirst().map(fill) == [200, 133, 100])
    #expect(fill(SigningKey().publicKey) == 80)
    #expect(fill(SigningKey().publicKey) == 66)
    #expect(fill(SigningKey().publicKey) == NonceCache.smallestShare)
  }

  @Test func noncesAreForgottenWhenTheirSignaturesHaveEnded() throws {
    var cache = NonceCache(limit: 64)
    let key = key.publicKey
    try cache.admit("a", of: key, nowSeconds: now)
    #expect(throws: SignatureProblem.replayed) {
      try cache.admit("a", of: key, nowSeconds: now + 120)
    }
    for i in 0..<63 { try cache.admit("\(i)", of: key, nowSeconds: now + 120) }
    #expect(throws: SignatureProblem.tooMany) {
      try cache.admit("b", of: key, nowSeconds: now + 121)
    }
    try cache.admit("a", of: key, nowSeconds: now + 242)
    // The clock was a day ahead.
    var early = NonceCache(limit: 64)
    for i in 0..<64 { try early.admit("\(i)", of: key, nowSeconds: now + 86_400) }
    _ = try? early.admit("a", of: key, nowSeconds: now)
    try early.admit("a", of: key, nowSeconds: now + 121)
  }

  @Test(arguments: [
    ("Signature-Input", ""), ("Signature-Input", "sig1"), ("Signature-Input", "sig1=("),
    ("Signature-Input", "sig1=(\"@method\";req);tag=\"starling-api-v1\""),
    ("Signature", "sig1=:AAAA:"), ("Signature", "sig1=?1"), ("Signature", "é"),
    ("Signature", "sig2=:AAAA:"),
  ])
  func malformedFieldsAreRefused(_ name: String, _ value: String) {
    var request = signed(request())
    request.fields.removeAll { $0.name == name }
    #expect(problem(request) == .missing)
    request.fields.append((name, value))
    let problem = problem(request)
    guard case .malformed = problem else {
      Issue.record("\(String(describing: problem))")
      return
    }
  }

  @Test func parametersAreRequired() {
    let good = signed(request())
    let input = good.field("signature-input") ?? ""
    func altered(_ old: String, _ new: String) -> SignatureProblem? {
      var request = good
      request.fields.removeAll { $0.name == "Signature-Input" }
      request.fields.append(("Signature-Input", input.replacing(old, with: new)))
      return problem(request)
    }
    #expect(
      altered("alg=\"ed25519\"", "alg=\"rsa-v1_5-sha256\"") == .malformed("alg is not ed25519"))
    #expect(
      altered(key.publicKey.hex, "me")
        == .malformed("keyid is not a key of 64 hexadecimal digits"))
    #expect(altered("\"@path\" ", "") == .uncovered("@path"))
    #expect(altered("\"@path\"", "\"@path\" \"@path\"") != nil)
    #expect(altered("created=\(now)", "created=\(now - 1)") == .badSignature)
    #expect(altered(";created=\(now)", "") == .malformed("no created"))
    #expect(altered(MessageSignature.tag, "x") != nil)
    #expect(altered("nonce=", "nonsense=") != nil)
  }

  @Test func structuredFieldsSurviveGarbage() {
    var rng = SeededGenerator(seed: 7)
    let alphabet = Array("sig1=(\"@m\";a=1 :AA==:?01,) \t*-\\é\u{0}".utf8)
    for _ in 0..<20_000 {
      let count = Int.random(in: 0..<40, using: &rng)
      let bytes = (0..<count).map { _ in alphabet[Int.random(in: 0..<alphabet.count, using: &rng)] }
      _ = StructuredField.dictionary(String(decoding: bytes, as: UTF8.self))
    }
    #expect(StructuredField.dictionary("a=1,") == nil)
    #expect(StructuredField.dictionary("a=1.5") == nil)
    #expect(StructuredField.dictionary("a=1234567890123456") == nil)
    #expect(StructuredField.dictionary("a=\"\\x\"") == nil)
    #expect(StructuredField.dictionary("A=1") == nil)
    #expect(StructuredField.dictionary("") == [:])
  }
}
