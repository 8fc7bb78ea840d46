public import Base
public import Kubernetes
internal import NodeObjects
public import Slices

/// Keeps the plans of all services, and recomputes only the plans that a change affects.
///
/// A pass calls `observe`, `readExports` and `plan`, in this order. Each compares the shared inputs (the view, the
/// namespaces that take part, reachability) with those of the previous pass, and plans the affected services again.
public struct ServicePlanner: Sendable {
  public struct Configuration: Hashable, Sendable {
    public var cluster: String
    public var consent: ExportReader.Consent
    /// The peer's namespace.
    public var home: String
    /// The type of ServiceExports, in the version that is served.
    public var exports: ResourceType
    public var imports: ResourceType
    public var dataPath = DataPath.nodes
    /// True if the cluster's DNS is kube-dns.
    public var usesKubeDNS = false

    public init(
      cluster: String, consent: ExportReader.Consent, home: String = "",
      exports: ResourceType = .serviceExports, imports: ResourceType = .serviceImports
    ) {
      self.cluster = cluster
      self.consent = consent
      self.home = home
      self.exports = exports
      self.imports = imports
    }
  }

  /// The plan of one service.
  private struct Entry: Sendable {
    var slice: String?
    var finding: ExportReader.Finding?
    var local: LocalService?
    var refusal: String?
    /// The cluster with the oldest export, as last seen; `nil` if the service was never imported.
    var source: String?
    /// Whether more than one cluster exports the service.
    var isShared = false
    var actions: [ObjectDiffer.Action] = []
    /// Whether `actions` take an endpoint from clients.
    var isRemoval = false
  }

  public let configuration: Configuration
  /// The slice of each namespace that takes part.
  public private(set) var namespaces: [String: String] = [:]
  /// The same without the namespaces that get no imports yet.
  private(set) var importing: [String: String] = [:]
  /// The addresses of derived Services, keyed by slice. Names resolve to these addresses in this cluster.
  public private(set) var addresses: [String: [ServiceName: [IPAddress]]] = [:]
  /// Services whose `addresses` changed in the last `readExports`.
  public private(set) var readdressed: Set<ServiceName> = []
  /// The local addresses of the endpoints of this cluster's exports.
  public private(set) var localEndpoints: [ServiceName: [ServiceEndpoint]] = [:]
  /// Services whose `localEndpoints` changed in the last `readExports`.
  public private(set) var relocated: Set<ServiceName> = []
  /// The changes that the last `plan` makes in the state of exports, for people.
  public private(set) var statements: [ServiceName: Set<EventRecorder.Statement>] = [:]
  /// The services that the last `plan` covered.
  public private(set) var planned: Set<ServiceName> = []

  /// The ports that gateways have to lead to other clusters.
  private(set) var gatewayImports: [ServiceName: [GatewayImport]] = [:]
  /// The connections to users' Services that nodes have to divert to other clusters.
  private(set) var diversions: [ServiceName: [Diversion]] = [:]
  /// See `BorrowedEndpoints.standbys`.
  private(set) var standbys: [ServiceName: [Diversion]] = [:]
  /// What nodes do with the outside clients of users' Services.
  private(set) var doors: [ServiceName: NodeDoor] = [:]
  private(set) var nameDecisions: [ServiceName: NameDecision] = [:]
  /// The time after the last `plan` at which a plan changes by itself.
  public private(set) var recheckAfter: Duration?
  /// False while some node may not read NodeTables, which have the front doors.
  var hasCurrentNodes = true {
    didSet { if hasCurrentNodes != oldValue { dirty.formUnion(entries.keys) } }
  }

  /// See `WrittenNetworks.hasKubeProxy`.
  var hasKubeProxy = false {
    didSet { if hasKubeProxy != oldValue { dirty.formUnion(entries.keys) } }
  }

  /// See `Departures.services`.
  var departing: Set<ServiceName> = [] {
    didSet { dirty.formUnion(departing.symmetricDifference(oldValue)) }
  }

