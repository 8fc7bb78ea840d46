public import Base
internal import Naming
internal import Peer
internal import Replication
public import Slices

/// Decides what this cluster does with the agreed state, in which order, and when. It runs on every platform and in the
/// simulator.
///
/// The caller passes `.changed` or `.livenessChanged` whenever the peer or the platform has news, passes `.tick` at
/// `nextDeadline`, and carries out the effects in their order. A *pass* is three questions, each an effect that the caller
/// answers with an input:
///
/// 1. `.read` → `.snapshot`: the peer's state.
/// 2. `.observe` → `.observed`: the cluster's services and gateways.
/// 3. `.configure` → `.configured`: the platform sets its data path up, and reports what it serves.
///
/// Only then does the controller answer names, publish exports and report changes in force. If its state may lack services,
/// it also asks the platform for those that it knows: `.recall` → `.recalled`.
///
/// Passes do not overlap. Each compares desired and actual state, so the number and the order of the changes before it
/// do not matter.
public struct Controller: Sendable {
  public struct Configuration: Sendable {
    public var cluster: String
    /// The zones of slice names, from the genesis.
    public var zones: [String]
    /// The addresses of this cluster's name server.
    public var servers: [IPAddress]

    public init(cluster: String, zones: [String], servers: [IPAddress] = []) {
      self.cluster = cluster
      self.zones = zones
      self.servers = servers
    }
  }

  /// The answer that the controller waits for.
  private enum Phase: Sendable {
    case idle
    case reading
    /// `first` is the answer to an earlier observation of the same pass.
    case observing(PeerSnapshot, Observation, first: LocalCluster? = nil)
    case configuring(Pass)
    /// The table is served if the platform has inherited nothing, and for the slices that are not among `slices`.
    /// The effects follow the names.
    case recalling(fallback: NamingTable?, slices: Changes<String>, then: [Effect] = [])
  }

  /// The part of a pass that waits for the platform's report.
  private struct Pass: Sendable {
    var peer: PeerSnapshot
    var local: LocalCluster
    var observation: Observation
    var gatewayWrites: [RegisterWrite]
    /// Slices whose packets do not reach every cluster yet.
    var unconnected: Set<String>
  }

  /// How long names wait at the start for the cluster's services, which decide the addresses that names have here.
  /// After that they follow from the state alone, so that a cluster whose API server is down has names.
  static let observationTimeout: Duration = .seconds(5)
  /// How long a peer with a sibling waits at the start for a confirmed state, before it leads without one. A peer
  /// that lacks the exports of a slice waits as long for them, before it acts without them.
  static let confirmationTimeout: Duration = .seconds(5)
  /// A suspect member becomes silent without any event, so passes repeat at this interval while there is one.
  static let suspicionInterval: Duration = .milliseconds(500)

  public let configuration: Configuration
  /// The state as the last pass read it.
  public private(set) var view = ClustersetView()
  /// False before the first pass, and while the peer is unsynced.
  public private(set) var hasState = false
  /// The reachability of clusters in each slice that this cluster takes part in, keyed by slice.
  public var reachability: [String: Reachability] { tracker.slices }
  /// The spreads of this cluster's slices, as of the last plan.
  public var spreadStatuses: [SpreadStatus] { spreads.statuses }
  /// The DNS names of gateways whose addresses the last pass needed. The caller resolves them beside the passes.
  public private(set) var gatewayHosts: Set<GatewayHost> = []

  /// How full the cluster's pools of addresses are, as of the last pass that had a plan.
  public private(set) var addressUse: [AddressUse] = []

  private var resolved = ResolvedNames()
  private var phase = Phase.idle
  private var schedule = PassSchedule()
  private var startedAt: Instant?
  /// The time from which the peer has had the slices, but not all their exports.
  private var partialSince: Instant?
  private var registers = RegisterMirror()
  private var drafts = ExportDrafts()
  /// The scopes in which the peer could not sign in the last pass.
  private var wasReadOnly: Set<Scope> = []
  private var isCandidate: Bool?
  /// The reported reasons why this cluster cannot serve slices, keyed by slice.
  private var failures: [String: String] = [:]
  /// The slices that have changed and were not reported in force since.
  private var awaited: Set<String> = []
  private var tracker: ReachabilityTracker
  private var lagging = LaggingMembers()
  private var exports: ExportLedger
  private var imports: FilteredImports
  private var readiness = TunnelReadiness()
  private var records: ClusterRecords
  private var names = DNSReconciler()
  /// The clients of a host, and the services that they follow from.
  private var workloads: (services: LocalServices?, clients: ClientViews)?
  private var spreads: SpreadTracker
  private var primaries: PrimaryLedger

