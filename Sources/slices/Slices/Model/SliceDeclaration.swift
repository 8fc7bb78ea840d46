public import Base
public import Replication

/// The register `cluster/<c>/declares/<s>`: a cluster that may sign a slice has a Slice object for it.
///
/// A spec that equals the slice is never signed, so the slice's own registers do not show who relies on it.
public struct SliceDeclaration: Hashable, Sendable {
  /// The newest change of the slice that the object's deletion would take; `nil` if the object deletes nothing.
  public var owned: HybridTime?
  /// True if the object is gone and the slice's deletion waits. The register then only tells admins what is at stake.
  public var isGone: Bool

  public init(owned: HybridTime?, isGone: Bool = false) {
    self.owned = owned
    self.isGone = isGone
  }

  public init(_ value: Value) {
    owned = value["owned"]?.string.flatMap { UInt64($0) }.map { HybridTime(rawValue: $0) }
    isGone = value["gone"] == .bool(true)
  }

  public var value: Value {
    ["gone": .bool(isGone), "owned": owned.map { .string("\($0.rawValue)") } ?? .null]
  }

  /// Returns the part of a cluster's paths before the slice's name.
  public static func prefix(of cluster: String) -> String { "cluster/\(cluster)/declares/" }

  /// Returns the register in which an admin declares a slice without changing it. It is not a section, so a rollback passes over it.
  package static func adminPath(of slice: String) -> String { "slice/\(slice)/declared" }
}
