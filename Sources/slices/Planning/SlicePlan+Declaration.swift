internal import Base
internal import Replication
public import Slices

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
