public import Base
internal import Slices

/// A grant that is in effect and not revoked, whether it has expired or not.
public struct OpenGrant: Sendable {
  private let id: Digest
  private let key: PublicKey
  /// The cluster whose signing key it names.
  private let signer: String?
  private let capabilities: Set<String>
  private let isExpired: Bool

  /// Creates the description of a grant.
  ///
  /// - Parameter message: of the changeset that makes it. That of a signing grant begins with `@signer/` and the cluster.
  public init(id: Digest, key: PublicKey, message: String, capabilities: [String], isExpired: Bool)
  {
    let (word, prefix) = (message.prefix { $0 != " " }, "@signer/")
    let name = String(word.dropFirst(prefix.count))
    signer = word.hasPrefix(prefix) && NameRules.isLabel(name) ? name : nil
    (self.id, self.key, self.isExpired) = (id, key, isExpired)
    self.capabilities = Set(capabilities)
  }

  /// Returns the attributed findings about expired signing grants, unless a valid one gives the key the same rights.
  ///
  /// A cluster is the first peer of its own changes, so no other clock is compared with the end of its grant.
  public static func expiredSigners(among grants: [OpenGrant]) -> [Finding] {
    let byKey = Dictionary(grouping: grants.filter { !$0.isExpired }, by: \.key)
    let byName = Dictionary(grouping: grants, by: \.signer).mapValues { Set($0.map(\.key)) }
    return grants.compactMap { grant -> Finding? in
      let valid = byKey[grant.key] ?? []
      guard let cluster = grant.signer, grant.isExpired,
        !grant.capabilities.isSubset(of: valid.flatMap(\.capabilities))
      else { return nil }
      // The name would revoke all grants of its key, and fails if two keys have it.
      var facts = Facts()
      facts.grant =
        valid.isEmpty && byName[cluster]?.count == 1 ? "signer/\(cluster)" : grant.id.hex
      return Finding(
        .signerExpired, "grant/\(grant.id.short)",
        "this signing grant of \(cluster) has expired, but still signs if that cluster sets its clock back",
        facts: facts)
    }.bounded.map { $0.attributed(to: "") }
  }
}
