internal import Base
internal import Replication
internal import Slices

/// The registers of the state, with this cluster's exports that the peer cannot sign yet.
///
/// A peer that has lost its volume must not sign in a slice before another member has returned its earlier writes. The
/// cluster's own clients do not wait for that: the view is made from these registers. Neither do the clients of a follower
/// that hears no one wait for its leader's exports.
struct DraftedRegisters: RegisterSource {
  typealias Drafts = [Scope: [String: Value?]]

  var signed: RegisterMirror
  var drafts: Drafts

  func register(_ path: String, in scope: Scope) -> Slices.Register? {
    guard let draft = drafts[scope]?[path] else { return signed.register(path, in: scope) }
    return draft.map { Slices.Register(value: $0) }
  }

  func paths(withPrefix prefix: String, in scope: Scope) -> [String] {
    let paths = signed.paths(withPrefix: prefix, in: scope)
    guard let drafts = drafts[scope] else { return paths }
    let added = drafts.filter { $0.value != nil && $0.key.hasPrefix(prefix) }.keys
    return (paths.filter { drafts[$0] == nil } + added).sorted()
  }
}

/// Keeps the drafts of `DraftedRegisters`.
struct ExportDrafts: Sendable {
  private(set) var all: DraftedRegisters.Drafts = [:]
  /// The paths whose drafts have changed since the view was last updated.
  var changed: Set<String> = []

  /// The slices that have drafts.
  var slices: Set<String> {
    Set(all.compactMap { if case .slice(let name) = $0, !$1.isEmpty { name } else { nil } })
  }

  mutating func add(_ write: RegisterWrite, over signed: RegisterMirror) {
    let isSigned = signed.value(write.path, in: write.scope) == write.value
    all[write.scope, default: [:]][write.path] = isSigned ? .none : .some(write.value)
    changed.insert(write.path)
  }

  /// Drops the drafts of the scopes that do not match.
  mutating func keep(where isKept: (Scope) -> Bool) {
    for (scope, drafts) in all where !isKept(scope) {
      changed.formUnion(drafts.keys)
      all[scope] = nil
    }
  }
}