  private var gateways = GatewayEndpoints()
  private var names = OrdinaryNames()
  private(set) var index: ServiceIndex
  private var entries: [ServiceName: Entry] = [:]
  private var unsettled: Set<ServiceName> = []
  private var dirty: Set<ServiceName> = []
  private var families: Set<IPAddress.Family> = []
  /// The Pods that take part in no slice.
  private var optedOut: Set<ObjectKey> = []
  /// The services whose exported addresses come from their Pods, not from their EndpointSlices.
  private var podBacked: Set<ServiceName> = []
  /// The address family of endpoints, keyed by slice.
  private var sliceFamilies: [String: IPAddress.Family] = [:]
  private var reachability: [String: Reachability] = [:]
  /// The aliases as of the last `observe`, keyed by slice.
  private var aliases: [String: [ServiceAlias]] = [:]
  private var shares = AddressShares()
  private var quotas = ServiceQuotas()
  private var newNamespaces = NewNamespaces()
  private var schema = MCSSchema()
  private var isComplete = true
  private var isFirst = true
  private var hasPlanned = false

  public init(_ configuration: Configuration) {
    self.configuration = configuration
    index = ServiceIndex(exports: configuration.exports, imports: configuration.imports)
  }

  /// The types that have to be complete, because a missing object would look deleted.
  var sources: [ResourceType] {
    [.services, .endpointSlices, configuration.exports, .namespaces]
  }

  // MARK: Observing changes

  /// Records which services the changes affect, for the next `plan`.
  ///
  /// - Parameters:
  ///   - changed: the objects that changed since the last call.
  ///   - change: the change of the view; `nil` if the whole view may have changed.
  public mutating func observe(
    _ changed: Changes<ObjectID>, in objects: ClusterObjects, _ view: ClustersetView,
    _ change: ViewChange?, now: WallTime
  ) {
    let isComplete = sources.allSatisfy { objects.isComplete($0) }
    let changed = isFirst ? .all : changed
    if case .only(let ids) = changed, isComplete == self.isComplete {
      dirty.formUnion(index.update(ids, in: objects))
      updateFamilies(ids, objects)
    } else {
      dirty.formUnion(index.services)
      index = ServiceIndex(
        objects, exports: configuration.exports, imports: configuration.imports)
      families = ImportPlanner.families(in: objects)
      dirty.formUnion(index.services)
      dirty.formUnion(entries.keys)
    }
    self.isComplete = isComplete
    if changed.contains(where: { $0.type == .serviceCIDRs }) {
      shares.limit = AddressShares.limit(of: ClusterNetworks.serviceRanges(objects))
    }
    names.limitAddresses(by: shares)
    let affected = names.observe(changed, in: objects)
    dirty.formUnion(affected.services)
    if !affected.namespaces.isEmpty {
      dirty.formUnion(index.services.filter { affected.namespaces.contains($0.namespace) })
    }
    if configuration.dataPath == .gateways, changed.contains(where: { $0.type == .nodeNetworks }) {
      dirty.formUnion(gateways.update(objects))
    }
    dirty.formUnion(shares.retry())
    dirty.formUnion(quotas.observe(changed, in: objects))
    updateSchema(changed, objects)
    updateOptOuts(changed, objects)
    invalidatePodBackedServices(changed)
    updateNamespaces(changed, objects, view, change, now: now)
    updateView(view, change)
    isFirst = false
  }

  /// Makes this pass plan some services, although neither the objects nor the view changed.
  mutating func invalidate(_ services: Set<ServiceName>) { dirty.formUnion(services) }

  /// Plans all services again if the MCS types gain or lose fields.
  private mutating func updateSchema(_ changed: Changes<ObjectID>, _ objects: ClusterObjects) {
    guard changed.contains(MCSSchema.definition) else { return }
    let current = MCSSchema(objects, imports: configuration.imports)
    if exchange(&schema, with: current) != current { dirty.formUnion(entries.keys) }
  }

  /// Adds the families of new Services. A family is removed only when all objects are read again.
  private mutating func updateFamilies(_ ids: Set<ObjectID>, _ objects: ClusterObjects) {
    guard families.count < 2 else { return }
    for id in ids where id.type == .services {
      guard let service = objects.get(K8s.Service.self, id.key), !service.isOurs else { continue }
      if !families.isSuperset(of: service.clusterIPs.map(\.family)) {
        families = ImportPlanner.families(in: objects)
        dirty.formUnion(entries.keys)
        return
      }
    }
  }

