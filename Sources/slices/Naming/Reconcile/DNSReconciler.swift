public import Base
public import Slices

/// Keeps the table that names are answered from what the view says, at the cost of what changed.
public struct DNSReconciler: Sendable {
  public struct Input: Sendable {
    public var cluster: String
    /// Zones of slice names, from the genesis.
    public var zones: [String]
    /// Name sources keyed by slice. In a slice without an entry, only the local cluster can be reached.
    public var sources: [String: NameSources]
    /// Services whose addresses in the sources are not what they were.
    public var changed: Set<ServiceName>
    public var clients: ClientViews
    /// The addresses at which this server is reached.
    public var servers: [IPAddress]
    /// The slices in which the view may lack services that exist.
    public var doubt: Doubt
    /// Slices that have no names here.
    public var withheld: Set<String>

    public init(
      cluster: String, zones: [String] = [NamingTable.slicesZone],
      sources: [String: NameSources], changed: Set<ServiceName> = [],
      clients: ClientViews = ClientViews(), servers: [IPAddress] = [],
      doubt: Doubt = Doubt(), withheld: Set<String> = []
    ) {
      self.cluster = cluster
      self.zones = zones
      self.sources = sources
      self.changed = changed
      self.clients = clients
      self.servers = servers
      self.doubt = doubt
      self.withheld = withheld
    }
  }

  private struct Made: Sendable {
    var slice: SliceView
    var reachability: Reachability
    var otherMemberships: [MemberView]
    var importedNamespaces: Set<String>?
    var names: SliceNames
  }

  private var made: [String: Made] = [:]
  private var last: NamingTable?
  private var serial: UInt32 = 0

  public init() {}

  /// The table to answer from now. Call it on every change of the view, of what can be reached or of
  /// the local workloads; queries go on with the old table until they get this one.
  ///
  /// - Parameter change: of the view since the last call; `nil`: all may have.
  public mutating func table(
    _ view: ClustersetView, _ change: ViewChange?, _ input: Input
  ) -> NamingTable {
    let slices = view.slices(of: input.cluster).filter {
      $0.isActive(input.cluster) && !input.withheld.contains($0.name)
    }
    var next: [String: Made] = [:]
    let combinations = input.clients.combinations
    // Only their namespaces: a gateway that changes in one slice does not rebuild the names of the others.
    let memberships = slices.compactMap { slice in
      slice.member(input.cluster).map { member in
        var own = MemberView(cluster: member.cluster, namespaces: member.namespaces)
        own.namespacesElsewhere = member.namespacesElsewhere
        return (slice: slice.name, member: own)
      }
    }
    for slice in slices {
      var sources =
        input.sources[slice.name]
        ?? NameSources(reachability: Reachability(local: input.cluster))
      let beside = Set(combinations.filter { $0.contains(slice.name) }.joined())
      sources.otherMemberships = memberships.filter {
        $0.slice != slice.name && beside.contains($0.slice)
      }.map(\.member)
      var changed = (change?.services[slice.name] ?? []).union(input.changed)
      var kept: SliceNames?
      if let old = made[slice.name], let change,
        let edited = change.slices.contains(slice.name)
          ? slice.services(changedSince: old.slice) : [],
        let shifted = sources.reachability.changes(since: old.reachability, in: slice),
        old.otherMemberships == sources.otherMemberships,
        (old.importedNamespaces == nil) == (sources.importedNamespaces == nil)
      {
        kept = old.names
        changed.formUnion(shifted.union(edited))
        let moved = (old.importedNamespaces ?? []).symmetricDifference(
          sources.importedNamespaces ?? [])
        if !moved.isEmpty {
          changed.formUnion(slice.services.map(\.service).filter { moved.contains($0.namespace) })
        }
      }
      let names =
        kept.flatMap { changed.isEmpty && made[slice.name]?.slice.dns == slice.dns ? $0 : nil }
        ?? SliceNames(slice, sources, keeping: kept, but: changed)
      next[slice.name] = Made(
        slice: slice,
        reachability: sources.reachability, otherMemberships: sources.otherMemberships,
        importedNamespaces: sources.importedNamespaces, names: names)
    }
    made = next
    serial &+= 1
    let complete = memberships.filter { !input.doubt.covers($0.slice) }.map {
      ($0.slice, $0.member)
    }
    let table = NamingTable(
      zones: input.zones, slices: slices.compactMap { next[$0.name]?.names },
      clients: input.clients, servers: input.servers, serial: serial,
      isComplete: input.doubt.isEmpty, completeSlices: Dictionary(uniqueKeysWithValues: complete),
      previous: last)
    last = table
    return table
  }
}

extension SliceView {
  /// Returns the services that differ; `nil` if anything else differs that may matter to their records.
  fileprivate func services(changedSince old: SliceView) -> Set<ServiceName>? {
    func settings(_ slice: SliceView) -> SliceView {
      var out = slice
      (out.services, out.problems, out.access, out.dns.ttl) = ([], [], access, dns.ttl)
      (out.qos, out.rotation, out.isolation, out.placement) = (qos, rotation, isolation, placement)
      out.spreads = spreads
      for index in out.members.indices { out.members[index].gateways = [] }
      return out
    }
    guard settings(self) == settings(old) else { return nil }
    // Access rules matter where there is a choice between clusters.
    let mayChooseAnew = access != old.access
    let edited = services.filter {
      old.service($0.service) != $0 || mayChooseAnew && $0.exports.count > 1
    }
    return Set(edited.map(\.service))
      .union(old.services.map(\.service).filter { service($0) == nil })
  }
}
