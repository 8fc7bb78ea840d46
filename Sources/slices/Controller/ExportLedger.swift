internal import Base
internal import Slices

/// Keeps this cluster's exports in step with its data path, so that every address that a client is given is served.
///
/// - *Serve before publishing.* An endpoint is published as not ready until the platform serves it.
/// - *Withdraw before ceasing to serve.* An endpoint that is no longer exported stays in the plan until the registers
///   have lost it and `SliceView.withdrawalTime` has passed. If an admin forbids the export, it ends at once.
/// - *Serve those that cannot follow.* While a member lags, the addresses that it knows pass to `Successions`.
/// - *Continue where another process stopped.* A follower or a restarted peer adopts the addresses and the withdrawn
///   endpoints of the data path.
struct ExportLedger: Sendable {
  /// How long an endpoint is served at most while its withdrawal cannot be published.
  static let publicationTimeout: Duration = .seconds(60)

  /// How long old Pods stay published as ordinary endpoints, while no node serves the new ones. As terminating ones they would
  /// share the last resort with the terminating Pods of other clusters, which may be about to exit.
  /// After this time a healthy cluster is the better choice.
  static let overlapTime: Duration = .seconds(3)

  /// The time until the next pass, if an address has become free at the end of a pass, or a namespace is paused.
  private static let retryDelay: Duration = .milliseconds(500)

  private struct Entry: Sendable {
    var slice: String
    var source: LocalService?
    var export: ServiceExport
    var endpoints: [ExportedEndpoint]
    /// The slice addresses of endpoints that are shutting down and still serve.
    var stillServing: Set<IPAddress>
  }

  private struct Withdrawal: Sendable {
    var endpoint: ExportedEndpoint
    var end: Instant
    /// True once the signed registers no longer offer the endpoint.
    var isPublished = false
    /// The time from which a successor may take the address; `nil` once it has come. It counts from a draft too, because
    /// a peer can wait a long time for the members that let it sign.
    var handover: Instant? = .distantFuture
    /// True if it left its service while it was ready, as by a new selector. It most likely still serves.
    var wasReady = false
  }

  let cluster: String
  private(set) var allocators: [String: AddressAllocator]
  /// The endpoints to serve, including the withdrawn ones and the successors.
  private(set) var endpoints: [ServiceName: [ExportedEndpoint]] = [:]
  private(set) var refusals: [ServiceName: [ServiceExportReconciler.Refusal]] = [:]
  private var savedAllocators: [String: AddressAllocator]
  private(set) var nodes: NodeAddresses.Present?
  /// The number of nodes without an address, keyed by slice.
  private var unplacedNodes: [String: Int] = [:]
  /// The number of endpoints without an address, keyed by service.
  private var unplaced: [ServiceName: Int] = [:]
  private var shares = ExportShares()
  /// The time at which the endpoints without an address try again.
  private var retryAt = Instant.distantFuture
  private var entries: [ServiceName: Entry] = [:]
  private var withdrawals: [IPAddress: Withdrawal] = [:]
  /// The `inheritedEndpoints` of the last `update`.
  private var inherited: [ServiceName: [ExportedEndpoint]]?
  /// Of the last `writes`.
  private var unserved: [ServiceName: Set<IPAddress>] = [:]
  /// The services whose old Pods stay published, and the end of their `overlapTime`; `distantFuture` once it is over.
  private var overlapEnds: [ServiceName: Instant] = [:]
  /// The services whose registers have to be compared.
  private var uncompared = Changes<ServiceName>.all
  private var open = OpenWrites()
  private var aliases = AliasClaims()
  /// See `DataPathReport.refused`.
  private var unfit: [ServiceName: Set<IPAddress>] = [:]
  private var health = HealthLedger()
  private var successions = Successions()
  /// The time at which the next successor or reserved address can end.
  private var nextRelease = Instant.distantFuture

  init(cluster: String, allocators: [String: AddressAllocator]) {
    self.cluster = cluster
    self.allocators = allocators
    savedAllocators = allocators
  }

  var withdrawnAddresses: Set<IPAddress> {
    Set(withdrawals.keys).subtracting(succeededAddresses)
  }
  var succeededAddresses: Set<IPAddress> { successions.addresses }

  /// The time at which the next withdrawn endpoint stops being served, or can get a successor.
  var nextDeadline: Instant {
    withdrawals.values.reduce(min(nextRelease, retryAt)) { min($0, $1.end, $1.handover ?? $1.end) }
  }