  /// Creates a controller that has no state yet.
  ///
  /// - Parameter allocators: the value of the last `.persist` effect of the previous process.
  public init(_ configuration: Configuration, allocators: [String: AddressAllocator] = [:]) {
    self.configuration = configuration
    tracker = ReachabilityTracker(cluster: configuration.cluster)
    exports = ExportLedger(cluster: configuration.cluster, allocators: allocators)
    imports = FilteredImports(cluster: configuration.cluster)
    records = ClusterRecords(cluster: configuration.cluster)
    spreads = SpreadTracker(cluster: configuration.cluster)
    primaries = PrimaryLedger(cluster: configuration.cluster)
    view.importer = Importer(cluster: configuration.cluster)
  }

  private var cluster: String { configuration.cluster }

  /// The time for the next `.tick`; `distantFuture` during a pass, and if only a change can cause the next one.
  public var nextDeadline: Instant {
    if case .idle = phase { schedule.nextDeadline } else { .distantFuture }
  }

  /// Handles one input. An answer to a question that is not open is ignored.
  public mutating func handle(_ input: Input, now: Now, effects: inout [Effect]) {
    if startedAt == nil { startedAt = now.instant }
    switch (input, phase) {
    case (.changed, _): schedule.request()
    case (.livenessChanged, _): schedule.requestForLiveness(at: now.instant)
    case (.networks(let networks), _):
      let importer = Importer(cluster: cluster, networks: networks)
      // A pass that waits for its snapshot still uses the new networks.
      if case .reading = phase {} else if importer != view.importer { schedule.request() }
      view.importer = importer
    case (.resolved(let names), _): resolved = names
    case (.snapshot(let peer), .reading): follow(peer, now: now, effects: &effects)
    case (.observed(let local), .observing(let peer, let observation, let first)):
      if let first {
        plan(local.following(first), peer, observation, now: now, effects: &effects)
      } else if let again = decidePrimaries(local, observation, now: now) {
        phase = .observing(peer, again, first: local)
        effects.append(.observe(again))
      } else {
        plan(local, peer, observation, now: now, effects: &effects)
      }
    case (.configured(let report), .configuring(let pass)):
      announce(report, pass, now: now, effects: &effects)
    case (.recalled(let inherited), .recalling(let fallback, let slices, let later)):
      let given = slices == .all ? inherited?.shortLived : inherited
      let table =
        given.map { NamingTable($0, configuration, only: slices, beside: fallback) } ?? fallback
      if let table { effects.append(.serveNames(table)) }
      effects += later
      endPass(now: now)
    case (.tick, _), (.snapshot, _), (.observed, _), (.configured, _), (.recalled, _): break
    }
    if case .idle = phase, schedule.beginPassIfDue(now: now) {
      phase = .reading
      effects.append(.read(everything: !hasState))
    }
  }

  private mutating func endPass(now: Now) {
    phase = .idle
    schedule.endPass(now: now.instant)
  }

  // MARK: The peer's state

