public import Base
internal import Crypto
internal import FoundationEssentials
internal import POSIX
internal import SwiftASN1
internal import X509

/// The certificate authority of one cluster: a P-256 key that never leaves its data directory. Its
/// certificate stands in the cluster's signed record, where everyone finds it; no other CA exists.
public struct ClusterCA: Sendable {
  /// X.509 DER, self-signed. It has no end (RFC 5280, section 4.1.2.5): the signed state says whether it is trusted, and
  /// the clock of its machine may have been wrong when it was made.
  public let certificate: [UInt8]
  private let issuer: Certificate
  private let key: P256.Signing.PrivateKey

  /// How long leaves live unless said otherwise; see `LeafIdentity.isDue`.
  public static let leafLifetime: Duration = .seconds(24 * 3_600)
  /// Leaves count from a little earlier, so that clocks may differ.
  package static let clockTolerance = 3_600.0

  /// Makes a new CA.
  public init(cluster: String, clusterSet: Base.Digest) throws(ClusterCAError) {
    let key = P256.Signing.PrivateKey()
    do {
      let name = try DistinguishedName {
        OrganizationName("Starling \(clusterSet.short)")
        CommonName("\(cluster.prefix(48)) cluster CA")
      }
      let identifier = ArraySlice(
        Sodium.sha256(Array(key.publicKey.derRepresentation)).bytes[..<20])
      let certificate = try Certificate(
        version: .v3, serialNumber: Certificate.SerialNumber(), publicKey: .init(key.publicKey),
        notValidBefore: Date(timeIntervalSince1970: 0),
        // 9999-12-31T23:59:59Z
        notValidAfter: Date(timeIntervalSince1970: 253_402_300_799), issuer: name, subject: name,
        signatureAlgorithm: .ecdsaWithSHA256,
        extensions: Certificate.Extensions {
          Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
          Critical(KeyUsage(keyCertSign: true, cRLSign: true))
          SubjectKeyIdentifier(keyIdentifier: identifier)
        }, issuerPrivateKey: .init(key))
      try self.init(certificate, key)
    } catch {
      throw .unusable("cannot create the cluster's CA: \(error)")
    }
  }

  private init(_ issuer: Certificate, _ key: P256.Signing.PrivateKey) throws {
    self.issuer = issuer
    self.key = key
    certificate = try der(issuer)
  }

  /// A leaf for both ends of TLS, with a key of its own.
  public func issue(
    _ identity: SPIFFEIdentity, for lifetime: Duration = leafLifetime, now: Now
  ) throws(ClusterCAError) -> LeafIdentity {
    let leafKey = P256.Signing.PrivateKey()
    let start = Date(timeIntervalSince1970: Double(now.wallMilliseconds) / 1_000)
    let end = start + Double(lifetime.nanoseconds) / 1e9
    do {
      let subject = try DistinguishedName {
        CommonName(commonName(identity))
      }
      // Without it a client that knows the CAs of several peers tries one of them: they share their name.
      let authority = AuthorityKeyIdentifier(
        keyIdentifier: try issuer.extensions.subjectKeyIdentifier?.keyIdentifier)
      let leaf = try Certificate(
        version: .v3, serialNumber: Certificate.SerialNumber(),
        publicKey: .init(leafKey.publicKey), notValidBefore: start - Self.clockTolerance,
        notValidAfter: end, issuer: issuer.subject, subject: subject,
        signatureAlgorithm: .ecdsaWithSHA256,
        extensions: Certificate.Extensions {
          Critical(BasicConstraints.notCertificateAuthority)
          Critical(KeyUsage(digitalSignature: true))
          try ExtendedKeyUsage([.clientAuth, .serverAuth])
          authority
          SubjectAlternativeNames([.uniformResourceIdentifier(identity.uri)])
        }, issuerPrivateKey: .init(key))
      return LeafIdentity(
        identity: identity, certificate: try der(leaf),
        privateKey: Array(leafKey.derRepresentation), issuedMilliseconds: now.wallMilliseconds,
        notAfterMilliseconds: UInt64(max(0, end.timeIntervalSince1970 * 1_000)))
    } catch {
      throw .unusable("cannot issue a certificate for \(identity): \(error)")
    }
  }

