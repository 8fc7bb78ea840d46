internal import Base
internal import Controller
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// What another process has written into a slice's table, and the state may lack.
///
/// Clients may still call addresses that other clusters withdrew before this process started, so those stay for
/// `InheritedFilters.lifetime`. While the slice is outdated, all addresses stay, and so do the diversions.
struct InheritedTable: Sendable {
  private var remotes: [ServiceName: [RemoteEndpoint]] = [:]
  private var diversions: [ServiceName: [NodeDiversion]] = [:]
  private var end: Instant
  private var isOutdated = false

  init(_ slice: String, _ written: NodeTables, now: Instant) {
    end = now + InheritedFilters.lifetime
    read(slice, written)
  }

  /// The time at which it changes by itself.
  var deadline: Instant? { isOutdated || remotes.isEmpty ? nil : end }
  var services: [ServiceName] { Array(remotes.keys) }

  private mutating func read(_ slice: String, _ written: NodeTables) {
    let shards = written.cover(of: slice) ?? Array(written.shards[slice, default: [:]].values)
    remotes = Dictionary(grouping: shards.flatMap(\.remotes), by: \.service)
    diversions = [:]
    for diversion in shards.flatMap(\.diversions) where isOutdated {
      if let service = diversion.service { diversions[service, default: []].append(diversion) }
    }
  }

  /// Returns the services whose entries may have changed.
  mutating func update(_ slice: String, _ written: NodeTables, _ pass: NodePass) -> Set<ServiceName>
  {
    let wasOutdated = exchange(&isOutdated, with: pass.outdated[slice] != nil)
    if isOutdated, !wasOutdated { read(slice, written) }
    var out: Set<ServiceName> = []
    if pass.hasSliceChanges || pass.changed.contains(where: { $0.type == .pods }) {
      out = Set(diversions.keys)
    }
    guard !isOutdated else { return out }
    diversions = [:]
    if end <= pass.now { out.formUnion(exchange(&remotes, with: [:]).keys) }
    return out
  }

  /// Returns the addresses of a service that the state lacks, keyed by exporter. Those of former members are left out.
  func remotes(of service: ServiceName, in slice: SliceView?) -> [String: [RemoteEndpoint]] {
    guard let all = remotes[service] else { return [:] }
    let exported = Set((slice?.service(service)?.exports ?? []).flatMap(\.endpoints).map(\.address))
    var out: [String: [RemoteEndpoint]] = [:]
    for remote in all where !exported.contains(remote.address) {
      let owner = slice?.members.first { $0.isActive && $0.endpointRanges.contains(remote.address) }
      if isOutdated || owner != nil { out[owner?.cluster ?? "", default: []].append(remote) }
    }
    return out
  }

  /// Returns the diversions of a service that an outdated state cannot plan.
  func diversions(of service: ServiceName, in slice: String, _ pass: NodePass) -> [NodeDiversion] {
    guard let all = diversions[service],
      pass.outdated[slice]?.contains(service.namespace) == true
        || !pass.layout.slices.contains(where: { $0.name == slice })
    else { return [] }
    return all.map { $0.withPresentPods(among: pass.layout.pods) }
  }
}
