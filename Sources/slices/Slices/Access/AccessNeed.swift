/// A part of a slice's access rules that members of earlier releases cannot carry out.
public struct AccessNeed: Hashable, Sendable {
  public var ability: Ability
  /// The field of the manifest.
  public var path: String
  /// The behaviour of a release without the ability.
  public var lack: String
}

extension SliceAccess {
  /// Returns the needs that concern a member. A rule concerns it if it may call or serve by that rule.
  ///
  /// - Parameter namespaces: the member's, which may be `*`.
  public func needs(of cluster: String, namespaces: [String]) -> [AccessNeed] {
    guard mode != .off else { return [] }
    var out: [AccessNeed] = []
    let rule = rules.first { rule in
      guard rule.source.account != nil else { return false }
      let served = String(rule.service.prefix { $0 != "/" })
      return rule.source.cluster ?? cluster == cluster || served == "*"
        || namespaces.contains { $0 == served || $0 == SliceMember.everyNamespace }
    }
    if let rule {
      out.append(
        AccessNeed(
          ability: .accountRules, path: "spec.access.rules",
          lack: "cannot read the serviceAccount of rule \(rule.name)"))
    }
    if endsConnections {
      out.append(
        AccessNeed(
          ability: .endingConnections, path: "spec.access.endConnections",
          lack: "ignores access.endConnections"))
    }
    return out
  }
}
