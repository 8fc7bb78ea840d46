internal import Base
internal import POSIX
internal import Replication

/// The revocations and root changes that this machine has sent, so that a peer cannot hide them from a rollback.
///
/// A file beside the context. Each line has the ID of a grant that was ended, and then the IDs of the changesets that stay.
struct KnownRevocations: Sendable {
  let path: String
  private let folder: String
  /// The oldest lines go when the file would be larger, in bytes.
  private static let limit = 4 << 20

  init(_ context: AdminContext, of clusterSet: Digest) {
    folder = context.folder
    path = "\(context.folder)/\(clusterSet.short).revoked"
  }

  var floors: [Floor] {
    lines.compactMap { line in
      let words = line.split(separator: " ")
      let ids = words.compactMap { Digest(hex: String($0)) }
      guard ids.count == words.count, let grant = ids.first else { return nil }
      return Floor(grant: grant, time: .max, keep: Array(ids.dropFirst()))
    }
  }

  /// Returns whether a revocation has ended a grant, or one above it without keeping it.
  ///
  /// - Parameter chain: the IDs from the genesis down to the grant, both included.
  func ends(_ chain: [Digest]) -> Bool {
    floors.contains { floor in
      guard let index = chain.firstIndex(of: floor.grant) else { return false }
      return index + 1 == chain.count || !floor.keep.contains(chain[index + 1])
    }
  }

  /// Records the grants that a changeset ends. A folder that cannot be written costs nothing but the memory.
  func add(_ changeset: Changeset) {
    let new = Self.floors(of: changeset).map {
      ([$0.grant] + $0.keep).map(\.hex).joined(separator: " ")
    }
    guard !new.isEmpty else { return }
    var all = ArraySlice(lines.filter { !new.contains($0) } + new)
    var size = all.reduce(0) { $0 + $1.utf8.count + 1 }
    while size > Self.limit, let oldest = all.popFirst() { size -= oldest.utf8.count + 1 }
    try? TextFile.makeDirectory(folder)
    try? TextFile.write(Array(all.map { $0 + "\n" }.joined().utf8), to: path, replacing: true)
  }

  /// Returns the floors of a changeset that end a grant for good. A root change ends the root version before it.
  static func floors(of changeset: Changeset) -> [Floor] {
    let root = changeset.rootChange.map {
      Floor(grant: changeset.under, time: .max, keep: ($0.keep + [changeset.id]).sorted())
    }
    return changeset.floors.filter { $0.time == .max } + (root.map { [$0] } ?? [])
  }

  private var lines: [String] {
    guard Files.exists(path), let text = try? TextFile.read(path, limit: Self.limit) else {
      return []
    }
    return text.split(separator: "\n").map { String($0) }
  }
}
