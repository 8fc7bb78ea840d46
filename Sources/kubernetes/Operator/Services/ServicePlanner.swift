internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// Keeps the plans of all services, and recomputes only the plans that a change affects.
///
/// A pass calls `observe`, `readExports` and `plan`, in this order. `ServiceInputs` knows which plans have read an input that
/// has changed.
struct ServicePlanner: Sendable {
  struct Configuration: Hashable, Sendable {
    var cluster: String
    var consent: ExportReader.Consent
    /// The peer's namespace.
    var home = ""
    /// The type of ServiceExports, in the version that is served.
    var exports = ResourceType.serviceExports
    var imports = ResourceType.serviceImports
    var dataPath = DataPath.nodes
    /// True if the cluster's DNS is kube-dns.
    var usesKubeDNS = false

    /// The types that have to be complete, because a missing object would look deleted.
    var sources: [ResourceType] { [.services, .endpointSlices, exports, .namespaces] }
  }

  let configuration: Configuration
  /// The addresses of derived Services, keyed by slice. Names resolve to these addresses in this cluster.
  private(set) var addresses: [String: [ServiceName: [IPAddress]]] = [:]
  /// Services whose `addresses` changed in the last `readExports`.
  private(set) var readdressed: Set<ServiceName> = []
  /// The local addresses of the endpoints of this cluster's exports.
  private(set) var localEndpoints: [ServiceName: [ServiceEndpoint]] = [:]
  /// Services whose `localEndpoints` changed in the last `readExports`.
  private(set) var relocated: Set<ServiceName> = []
  /// The changes that the last `plan` makes in the state of exports, for people.
  private(set) var statements: [ServiceName: Set<EventRecorder.Statement>] = [:]
  /// The services that the last `plan` covered.
  private(set) var planned: Set<ServiceName> = []
  /// The routes of all imported services.
  private(set) var routes: [ServiceName: ServiceRoutes] = [:]
  /// The services with a closed `NodeDoor`.
  private(set) var closedDoors: Set<ServiceName> = []
  /// The time after the last `plan` at which a plan changes by itself.
  private(set) var recheckAfter: Duration?

  var inputs: ServiceInputs
  private var plans: [ServiceName: ServicePlan] = [:]
  private var unsettled: Set<ServiceName> = []
  private var budgets = ServicePlan.Budgets()
  private var gateways = GatewayEndpoints()
  private var restores = Restores()
  private var newNamespaces = NewNamespaces()
  /// The time of the last `observe`.
  private var observedAt: WallTime?
  private var hasPlanned = false

  init(_ configuration: Configuration) {
    self.configuration = configuration
    inputs = ServiceInputs(
      ServiceIndex(exports: configuration.exports, imports: configuration.imports))
  }

  /// The slice of each namespace that takes part.
  var namespaces: [String: String] { inputs.facts.namespaces }
  var importing: [String: String] { inputs.facts.importing }
  var index: ServiceIndex { inputs.index }

  // MARK: Observing changes

  /// Updates the inputs of the plans.
  ///
  /// - Parameters:
  ///   - changed: the objects that changed since the last call.
  ///   - change: the change of the view; `nil` if the whole view may have changed.
  mutating func observe(
    _ changed: Changes<ObjectID>, in objects: ClusterObjects, _ view: ClustersetView,
    _ change: ViewChange?, now: WallTime
  ) {
    let changed = observedAt == nil ? .all : changed
    inputs.follow(changed, in: objects)
    inputs.follow(view, change)
    inputs.stale.formUnion(budgets.quotas.observe(changed, in: objects))
    if changed.contains(where: { $0.type == .serviceCIDRs }) {
      budgets.shares.limit = AddressShares.limit(of: ClusterNetworks.serviceRanges(objects))
    }
    // Stand-ins may use half as many addresses as imports.
    budgets.names.shares.limit = budgets.shares.limit / 2
    restores.observe(changed, in: objects)
    inputs.set(\.restores, to: restores.restores)
    if configuration.dataPath == .gateways, changed.contains(where: { $0.type == .nodeNetworks }) {
      gateways.update(objects)
      inputs.set(\.gatewayTargets, to: gateways.targets)
    }
    updateFamilies(changed, objects)
    updateOptOuts(changed, objects)
    updateNamespaces(changed, objects, view, change, now: now)
    observedAt = now
  }

  /// Adds the families of new Services. A family is removed only when all objects are read again.
  private mutating func updateFamilies(_ changed: Changes<ObjectID>, _ objects: ClusterObjects) {
    let services = changed.keys(of: .services, or: []).compactMap {
      objects.get(K8s.Service.self, $0)
    }
    let found = services.filter { !$0.isOurs }.flatMap(\.clusterIPs).map(\.family)
    guard changed == .all || !inputs.facts.families.isSuperset(of: found) else { return }
    inputs.set(\.families, to: ImportPlanner.families(in: objects))
  }