  private func commonName(_ identity: SPIFFEIdentity) -> String {
    switch identity.role {
    case .peer(let id): "\(identity.cluster.prefix(40)) peer \(id.short)"
    case .gateway(let slice, _): "\(identity.cluster.prefix(28)) gateway \(slice.prefix(24))"
    }
  }
}

/// A leaf certificate with its private key.
public struct LeafIdentity: Hashable, Sendable {
  public var identity: SPIFFEIdentity
  /// X.509 DER.
  public var certificate: [UInt8]
  /// PKCS #8 DER.
  public var privateKey: [UInt8]
  public var issuedMilliseconds: UInt64
  public var notAfterMilliseconds: UInt64

  /// Whether it is time for a new one: a third of its lifetime is over, or it is from the future, since the clock was
  /// wrong when it was issued.
  public func isDue(at milliseconds: UInt64) -> Bool {
    let tolerance: UInt64 = 60_000
    let third = (notAfterMilliseconds - min(issuedMilliseconds, notAfterMilliseconds)) / 3
    return milliseconds >= issuedMilliseconds + third
      || milliseconds + tolerance < issuedMilliseconds
  }
}

/// The reason why a cluster's CA cannot be used, as a sentence.
public enum ClusterCAError: Error, Hashable, Sendable, CustomStringConvertible {
  case unusable(String)

  public var description: String {
    switch self {
    case .unusable(let reason): reason
    }
  }
}

func der(_ certificate: Certificate) throws -> [UInt8] {
  var serializer = DER.Serializer()
  try serializer.serialize(certificate)
  return serializer.serializedBytes
}

// MARK: - On disk

extension ClusterCA {
  /// Reads the CA of a data directory, or makes it there at the first start (`ca.pem`, mode 0600).
  public static func openOrCreate(
    directory: String, cluster: String, clusterSet: Base.Digest
  ) throws(ClusterCAError) -> ClusterCA {
    let path = "\(directory)/ca.pem"
    let content: Files.Content
    do throws(SystemError) {
      content = try Files.read(path, limit: 16_384)
    } catch {
      guard error.isMissing else {
        throw .unusable("\(path): cannot read the CA: \(error.reason)")
      }
      let made = try ClusterCA(cluster: cluster, clusterSet: clusterSet)
      try made.write(to: path)
      return made
    }
    guard !content.isExposed else {
      throw .unusable(
        "\(path): other users can read the CA's key (mode 0\(String(content.mode, radix: 8))); "
          + "run: chmod 600 \(path.shellWord)")
    }
    return try ClusterCA(pem: String(decoding: content.bytes, as: UTF8.self), path: path)
  }

  /// - Parameter path: where it was found, for errors.
  package init(pem: String, path: String) throws(ClusterCAError) {
    do {
      let documents = try PEMDocument.parseMultiple(pemString: pem)
      guard documents.count == 2 else {
        throw ClusterCAError.unusable("the file needs a key and a certificate")
      }
      let issuer = try Certificate(pemDocument: documents[0])
      let key = try P256.Signing.PrivateKey(pemRepresentation: documents[1].pemString)
      guard issuer.publicKey == Certificate.PublicKey(key.publicKey) else {
        throw ClusterCAError.unusable("the key is not that of the certificate")
      }
      try self.init(issuer, key)
    } catch {
      throw .unusable("\(path): not a cluster CA: \(error)")
    }
  }

  private func write(to path: String) throws(ClusterCAError) {
    let text: String
    do {
      text = try issuer.serializeAsPEM().pemString + "\n" + key.pemRepresentation + "\n"
    } catch {
      throw .unusable("\(path): cannot encode the CA: \(error)")
    }
    do throws(SystemError) {
      try Files.replace(path, with: Array(text.utf8))
    } catch {
      throw .unusable("\(path): cannot write the CA: \(error.reason)")
    }
  }
}
