internal import Base
internal import Replication
internal import Slices

/// Who, besides one cluster's object, relies on a slice.
struct SliceOwnership {
  let slice: String
  let cluster: String
  let facts: SliceSigning.Facts

  private var table: RegisterTable { facts.state.table }
  private var writes: [RegisterValue] { facts.state.registers(of: slice).map(\.effective) }

  private var otherSigners: [SigningCluster] {
    facts.state.signers.filter { $0.name != cluster && $0.maySign(slice) }
  }

  func isDeclared(by cluster: String) -> Bool {
    table.value(SliceDeclaration.prefix(of: cluster) + slice).map { SliceDeclaration($0).isGone }
      == false
  }

  /// The time of this cluster's newest write that is still in force.
  var lastSigned: HybridTime? { writes.filter { $0.author == facts.key }.map(\.time).max() }

  func isWrittenByAdmin(after time: HybridTime) -> Bool {
    let signers = [facts.key] + otherSigners.map(\.key)
    return writes.contains { $0.time > time && !signers.contains($0.author) }
  }

  /// The write that deleted the slice; `nil` if the slice exists, or never did.
  var deletion: RegisterValue? {
    facts.state.registers(of: slice).first {
      $0.path == SlicePath.slice(slice).text && $0.value == nil
    }?.effective
  }

  /// True if another cluster has deleted the slice although this one declares it, as an earlier release does.
  var isDeletedOverDeclaration: Bool {
    isDeclared(by: cluster) && otherSigners.contains { $0.key == deletion?.author }
  }

  /// Returns why the object's deletion has to leave the slice; `nil` if it may delete it.
  ///
  /// - Parameter owned: the newest change that the object stands for.
  func reasonToKeep(owned: HybridTime) -> String? {
    if let newest = facts.state.newest(of: slice), newest.time > owned {
      return "key \(newest.author.short) has changed or applied it at "
        + CivilDate.rfc3339(newest.time.milliseconds)
    }
    if let other = otherSigners.first(where: { isDeclared(by: $0.name) }) {
      return "\(other.name) has a Slice object for it too"
    }
    if let other = otherSigners.first(where: { !$0.declaresSlices }) {
      return "\(other.name) may sign it too, and its release does not tell whether it has an object"
    }
    return facts.state.foreignUsers[slice].map { "slice \($0) has it as its QoS profile" }
  }

  /// Returns the clusters that may hold a change or a declaration which this peer lacks, ascending: the silent members and
  /// signers, or all others if none answers.
  func silent(answering: Set<String>) -> [String] {
    let others = facts.state.joined.subtracting([cluster])
    guard !others.isDisjoint(with: answering) else { return others.sorted() }
    let signers = Set(otherSigners.map(\.name))
    return others.subtracting(answering).filter {
      signers.contains($0) || table.value(SlicePath.member(slice: slice, cluster: $0).text) != nil
    }.sorted()
  }
}
