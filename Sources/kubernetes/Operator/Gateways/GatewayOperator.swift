public import Base
internal import Controller
internal import Kubernetes
internal import Slices
internal import Tunnel

/// The condition of a cluster's gateways, for `starling status` and the metrics.
public struct GatewayHealth: Sendable {
  /// The reports of the gateways' current Pods, ascending by slice and gateway.
  public var reports: [SliceGatewayReport] = []
  /// The reason why no gateway carries traffic.
  public var problem: String?
  /// The reasons why some of several gateways carry no traffic.
  public var lost: [String] = []

  public init() {}
}

/// Manages a cluster's gateways: their workloads, their plans and their addresses, and reads their reports.
struct GatewayOperator: Sendable {
  static let watched: [ResourceType] = GatewayWorkloads.watched + [.sliceGateways]

  /// The names of load balancers whose addresses are needed.
  private(set) var hostNames: Set<String> = []

  private let configuration: Operator.Gateways
  private let workloads: GatewayWorkloads
  private var plans: GatewayPlans
  private var places: GatewayPlaces
  private var reports = TunnelReports()
  /// True from a time without any gateway's Pod until a new one has reported on each slice. Until then it has no tunnel.
  private var isStarting = false
  private var gateway = GatewayState()
  private var replicas: [Int] = []
  /// The replicas that are no longer wanted and still have a Pod. They keep their tunnels while nodes may route to them.
  private var retiring: Set<Int> = []
  private var exposure = GatewayWorkloads.Exposure.nodePort
  private var nodeLabels: [String: String] = [:]
  /// The result of the last `actions`, and the time of it; `nil` if it is outdated.
  private var planned: (actions: [ObjectDiffer.Action], at: WallTime)?
  private var outcome = GatewayPlans.Outcome()
  /// The digests of the plans that the gateways should run, keyed by replica.
  private var digests: [Int: String] = [:]

  init(_ configuration: Operator.Gateways, _ codec: GatewayCodec) {
    self.configuration = configuration
    workloads = GatewayWorkloads(configuration.workloads)
    plans = GatewayPlans(configuration, codec)
    places = GatewayPlaces(workloads)
  }

  private var cluster: String { configuration.tunnels.cluster }

  /// True if the operator runs gateways as soon as a slice needs them.
  var isManaging: Bool { configuration.replicas > 0 }

  private func secret(of replica: Int, in objects: ClusterObjects) -> K8s.Secret? {
    objects.get(K8s.Secret.self, workloads.key(replica))
  }

  // MARK: Observing

  /// Returns the clusters to which the gateways' Secrets have tunnels.
  mutating func writtenLinks(_ objects: ClusterObjects) -> Set<SliceTrace.Link> {
    var out: Set<SliceTrace.Link> = []
    for replica in 0..<max(0, configuration.replicas) {
      out.formUnion(plans.links(replica, secret(of: replica, in: objects)))
    }
    return out
  }

  /// - Parameter keptLinks: see `Inheritance.tunnels`.
  mutating func observe(
    _ objects: ClusterObjects, _ observation: Observation, changed: Changes<ObjectID>,
    keptLinks: Set<SliceTrace.Link>, now: Instant
  ) {
    places.update(objects, changed: changed)
    reports.update(objects, changed: changed, now: now)
    isStarting =
      places.pods.isEmpty
      || (isStarting && Set(currentReports.map(\.slice)) != reportedSlices)
    if changed.contains(where: { affectsWorkloads($0, objects) }) || observation.hasSliceChanges
      || observation.gateway != gateway || keptLinks != plans.keptLinks
    {
      (planned, digests) = (nil, [:])
    }
    (gateway, plans.keptLinks) = (observation.gateway, keptLinks)
    let settings = gateway.devices.compactMap {
      observation.view.slices[$0.slice]?.member(cluster)?.gatewaySettings
    }
    let isNeeded = !gateway.tunnels.isEmpty || !observation.waiting.isEmpty
    let requested = isNeeded ? settings.map(\.replicas).max() ?? 0 : 0
    replicas = Array(0..<min(requested, configuration.replicas))
    let surplus = replicas.isEmpty ? [] : places.occupied.subtracting(replicas)
    if exchange(&retiring, with: surplus) != surplus { planned = nil }
    // Slices share the gateways, and the labels of several slices might select no node.
    nodeLabels = settings.map(\.nodeLabels).first { !$0.isEmpty } ?? [:]
    let types = Set(settings.map(\.type))
    exposure =
      types.contains(.loadBalancer)
      ? .loadBalancer
      : types.contains(.nodePort) ? .nodePort : types.contains(.hostNetwork) ? .hostPort : .hidden
    hostNames = exposure == .hidden ? [] : places.hostNames(replicas, in: objects)
  }