  private mutating func follow(_ peer: PeerSnapshot, now: Now, effects: inout [Effect]) {
    let isWaiting = awaitsState(peer, now: now.instant)
    let mayLead = !isWaiting && peer.standing.mayPublish && !defersToSibling(peer, now: now.instant)
    if exchange(&isCandidate, with: mayLead) != mayLead {
      effects.append(.setLeaderCandidate(mayLead))
    }
    // A pass without the state would take every slice for deleted.
    guard !isWaiting else {
      hasState = false
      phase = .recalling(fallback: nil, slices: .all)
      return effects.append(.recall)
    }
    hasState = true
    registers.apply(peer.registers)
    var change: ViewChange?
    let (source, redrafted) = (drafted, exchange(&drafts.changed, with: []))
    if case .only(let paths) = peer.registers.paths {
      change = view.update(paths: paths.union(redrafted).sorted(), from: source)
    } else {
      view.rebuild(from: source)
    }
    if peer.hasSuspects { schedule.requestForLiveness(at: now.instant + Self.suspicionInterval) }
    var (gateway, waiting) = GatewayReconciler.desired(view, cluster: cluster)
    let missed = peer.missedClusters
    if !missed.isEmpty { gateway.doubted = missed.intersection(gateway.tunnels.map(\.cluster)) }
    let observation = Observation(
      view: view, change: change, gateway: resolved.applied(to: gateway), waiting: waiting,
      doubt: peer.doubt)
    spreads.follow(observation, paths: peer.registers.paths, in: registers)
    phase = .observing(peer, observation)
    effects.append(.observe(observation))
  }

  private var drafted: DraftedRegisters { DraftedRegisters(signed: registers, drafts: drafts.all) }

  /// Returns true while the peer lacks its state, and could still receive it soon.
  private mutating func awaitsState(_ peer: PeerSnapshot, now: Instant) -> Bool {
    partialSince = peer.standing == .partial ? partialSince ?? now : nil
    guard let end = partialSince.map({ $0 + Self.confirmationTimeout }), now < end else {
      return peer.standing == .unsynced
    }
    schedule.request(at: end)
    return true
  }

  /// Returns true while this peer's state may be an old copy, and another peer of the cluster may have a better one.
  private mutating func defersToSibling(_ peer: PeerSnapshot, now: Instant) -> Bool {
    let end = (startedAt ?? now) + Self.confirmationTimeout
    let peers = peer.members.map(\.cluster).filter { $0 == configuration.cluster }
    guard peer.standing == .unconfirmed, isCandidate != true, peers.count > 1, now < end else {
      return false
    }
    schedule.request(at: end)
    return true
  }

  // MARK: The plan

  /// Returns a new observation if this cluster's records have changed. They decide the policies in the view, and the
  /// platform must not plan with the old ones.
  private mutating func decidePrimaries(_ local: LocalCluster, _ observation: Observation, now: Now)
    -> Observation?
  {
    primaries.update(view, local, doubt: observation.doubt, now: now.wall)
    let changed = view.adopt(primaries.records)
    guard !changed.isEmpty else { return nil }
    var out = observation
    (out.view, out.change) = (view, nil)
    schedule.request()
    return out
  }

  private mutating func plan(
    _ local: LocalCluster, _ peer: PeerSnapshot, _ observation: Observation, now: Now,
    effects: inout [Effect]
  ) {
    tracker.update(observation, peer: peer, local, at: now)
    schedule.request(at: tracker.silence.nextDeadline)
    schedule.request(at: tracker.nextChange, now: now)
    spreads.update(observation, peer: peer, local, reachability: reachability, now: now)
    schedule.request(at: spreads.nextDeadline)
    if let given = local.inheritedImports { imports.inherited = given }
    imports.update(observation, delay: local.filterDelay, now: now.instant)
    schedule.request(at: imports.nextDeadline)
    gatewayHosts = GatewayHost.all(in: observation.gateway, own: local.gateways, of: cluster)
    guard let services = local.services else {
      var known = local
      if local.serviceAddresses != nil { known.reached = exports.lastKnownEndpoints(view) }
      let table = nameTable(known, peer, observation)
      let timeout = (startedAt ?? now.instant) + Self.observationTimeout
      if now.instant < timeout {
        schedule.request(at: timeout)
      } else {
        effects.append(.serveNames(table))
      }
      return endPass(now: now)
    }
    // Not earlier: a lag that began before the first services were read would hold none of their addresses.
    lagging.update(reachability, peer: peer, now: now.instant)
    let changed = exports.update(
      services, local, observation, lagging: lagging,
      unsigned: drafts.slices.union(peer.readOnlySlices), now: now.instant)
    if peer.standing == .confirmed { exports.forgetFormerSlices(view) }
    // An address must be on disk before any node or cluster learns of it.
    if let allocators = exports.unsavedAllocators() { effects.append(.persist(allocators)) }
    let gatewayWrites = records.gatewayWrites(local, observation, resolved, now: now.wall)
    let unconnected = readiness.unconnectedSlices(
      observation, local, unpublished: gatewayWrites, heard: peer.heardClusters, now: now.instant)
    for deadline in [exports.nextDeadline, readiness.nextDeadline] {
      schedule.request(at: deadline)
    }
    phase = .configuring(
      Pass(
        peer: peer, local: local, observation: observation, gatewayWrites: gatewayWrites,
        unconnected: unconnected))
    var plan = ClusterPlan(
      observation, members: peer.members, reachability: reachability,
      allocators: exports.allocators, endpoints: exports.endpoints, changedServices: changed,
      withdrawnEndpoints: exports.withdrawnAddresses,
      withdrawnImports: imports.withdrawn, delayedImports: imports.delayed,
      changedImports: imports.changed,
      refusals: exports.refusals, spreads: spreads.statuses, scaleOrders: spreads.orders)
    plan.addressUse = exports.addressUse(view)
    plan.primaries = primaries.records
    plan.succeededEndpoints = exports.succeededAddresses
    effects.append(.configure(plan))
  }