  /// Reads a namespace's exports again if one of its Pods opts out or in, which is rare.
  private mutating func updateOptOuts(_ changed: Changes<ObjectID>, _ objects: ClusterObjects) {
    let old = optedOut
    if case .only(let ids) = changed {
      for id in ids where id.type == .pods {
        if objects.get(K8s.Pod.self, id.key)?.isOptedOut == true {
          optedOut.insert(id.key)
        } else {
          optedOut.remove(id.key)
        }
      }
    } else {
      optedOut = Set(objects.list(K8s.Pod.self).filter(\.isOptedOut).map(\.key))
    }
    guard old != optedOut else { return }
    let namespaces = Set(old.symmetricDifference(optedOut).map(\.namespace))
    dirty.formUnion(
      index.services.filter { namespaces.contains($0.namespace) && index.isExported($0) })
  }

  /// Reads exports again if their Pods changed. The watch may deliver a Pod after the EndpointSlice that lists it.
  private mutating func invalidatePodBackedServices(_ changed: Changes<ObjectID>) {
    guard case .only(let ids) = changed, !podBacked.isEmpty else { return }
    let namespaces = Set(ids.lazy.filter { $0.type == .pods }.map(\.key.namespace))
    dirty.formUnion(podBacked.filter { namespaces.contains($0.namespace) })
  }

  private mutating func updateNamespaces(
    _ changed: Changes<ObjectID>, _ objects: ClusterObjects, _ view: ClustersetView,
    _ change: ViewChange?, now: WallTime
  ) {
    let mayDiffer = change?.slices.isEmpty != true || changed.contains { $0.type == .namespaces }
    if mayDiffer {
      let old = namespaces
      namespaces = ExportReader.slices(
        objects, view, configuration.cluster, configuration.consent, home: configuration.home)
      invalidate(between: old, and: namespaces, view)
      // An earlier process may have made the imports already.
      for (name, slice) in isFirst ? [:] : namespaces where old[name] == nil {
        guard let namespace = objects.get(K8s.Namespace.self, ObjectKey(name: name)),
          let slice = view.slices[slice]
        else { continue }
        newNamespaces.add(namespace, to: slice, now: now)
      }
    }
    guard newNamespaces.release(in: objects, quotas, now: now) || mayDiffer else { return }
    let old = importing
    importing = namespaces.filter { !newNamespaces.contains($0.key) }
    invalidate(between: old, and: importing, view)
  }