  private func affectsWorkloads(_ id: ObjectID, _ objects: ClusterObjects) -> Bool {
    switch id.type {
    case .deployments, .podDisruptionBudgets, .secrets: true
    case .services: id.key.namespace == workloads.configuration.namespace
    // Status updates do not affect the desired state.
    case .sliceGateways: objects[id]?.json["status"] == nil
    default: false
    }
  }

  /// Returns the gateways that other clusters can use, and the replicas that should exist; `nil` if the operator runs none.
  ///
  /// - Parameter resolved: the addresses of `hostNames`.
  mutating func published(
    _ objects: ClusterObjects, resolved: [String: [IPAddress]]
  ) -> (gateways: [LocalGateway], replicas: Set<String>)? {
    guard isManaging, objects.isServed(.deployments) else { return nil }
    var known: [LocalGateway] = []
    for replica in replicas {
      let seen = observedAddresses(of: replica)
      guard
        let key = plans.publicKey(replica, secret(of: replica, in: objects)),
        let endpoints = places.endpoints(
          replica, exposure, in: objects,
          advertised: configuration.advertised.map { $0.following(replica) }, resolved: resolved,
          seen: seen)
      else { continue }
      let streams = places.streams(
        replica, exposure, in: objects,
        advertised: configuration.advertisedStreams.map { $0.following(replica) },
        resolved: resolved, seen: seen)
      known.append(
        LocalGateway(
          replica: "\(replica)", endpoints: endpoints, streams: streams,
          names: configuration.names.following(replica), key: key))
    }
    return (known, Set(retiring.union(replicas).map { "\($0)" }))
  }

  /// Returns the addresses at which remote gateways see a gateway behind NAT.
  private func observedAddresses(of replica: Int) -> [IPAddress] {
    let texts = reports.all.filter { $0.gateway == "\(replica)" }.flatMap(\.tunnels)
      .filter { $0.state == .established && $0.isTranslated == true }
      .compactMap { $0.texts[.observed] }
    return Set(texts.compactMap { IPEndpoint($0)?.address }).sorted()
  }

  // MARK: Reports

  private var pods: Set<String> { Set(places.pods.values.map(\.name)) }

  var reportedSlices: Set<String> { Set(reports.all.map(\.slice)) }

  private var currentReports: [SliceGatewayReport] {
    let pods = pods
    return reports.all.filter { pods.contains($0.pod) }
  }

  /// Returns the tunnels as the gateways report them.
  ///
  /// - Parameter willReport: true if every tunnel of this cluster will be reported. Then a slice without any report has
  ///   no tunnel yet.
  func tunnels(_ view: ClustersetView, willReport: Bool, now: Instant) -> TunnelStates {
    var out = TunnelStates()
    let (pods, reported) = (pods, reportedSlices)
    for slice in view.slices(of: cluster).map(\.name) {
      if let clusters = reports.reachable(slice, pods: pods, now: now) {
        out.answering[slice] = clusters
      } else if !willReport || (reported.contains(slice) && !isStarting) {
        out.unknown.insert(slice)
      }
    }
    return out
  }

  /// Returns the underlay addresses of the nodes that any gateway has lost, keyed by slice. A part of the flows to such a
  /// node takes that gateway, and a gateway that is lost with the node says nothing.
  func lostNodes(now: Instant) -> [String: Set<IPAddress>] {
    let current = currentReports
    guard current.contains(where: { !$0.lostNodes.isEmpty }) else { return [:] }
    let fresh = current.filter { !reports.isSilent($0, now: now) }
    return (fresh.isEmpty ? current : fresh).reduce(into: [:]) { out, report in
      if !report.lostNodes.isEmpty { out[report.slice, default: []].formUnion(report.lostNodes) }
    }
  }

  /// The reasons why no gateway can serve a slice, keyed by slice.
  var failures: [String: String] {
    Dictionary(grouping: currentReports, by: \.slice).compactMapValues { reports in
      reports.allSatisfy { !$0.failure.isEmpty } ? reports.first?.failure : nil
    }
  }

