/// One transaction that brings a table into the kernel.
public enum RuleChange<Rule: Hashable & Sendable>: Sendable {
  /// Replaces the table, whatever the kernel has.
  case replace(RuleTable<Rule>)
  /// Changes only what differs. It fails if the kernel lacks the former table.
  case edit(Edit)

  public struct Edit: Sendable {
    /// The table after the edit.
    public let table: RuleTable<Rule>
    /// The chains whose rules differ, with their new rules and with their former ones.
    public fileprivate(set) var chains: [(new: RuleTable<Rule>.Chain, old: [Rule])] = []
    fileprivate(set) var sets:
      [(name: String, deleted: [ElementSet.Datum], added: [ElementSet.Element])] = []
  }
}

extension RuleTable {
  /// Returns the change from the table that was loaded last; `nil` if nothing differs.
  ///
  /// - Parameter old: `nil` if the kernel may have anything.
  public func changes(from old: RuleTable?) -> RuleChange<Rule>? {
    guard let old, hasDeclarations(of: old) else { return .replace(self) }
    var edit = RuleChange<Rule>.Edit(table: self)
    edit.chains = zip(chains, old.chains).filter { $0.rules != $1.rules }.map { ($0, $1.rules) }
    // What the former rules have put into a set may mislead the new ones.
    if !edit.chains.isEmpty, sets.contains(where: { $0.elements == nil }) { return .replace(self) }
    for (set, former) in zip(sets, old.sets) where set.elements != former.elements {
      // Intervals may overlap, so one cannot be deleted by itself.
      if set.declaration.contains("flags interval") { return .replace(self) }
      let (deleted, added) = set.changes(from: former)
      if !deleted.isEmpty || !added.isEmpty { edit.sets.append((set.name, deleted, added)) }
    }
    return edit.chains.isEmpty && edit.sets.isEmpty ? nil : .edit(edit)
  }

  /// Returns true if the tables differ at most in their rules and elements.
  private func hasDeclarations(of other: RuleTable) -> Bool {
    counters == other.counters
      && sets.elementsEqual(other.sets) { ($0.name, $0.declaration) == ($1.name, $1.declaration) }
      && chains.elementsEqual(other.chains) {
        ($0.name, $0.kind, $0.hook, $0.priority, $0.isDropping)
          == ($1.name, $1.kind, $1.hook, $1.priority, $1.isDropping)
      }
  }
}

/// Remembers the tables that the kernel has, so that a load writes only what differs.
public struct TableLoader<Rule: Hashable & Sendable>: Sendable {
  /// The tables, keyed by name. The kernel may have anything under another name.
  public var loaded: [String: RuleTable<Rule>] = [:]

  public init() {}

  /// Brings a table into the kernel. If the kernel refuses an edit, another program may have changed the table, so it is replaced.
  ///
  /// - Parameter write: carries a change out.
  public mutating func load(_ table: RuleTable<Rule>, write: (RuleChange<Rule>) throws -> Void)
    throws
  {
    switch table.changes(from: loaded.removeValue(forKey: table.name)) {
    case .edit(let edit)?: if (try? write(.edit(edit))) == nil { try write(.replace(table)) }
    case .replace?: try write(.replace(table))
    case nil: break
    }
    loaded[table.name] = table
  }
}