  /// Plans the services of the namespaces whose slice differs.
  private mutating func invalidate(
    between old: [String: String], and new: [String: String], _ view: ClustersetView
  ) {
    let moved = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }
    guard !moved.isEmpty else { return }
    // A slice has copies and home imports while any namespace takes part in it.
    for name in Set(old.values).symmetricDifference(new.values) {
      dirty.formUnion(view.slices[name]?.services.map(\.service) ?? [])
    }
    dirty.formUnion(index.services.filter { moved.contains($0.namespace) })
    for slice in view.slices(of: configuration.cluster) {
      dirty.formUnion(slice.services.map(\.service).filter { moved.contains($0.namespace) })
    }
    dirty.formUnion(entries.keys.filter { moved.contains($0.namespace) })
  }

  private mutating func updateView(_ view: ClustersetView, _ change: ViewChange?) {
    let whole = change?.slices ?? Set(view.slices.keys)
    if !whole.isEmpty { sliceFamilies = ExportReader.families(view, configuration.cluster) }
    for name in whole { dirty.formUnion(view.slices[name]?.services.map(\.service) ?? []) }
    if change == nil || !whole.isEmpty {
      dirty.formUnion(
        entries.filter { change == nil || $0.value.slice.map(whole.contains) == true }.keys)
    }
    for services in change?.services.values.map({ $0 }) ?? [] { dirty.formUnion(services) }
    // A service gains an alias when another service gives it up.
    let previous = exchange(&aliases, with: view.slices.mapValues(\.aliases))
    for (slice, current) in aliases where current != previous[slice] {
      dirty.formUnion(Set(current).symmetricDifference(previous[slice] ?? []).map(\.service))
    }
  }

  private mutating func updateReachability(
    _ next: [String: Reachability], _ view: ClustersetView
  ) {
    for (name, slice) in view.slices {
      guard let new = next[name] else { continue }
      // Stale clusters show in an import's status.
      let changed = reachability[name].flatMap {
        $0.stale == new.stale ? new.changes(since: $0, in: slice) : nil
      }
      dirty.formUnion(changed ?? Set(slice.services.map(\.service)))
    }
    reachability = next
  }

  // MARK: Exports

  /// The desired exports of the services that changed.
  public struct Exports: Sendable {
    public var services: LocalServices
    /// The services that were examined.
    public var only: Set<ServiceName>
    /// False if a store is truncated. A missing object may then still exist, so no export may be withdrawn.
    public var mayWithdraw: Bool
  }

  public mutating func readExports(
    _ objects: ClusterObjects, _ view: ClustersetView
  ) -> Exports {
    let reader = ExportReader(
      objects, index, slices: namespaces, consent: configuration.consent,
      optedOut: optedOut, families: sliceFamilies, only: dirty)
    podBacked = podBacked.subtracting(dirty).union(reader.podBacked)
    for service in dirty { entries[service, default: Entry()].finding = nil }
    for service in dirty { entries[service]?.local = nil }
    for finding in reader.findings {
      let service = ServiceName(namespace: finding.export.namespace, name: finding.export.name)
      entries[service]?.finding = finding
    }
    for local in reader.services.services { entries[local.service]?.local = local }
    readdressed = []
    for service in dirty { updateAddresses(of: service, objects, view) }
    relocated = []
    for service in dirty {
      // A deleted export is still signed for a moment. Names must not fall back to its slice addresses.
      let isSigned = imported(service, view)?.export(of: configuration.cluster) != nil
      let endpoints = entries[service]?.local?.reached ?? (isSigned ? [] : nil)
      if exchange(&localEndpoints[service], with: endpoints) != endpoints {
        relocated.insert(service)
      }
    }
    return Exports(services: reader.services, only: dirty, mayWithdraw: isComplete)
  }

  // MARK: Objects

  /// Plans the objects of the services that changed.
  ///
  /// - Parameters:
  ///   - reachability: the reachable clusters, keyed by slice.
  ///   - refusals: the reasons why services are not exported.
  /// - Returns: all outstanding requests, including those of earlier passes, grouped by service.
  public mutating func plan(
    _ objects: ClusterObjects, _ view: ClustersetView, reachability: [String: Reachability],
    refusals: [ServiceName: String], now: WallTime
  ) -> [ObjectDiffer.Action] {
    updateReachability(reachability, view)
    dirty.formUnion(names.due(at: now) + quotas.due(at: now))
    planned = dirty
    let local = LocalServices(services: dirty.compactMap { entries[$0]?.local })
    let addressless = shareAddresses(objects, view)
    var input = ImportPlanner.Input(
      cluster: configuration.cluster, consent: configuration.consent,
      reachability: reachability, local: local, families: families,
      imports: configuration.imports, schema: schema, addressless: addressless, now: now)
    if configuration.dataPath == .gateways { input.gateways = gateways }
    input.home = configuration.home
    input.displaced = displaceAddresses(objects, view)
    let imports = ImportPlanner(view, objects, index, input, namespaces: importing, only: dirty)
    for service in dirty { gatewayImports[service] = imports.gatewayImports[service] }
    let statuses = ExportStatus.desired(
      dirty.compactMap { entries[$0]?.finding }, view, objects, cluster: configuration.cluster,
      exports: configuration.exports, schema: schema, refusals: refusals, now: now)
    var desired: [ServiceName: [DesiredObject]] = [:]
    for object in imports.desired { desired[self.service(of: object), default: []].append(object) }
    for service in dirty {
      guard let copy = nameCopy(service, view) else { continue }
      let home = homeImport(service, view)
      if let plan = home?.plan(objects, index, input) {
        (desired[service], gatewayImports[service]) = plan
      }
      desired[service, default: []] += copy.plan(
        addresses: home?.addresses(in: objects) ?? [], objects, index, input)
    }
    statements = [:]
    for object in statuses {
      let service = self.service(of: object)
      desired[service, default: []].append(object)
      if let export = objects[object.id], let status = object.status {
        statements[service] = ExportStatus.statements(
          status, K8s.ServiceExport(export), object.id.type,
          refusal: entries[service]?.finding?.problem ?? refusals[service])
      }
    }
    for service in dirty.sorted() {
      entries[service]?.refusal = refusals[service]
      let ordinary = planOrdinaryName(of: service, objects, view, input)
      let own = ObjectID(.services, ObjectKey(namespace: service.namespace, name: service.name))
      if ordinary.dropsAlias { desired[service]?.removeAll { $0.id == own } }
      var actions = ObjectDiffer.actions(
        ((desired[service] ?? []) + ordinary.desired).filter { objects.isServed($0.id.type) },
        observed: objects,
        made: index.made(for: service).filter { $0 != own || !ordinary.keepsService },
        mayDelete: isComplete)
      if let action = ordinary.action, isComplete || action.kind != .delete {
        actions.append(action)
      }
      // EndpointSlices in the peers' namespace have no owner, and their deletions have to wait for replacements too.
      for index in actions.indices
      where actions[index].id.type == .endpointSlices && actions[index].owner.isEmpty {
        actions[index].owner = "\(service)"
      }
      entries[service]?.actions = actions
      entries[service]?.isRemoval = EndpointRemoval.isAmong(
        actions, for: (desired[service] ?? []) + ordinary.desired, objects)
      if actions.isEmpty { unsettled.remove(service) } else { unsettled.insert(service) }
      if actions.isEmpty, desired[service] == nil, entries[service]?.finding == nil {
        entries[service] = nil
      }
    }
    (dirty, hasPlanned) = ([], true)
    recheckAfter = [
      names.delay(from: now), quotas.delay(from: now), newNamespaces.delay(from: now),
    ].compactMap { $0 }.min()
    let flooding = view.slices.mapValues(\.clustersOverExportLimit)
    return roundRobin(unsettled).compactMap { entries[$0] }.flatMap { entry in
      guard let slice = entry.slice, let source = entry.source, !entry.isShared,
        flooding[slice]?.contains(source) == true
      else { return entry.actions }
      // An honest peer stops at the limit. This one must not keep the API server busy.
      return entry.actions.map { action in
        var action = action
        action.isThrottled = true
        return action
      }
    }
  }

  private mutating func planOrdinaryName(
    of service: ServiceName, _ objects: ClusterObjects, _ view: ClustersetView,
    _ input: ImportPlanner.Input
  ) -> OrdinaryNames.Plan {
    let plan = names.plan(
      OrdinaryNames.Input(
        parts: EndpointParts(service: service, objects: objects, index: index),
        slice: importing[service.namespace].flatMap { view.slices[$0] }, planning: input,
        gatewayImports: gatewayImports[service] ?? [], usesKubeDNS: configuration.usesKubeDNS,
        isFirst: !hasPlanned, hasCurrentNodes: hasCurrentNodes, hasKubeProxy: hasKubeProxy,
        isDeparting: departing.contains(service)),
      quotas: &quotas)
    diversions[service] = plan.diversions.isEmpty ? nil : plan.diversions
    standbys[service] = plan.standbys.isEmpty ? nil : plan.standbys
    doors[service] = plan.door
    nameDecisions[service] = plan.decision
    if !plan.statements.isEmpty { statements[service, default: []].formUnion(plan.statements) }
    return plan
  }

  /// The objects of the services whose outstanding requests take an endpoint from clients.
  var removals: Set<ObjectID> {
    Set(unsettled.compactMap { entries[$0] }.filter(\.isRemoval).flatMap(\.actions).map(\.id))
  }

  /// The services with outstanding requests that more than one cluster exports.
  var unsettledShared: [ServiceName] { unsettled.filter { entries[$0]?.isShared == true } }

  /// Returns the EndpointSlices that the last `plan` changes for these services.
  func changedEndpointSlices(of services: some Sequence<ServiceName>) -> Set<ObjectID> {
    Set(
      services.flatMap { entries[$0]?.actions ?? [] }.map(\.id).filter {
        $0.type == .endpointSlices
      })
  }

  /// Orders services so that source clusters alternate. Many exports of one cluster then delay no other cluster.
  private func roundRobin(_ services: Set<ServiceName>) -> [ServiceName] {
    var counts: [String: Int] = [:]
    let turns = services.sorted().map { service in
      let source = entries[service]?.source ?? configuration.cluster
      let turn = counts[source, default: 0] + 1
      counts[source] = turn
      return (turn: turn, source: source, service: service)
    }
    return turns.sorted { ($0.turn, $0.source) < ($1.turn, $1.source) }.map(\.service)
  }

  /// Decides which of the changed services may have an address in this cluster.
  ///
  /// - Returns: the reason for each service that gets no address.
  private mutating func shareAddresses(
    _ objects: ClusterObjects, _ view: ClustersetView
  ) -> [ServiceName: String] {
    var out: [ServiceName: String] = [:]
    for service in dirty.sorted() {
      let home = homeImport(service, view)
      let found = imported(service, view) ?? home?.service
      let source = found?.exports.first?.cluster
      if let known = found ?? nameCopy(service, view)?.service {
        entries[service]?.source = known.exports.first?.cluster
        entries[service]?.isShared = known.exports.count > 1
      }
      guard let found, let source, found.type == .clusterSetIP else {
        shares.release(service)
        continue
      }
      let own =
        home?.addresses(in: objects)
        ?? ImportPlanner.addresses(of: found, in: objects, home: configuration.home)
      let hasAddress = !own.isEmpty
      let isReady = found.exports.contains { $0.endpoints.contains(where: \.ready) }
      guard hasAddress || isReady else { continue }
      let isExempt = hasAddress || source == configuration.cluster
      if !shares.reserve(service, for: source, isExempt: isExempt) {
        out[service] = "services of \(source) use up its share of this cluster's addresses"
      }
    }
    return out
  }

  /// Returns the changed services whose derived Service has no room in their namespace.
  private mutating func displaceAddresses(_ objects: ClusterObjects, _ view: ClustersetView) -> Set<
    ServiceName
  > {
    var out: Set<ServiceName> = []
    for service in dirty.sorted() {
      let use = ServiceQuotas.Use(kind: .address, service: service)
      if imported(service, view)?.type != .clusterSetIP {
        quotas.release(use)
      } else if !quotas.admit(use, in: objects, isElsewhere: isDisplaced(service)) {
        out.insert(service)
      }
    }
    return out
  }

  /// A `HomeImport` has such a Service too, but no ServiceImport in the namespace.
  private func isDisplaced(_ service: ServiceName) -> Bool {
    let made = index.made(for: service)
    return made.contains {
      $0.type == configuration.imports && $0.key.namespace == service.namespace
    }
      && made.contains { $0.type == .services && $0.key.namespace != service.namespace }
  }

  /// Records the slice of a service, and its addresses in this cluster.
  private mutating func updateAddresses(
    of service: ServiceName, _ objects: ClusterObjects, _ view: ClustersetView
  ) {
    let home = homeImport(service, view)
    let slice = importing[service.namespace] ?? nameCopy(service, view)?.slice.name
    let new =
      imported(service, view).map {
        ImportPlanner.addresses(of: $0, in: objects, home: configuration.home)
      }
      ?? home?.addresses(in: objects) ?? []
    if let old = entries[service]?.slice, old != slice, addresses[old]?[service] != nil {
      addresses[old]?[service] = nil
      readdressed.insert(service)
    }
    if let slice, addresses[slice]?[service] ?? [] != new {
      addresses[slice, default: [:]][service] = new.isEmpty ? nil : new
      readdressed.insert(service)
    }
    entries[service]?.slice = slice
  }

  private func homeImport(_ service: ServiceName, _ view: ClustersetView) -> HomeImport? {
    nameCopy(service, view).flatMap {
      HomeImport($0, on: configuration.dataPath)
    }
  }

  private func nameCopy(_ service: ServiceName, _ view: ClustersetView) -> NameCopy? {
    NameCopy(service, in: view, namespaces: importing, configuration)
  }

  private func imported(_ service: ServiceName, _ view: ClustersetView) -> ServiceImport? {
    guard let slice = importing[service.namespace].flatMap({ view.slices[$0] }),
      slice.isActive(configuration.cluster)
    else { return nil }
    return slice.service(service)
  }

  /// Returns the service that an object belongs to, from the object's label or else from its name.
  private func service(of object: DesiredObject) -> ServiceName {
    let key = object.id.key
    if [configuration.imports, configuration.exports].contains(object.id.type) {
      return ServiceName(namespace: key.namespace, name: key.name)
    }
    return ServiceIndex.service(of: object.object)
  }

  /// The reasons why services are not exported although they ask for it, ascending.
  public var refusals: [ServiceExportReconciler.Refusal] {
    entries.compactMap { service, entry in
      (entry.finding?.refusal ?? entry.refusal).map {
        ServiceExportReconciler.Refusal(
          service: service, slice: entry.finding?.slice ?? "", reason: $0)
      }
    }.sorted { $0.service < $1.service }
  }

  /// Returns the export of a service; `nil` if the service exports nothing.
  public func local(_ service: ServiceName) -> LocalService? { entries[service]?.local }

  /// All exports, ascending, for the gateways that carry the traffic.
  public var local: LocalServices {
    LocalServices(
      services: entries.compactMap(\.value.local).sorted { $0.service < $1.service })
  }
}