  private mutating func updateOptOuts(_ changed: Changes<ObjectID>, _ objects: ClusterObjects) {
    var all = changed == .all ? [:] : inputs.facts.optedOut
    for key in changed.keys(of: .pods, or: objects[.pods]?.keys ?? []) {
      if objects.get(K8s.Pod.self, key)?.isOptedOut == true {
        all[key.namespace, default: []].insert(key.name)
      } else if all[key.namespace]?.contains(key.name) == true {
        all[key.namespace]?.remove(key.name)
      }
    }
    inputs.set(\.optedOut, to: all.filter { !$0.value.isEmpty })
  }

  private mutating func updateNamespaces(
    _ changed: Changes<ObjectID>, _ objects: ClusterObjects, _ view: ClustersetView,
    _ change: ViewChange?, now: WallTime
  ) {
    let mayDiffer = change?.slices.isEmpty != true || changed.contains { $0.type == .namespaces }
    if mayDiffer {
      let current = ExportReader.slices(
        objects, view, configuration.cluster, configuration.consent, home: configuration.home)
      // An earlier process may have made the imports already.
      for (name, slice) in observedAt == nil ? [:] : current where namespaces[name] == nil {
        guard let namespace = objects.get(K8s.Namespace.self, ObjectKey(name: name)),
          let slice = view.slices[slice]
        else { continue }
        newNamespaces.add(namespace, to: slice, now: now)
      }
      inputs.set(\.namespaces, to: current)
      let meshed = current.filter {
        objects.get(K8s.Namespace.self, ObjectKey(name: $0.key))?.hasMesh == true
      }
      inputs.set(\.meshedSlices, to: Set(meshed.values))
    }
    guard newNamespaces.release(in: objects, budgets.quotas, now: now) || mayDiffer else { return }
    let importing = namespaces.filter { !newNamespaces.contains($0.key) }
    inputs.set(\.importing, to: importing)
    inputs.set(\.importedSlices, to: Set(importing.values))
  }

  // MARK: Exports

  /// The desired exports of the services that changed.
  struct Exports: Sendable {
    var services: LocalServices
    /// The services that were examined.
    var only: Set<ServiceName>
    /// False if the store of Namespaces is truncated. A missing one may then still exist, so no export may be withdrawn.
    var mayWithdraw: Bool
  }

  mutating func readExports(_ objects: ClusterObjects, _ view: ClustersetView) -> Exports {
    (readdressed, relocated) = ([], [])
    let (services, now) = (inputs.stale.sorted(), observedAt ?? WallTime(milliseconds: 0))
    for service in services {
      let reader = ServiceReader(service, configuration, inputs, objects, view, now: now)
      let old = plans[service] ?? ServicePlan()
      var new = old
      new.readExport(reader)
      inputs.recordExport(reader)
      plans[service] = new
      if new.localEndpoints != old.localEndpoints {
        localEndpoints[service] = new.localEndpoints
        relocated.insert(service)
      }
      let hasMoved = new.slice != old.slice && !old.addresses.isEmpty
      guard hasMoved || new.addresses != old.addresses else { continue }
      if let slice = old.slice { addresses[slice]?[service] = nil }
      if let slice = new.slice, !new.addresses.isEmpty {
        addresses[slice, default: [:]][service] = new.addresses
      }
      readdressed.insert(service)
    }
    return Exports(
      services: LocalServices(services: services.compactMap(local)), only: inputs.stale,
      mayWithdraw: configuration.sources.allSatisfy(objects.isComplete))
  }

  // MARK: Objects

  /// Plans the objects of the services that changed.
  ///
  /// - Parameters:
  ///   - reachability: the reachable clusters, keyed by slice.
  ///   - refusals: the reasons why services are not exported.
  /// - Returns: all outstanding requests, including those of earlier passes, grouped by service.
  mutating func plan(
    _ objects: ClusterObjects, _ view: ClustersetView, reachability: [String: Reachability],
    refusals: [ServiceName: String], now: WallTime
  ) -> [ObjectDiffer.Action] {
    inputs.follow(reachability, view)
    inputs.set(\.refusals, to: refusals)
    inputs.advance(to: now)
    inputs.stale.formUnion(budgets.quotas.due(at: now))
    planStaleServices(objects, view, now: now)
    inputs.stale.formUnion(budgets.shares.retry() + budgets.names.shares.retry())
    let next = [inputs.deadline, budgets.quotas.deadline, newNamespaces.deadline].compactMap { $0 }
    recheckAfter = next.min().map { .milliseconds($0 - min($0, now.milliseconds)) }
    let flooding = view.slices.mapValues(\.clustersOverExportLimit)
    return roundRobin(unsettled).compactMap { plans[$0] }.flatMap { plan in
      guard let slice = plan.slice, let source = plan.source, !plan.isShared,
        flooding[slice]?.contains(source) == true
      else { return plan.actions }
      // An honest peer stops at the limit. This one must not keep the API server busy.
      return plan.actions.map { action in
        var action = action
        action.isThrottled = true
        return action
      }
    }
  }