  /// The time at which old Pods have to be published as terminating, the health of an endpoint changes, or an alias is free.
  var nextPublication: Instant {
    min(overlapEnds.values.min() ?? .distantFuture, health.nextDeadline, aliases.nextDeadline)
  }

  /// Returns the allocators if they changed since the last call.
  mutating func unsavedAllocators() -> [String: AddressAllocator]? {
    exchange(&savedAllocators, with: allocators) == allocators ? nil : allocators
  }

  /// Returns how full this cluster's blocks are, ascending by slice.
  func addressUse(_ view: ClustersetView) -> [AddressUse] {
    var waiting = unplacedNodes
    for (service, count) in unplaced { waiting[entries[service]?.slice ?? "", default: 0] += count }
    return allocators.sorted { $0.key < $1.key }.compactMap { name, allocator in
      guard let slice = view.slices[name], slice.isActive(cluster),
        slice.network?.overlay != SliceOverlay.none
      else { return nil }
      return AddressUse(
        .addresses, of: name,
        needed: allocator.allocations.count + allocator.retainedCount + waiting[name, default: 0],
        limit: allocator.capacity)
    }
  }

  /// Gives up the addresses in slices that this cluster has left. The view must not be of an old state.
  mutating func forgetFormerSlices(_ view: ClustersetView) {
    for slice in allocators.keys where view.slices[slice]?.member(cluster) == nil {
      allocators[slice] = nil
    }
  }

  // MARK: The endpoints to serve

  /// Plans the exports of the services that the platform has read.
  ///
  /// - Parameter unsigned: the slices in which other clusters may know other exports of this cluster than the view has.
  /// - Returns: the services whose `endpoints` may have changed.
  mutating func update(
    _ services: LocalServices, _ local: LocalCluster, _ observation: Observation,
    lagging: LaggingMembers, unsigned: Set<String>, now: Instant
  ) -> Changes<ServiceName> {
    let view = observation.view
    if let present = local.nodes ?? nodes, present != nodes || observation.hasSliceChanges {
      allot(present, view)
      nodes = present
    }
    let examined = servicesToAdopt(local, observation)
    var moved = adoptAddresses(of: examined, services, local, view)
    var touched: Set<ServiceName> = []
    let read = services.services.filter { local.compared.contains($0.service) }
    moved.formUnion(
      shares.update(read, local.compared, view, cluster: cluster).filter {
        !local.compared.contains($0)
      })
    if !local.compared.isEmpty || !unplaced.isEmpty || !unplacedNodes.isEmpty {
      touched = replaceExports(read, local.compared, view, displaced: &moved, now: now)
    }
    // Addresses that have become free go to those that found none, to nodes first.
    if let nodes, unplacedNodes.keys.contains(where: { allocators[$0]?.hasRoom(for: nil) == true })
    {
      allot(nodes, view)
    }
    moved.formUnion(unplaced.keys.filter(hasRoom))
    while case let names = exchange(&moved, with: []), !names.isEmpty {
      let known = names.sorted().compactMap { entries[$0]?.source ?? shares.refused[$0] }
      touched.formUnion(replaceExports(known, .only(names), view, displaced: &moved, now: now))
      uncompared.formUnion(.only(names))
    }
    if inherited != nil {
      touched.formUnion(examined)
      adoptWithdrawals(of: touched, now: now)
    }
    touched.formUnion(endWithdrawals(view, unsigned: unsigned, now: now))
    touched.formUnion(passOn(touched, lagging, observation, now: now))
    let (succeeded, reserved) = (successions.addresses, successions.reserved)
    // An address does not return from its successor: another workload may have the old target by then.
    withdrawals = withdrawals.filter { $1.handover != nil || !succeeded.contains($0) }
    let withdrawn = Dictionary(grouping: withdrawals.values.map(\.endpoint), by: \.service)
    for service in touched {
      let all =
        (entries[service]?.endpoints ?? []) + (successions.endpoints[service] ?? [])
        + (withdrawn[service] ?? []).filter { !succeeded.contains($0.address) }
      endpoints[service] = all.isEmpty ? nil : all.sorted { $0.address < $1.address }
    }
    let moments = lagging.moments
    for slice in allocators.keys.sorted() {
      let prefix = view.slices[slice]?.network?.ipv6Cidr
      func forms(_ address: IPAddress) -> [IPAddress] {
        [address, prefix?.embedding(address) ?? address]
      }
      allocators[slice]?.forgetReleased { [withdrawals] in
        forms($0).contains { withdrawals[$0] != nil || reserved.contains($0) }
      }
      let called = successions.addresses(in: slice, knownAt: moments[slice] ?? []).map {
        (view.slices[slice]?.network?.allocated($0.address) ?? $0.address, $0.service)
      }
      allocators[slice]?.retain(Dictionary(called, uniquingKeysWith: min))
    }
    let isPaused = !unplaced.isEmpty && allocators.values.contains { $0.paused != nil }
    retryAt =
      isPaused || unplaced.keys.contains(where: hasRoom) ? now + Self.retryDelay : .distantFuture
    uncompared.formUnion(local.compared)
    return .only(touched)
  }

