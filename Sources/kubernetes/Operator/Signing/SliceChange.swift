public import Base
public import Replication

/// The writes that a cluster signs for one Slice object.
public struct SliceChange: Sendable {
  public let slice: String
  public let grant: Digest
  public let time: HybridTime
  public let message: String
  public let writes: [Write]
  /// The values that the writes replace, keyed by path, for `starling rollback`.
  public let previous: [String: Value]
  /// The changesets whose values the writes only repeat to settle a conflict, keyed by path. They say what those values
  /// replaced.
  public let repeated: [String: Changeset]
  /// The object that asks for the change; `nil` if it was deleted.
  let object: SliceObject?
}
