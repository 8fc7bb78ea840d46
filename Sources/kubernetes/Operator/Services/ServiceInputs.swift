internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// What is derived once for the plans of all services. Plans get a field from a `ServiceReader`, so a new field needs no
/// other code than `ServiceInputs.set`.
struct ServiceFacts: Sendable {
  /// The slice of each namespace that takes part.
  var namespaces: [String: String] = [:]
  /// The same without the namespaces that get no imports yet.
  var importing: [String: String] = [:]
  /// The values of `importing`.
  var importedSlices: Set<String> = []
  /// The address families of this cluster's Services.
  var families: Set<IPAddress.Family> = []
  /// The names of the Pods that take part in no slice, keyed by namespace.
  var optedOut: [String: Set<String>] = [:]
  var restores: [String: Restores.Restore] = [:]
  var completeTypes: Set<ResourceType> = []
  /// See `ClusterObjects.gaps`.
  var gaps: [String: Set<ObjectID>] = [:]
  var unservedTypes: Set<ResourceType> = []
  /// False while some node agent may not read NodeTables, which have the front doors.
  var allAgentsReadTables = true
  /// See `WrittenNetworks.hasKubeProxy`.
  var hasKubeProxy = false
  /// See `WrittenNetworks.translation`.
  var translation: ClusterIPTranslation?
  var allAgentsReport = true
  /// The slices in which a namespace has a service mesh.
  var meshedSlices: Set<String> = []
  /// See `Departures.services`.
  var departing: [ServiceName: Bool] = [:]
  /// The reasons why the controller does not export services.
  var refusals: [ServiceName: String] = [:]
  /// See `GatewayEndpoints.targets`.
  var gatewayTargets: [GatewayImport.Key: [IPEndpoint]] = [:]
}

/// The inputs of the services' plans, with an index of which plan has read which input. A plan becomes stale when one of
/// them changes.
struct ServiceInputs: Sendable {
  /// One input. It is a hash to save memory; a collision only causes one more plan.
  struct Read: Hashable, Sendable {
    private let hash: Int

    init(_ source: some Hashable, _ key: some Hashable = 0) {
      var hasher = Hasher()
      hasher.combine(source)
      hasher.combine(key)
      hash = hasher.finalize()
    }
  }

  /// The inputs that are neither objects nor `ServiceFacts`.
  enum Source: Hashable { case slice, allSlices, reachability }

  /// The services to plan again.
  var stale: Set<ServiceName> = []
  private(set) var facts = ServiceFacts()
  private(set) var index: ServiceIndex
  /// The reachable clusters, keyed by slice.
  private(set) var reachability: [String: Reachability] = [:]
  private var aliases: [String: [ServiceAlias]] = [:]
  private var reads: [ServiceName: Set<Read>] = [:]
  private var readers: [Read: Set<ServiceName>] = [:]
  /// The wall-clock milliseconds at which plans change by themselves.
  private var deadlines: [ServiceName: UInt64] = [:]

  init(_ index: ServiceIndex) { self.index = index }

  // MARK: Changes

  mutating func set<Fact: Equatable>(_ path: WritableKeyPath<ServiceFacts, Fact>, to new: Fact) {
    if exchange(&facts[keyPath: path], with: new) != new { invalidate(Read(path)) }
  }

  mutating func set<Key, Fact: Equatable>(
    _ path: WritableKeyPath<ServiceFacts, [Key: Fact]>, to new: [Key: Fact]
  ) {
    let old = exchange(&facts[keyPath: path], with: new)
    guard old != new else { return }
    invalidate(Read(path))
    for key in Set(old.keys).union(new.keys) where old[key] != new[key] {
      invalidate(Read(path, key))
    }
  }

  mutating func follow(_ changed: Changes<ObjectID>, in objects: ClusterObjects) {
    let (complete, before) = (Set(objects.types.filter(objects.isComplete)), facts.completeTypes)
    set(\.completeTypes, to: complete)
    set(\.unservedTypes, to: objects.unserved)
    let gaps = objects.gaps
    let isWholeAgain = facts.gaps.contains { namespace, old in
      old.contains { $0.key.name.isEmpty && gaps[namespace]?.contains($0) != true }
    }
    set(\.gaps, to: gaps)
    // The changes of the list that has completed a store may come only with the next pass.
    guard case .only(let ids) = changed, complete == before, !isWholeAgain else {
      index = ServiceIndex(objects, exports: index.exports, imports: index.imports)
      return stale.formUnion(index.services + reads.keys)
    }
    stale.formUnion(index.update(ids, in: objects))
    for id in ids { invalidate(Read(id)) }
  }

  /// - Parameter change: `nil` if the whole view may have changed.
  mutating func follow(_ view: ClustersetView, _ change: ViewChange?) {
    // A service gains an alias when another service gives it up.
    let previous = exchange(&aliases, with: view.slices.mapValues(\.aliases))
    for (slice, current) in aliases where current != previous[slice] {
      stale.formUnion(Set(current).symmetricDifference(previous[slice] ?? []).map(\.service))
    }
    for slice in change?.slices ?? Set(previous.keys).union(aliases.keys) {
      invalidate(Read(Source.slice, slice))
      invalidate(Read(Source.allSlices))
      stale.formUnion(view.slices[slice]?.services.map(\.service) ?? [])
    }
    stale.formUnion(change?.services.values.flatMap { $0 } ?? [])
  }

  mutating func follow(_ next: [String: Reachability], _ view: ClustersetView) {
    let previous = exchange(&reachability, with: next)
    for name in Set(previous.keys).union(next.keys) where previous[name] != next[name] {
      // Stale clusters show in an import's status.
      if let old = previous[name], let new = next[name], old.stale == new.stale,
        let services = view.slices[name].flatMap({ new.changes(since: old, in: $0) })
      {
        stale.formUnion(services)
      } else {
        invalidate(Read(Source.reachability, name))
      }
    }
  }

  mutating func advance(to now: WallTime) {
    stale.formUnion(deadlines.filter { $0.value <= now.milliseconds }.keys)
  }

  var deadline: UInt64? { deadlines.values.min() }

  private mutating func invalidate(_ read: Read) { stale.formUnion(readers[read] ?? []) }

  // MARK: Reads

  /// Stores what `readExports` has read. That step begins a plan, so it replaces the reads of the previous plan.
  mutating func recordExport(_ reader: ServiceReader) { replace(reader.reads, of: reader.service) }

  /// Adds what the rest of a plan has read. A service that no longer exists is forgotten.
  mutating func record(_ reader: ServiceReader) {
    let (service, isKept) = (reader.service, reader.exists || reader.deadline != nil)
    replace(isKept ? reader.reads.union(reads[service] ?? []) : [], of: service)
    deadlines[service] = reader.deadline
  }

  private mutating func replace(_ new: Set<Read>, of service: ServiceName) {
    let old = exchange(&reads[service], with: new.isEmpty ? nil : new) ?? []
    for read in new.subtracting(old) { readers[read, default: []].insert(service) }
    for read in old.subtracting(new) {
      readers[read]?.remove(service)
      if readers[read]?.isEmpty == true { readers[read] = nil }
    }
  }
}