  private func hasRoom(for service: ServiceName) -> Bool {
    entries[service].flatMap { allocators[$0.slice] }?.hasRoom(for: service) == true
  }

  /// Returns what has no address, apart from the compared services, keyed by slice.
  private func waiting(besides compared: Changes<ServiceName>) -> [String: ServiceExportReconciler
    .Waiting]
  {
    var out: [String: ServiceExportReconciler.Waiting] = [:]
    for slice in allocators.keys {
      var own = ServiceExportReconciler.Waiting()
      own.nodes = unplacedNodes[slice] ?? 0
      for namespace in shares.namespaces(in: slice) { own.endpoints[namespace] = 0 }
      out[slice] = own
    }
    for (service, count) in unplaced where !compared.contains(service) {
      out[entries[service]?.slice ?? ""]?.endpoints[service.namespace, default: 0] += count
    }
    return out
  }

  private mutating func allot(_ nodes: NodeAddresses.Present, _ view: ClustersetView) {
    unplacedNodes = NodeAddresses.allot(nodes, view, cluster: cluster, allocators: &allocators)
  }

  /// - Parameter displaced: gains the other services that have lost addresses.
  /// - Returns: the services whose endpoints may have changed.
  private mutating func replaceExports(
    _ read: [LocalService], _ compared: Changes<ServiceName>, _ view: ClustersetView,
    displaced: inout Set<ServiceName>, now: Instant
  ) -> Set<ServiceName> {
    let (admitted, refused) = shares.admit(read, compared, view)
    let (services, waiting) = (LocalServices(services: admitted), waiting(besides: compared))
    let plan = ServiceExportReconciler.plan(
      view, cluster: cluster, local: services, only: compared, allocators: &allocators,
      waiting: waiting)
    displaced.formUnion(plan.displaced.filter { !compared.contains($0) })
    var touched = compared.elements(or: Set(entries.keys).union(refusals.keys))
    for service in touched {
      (refusals[service], unplaced[service]) = (nil, nil)
      guard let entry = entries.removeValue(forKey: service) else { continue }
      let ready = Set(
        entry.export.endpoints.filter { $0.ready && !$0.isTerminating }.map(\.address))
      for endpoint in entry.endpoints {
        withdrawals[endpoint.address] = Withdrawal(
          endpoint: endpoint, end: now + Self.publicationTimeout,
          wasReady: ready.contains(endpoint.address))
      }
    }
    // An address that is exported again, by any service, is not withdrawn.
    for endpoint in plan.endpoints {
      touched.insert(endpoint.service)
      if let old = withdrawals.removeValue(forKey: endpoint.address) {
        touched.insert(old.endpoint.service)
      }
    }
    for refusal in refused + plan.refusals {
      refusals[refusal.service, default: []].append(refusal)
    }
    unplaced.merge(plan.unplaced) { $1 }
    let planned = Dictionary(grouping: plan.endpoints, by: \.service)
    let sources = Dictionary(services.services.map { ($0.service, $0) }) { $1 }
    let stillServing = Set(
      services.services.lazy.flatMap(\.endpoints).filter(\.isStillServing).map(\.address))
    for (slice, exports) in plan.exports {
      for export in exports {
        let own = planned[export.service] ?? []
        entries[export.service] = Entry(
          slice: slice, source: sources[export.service], export: export, endpoints: own,
          stillServing: Set(own.filter { stillServing.contains($0.target) }.map(\.address)))
      }
    }
    return touched
  }

