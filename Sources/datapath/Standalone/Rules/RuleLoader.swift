internal import Rulesets
internal import Slices

/// Decides how packet rules get into the kernel. A slice whose rules the kernel refuses keeps its last rules, so that one
/// bad change delays no other slice. The loader retries when the slice's rules change.
///
/// Call `begin`, then run each step and pass its result to `advance`, until the step is `.done`.
public struct RuleLoader: Sendable {
  public enum Step: Hashable, Sendable {
    /// Loads an nftables script.
    case load(String)
    /// Checks an nftables script without loading it.
    case check(String)
    /// Ends the work. With a failure, no rules could be loaded, and the previous rules stay in force.
    case done(failure: String?)
  }

  public struct Refusal: Hashable, Sendable {
    public var slice: HostSlice
    public var reason: String
  }

  private enum Phase: Sendable {
    case loading([String: HostSlice], [TextTable], isRetry: Bool)
    /// Checks a script without any slice. If that fails too, the host is at fault.
    case probing(failure: String)
    /// Looks for the slices that made the load fail. The first of `left` is being checked.
    case checking(left: ArraySlice<HostSlice>, failure: String, hasCulprit: Bool)
  }

  /// The refused rules, keyed by slice.
  public private(set) var refused: [String: Refusal] = [:]
  /// The rules in force, keyed by slice.
  public private(set) var inForce: [String: HostSlice] = [:]
  private var tables = TableLoader<String>()
  private var wanted: [HostSlice] = []
  private var phase: Phase?

  public init() {}

  /// Starts to put these rules into force.
  public mutating func begin(_ slices: [HostSlice]) -> Step {
    wanted = slices
    refused = refused.filter { slices.contains($0.value.slice) }
    return load(isRetry: false)
  }

  /// Returns the next step.
  ///
  /// - Parameter failure: the reason why the last step failed; `nil` if it succeeded.
  public mutating func advance(failure: String?) -> Step {
    switch (phase.take(), failure) {
    case (.loading(let rules, let loaded, _), nil):
      inForce = rules
      for table in loaded { tables.loaded[table.name] = table }
      return .done(failure: nil)
    case (.loading, _) where !tables.loaded.isEmpty:
      // The kernel may have other elements than those that were loaded.
      tables = TableLoader()
      return load(isRetry: false)
    case (.loading(_, _, isRetry: false), let failure?):
      phase = .probing(failure: failure)
      return .check(HostSliceRules.removal)
    case (.probing(let failure), nil):
      let suspects = wanted.filter { refused[$0.slice] == nil }
      return check(suspects[...], failure: failure, hasCulprit: false)
    case (.checking(var left, let first, let hasCulprit), _):
      if let slice = left.popFirst(), let failure {
        refused[slice.slice] = Refusal(slice: slice, reason: failure)
      }
      return check(left, failure: first, hasCulprit: hasCulprit || failure != nil)
    case (.probing(let failure), _): return .done(failure: failure)
    case (.loading, _), (nil, _): return .done(failure: failure)
    }
  }

  /// Returns the slices whose rules in force are not the wanted ones.
  public var lagging: Set<String> {
    let changed = wanted.filter { inForce[$0.slice] != $0 }.map(\.slice)
    return Set(inForce.keys).subtracting(wanted.map(\.slice)).union(changed)
  }

  /// Notes that another program removed the rules. The next `begin` loads them again.
  public mutating func forget() {
    inForce = [:]
  }

  private mutating func load(isRetry: Bool) -> Step {
    let slices = wanted.compactMap { refused[$0.slice] == nil ? $0 : inForce[$0.slice] }
    let rules = Dictionary(slices.map { ($0.slice, $0) }) { $1 }
    guard rules != inForce else { return .done(failure: nil) }
    if Set(rules.keys) != Set(inForce.keys) { tables = TableLoader() }
    let new = HostSliceRules.tables(slices)
    let script = new.compactMap { $0.changes(from: tables.loaded[$0.name])?.script }.joined()
    phase = .loading(rules, new, isRetry: isRetry)
    return script.isEmpty ? advance(failure: nil) : .load(script)
  }

  private mutating func check(
    _ left: ArraySlice<HostSlice>, failure: String, hasCulprit: Bool
  ) -> Step {
    guard let next = left.first else {
      return hasCulprit ? load(isRetry: true) : .done(failure: failure)
    }
    phase = .checking(left: left, failure: failure, hasCulprit: hasCulprit)
    return .check(HostSliceRules.script([next]))
  }
}
