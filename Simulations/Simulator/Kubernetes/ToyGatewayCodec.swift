internal import Base
internal import Controller
internal import Operator
internal import Synchronization
internal import Tunnel

/// A `GatewayCodec` without libraries. An encoded plan is its number in a table, and a certificate is a line of text.
final class ToyGatewayCodec: Sendable {
  private let table = Mutex<[GatewayPlanFile]>([])

  var codec: GatewayCodec {
    GatewayCodec(
      decode: { [self] bytes in
        Int(String(decoding: bytes, as: UTF8.self)).map { number in table.withLock { $0[number] } }
      },
      encode: { [self] file in
        table.withLock { table in
          if !table.contains(file) { table.append(file) }
          return table.lastIndex(of: file).map { Array("\($0)".utf8) }
        }
      }, digest: { String(decoding: $0, as: UTF8.self) }, publicKey: { Self.publicKey($0) },
      inspect: { leaf, identity, authority in
        let words = String(decoding: leaf.certificate, as: UTF8.self).split(separator: " ")
        guard words.count == 4, words[0] == identity.uri, Array(words[1].utf8) == authority,
          let issued = UInt64(words[2]), let expires = UInt64(words[3])
        else { return nil }
        return .init(identity: leaf, issuedMilliseconds: issued, expiresMilliseconds: expires)
      })
  }

  static func publicKey(_ key: [UInt8]) -> [UInt8] { key.map { ~$0 } }

  /// Returns `nil` for a host's certificate, which its running peer keeps current.
  static func expiry(of leaf: TunnelIdentity) -> UInt64? {
    String(decoding: leaf.certificate, as: UTF8.self).split(separator: " ").last.flatMap {
      UInt64($0)
    }
  }

  static func issue(_ request: CertificateRequest, now: Now) -> TunnelIdentity {
    let issuer = String(decoding: request.authority, as: UTF8.self)
    let expires = now.wallMilliseconds + UInt64(request.lifetime.milliseconds)
    let text = "\(request.identity.uri) \(issuer) \(now.wallMilliseconds) \(expires)"
    return TunnelIdentity(certificate: Array(text.utf8), privateKey: [])
  }
}