  /// Starts the time of withdrawals that have been published, and ends those whose time is over.
  ///
  /// - Returns: the services that lost a withdrawn endpoint, or may pass its address on now.
  private mutating func endWithdrawals(_ view: ClustersetView, unsigned: Set<String>, now: Instant)
    -> Set<ServiceName>
  {
    var touched: Set<ServiceName> = []
    var offered: [ServiceName: Set<IPAddress>] = [:]
    for (address, var withdrawal) in withdrawals {
      let service = withdrawal.endpoint.service
      guard now < withdrawal.end, let slice = view.slices[withdrawal.endpoint.slice],
        slice.allowsExport(of: service, by: cluster), isInOwnBlock(address, of: slice)
      else {
        withdrawals[address] = nil
        touched.insert(service)
        continue
      }
      if offered[service] == nil { offered[service] = readyAddresses(of: service, in: slice) }
      // An address is offered again if the state was an old copy, or if another leader has published it.
      let isOffered = offered[service]?.contains(address) == true
      let isPublished = !isOffered && (withdrawal.isPublished || !unsigned.contains(slice.name))
      if exchange(&withdrawal.isPublished, with: isPublished) != isPublished {
        withdrawal.end = now + (isPublished ? slice.withdrawalTime : Self.publicationTimeout)
      }
      if !isOffered { withdrawal.wasReady = false }
      if let handover = withdrawal.handover, handover <= now {
        withdrawal.handover = nil
        touched.insert(service)
      } else if let handover = withdrawal.handover {
        withdrawal.handover = isOffered ? .distantFuture : min(handover, now + slice.withdrawalTime)
      }
      withdrawals[address] = withdrawal
    }
    return touched
  }

  /// - Returns: the services whose successors have changed.
  private mutating func passOn(
    _ changed: Set<ServiceName>, _ lagging: LaggingMembers, _ observation: Observation, now: Instant
  ) -> Set<ServiceName> {
    let view = observation.view
    let withdrawn = Dictionary(
      grouping: withdrawals.values.filter { $0.handover != nil }.map(\.endpoint), by: \.service)
    var next = exchange(&successions, with: Successions())
    // The published health of a successor may have changed.
    let republished = next.endpoints.keys.filter { name in
      entries[name].map { observation.changedServices(of: $0.slice).contains(name) } == true
    }
    let out = next.update(
      changed.union(republished), moments: lagging.moments, isFollowing: inherited != nil, now: now
    ) { name in
      let entry = entries[name]
      let published = entry.flatMap { view.slices[$0.slice]?.service(name)?.export(of: cluster) }
      return Successions.Service(
        export: entry?.export, endpoints: entry?.endpoints ?? [],
        stillServing: entry?.stillServing ?? [],
        failing: Set((published?.endpoints ?? []).filter { $0.health == .failing }.map(\.address)),
        withdrawn: withdrawn[name] ?? [], inherited: inherited?[name] ?? [])
    } use: { service, address, name in
      guard let slice = view.slices[name], let network = slice.network,
        isInOwnBlock(address, of: slice)
      else { return .foreign }
      switch allocators[name]?.holder(of: network.allocated(address)) {
      case nil: return .free
      case .endpoint(let holder, _) where holder != service: return .foreign
      default: return .held
      }
    }
    (successions, nextRelease) = (next, next.nextRelease(after: now, lagEnd: lagging.nextDeadline))
    return out
  }

  private func isInOwnBlock(_ address: IPAddress, of slice: SliceView) -> Bool {
    guard let network = slice.network, network.overlay != SliceOverlay.none else { return false }
    return network.ranges(of: allocators[slice.name]?.blocks ?? []).hold(address)
  }

  /// Returns the addresses that the registers offer to clients.
  private func readyAddresses(of service: ServiceName, in slice: SliceView?) -> Set<IPAddress> {
    let endpoints = slice?.service(service)?.export(of: cluster)?.endpoints ?? []
    return Set(endpoints.filter(\.ready).map(\.address))
  }

  // MARK: The endpoints of another process

  /// Returns the published endpoints at their real addresses, for a cluster whose clients cannot call its own slice addresses
  /// and whose Pods are not known yet. The saved allocations have no real address of an endpoint with a hostname.
  func lastKnownEndpoints(_ view: ClustersetView) -> [ServiceName: [ServiceEndpoint]] {
    var out: [ServiceName: [ServiceEndpoint]] = [:]
    for slice in view.slices(of: cluster) where slice.network?.overlay != SliceOverlay.none {
      var real: [IPAddress: IPAddress] = [:]
      for (key, address) in allocators[slice.name]?.allocations ?? [:] {
        guard case .endpoint(_, let name) = key, let target = IPAddress(name),
          let published = slice.network?.address(address, in: target.family)
        else { continue }
        real[published] = target
      }
      for export in slice.exports where export.cluster == cluster {
        out[export.service] = export.endpoints.compactMap { endpoint in
          // With ordinary names, nodes lead the slice address of a member to its Pod.
          guard let target = real[endpoint.address] else {
            return slice.dns.ordinaryNames && !endpoint.hostname.isEmpty ? endpoint : nil
          }
          var own = endpoint
          own.address = target
          return own
        }
      }
    }
    return out
  }

