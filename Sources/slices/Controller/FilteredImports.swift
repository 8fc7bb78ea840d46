internal import Base
internal import Slices

/// Follows the endpoints of other clusters for the access filters. The filter of a client's node knows a service only by
/// its addresses, so it has to learn an address before clients do, and to keep it after they lost it.
///
/// It also follows slices without access rules, because an admin can add rules while clients still call a withdrawn address.
struct FilteredImports: Sendable {
  private struct Withdrawal: Sendable {
    var slice: String
    /// The export as it was, with the withdrawn endpoints alone.
    var export: ServiceExport
    var end: Instant
  }

  /// The part of the wait that is meant for the platform's writes. The rest is for the nodes.
  private static let writingTime: Duration = .milliseconds(500)

  let cluster: String
  /// See `DataPathReport.unfiltered`, of the last pass.
  var unfiltered: Set<IPAddress> = []
  /// See `LocalCluster.inheritedImports`. They are kept until the state is confirmed.
  var inherited: Set<IPAddress> = []
  /// The services whose `delayed` or `withdrawn` endpoints changed in the last update.
  private(set) var changed: Set<ServiceName> = []
  /// The exports of other clusters at the last update, keyed by slice.
  private var known: [String: [ServiceName: [ServiceExport]]] = [:]
  private var withdrawals: [Withdrawal] = []
  /// The slices that have access filters, if only on a node that lags.
  private var filtered: Set<String> = []
  /// The time until which a node may enforce the rules of each slice. Nodes lag behind a change of the mode.
  private var enforcedUntil: [String: Instant] = [:]
  /// The services with addresses that a filter may lack, keyed by slice.
  private var delays: [String: [ServiceName: DelayedImport]] = [:]

  init(cluster: String) { self.cluster = cluster }

  /// The withdrawn endpoints, keyed by slice.
  var withdrawn: [String: [ServiceExport]] {
    Dictionary(grouping: filteredWithdrawals, by: \.slice).mapValues { $0.map(\.export) }
  }

  /// The exports that clients get in place of those of the view, keyed by slice.
  var delayed: [String: [ServiceName: [ServiceExport]]] {
    delays.compactMapValues { $0.isEmpty ? nil : $0.mapValues(\.exports) }
  }

  var nextDeadline: Instant {
    let releases = delays.values.flatMap(\.values).compactMap(\.deadline)
    return (filteredWithdrawals.map(\.end) + releases).min() ?? .distantFuture
  }

  private var filteredWithdrawals: [Withdrawal] {
    withdrawals.filter { filtered.contains($0.slice) }
  }

  /// - Parameter delay: see `LocalCluster.filterDelay`.
  mutating func update(_ observation: Observation, delay: Duration, now: Instant) {
    let slices = observation.view.slices(of: cluster)
    known = known.filter { name, _ in slices.contains { $0.name == name } }
    enforcedUntil = enforcedUntil.filter { known[$0.key] != nil }
    delays = delays.filter { known[$0.key] != nil }
    filtered = Set(slices.filter { $0.access.mode != .off }.map(\.name))
    changed = []
    for slice in slices {
      let until =
        slice.access.mode == .enforce
        ? .distantFuture : min(enforcedUntil[slice.name] ?? now, now + slice.withdrawalTime)
      enforcedUntil[slice.name] = until
      if now < until { filtered.insert(slice.name) }
      let waits = known[slice.name] != nil && now < until && delay > .zero
      var services = known.removeValue(forKey: slice.name) ?? [:]
      for service in unfiltered.isEmpty ? [] : Array(delays[slice.name, default: [:]].keys) {
        delays[slice.name]?[service]?.postpone(unfiltered, to: now + (delay - Self.writingTime))
      }
      let due = delays[slice.name, default: [:]].filter { $0.value.deadline ?? now <= now }.keys
      let examined = observation.changedServices(of: slice.name)
        .elements(or: Set(services.keys).union(slice.services.map(\.service)))
      for service in examined.union(due).sorted() {
        let current = slice.service(service)?.exports.filter { $0.cluster != cluster } ?? []
        let previous = exchange(&services[service], with: current.isEmpty ? nil : current) ?? []
        let old = delays[slice.name]?[service]
        var waiting = old ?? DelayedImport(previous)
        waiting.update(
          from: previous, to: current, own: slice.service(service)?.export(of: cluster),
          inherited: inherited, release: waits ? now + delay : now, now: now)
        let new = waiting.deadline == nil ? nil : waiting
        delays[slice.name, default: [:]][service] = new
        if old?.exports != new?.exports { changed.insert(service) }
        withdraw(previous, but: current, in: slice, now: now)
      }
      known[slice.name] = services
    }
    if observation.doubt.isEmpty { inherited = [] }
    endWithdrawals(observation.view, now: now)
  }

  private mutating func withdraw(
    _ previous: [ServiceExport], but current: [ServiceExport], in slice: SliceView, now: Instant
  ) {
    let addresses = Set(current.flatMap(\.endpoints).map(\.address))
    for var export in previous {
      export.endpoints.removeAll { addresses.contains($0.address) }
      guard !export.endpoints.isEmpty else { continue }
      withdrawals.append(
        Withdrawal(slice: slice.name, export: export, end: now + slice.withdrawalTime))
    }
  }

  private mutating func endWithdrawals(_ view: ClustersetView, now: Instant) {
    var kept: [Withdrawal] = []
    for withdrawal in withdrawals {
      let (slice, export) = (view.slices[withdrawal.slice], withdrawal.export)
      if now < withdrawal.end, slice?.allowsExport(of: export.service, by: export.cluster) == true {
        kept.append(withdrawal)
      } else if filtered.contains(withdrawal.slice) {
        changed.insert(export.service)
      }
    }
    withdrawals = kept
  }
}
