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
  static func adminPath(of slice: String) -> String { "slice/\(slice)/declared" }
}

extension SlicePlan {
  /// Makes each plan without changes record that an admin has applied the slice, if a Slice object could delete it otherwise.
  public static func declare(_ plans: inout [SlicePlan], in table: RegisterTable) {
    let source = IndexedRegisters(table)
    let prefixes = source.paths(withPrefix: "cluster/", in: .clusterset).compactMap {
      if case .cluster(let name) = SlicePath($0) { SliceDeclaration.prefix(of: name) } else { nil }
    }
    for index in plans.indices where plans[index].isEmpty {
      let values = prefixes.compactMap { source.value($0 + plans[index].slice) }
      plans[index].declare(after: values.compactMap { SliceDeclaration($0).owned }, in: source)
    }
  }

  private mutating func declare(after owned: [HybridTime], in source: some RegisterSource) {
    guard let latest = owned.max() else { return }
    let base = SlicePath.slice(slice).text
    let isOwned = ([base] + source.paths(withPrefix: base + "/", in: .clusterset)).allSatisfy {
      source.register($0, in: .clusterset)?.time ?? .zero <= latest
    }
    guard isOwned else { return }
    setAdminDeclaration(["after": .string("\(latest.rawValue)")], in: source)
    notes.append("the slice stays as it is, also when its Slice objects are deleted")
  }

  mutating func setAdminDeclaration(_ value: Value?, in source: some RegisterSource) {
    let path = SliceDeclaration.adminPath(of: slice)
    guard let change = PlanChange(path: path, old: source.value(path), new: value) else { return }
    changes.append(change)
    writes.append(RegisterWrite(path: path, value: value))
  }
}