  private mutating func nameTable(
    _ local: LocalCluster, _ peer: PeerSnapshot, _ observation: Observation
  ) -> NamingTable {
    let delayed = imports.delayed
    let slices = view.slices(of: cluster).filter { $0.isActive(cluster) }.map(\.name)
    var sources: [String: NameSources] = [:]
    for slice in slices {
      sources[slice] = NameSources(
        reachability: reachability[slice] ?? Reachability(local: cluster),
        serviceAddresses: local.serviceAddresses?[slice] ?? [:],
        hasServiceAddresses: local.serviceAddresses != nil, localEndpoints: local.reached)
      sources[slice]?.routesSliceAddresses = local.routesSliceAddresses
      sources[slice]?.importedNamespaces = local.importedNamespaces
      sources[slice]?.delayedExports = delayed[slice] ?? [:]
    }
    if local.clients == .workloads,
      observation.hasSliceChanges || workloads.map({ $0.services != local.services }) ?? true
    {
      let known = ClientViews(view, cluster: cluster, local: local.services ?? LocalServices())
      workloads = (local.services, known)
    }
    let clients =
      (local.clients == .workloads ? workloads?.clients : nil) ?? ClientViews(others: Set(slices))
    return names.table(
      view, observation.change,
      .init(
        cluster: cluster, zones: configuration.zones, sources: sources,
        changed: local.readdressed.union(imports.changed), clients: clients,
        servers: configuration.servers,
        doubt: peer.doubt, withheld: local.withheld))
  }

  // MARK: What clients and other clusters learn

  private mutating func announce(
    _ report: DataPathReport, _ pass: Pass, now: Now, effects: inout [Effect]
  ) {
    if let delay = report.recheckAfter { schedule.request(at: now.instant + delay) }
    schedule.request(at: report.nextRenewal, now: now)
    imports.unfiltered = report.unfiltered
    if primaries.confirm(report.primaries, view) { schedule.request() }
    addressUse = exports.addressUse(view) + report.addressUse
    let table = nameTable(pass.local, pass.peer, pass.observation)
    // Inherited objects show services that an old state lacks. A removed peer's state only gets older.
    let inherited: Changes<String> =
      report.hasInherited || pass.peer.standing == .removed ? .all : .only(report.inheritedSlices)
    let prefersInherited = !inherited.isEmpty
    if !prefersInherited { effects.append(.serveNames(table)) }
    reportFailures(report.failures, pass.observation, effects: &effects)
    // The view keeps these drafts for the rest of the pass, even if `publish` drops them.
    let viewed = drafts.slices
    publish(report, pass, now: now, effects: &effects)
    awaited.formUnion(pass.observation.change?.slices ?? Set(view.slices.keys))
    var inForce: [Effect] = []
    if !report.isLagging, !report.hasInherited, pass.peer.standing.mayPublish {
      var unserved = pass.unconnected.union(report.unsettled).union(report.failures.keys)
      unserved.formUnion(pass.peer.readOnlySlices)
      // One peer's report counts for its cluster, so a follower waits for the leader's exports.
      if !pass.local.isLeader {
        unserved.formUnion(exports.unpublished(among: awaited, unserved: report.unserved, view))
        unserved.formUnion(awaited.intersection(viewed.union(drafts.slices)))
      }
      awaited.formIntersection(unserved)
      inForce = [.reportInForce(version: pass.peer.version, except: unserved)]
    }
    guard prefersInherited else {
      effects += inForce
      return endPass(now: now)
    }
    phase = .recalling(fallback: table, slices: inherited, then: inForce)
    effects.append(.recall)
  }

