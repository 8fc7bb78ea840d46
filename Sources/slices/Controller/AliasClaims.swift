internal import Base
internal import Slices

/// Keeps this cluster's exports from claiming an alias that another service holds. Importers of all releases then leave the alias
/// to its first holder.
struct AliasClaims: Sendable {
  /// How long an alias stays with the namespace of a holder that has gone, so that its Service can be created again.
  static let grace: Duration = .seconds(15)

  private struct Alias: Hashable, Sendable {
    var slice: String
    var name: String
  }

  private var aliases: [String: [ServiceAlias]] = [:]
  private var holders: [Alias: ServiceName] = [:]
  private var former: [Alias: (namespace: String, end: Instant)] = [:]

  var nextDeadline: Instant { former.values.map(\.end).min() ?? .distantFuture }

  /// Returns the aliases that other services may claim now, or may no longer claim.
  mutating func follow(_ view: ClustersetView, now: Instant) -> Set<String> {
    var changed = Set(former.filter { $0.value.end <= now }.keys)
    for alias in changed { former[alias] = nil }
    let current = view.slices.mapValues(\.aliases)
    if exchange(&aliases, with: current) != current {
      let old = exchange(&holders, with: [:])
      for (slice, all) in current {
        for alias in all { holders[Alias(slice: slice, name: alias.name)] = alias.service }
      }
      for alias in Set(old.keys).union(holders.keys) where old[alias] != holders[alias] {
        changed.insert(alias)
        former[alias] =
          holders[alias] == nil ? old[alias].map { ($0.namespace, now + Self.grace) } : nil
      }
    }
    return Set(changed.map(\.name))
  }

  /// Moves the aliases that an export may not claim to its `waitingAliases`.
  func apply(to export: inout ServiceExport, in slice: String) {
    let service = export.service
    func isTaken(_ name: String) -> Bool {
      let alias = Alias(slice: slice, name: name)
      return holders[alias] ?? service != service
        || former[alias]?.namespace ?? service.namespace != service.namespace
    }
    export.waitingAliases = export.aliases.filter(isTaken)
    export.aliases.removeAll(where: isTaken)
  }
}