  /// Returns the services that have to be compared with the inherited endpoints again.
  private mutating func servicesToAdopt(_ local: LocalCluster, _ observation: Observation)
    -> Set<ServiceName>
  {
    let previous = exchange(&inherited, with: local.inheritedEndpoints)
    guard let inherited else { return [] }
    let all = Set(inherited.keys).union(endpoints.keys)
    guard let previous, !observation.hasSliceChanges else { return all }
    // The registers say which of a Pod's addresses is its own, and those of a peer that has just started may be old.
    func needsNewChoice(_ name: ServiceName) -> Bool {
      guard let served = inherited[name], let slice = served.first?.slice else { return false }
      return observation.changedServices(of: slice).contains(name)
        && Set(served.map(\.target)).count < served.count
    }
    return all.filter {
      local.compared.contains($0) || previous[$0] != inherited[$0] || needsNewChoice($0)
    }
  }

  /// - Returns: the services that the platform has not read in this pass, and whose addresses changed.
  private mutating func adoptAddresses(
    of examined: Set<ServiceName>, _ services: LocalServices, _ local: LocalCluster,
    _ view: ClustersetView
  ) -> Set<ServiceName> {
    guard let inherited else { return [] }
    var adoption = AddressAdoption(exchange(&allocators, with: [:]), view)
    if let present = local.nodes { adoption.adopt(present) }
    let read = Dictionary(services.services.map { ($0.service, $0) }) { $1 }
    for name in examined.sorted() {
      guard let served = inherited[name], let slice = served.first?.slice else { continue }
      adoption.adopt(
        served, of: local.compared.contains(name) ? read[name] : entries[name]?.source,
        offered: readyAddresses(of: name, in: view.slices[slice]))
    }
    allocators = adoption.allocators
    if adoption.hasDisplacedNode, let nodes {
      // Without the written addresses, which could be the reserved ones.
      allot(nodes.mapValues { _ in [:] }, view)
    }
    return adoption.movedServices.filter { !local.compared.contains($0) }
  }

  /// Makes the withdrawals of services those inherited endpoints that are not exported. Known ones keep their time.
  private mutating func adoptWithdrawals(of services: Set<ServiceName>, now: Instant) {
    let known = withdrawals.filter { services.contains($0.value.endpoint.service) }
    for address in known.keys { withdrawals[address] = nil }
    let exported = Set(services.flatMap { entries[$0]?.endpoints ?? [] }.map(\.address))
    for service in services.sorted() {
      for endpoint in inherited?[service] ?? [] where !exported.contains(endpoint.address) {
        var withdrawal =
          known[endpoint.address]
          ?? Withdrawal(endpoint: endpoint, end: now + Self.publicationTimeout)
        withdrawal.endpoint = endpoint
        withdrawals[endpoint.address] = withdrawal
      }
    }
  }

  // MARK: The endpoints to publish

  /// Makes the next `writes` compare all registers, because another peer writes them now.
  mutating func forgetPublished() {
    (uncompared, overlapEnds, health) = (.all, [:], HealthLedger())
  }

  /// Returns those of the slices in which a service is served here, and the registers have no ready endpoint of it.
  func unpublished(
    among slices: Set<String>, unserved: [ServiceName: Set<IPAddress>], _ view: ClustersetView
  ) -> Set<String> {
    guard !slices.isEmpty else { return [] }
    var out: Set<String> = []
    for (service, entry) in entries where slices.contains(entry.slice) {
      let isServed = entry.export.endpoints.contains {
        $0.ready && unserved[service]?.contains($0.address) != true
          && unfit[service]?.contains($0.address) != true
      }
      if isServed, readyAddresses(of: service, in: view.slices[entry.slice]).isEmpty {
        out.insert(entry.slice)
      }
    }
    return out
  }