  /// The peer marks the newest change of a failing slice, so a failure that outlasts a change is reported again.
  private mutating func reportFailures(
    _ current: [String: String], _ observation: Observation, effects: inout [Effect]
  ) {
    for slice in Set(current.keys).union(failures.keys).sorted()
    where current[slice] != failures[slice] || observation.change?.slices.contains(slice) == true {
      effects.append(.reportFailure(slice: slice, reason: current[slice]))
    }
    failures = current
  }

  /// Publishes gateways together with the exports: another cluster reports a slice in force as soon as its tunnel is up.
  private mutating func publish(
    _ report: DataPathReport, _ pass: Pass, now: Now, effects: inout [Effect]
  ) {
    let mayPublish = pass.local.isLeader && !report.mayBeReplaced && pass.peer.standing.mayPublish
    let isAlone =
      !pass.local.isLeader && pass.peer.standing.mayPublish && pass.peer.isAlone(in: cluster)
    let unsigned = isAlone ? Set(view.slices.keys) : pass.peer.readOnlySlices
    let readOnly = Set(unsigned.map(Scope.slice))
    drafts.keep { (pass.local.isLeader || isAlone) && readOnly.contains($0) }
    // The registers that another peer has written or returned may differ for any service.
    if !(mayPublish || isAlone) || !wasReadOnly.isSubset(of: readOnly) { exports.forgetPublished() }
    wasReadOnly = readOnly
    defer { if !drafts.changed.isEmpty { schedule.request() } }
    if pass.local.isLeader, pass.peer.standing.mayPublish {
      publish(spreads.withdrawals(outside: readOnly), outside: readOnly, effects: &effects)
    }
    guard mayPublish || isAlone else { return }
    // The view still has the drafts that were just dropped. They can hide endpoints that other clusters use.
    var current = view
    if !drafts.changed.isEmpty { _ = current.update(paths: drafts.changed.sorted(), from: drafted) }
    var writes = exports.writes(report, current, drafted, now: now)
    schedule.request(at: exports.nextPublication)
    if !pass.local.isComplete { writes.removeAll { $0.value == nil } }
    for write in writes where readOnly.contains(write.scope) { drafts.add(write, over: registers) }
    guard mayPublish else { return }
    if pass.peer.doubt.clusterSet == nil {
      writes += records.claimsWrites(view, registers, now: now.instant)
      schedule.request(at: records.nextDeadline)
      if let count = exports.nodes?.count,
        let write = ClusterNodes(
          count: count, isOutdated: report.hasOutdatedNodes, lacksPlugin: report.lacksPlugin,
          lacksResets: report.lacksResets
        )
        .write(for: cluster, in: registers)
      {
        writes.append(write)
      }
    }
    writes += spreads.writes(view, registers, now: now.instant) + primaries.writes(view)
    schedule.request(at: spreads.nextDeadline)
    writes += pass.gatewayWrites + records.consentWrites(pass.local.consent, registers)
    publish(writes, outside: readOnly, effects: &effects)
  }

  private func publish(
    _ all: [RegisterWrite], outside readOnly: Set<Scope>, effects: inout [Effect]
  ) {
    let writes = all.filter { !readOnly.contains($0.scope) }
    guard !writes.isEmpty else { return }
    effects.append(
      .publish(writes.map { LocalRegister(scope: $0.scope, path: $0.path, value: $0.value) }))
  }
}