  private mutating func planStaleServices(
    _ objects: ClusterObjects, _ view: ClustersetView, now: WallTime
  ) {
    (planned, statements) = (exchange(&inputs.stale, with: []), [:])
    let readers = planned.sorted().map {
      ServiceReader($0, configuration, inputs, objects, view, now: now)
    }
    // Addresses get the room of a quota before stand-ins do.
    for reader in readers {
      plans[reader.service, default: ServicePlan()].reserveAddress(reader, &budgets)
    }
    for reader in readers {
      let service = reader.service
      var plan = plans[service] ?? ServicePlan()
      let found = plan.planObjects(reader, &budgets, isFirst: !hasPlanned)
      inputs.record(reader)
      (plans[service], routes[service]) = (plan.isEmpty ? nil : plan, plan.routes)
      statements[service] = found.isEmpty ? nil : found
      unsettled.remove(service)
      closedDoors.remove(service)
      if !plan.actions.isEmpty { unsettled.insert(service) }
      if plan.routes?.door?.isOpen == false { closedDoors.insert(service) }
    }
    hasPlanned = true
  }

  /// Returns the services whose kept plan differs from a new one, ascending. Tests and the simulator call it after `plan`.
  ///
  /// - Parameters:
  ///   - exported: the view that `readExports` had.
  ///   - view: the view that `plan` had.
  func outdatedPlans(
    _ objects: ClusterObjects, exported: ClustersetView, _ view: ClustersetView, now: WallTime
  ) -> [ServiceName] {
    let all = index.services + view.slices.values.flatMap(\.services).map(\.service) + plans.keys
    var fresh = self
    fresh.inputs.stale = Set(all).subtracting(planned).subtracting(inputs.stale)
    _ = fresh.readExports(objects, exported)
    fresh.planStaleServices(objects, view, now: now)
    // A new condition has the time of its plan.
    func timeless(_ plan: ServicePlan?) -> ServicePlan? {
      var out = plan
      for (index, action) in (plan?.actions ?? []).enumerated() where action.kind == .status {
        out?.actions[index].request.body = nil
      }
      return out
    }
    return fresh.planned.filter { timeless(fresh.plans[$0]) != timeless(plans[$0]) }.sorted()
  }

  /// The objects of the services whose outstanding requests take an endpoint from clients.
  var removals: Set<ObjectID> {
    Set(unsettled.compactMap { plans[$0] }.filter(\.isRemoval).flatMap(\.actions).map(\.id))
  }

  /// The services with outstanding requests that more than one cluster exports.
  var unsettledShared: [ServiceName] { unsettled.filter { plans[$0]?.isShared == true } }

  /// Returns the EndpointSlices that the last `plan` changes for these services.
  func changedEndpointSlices(of services: some Sequence<ServiceName>) -> Set<ObjectID> {
    Set(
      services.flatMap { plans[$0]?.actions ?? [] }.map(\.id).filter { $0.type == .endpointSlices })
  }

  /// Orders services so that source clusters alternate. Many exports of one cluster then delay no other cluster.
  private func roundRobin(_ services: Set<ServiceName>) -> [ServiceName] {
    var counts: [String: Int] = [:]
    let turns = services.sorted().map { service in
      let source = plans[service]?.source ?? configuration.cluster
      let turn = counts[source, default: 0] + 1
      counts[source] = turn
      return (turn: turn, source: source, service: service)
    }
    return turns.sorted { ($0.turn, $0.source) < ($1.turn, $1.source) }.map(\.service)
  }

  /// The reasons why services are not exported although they ask for it, ascending.
  var refusals: [ServiceExportReconciler.Refusal] {
    plans.compactMap { service, plan in
      plan.refusal.map {
        ServiceExportReconciler.Refusal(
          service: service, slice: plan.finding?.slice ?? "", reason: $0)
      }
    }.sorted { $0.service < $1.service }
  }

  /// Returns the export of a service; `nil` if the service exports nothing.
  func local(_ service: ServiceName) -> LocalService? { plans[service]?.local }
}