  /// Returns the writes that publish the exports, as far as the platform serves them.
  mutating func writes(
    _ report: DataPathReport, _ view: ClustersetView, _ source: some RegisterSource, now: Now
  ) -> [RegisterWrite] {
    let current = report.unserved
    uncompared.formUnion(.only(health.follow(report.probes, now: now.instant)))
    let previous = exchange(&unserved, with: current)
    let shifted = Set(previous.keys).union(current.keys).filter { previous[$0] != current[$0] }
    uncompared.formUnion(.only(shifted))
    let oldUnfit = exchange(&unfit, with: report.refused)
    uncompared.formUnion(
      .only(Set(oldUnfit.keys).union(unfit.keys).filter { oldUnfit[$0] != unfit[$0] }))
    if case let names = aliases.follow(view, now: now.instant), !names.isEmpty {
      uncompared.formUnion(
        .only(Set(entries.filter { !names.isDisjoint(with: $0.value.export.aliases) }.keys)))
    }
    for (service, end) in overlapEnds where end <= now.instant {
      overlapEnds[service] = .distantFuture
      uncompared.formUnion(.only([service]))
    }
    overlapEnds = overlapEnds.filter { current[$0.key] != nil }
    let services = uncompared.drain()
    guard !services.isEmpty else { return [] }
    var exports: [String: [ServiceExport]] = [:]
    for service in services.elements(or: Set(entries.keys)) {
      guard let entry = entries[service] else { continue }
      var export = publishable(entry, view, now: now.instant)
      aliases.apply(to: &export, in: entry.slice)
      health.judge(&export, in: view.slices[entry.slice], now: now.instant)
      exports[entry.slice, default: []].append(export)
    }
    health.forget(among: services) { [entries] in entries[$0] == nil }
    let writes = ServiceExportReconciler.writes(
      exports, view, cluster: cluster, only: services, observed: source, now: now.wall)
    return open.completing(writes, of: services, view, source)
  }

  private mutating func publishable(_ entry: Entry, _ view: ClustersetView, now: Instant)
    -> ServiceExport
  {
    var export = entry.export
    if let unfit = unfit[export.service] {
      export.endpoints.removeAll { unfit.contains($0.address) }
    }
    let end = overlapEnds.removeValue(forKey: export.service) ?? now + Self.overlapTime
    guard let unserved = unserved[export.service] else { return export }
    let offered = readyAddresses(of: export.service, in: view.slices[entry.slice])
    // After a restart the platform confirms every endpoint again. That takes no published endpoint back.
    let unconfirmed = unserved.subtracting(offered)
    let hadReady = export.endpoints.contains(where: \.ready)
    for index in export.endpoints.indices
    where unconfirmed.contains(export.endpoints[index].address) {
      export.endpoints[index].ready = false
    }
    guard hadReady, !export.endpoints.contains(where: \.ready) else { return export }
    // A rollout stops the last old Pod as soon as the new one is ready. The old Pod serves until the new one can.
    // A Pod that was withdrawn earlier does not return: it may be dead before its kubelet reports that.
    let oldPods = entry.stillServing.intersection(offered)
    // Neither does one that was a last resort already get more clients.
    let published = view.slices[entry.slice]?.service(export.service)?.export(of: cluster)
    let lastResorts = Set((published?.endpoints ?? []).filter(\.isTerminating).map(\.address))
    for index in export.endpoints.indices where oldPods.contains(export.endpoints[index].address) {
      export.endpoints[index].ready = true
      export.endpoints[index].isTerminating =
        end == .distantFuture || lastResorts.contains(export.endpoints[index].address)
      overlapEnds[export.service] = end
    }
    if case let former = deselected(from: entry, among: published),
      !former.isEmpty
    {
      overlapEnds[export.service] = end
      guard end != .distantFuture else { return export }
      export.endpoints = (export.endpoints + former).sorted { $0.address < $1.address }
    }
    return export
  }

  /// Returns the offered endpoints that have just left a service. No kubelet reports their end, so they stay for
  /// `overlapTime` at most.
  private func deselected(from entry: Entry, among published: ServiceExport?) -> [ServiceEndpoint] {
    guard let published, published.ports == entry.export.ports else { return [] }
    let found = published.endpoints.filter {
      $0.ready && $0.hostname.isEmpty && withdrawals[$0.address]?.wasReady == true
    }
    return Array(found.prefix(max(0, LocalServices.endpointLimit - entry.export.endpoints.count)))
  }
}

extension SliceView {
  /// How long clients may use an address after its withdrawal was published: the TTL of names, four seconds for
  /// gossip and the other cluster's API server, and a pass of kube-proxy.
  var withdrawalTime: Duration {
    .milliseconds(dns.ttl.milliseconds) + .seconds(4) + KubeProxyTiming.syncPeriod
  }
}
