public import API
public import Base
internal import Replication
internal import Slices

/// Names for keys: `root`, `cluster/eu-1` for a peer, `signer/eu-1` for a cluster's signing key, or
/// the name from `starling grant --name`.
///
/// A person's name is the first word of the grant's signed message, `@ana`. Any admin who can grant can choose it, so a
/// name that several keys have is shown with each key's digits.
public struct KeyNames: Sendable {
  private var names: [PublicKey: String] = [:]
  private var counts: [String: Int] = [:]

  public init(_ grants: [APIGrant] = []) {
    for key in grants.first?.rootKeys ?? [] { names[key] = "root" }
    for grant in grants where grant.isUnrevoked {
      guard let key = grant.subject, names[key] == nil else { continue }
      names[key] = Self.name(in: grant.message)
      for case .own(let cluster) in grant.capabilities { names[key] = "cluster/\(cluster)" }
    }
    for name in names.values { counts[name, default: 0] += 1 }
  }

  public init(_ client: PeerClient) async throws {
    self.init(try await client.get("/v1/grants", as: APIGrants.self).grants)
  }

  private static func name(in message: String) -> String? {
    let word = String(message.prefix { $0 != " " }.dropFirst())
    let label = word.hasPrefix(signer(of: "")) ? String(word.dropFirst(signer(of: "").count)) : word
    return message.hasPrefix("@") && NameRules.isLabel(label) ? word : nil
  }

  /// Returns the name of the key with which a cluster signs its Slice objects.
  public static func signer(of cluster: String) -> String { "signer/\(cluster)" }

  /// Returns the message of a grant. Only `name` names the key, also for earlier releases.
  ///
  /// - Parameter reason: empty: none was given.
  public static func message(granting key: PublicKey, name: String?, reason: String) -> String {
    let standard = "grant to \(key.short)"
    if let name { return "@\(name) \(reason.isEmpty ? standard : reason)" }
    if reason.isEmpty { return standard }
    return Self.name(in: reason) == nil ? reason : "\(standard): \(reason)"
  }

  func name(_ key: PublicKey) -> String {
    names[key].map { counts[$0] == 1 ? $0 : "\($0) (\(key.short))" } ?? key.short
  }

  /// `nil` unless exactly one key has the name. A name that looks like the digits of a key never replaces them.
  func key(named name: String) -> PublicKey? {
    guard counts[name] == 1, name.count < 6 || !name.allSatisfy(\.isHexDigit) else { return nil }
    return names.first { $0.value == name }?.key
  }
}
