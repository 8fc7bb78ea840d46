public import API
public import Base
internal import Identity
public import Replication

/// The choice of which changes under a grant stay when the grant ends.
public enum KeepChoice: Hashable, Sendable {
  case all
  case none
  /// IDs, or their first digits.
  case these([String])
}

/// The end of a grant: what lives under it, and what of that stays.
public struct Revocation: Hashable, Sendable {
  public var detail: APIGrantDetail

  public init(_ detail: APIGrantDetail) {
    self.detail = detail
  }

  /// Changesets directly under the grant that a keep list can name, each once: what they carry further
  /// down is kept with them.
  public var candidates: [Digest] {
    let grants = detail.subtree.filter { $0.under == detail.grant.id && $0.state != .void }
    return Set(detail.live.map(\.id) + grants.map(\.id)).sorted()
  }

  /// The grants under which this one may be ended.
  public var need: NeededRight {
    var above = Set(detail.chain.map(\.id))
    // The subject may end its own grant, unless it is a token.
    if !isToken { above.insert(detail.grant.id) }
    return .floor(on: detail.grant.id, by: above)
  }

  public var isToken: Bool {
    detail.grant.capabilities.contains { if case .enrol = $0 { true } else { false } }
  }

  /// The floor that ends the grant.
  public func floor(keeping choice: KeepChoice) throws(AdminError) -> Floor {
    let keep: [Digest]
    switch choice {
    case .all: keep = candidates
    case .none: keep = []
    case .these(let names): keep = try Self.resolve(names, among: candidates)
    }
    guard keep.count <= StateLimits.keepIDs else {
      throw AdminError(
        .failed,
        "\(keep.count) changesets are under \(detail.grant.id.short); a revocation can keep "
          + "\(StateLimits.keepIDs)",
        fix:
          "Keep the most important ones with --keep ID, and apply the manifests again with another key "
          + "at once: that writes the others again.")
    }
    return Floor(grant: detail.grant.id, time: .max, keep: keep)
  }

  static func resolve(_ names: [String], among ids: [Digest]) throws(AdminError) -> [Digest] {
    var out: Set<Digest> = []
    for name in names {
      let matches = ids.filter { $0.hex.hasPrefix(name.lowercased()) }
      guard matches.count == 1, name.utf8.count >= 4 else {
        throw .usage(
          matches.isEmpty
            ? "no change under this grant begins with \(name)"
            : "\(name) is ambiguous: \(matches.count) changesets begin with it",
          fix: "Use an ID from the list above.")
      }
      out.insert(matches[0])
    }
    return out.sorted()
  }

  /// Returns a table of the live changes under the grant, and whether each would stay.
  public func table(keeping choice: KeepChoice?, now: APITime) -> Table {
    let kept: Set<Digest>? = choice.flatMap { try? Set(floor(keeping: $0).keep) }
    var table = Table(
      [.init("ID"), .init("MADE"), .init("WHAT"), .init("FATE")],
      ifEmpty: "No changes.")
    func fate(_ id: Digest) -> Table.Cell {
      guard let kept else { return "?" }
      return kept.contains(id) ? Table.Cell("kept", .good) : Table.Cell("ends", .bad)
    }
    for changeset in detail.live {
      table.rows.append([
        "\(changeset.id.short)", Table.Cell(Age.text(changeset.at, now: now)),
        Table.Cell(ChangesetSummary.text(changeset)), fate(changeset.id),
      ])
    }
    let shown = Set(detail.live.map(\.id))
    for grant in detail.subtree where !shown.contains(grant.id) && grant.state != .void {
      let indirect = grant.under != detail.grant.id
      table.rows.append([
        "\(grant.id.short)", Table.Cell(Age.text(grant.at, now: now)),
        Table.Cell(
          "grants \(ChangesetSummary.capabilities(grant.capabilities)) to "
            + (grant.subject?.short ?? "the root") + " (\(grant.changesets) changesets)"),
        indirect ? "same as its grant" : fate(grant.id),
      ])
    }
    return table
  }
}

