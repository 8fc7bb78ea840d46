public import Base
public import Naming
internal import Replication
public import Slices

/// Decides what this cluster does with the agreed state: which names it answers and with what, which services it
/// exports, which devices and tunnels its gateways hold, what its nodes forward. The standalone platform, the
/// Kubernetes platform and the simulator all run it, and carry out its decisions.
///
/// A pass is `follow`, `reach`, `reconcile`. It compares desired and actual state, so it does not matter which
/// changes came in between, or in which order.
public struct Controller: Sendable {
  public struct Configuration: Sendable {
    public var cluster: String
    /// Zones of slice names, from the genesis.
    public var zones: [String]
    /// Addresses of this cluster's name server.
    public var servers: [IPAddress]

    public init(cluster: String, zones: [String], servers: [IPAddress] = []) {
      self.cluster = cluster
      self.zones = zones
      self.servers = servers
    }
  }

  public let configuration: Configuration
  public private(set) var view = ClustersetView()
  /// The reachability of clusters in each slice that this cluster takes part in, keyed by slice name.
  public private(set) var reachability: [String: Reachability] = [:]
  /// Slice addresses of this cluster's endpoints and nodes, by slice. Keep them on disk before others learn of them.
  public var allocators: [String: AddressAllocator]
  /// Whether another cluster has confirmed the state since the start. Until then it may be an old one, so the name
  /// server denies no name.
  public var isConfirmed = true
  /// This cluster's addresses, which no import may have. A change takes effect with the next `follow`.
  public var networks = LocalNetworks()
  /// The packet rules of the previous process on a standalone machine.
  public var inherited = InheritedRules()
  /// Clusters whose tunnel answers, by slice.
  private var tunnels: [String: Set<String>] = [:]
  /// Since when a cluster has no gateway that it should have, milliseconds since 1970.
  private var waitingSince: [GatewayReconciler.Waiting: UInt64] = [:]
  private var names = DNSReconciler()
  private var capacities: [String: CapacityTracker] = [:]
  /// Round trips in microseconds, by cluster. They follow only large changes, so that the nearest cluster does not flap.
  private var roundTrips: [String: Int] = [:]
  /// The time at which a pass comes to another result by itself, in milliseconds since 1970.
  public private(set) var nextMilliseconds: UInt64?
  /// Of the view since names were made; `nil`: everything may have changed.
  private var change: ViewChange?
  /// When `cluster/<c>/claims` was written last, in milliseconds since 1970.
  private var claimsWrittenAt: UInt64?

  public init(_ configuration: Configuration, allocators: [String: AddressAllocator] = [:]) {
    self.configuration = configuration
    self.allocators = allocators
  }

  private var cluster: String { configuration.cluster }

  // MARK: What others say

  /// Reads registers that changed.
  ///
  /// - Parameter paths: of these registers; `nil`: reads all.
  /// - Returns: what changed in the view; `nil`: everything may have.
  @discardableResult
  public mutating func follow(
    _ paths: [String]?, from source: some RegisterSource
  ) -> ViewChange? {
    view.importer = Importer(cluster: cluster, networks: networks)
    guard let paths else {
      view.rebuild(from: source)
      change = nil
      return nil
    }
    let new = view.update(paths: paths, from: source)
    change?.slices.formUnion(new.slices)
    change?.services.merge(new.services) { $0.union($1) }
    return new
  }