  func health(now: Instant) -> GatewayHealth {
    var out = GatewayHealth()
    out.reports = currentReports
    guard !replicas.isEmpty else { return out }
    var problems = replicas.compactMap { replica -> String? in
      let name = GatewayWorkloads.name(replica)
      guard places.pod(replica) != nil else { return "\(name) has no Pod" }
      let own = out.reports.filter { $0.gateway == "\(replica)" }
      if own.isEmpty { return "\(name) has not reported yet" }
      if own.contains(where: \.isSilent) { return "the process of \(name) does not answer" }
      if own.allSatisfy({ reports.isSilent($0, now: now) }) {
        return "the feed of \(name) stopped reporting; its last report stays in use"
      }
      return own.first { !$0.failure.isEmpty }.map { "\(name): \($0.failure)" }
    }
    if let problem = outcome.problem { problems.append(problem) }
    if problems.count < replicas.count {
      out.lost = problems
    } else {
      out.problem = problems.joined(separator: "; ")
    }
    // Fresh reports win, as for reachability. The last report of a lost gateway shows tunnels that are gone.
    let fresh = out.reports.filter { !reports.isSilent($0, now: now) }
    if !fresh.isEmpty { out.reports = fresh }
    return out
  }

  /// Returns true if a gateway still runs an earlier plan. A stopped gateway carries no packets, so it is not awaited.
  mutating func isLagging(_ objects: ClusterObjects) -> Bool {
    for replica in replicas where digests[replica] == nil {
      digests[replica] = plans.digest(gateway, replica, secret(of: replica, in: objects))
    }
    return currentReports.contains { report in
      guard !report.isSilent, let running = report.plan,
        let wanted = Int(report.gateway).flatMap({ digests[$0] })
      else { return false }
      return running != wanted
    }
  }

  /// Returns the states of tunnels, for Events.
  func statements(_ objects: ClusterObjects) -> Set<EventRecorder.Statement> {
    currentReports.reduce(into: []) { out, report in
      let name = GatewayWorkloads.reportName(report.slice, Int(report.gateway) ?? 0)
      let id = ObjectID(.sliceGateways, ObjectKey(name: name))
      if let object = objects[id] { out.formUnion(TunnelStatements.of(report, on: object)) }
    }
  }

  // MARK: Workloads

  /// The time at which the next certificate is due; `nil` while one is missing.
  var nextRenewal: WallTime? { outcome.isIncomplete ? nil : outcome.nextRenewal }

  /// True if time alone can change the result: a report can become too old, or a request has to be repeated.
  var needsRecheck: Bool { outcome.isIncomplete || !currentReports.isEmpty }

  mutating func keyCreated(_ key: [UInt8]?, replica: Int, now: Instant) {
    plans.keyCreated(key, replica: replica, now: now)
  }

  mutating func certificateIssued(
    _ leaf: TunnelIdentity?, for place: GatewayPlanner.Place, now: Instant
  ) {
    plans.certificateIssued(leaf, for: place, now: now)
  }

  /// Forgets the plans of a leader that this peer no longer is.
  mutating func stepDown() { (planned, outcome) = (nil, GatewayPlans.Outcome()) }

  /// Makes the next plans compare themselves with the Secrets, which another peer has written.
  mutating func takeOver() { plans.inherited = [:] }

  /// Returns the requests that make the gateways' objects follow the last observation.
  mutating func actions(
    _ view: ClustersetView, _ objects: ClusterObjects, now: Now, effects: inout [Operator.Effect]
  ) -> [ObjectDiffer.Action] {
    guard isManaging else { return [] }
    // If the clock was set back, certificates may not be valid yet.
    if let planned, planned.at <= now.wall, outcome.problem == nil, !outcome.isIncomplete,
      outcome.nextRenewal.map({ now.wall < $0 }) ?? true
    {
      return planned.actions
    }
    var secrets: [Int: K8s.Secret] = [:]
    for replica in replicas { secrets[replica] = secret(of: replica, in: objects) }
    outcome = plans.plan(
      gateway, view, replicas: replicas, secrets: secrets, now: now, effects: &effects)
    let actions = workloads.actions(
      GatewayWorkloads.Wanted(
        plans: outcome.plans, exposure: exposure, slices: gateway.devices.map(\.slice),
        nodeLabels: nodeLabels, retiring: retiring), objects)
    planned = (actions, now.wall)
    return actions
  }
}

extension IPEndpoint {
  /// Returns the same address with the n-th port from this one on.
  public func following(_ number: Int) -> IPEndpoint {
    IPEndpoint(address, port: port == 0 ? 0 : port &+ UInt16(clamping: number))
  }
}