extension [Revocation] {
  /// Returns the floors that end these grants. A named change has to be under one of them.
  public func floors(keeping choice: KeepChoice) throws(AdminError) -> [Floor] {
    var out: [Floor] = []
    for revocation in self {
      out.append(try revocation.floor(keeping: try part(of: choice, for: revocation)))
    }
    return out
  }

  /// Returns the part of a choice that concerns one of the grants.
  func part(of choice: KeepChoice, for revocation: Revocation) throws(AdminError) -> KeepChoice {
    guard case .these(let names) = choice else { return choice }
    let kept = try Revocation.resolve(names, among: flatMap(\.candidates))
    return .these(revocation.candidates.filter { kept.contains($0) }.map(\.hex))
  }
}

extension APIGrant {
  /// True also after its expiry, which binds no key that can sign with an earlier date at a peer of its own.
  var isUnrevoked: Bool { state == .valid || state == .expired }
}

/// Finds grants by what a person types: a name, a key, a grant's ID, or the first digits of either.
public enum GrantLookup {
  public static func find(_ typed: String, in grants: [APIGrant]) throws(AdminError) -> [APIGrant] {
    // A cluster can have had several signing keys, and its name stands for all of them.
    let prefix = KeyNames.signer(of: "")
    if typed.hasPrefix(prefix) {
      // Not all grants of these keys: an admin with `grant` can put the name on any key.
      let cluster = String(typed.dropFirst(prefix.count))
      let keys = Set(grants.signers(of: cluster).compactMap(\.subject))
      let found = grants.filter {
        $0.isSigner(of: cluster) && $0.subject.map(keys.contains) == true
      }
      if !found.isEmpty { return found }
    }
    let printed =
      typed.contains("-") ? grants.compactMap(\.subject).first { $0.fingerprint == typed } : nil
    let text =
      (printed ?? KeyNames(grants).key(named: typed))?.hex ?? TypedName.grant(typed).lowercased()
    guard text.utf8.count >= 6, text.utf8.allSatisfy({ "0123456789abcdef".utf8.contains($0) })
    else {
      throw .usage(
        "\"\(text)\" is not a key or a grant",
        fix:
          "Use a name such as cluster/eu-1, a fingerprint, or at least 6 hexadecimal digits; `starling get grants` shows them."
      )
    }
    let byID = grants.filter { $0.id.hex.hasPrefix(text) }
    let byKey = grants.filter { $0.subject?.hex.hasPrefix(text) ?? false }
    let keys = Set(byKey.compactMap(\.subject))
    guard byID.count + keys.count == 1 else {
      throw AdminError(
        .failed,
        byID.isEmpty && keys.isEmpty
          ? "no grant and no key begins with \(text)"
          : "\(text) is ambiguous: \(byID.count + keys.count) grants and keys begin with it",
        fix: "`starling get grants` shows them; a cluster's peer has own:CLUSTER.")
    }
    return byID.isEmpty ? byKey : byID
  }

  /// Returns whether all grants that a person names are void. A name that no grant has ever had gives `false`: a typing
  /// error must not pass for a revocation.
  public static func isRevoked(_ typed: String, in grants: [APIGrant]) -> Bool {
    if let found = try? find(typed, in: grants) { return found.allSatisfy { $0.state == .void } }
    // A key loses its name with its last grant.
    var keys: Set<PublicKey> = []
    for grant in grants {
      guard let key = grant.subject else { continue }
      if grant.message.hasPrefix("@\(typed) ") { keys.insert(key) }
      for case .own(let cluster) in grant.capabilities where typed == "cluster/\(cluster)" {
        keys.insert(key)
      }
    }
    let held = grants.filter { grant in grant.subject.map { keys.contains($0) } ?? false }
    return !held.isEmpty && held.allSatisfy { $0.state == .void }
  }
}