  /// Decides which clusters can be reached, and how much they can serve.
  ///
  /// - Parameters:
  ///   - heard: clusters of which this peer hears a member.
  ///   - tunnels: clusters whose tunnel answers its probes, by slice. For a slice without an entry, and for one without
  ///     tunnels, membership decides; otherwise membership alone withdraws nothing.
  ///   - measured: round trips to clusters.
  ///   - milliseconds: since 1970.
  public mutating func reach(
    heard: Set<String>, tunnels: [String: Set<String>],
    roundTrips measured: [String: Duration] = [:], now milliseconds: UInt64
  ) {
    for (cluster, time) in measured {
      let new = Int(clamping: time.nanoseconds / 1000)
      if roundTrips[cluster].map({ abs(new - $0) > max($0 / 3, 5_000) }) ?? true {
        roundTrips[cluster] = new
      }
    }
    let drains = view.clusters.compactMapValues { $0.admission.drainStep(at: milliseconds) }
    var deadlines = drains.values.map(\.until)
    self.tunnels = tunnels
    reachability = [:]
    for slice in view.slices(of: cluster) {
      let others = Set(slice.members.map(\.cluster)).subtracting([cluster])
      let answering = slice.network?.overlay == SliceOverlay.none ? nil : tunnels[slice.name]
      var found = Reachability(
        local: cluster, reachable: others.intersection(answering ?? heard),
        drained: view.drained.subtracting(drains.keys), stale: others.subtracting(heard))
      found.draining = drains.mapValues(\.percent)
      if !slice.traffic.policies.isEmpty {
        (found.zone, found.region) = view.neighbourhood(of: cluster)
      }
      if slice.dns.policy == .nearest
        || slice.traffic.policies.contains(where: { $0.order.contains(.nearest) })
      {
        found.rttMicroseconds = roundTrips
        deadlines.append(milliseconds + 5_000)
      }
      let changed = change.flatMap {
        $0.slices.contains(slice.name) ? nil : $0.services[slice.name] ?? []
      }
      capacities[slice.name, default: CapacityTracker()].update(
        slice, changed: changed, now: milliseconds)
      found.capacities = capacities[slice.name]?.capacities ?? [:]
      reachability[slice.name] = found
    }
    capacities = capacities.filter { reachability[$0.key] != nil }
    nextMilliseconds = (deadlines + capacities.values.compactMap(\.nextDeadline)).min()
  }

  // MARK: What should be

  /// The desired state of this cluster, and the writes that publish it to other clusters.
  public struct Decision: Sendable {
    public var names: NamingTable
    /// Registers of this cluster's gateways that have to change. Others need them to open tunnels.
    public var gatewayWrites: [RegisterWrite] = []
    /// Registers of this cluster's exports that have to change. Write them when traffic to them would arrive.
    public var exportWrites: [RegisterWrite] = []
    /// All exported endpoints of the services that were compared.
    public var endpoints: [ExportedEndpoint] = []
    /// Services that ask for an export and do not get it.
    public var refusals: [ServiceExportReconciler.Refusal] = []
    public var gateway: GatewayState
    /// Clusters without a tunnel that should have one.
    public var waiting: [GatewayReconciler.Waiting]
    /// Slices whose packets do not go everywhere yet, so no change of them is in force.
    public var unready: Set<String> = []
    /// A cluster may still publish its gateway: time alone changes `unready`.
    public var isPatient = false
  }

  public mutating func reconcile(
    _ local: LocalCluster, from source: some RegisterSource, now milliseconds: UInt64
  ) -> Decision {
    var exports = ServiceExportReconciler.Plan()
    if let services = local.services, local.compared?.isEmpty != true {
      exports = ServiceExportReconciler.plan(
        view, cluster: cluster, local: services, only: local.compared, allocators: &allocators,
        observed: source, now: milliseconds)
      if !local.isComplete { exports.writes.removeAll { $0.value == nil } }
    }
    if let write = claimsWrite(source, now: milliseconds) { exports.writes.append(write) }
    let (gateway, waiting) = GatewayReconciler.desired(view, cluster: cluster)
    var decision = Decision(
      names: table(local), gatewayWrites: gatewayWrites(local, now: milliseconds),
      exportWrites: exports.writes, endpoints: exports.endpoints, refusals: exports.refusals,
      gateway: gateway, waiting: waiting)
    // A Kubernetes cluster that is alone in its slices runs no gateway.
    if local.replicas?.isEmpty == false { findUnready(&decision, now: milliseconds) }
    return decision
  }

  /// Other clusters cause these writes, so they have a pace: they must not use up this cluster's quota.
  private static let claimsIntervalMilliseconds: UInt64 = 10_000

