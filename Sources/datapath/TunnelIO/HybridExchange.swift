internal import COpenSSL
internal import Crypto
internal import Foundation
internal import Tunnel

/// Adds ML-KEM-768 (FIPS 203) to the X25519 of one TLS handshake, so that recorded packets resist a later quantum computer.
///
/// The client's encapsulation key is an extension of its ClientHello, and the server's ciphertext one of EncryptedExtensions.
/// Both sides sign the transcript (RFC 8446 section 4.4.3), so an attacker on the path cannot remove either. A server of an earlier
/// release ignores the extension (section 4.1.2), and the tunnel has X25519 alone.
///
/// OpenSSL has ML-KEM only from 3.5 on. It calls this class under the lock of its `TunnelTLS`.
final class HybridExchange {
  /// From the range for private use (RFC 8446 section 11).
  private static let extensionType: UInt32 = 0xff53
  private static let label = Array("starling-tunnel-v1 ML-KEM-768".utf8)

  private let role: TLSRole
  private var privateKey: MLKEM768.PrivateKey?
  private var sharedSecret: [UInt8]?
  /// The extension to send. OpenSSL reads it after the callback has returned.
  private var outgoing: UnsafeMutableBufferPointer<UInt8>?

  /// - Parameter privateKey: a client's key, for tests with known answers; `nil` generates one.
  init(role: TLSRole, privateKey: MLKEM768.PrivateKey? = nil) {
    (self.role, self.privateKey) = (role, privateKey)
  }

  deinit { outgoing?.deallocate() }

  var keyExchange: KeyExchange { sharedSecret == nil ? .classical : .hybrid }

  /// Returns keying material that depends on both secrets. Without ML-KEM it is the TLS exporter's, as in earlier releases.
  func combine(with exported: [UInt8]) -> [UInt8] {
    guard let sharedSecret else { return exported }
    return TunnelOpenSSL.crypto.derive(sharedSecret + exported, [], Self.label, exported.count)
  }

  /// Makes the handshakes of a context use this exchange, which has to outlive it. See `SSL_CTX_add_custom_ext(3)`.
  func attach(to context: OpaquePointer) -> Bool {
    let own = Unmanaged.passUnretained(self).toOpaque()
    let messages = SSL_EXT_TLS1_3_ONLY | SSL_EXT_CLIENT_HELLO | SSL_EXT_TLS1_3_ENCRYPTED_EXTENSIONS
    return SSL_CTX_add_custom_ext(
      context, Self.extensionType, UInt32(messages),
      { _, _, _, bytes, count, _, _, alert, own in
        guard let own,
          let data = Unmanaged<HybridExchange>.fromOpaque(own).takeUnretainedValue().offer()
        else {
          alert?.pointee = SSL_AD_INTERNAL_ERROR
          return -1
        }
        bytes?.pointee = UnsafePointer(data.baseAddress)
        count?.pointee = data.count
        return 1
      }, nil, own,
      { _, _, _, bytes, count, _, _, alert, own in
        let data = Array(UnsafeBufferPointer(start: bytes, count: count))
        guard let own, Unmanaged<HybridExchange>.fromOpaque(own).takeUnretainedValue().accept(data)
        else {
          alert?.pointee = SSL_AD_ILLEGAL_PARAMETER
          return 0
        }
        return 1
      }, own) == 1
  }

  /// Returns the extension to send. OpenSSL asks a server only if the client has sent one.
  private func offer() -> UnsafeMutableBufferPointer<UInt8>? {
    if role == .client, outgoing == nil, let key = try? privateKey ?? MLKEM768.PrivateKey() {
      privateKey = key
      keep(key.publicKey.rawRepresentation)
    }
    return outgoing
  }

  /// Takes the other side's extension, and returns false if it is malformed.
  func accept(_ data: [UInt8]) -> Bool {
    let secret: SymmetricKey?
    if role == .client {
      secret = try? privateKey.take()?.decapsulate(data)
    } else {
      let result = try? MLKEM768.PublicKey(rawRepresentation: data).encapsulate()
      if let result { keep(result.encapsulated) }
      secret = result?.sharedSecret
    }
    sharedSecret = secret?.withUnsafeBytes { Array($0) }
    return sharedSecret != nil
  }

  private func keep(_ data: Data) {
    outgoing?.deallocate()
    outgoing = .allocate(capacity: data.count)
    _ = outgoing?.initialize(fromContentsOf: data)
  }
}
