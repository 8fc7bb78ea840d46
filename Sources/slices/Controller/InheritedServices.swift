public import Base
public import Naming
public import Slices

/// The imported services as a platform holds them from another process. Names are answered from them while the peer's
/// own state may lack services.
public struct InheritedServices: Sendable {
  /// The slices, ascending, each with nothing but its services, their aliases and its TTL.
  public var slices: [SliceView]
  /// The addresses of imports, keyed by slice.
  public var addresses: [String: [ServiceName: [IPAddress]]]
  /// The namespaces that take part in a slice; `nil` for all. Names in the others resolve to endpoints.
  public var importedNamespaces: Set<String>?
  /// The namespaces for which another slice answers, keyed by the slice that has services in them.
  public var hiddenNamespaces: [String: Set<String>] = [:]
  /// See `Reachability.demoted`.
  public var demoted: Set<String>
  /// This cluster's name; empty if the objects do not show it.
  public var cluster = ""
  /// The real endpoints of this cluster's exports whose members have their slice addresses in `slices`.
  public var localEndpoints: [ServiceName: [ServiceEndpoint]] = [:]

  public init(
    slices: [SliceView], addresses: [String: [ServiceName: [IPAddress]]], demoted: Set<String> = []
  ) {
    self.demoted = demoted
    self.slices = slices
    self.addresses = addresses
  }

  /// The same for a peer that has just started. Objects lag while no leader writes, and exporters serve a withdrawn
  /// address only for little more than the TTL.
  var shortLived: InheritedServices {
    var out = self
    for index in slices.indices {
      out.slices[index].dns.ttl = min(slices[index].dns.ttl, .seconds(1))
    }
    return out
  }

  /// Returns the services of a slice whose names may differ from the earlier ones; `nil` if all may.
  public func changes(in slice: SliceView, since old: InheritedServices) -> Set<ServiceName>? {
    guard let before = old.slices.first(where: { $0.name == slice.name }), before.dns == slice.dns,
      (cluster, demoted, importedNamespaces) == (old.cluster, old.demoted, old.importedNamespaces),
      hiddenNamespaces == old.hiddenNamespaces
    else { return nil }
    let (now, then) = (addresses[slice.name] ?? [:], old.addresses[slice.name] ?? [:])
    var gone = Dictionary(before.services.map { ($0.service, $0) }) { first, _ in first }
    let edited = slice.services.filter { service in
      let name = service.service
      return gone.removeValue(forKey: name) != service || now[name] != then[name]
        || localEndpoints[name] != old.localEndpoints[name]
    }
    return Set(edited.map(\.service)).union(gone.keys)
  }
}

extension NamingTable {
  /// Creates a table of inherited services. It is incomplete, so the name server denies none of their names.
  ///
  /// - Parameters:
  ///   - slices: the slices whose names are the inherited ones.
  ///   - own: the table that has the names of the other slices.
  ///   - last: earlier services with their table, whose names are kept where nothing changed.
  public convenience init(
    _ inherited: InheritedServices, _ configuration: Controller.Configuration,
    only slices: Changes<String> = .all, beside own: NamingTable? = nil,
    after last: (services: InheritedServices, table: NamingTable)? = nil
  ) {
    let others = (own?.slices ?? []).filter { !slices.contains($0.slice) }
    let names = inherited.slices.filter { slices.contains($0.name) }.map { slice -> SliceNames in
      var reachability = Reachability(
        local: configuration.cluster.isEmpty ? inherited.cluster : configuration.cluster,
        reachable: Set(slice.exports.map(\.cluster)))
      reachability.demoted = inherited.demoted
      var sources = NameSources(
        reachability: reachability,
        serviceAddresses: inherited.addresses[slice.name] ?? [:], hasServiceAddresses: true,
        localEndpoints: inherited.localEndpoints)
      sources.importedNamespaces = inherited.importedNamespaces
      sources.hiddenNamespaces = inherited.hiddenNamespaces[slice.name] ?? []
      guard let last, let changed = inherited.changes(in: slice, since: last.services) else {
        return SliceNames(slice, sources)
      }
      let kept = last.table.slices.first { $0.slice == slice.name }
      return SliceNames(slice, sources, keeping: kept, but: changed)
    }
    self.init(
      zones: configuration.zones, slices: names + others,
      clients: ClientViews(others: Set((names + others).map(\.slice))),
      servers: configuration.servers, isComplete: false,
      completeSlices: (own?.completeSlices ?? [:]).filter { !slices.contains($0.key) })
  }
}