  private mutating func claimsWrite(
    _ source: some RegisterSource, now milliseconds: UInt64
  ) -> RegisterWrite? {
    guard isConfirmed, let write = view.claimsWrite(observed: source) else { return nil }
    // A clock that was set back delays nothing.
    if let last = claimsWrittenAt, last <= milliseconds,
      milliseconds - last < Self.claimsIntervalMilliseconds
    {
      let next = last + Self.claimsIntervalMilliseconds
      nextMilliseconds = min(nextMilliseconds ?? next, next)
      return nil
    }
    claimsWrittenAt = milliseconds
    return write
  }

  /// How long a cluster may take to publish its gateway. One that has none is not waited for.
  static let patienceMilliseconds: UInt64 = 2_000

  /// Dead clusters keep no slice unready.
  private mutating func findUnready(_ decision: inout Decision, now milliseconds: UInt64) {
    let since = waitingSince
    waitingSince = [:]
    for waiting in decision.waiting {
      waitingSince[waiting] = since[waiting] ?? milliseconds
    }
    func isHeard(_ cluster: String, _ slice: String) -> Bool {
      reachability[slice]?.stale.contains(cluster) == false
    }
    decision.unready = Set(
      decision.gatewayWrites.compactMap { write in
        if case .slice(let slice) = write.scope { slice } else { nil }
      })
    for device in decision.gateway.devices where tunnels[device.slice] == nil {
      decision.unready.insert(device.slice)
    }
    for tunnel in decision.gateway.tunnels
    where isHeard(tunnel.cluster, tunnel.slice)
      && tunnels[tunnel.slice]?.contains(tunnel.cluster) == false
    {
      decision.unready.insert(tunnel.slice)
    }
    for (waiting, began) in waitingSince
    where isHeard(waiting.cluster, waiting.slice)
      && milliseconds < began &+ Self.patienceMilliseconds
    {
      decision.unready.insert(waiting.slice)
      decision.isPatient = true
    }
  }

  private mutating func table(_ local: LocalCluster) -> NamingTable {
    let slices = view.slices(of: cluster).filter { $0.isActive(cluster) }.map(\.name)
    var sources: [String: NameSources] = [:]
    for slice in slices {
      sources[slice] = NameSources(
        reachability: reachability[slice] ?? Reachability(local: cluster),
        serviceAddresses: local.serviceAddresses?[slice] ?? [:],
        hasServiceAddresses: local.serviceAddresses != nil, localEndpoints: local.reached)
    }
    let clients =
      switch local.clients {
      case .all: ClientViews(others: Set(slices))
      case .workloads:
        ClientViews(
          clients: ClientSlices.byAddress(
            view, cluster: cluster, local: local.services ?? LocalServices()))
      }
    defer { change = ViewChange() }
    return names.table(
      view, change,
      .init(
        cluster: cluster, zones: configuration.zones, sources: sources,
        changed: local.readdressed, clients: clients, servers: configuration.servers,
        isComplete: isConfirmed, withheld: local.withheld))
  }

  /// What others have to know of this cluster's gateways. A cluster whose gateways can only be reached through others
  /// names no address.
  private func gatewayWrites(_ local: LocalCluster, now milliseconds: UInt64) -> [RegisterWrite] {
    guard let replicas = local.replicas else { return [] }
    return view.slices(of: cluster).flatMap { slice in
      let isHidden = slice.member(cluster)?.gatewaySettings.type == .relay
      let writes = local.gateways.compactMap {
        GatewayReconciler.publication(
          slice, cluster: cluster, endpoints: isHidden ? [] : $0.endpoints,
          streams: isHidden ? [] : $0.streams, key: $0.key, replica: $0.replica,
          now: milliseconds)
      }
      return writes
        + GatewayReconciler.withdrawals(slice, cluster: cluster, keeping: replicas)
    }
  }

  /// Returns the rules by which a standalone machine forwards between its workloads and the slices' devices.
  public mutating func rules(
    for services: LocalServices, _ endpoints: [ExportedEndpoint]
  ) -> [NodeSlice] {
    let known = NodeRouteReconciler.desired(
      view, cluster: cluster, local: services, endpoints: endpoints, allocators: &allocators)
    return inherited.filtering(known, isConfirmed: isConfirmed)
      + inherited.rules(beside: known, services, isConfirmed: isConfirmed)
  }
}
