internal import API
internal import Base
internal import Identity
internal import Replication

/// Judges a peer's changesets as a peer would, from the genesis down. A rollback signs values that it finds in them, so
/// a peer must not be able to make them up.
struct ChangesetProof {
  private let genesis: Genesis
  private let now: Now
  private let fetch: (Digest) async throws -> Changeset
  private var fetched: [Digest: Changeset] = [:]
  /// What each revocation keeps, and the file that it is known from, keyed by the grant that it ends.
  private var revocations: [Digest: [(keep: [Digest], file: String?)]] = [:]

  /// Grants and root versions above a changeset.
  private static let chainLimit = 256

  init(genesis: Genesis, now: APITime, fetch: @escaping (Digest) async throws -> Changeset) {
    self.genesis = genesis
    self.now = Now(instant: .zero, wallMilliseconds: now.milliseconds)
    self.fetch = fetch
  }

  /// Makes `verified` refuse what these revocations void.
  ///
  /// - Parameter file: where they are recorded; `nil` if the peer shows them.
  mutating func heed(_ floors: [Floor], from file: String? = nil) {
    for floor in floors { revocations[floor.grant, default: []].append((floor.keep, file)) }
  }

  /// Returns a changeset whose author signed it and had the right to, unless a known revocation voids it.
  mutating func verified(_ id: Digest) async throws -> Changeset {
    var chain: [Changeset] = []
    var next = id
    while next != genesis.id, chain.count < Self.chainLimit {
      if fetched[next] == nil { fetched[next] = try await fetch(next) }
      guard let link = fetched[next] else { break }
      chain.append(link)
      next = link.under
    }
    var state = ReplicatedState(genesis: genesis, crypto: .sodium)
    var changes = StateChanges()
    let outcomes = chain.reversed().map { state.ingest($0, now: now, changes: &changes) }
    guard let changeset = chain.first, outcomes.last == .accepted else {
      throw AdminError(
        .failed,
        "this peer shows a change that no authorised key signed (\(id.short)); nothing was sent",
        fix: "Do not trust this peer; compare with another one.")
    }
    for link in chain {
      guard let end = revocations[link.under]?.first(where: { !$0.keep.contains(link.id) }) else {
        continue
      }
      let undone = end.file.map { " If that revocation was undone, delete \($0)." } ?? ""
      throw AdminError(
        .failed,
        "this peer shows a change (\(id.short)) under the revoked grant \(link.under.short); "
          + "nothing was sent",
        fix: "Do not trust this peer; compare with another one.\(undone)")
    }
    return changeset
  }
}
