internal import Base
internal import Controller
internal import Feeds
internal import Identity
internal import Kubernetes
internal import Slices
internal import TunnelIO

/// The cluster's gateways: what runs them, their plans, their published records, and what
/// they say. Everything but the writes follows from what the watches know.
struct GatewayOperator: Sendable {
  struct Configuration: Sendable {
    var cluster: String
    /// Upper limit on gateways; 0: none are made.
    var replicas: Int
    /// By configuration; the n-th gateway has the n-th port.
    var advertised: [IPEndpoint] = []
    /// The same for TLS streams.
    var streams: [IPEndpoint] = []
  }

  /// The state of the tunnels.
  struct Report: Sendable {
    /// Ascending by gateway.
    var statuses: [GatewayStatus] = []
    var services: [ServiceBytes] = []
    /// By slice; `nil` for one where membership decides.
    var reachable: [String: Set<String>] = [:]
    /// Slices that no gateway can serve, with the reason.
    var failures: [String: String] = [:]
    /// Why no gateway carries anything, and why some of several do not.
    var problem: String?
    var lost: [String] = []
  }

  static let watched: [ResourceType] = GatewayWorkloads.watched + [.sliceGateways]

  let configuration: Configuration
  let workloads: GatewayWorkloads
  private var plans: GatewayPlans
  private var places: GatewayPlaces
  private var reports = TunnelReports()
  private var kept: [ObjectDiffer.Action] = []
  private var outcome = GatewayPlans.Outcome()
  private var replicas: [Int] = []
  private var exposure = GatewayWorkloads.Exposure.nodePort
  private var nodeLabels: [String: String] = [:]
  private var isStale = true
  /// By replica, the digest of the plan that it should run.
  private var digests: [Int: String] = [:]
  private var gateway = Slices.GatewayState()

  init(_ configuration: Configuration, _ workloads: GatewayWorkloads, _ plans: GatewayPlans) {
    self.configuration = configuration
    self.workloads = workloads
    self.plans = plans
    places = GatewayPlaces(workloads)
  }

  /// When something has to be looked at again, milliseconds since 1970.
  var nextMilliseconds: UInt64? { outcome.nextMilliseconds }

  /// A leaf has to be issued by a CA that this peer does not have.
  var lacksAuthority: Bool { outcome.lacksAuthority }

  /// CAs of the cluster's other peers.
  mutating func learn(_ authorities: [ClusterCA]) {
    for authority in authorities
    where !plans.authorities.contains(where: { $0.certificate == authority.certificate }) {
      plans.authorities.append(authority)
      isStale = true
    }
  }

  /// Names of load balancers that have to be looked up.
  private(set) var hostNames: Set<String> = []

  // MARK: First half of a pass

  /// - Parameters:
  ///   - changed: objects since the last time; `nil`: all may have.
  ///   - isViewChanged: in more than services.
  mutating func observe(
    _ objects: ClusterObjects, _ view: ClustersetView, changed: Set<ObjectID>?,
    isViewChanged: Bool, now: Now
  ) {
    places.update(objects, changed: changed)
    reports.update(objects, changed: changed, now: now.instant)
    let isConcerned =
      changed.map { changed in changed.contains { self.isConcerned($0, objects) } } ?? true
    if isConcerned || isViewChanged { (isStale, digests) = (true, [:]) }
    let (state, waiting) = GatewayReconciler.desired(view, cluster: configuration.cluster)
    if state != gateway {
      gateway = state
      (isStale, digests) = (true, [:])
    }
    settle(view, isNeeded: !state.tunnels.isEmpty || !waiting.isEmpty)
    hostNames = exposure == .loadBalancer ? places.hostNames(replicas, in: objects) : []
  }

  private func isConcerned(_ id: ObjectID, _ objects: ClusterObjects) -> Bool {
    switch id.type {
    case .deployments, .podDisruptionBudgets, .secrets: true
    case .services: id.key.namespace == workloads.configuration.namespace
    // Words of a feed change nothing of what there should be.
    case .sliceGateways: objects[id]?.json["status"] == nil
    default: false
    }
  }

  /// How many there are and how they are reached: as the members' sections of the slices want it.
  private mutating func settle(_ view: ClustersetView, isNeeded: Bool) {
    let settings = gateway.devices.compactMap {
      view.slices[$0.slice]?.member(configuration.cluster)?.gatewaySettings
    }
    let most = settings.map(\.replicas).max() ?? 0
    replicas = isNeeded ? Array(0..<min(most, configuration.replicas)) : []
    // Slices share the gateways, and labels of several might select no node.
    nodeLabels = settings.map(\.nodeLabels).first { !$0.isEmpty } ?? [:]
    let types = Set(settings.map(\.type))
    exposure =
      types.contains(.loadBalancer)
      ? .loadBalancer
      : types.contains(.nodePort) ? .nodePort : types.contains(.hostNetwork) ? .hostPort : .hidden
  }

  /// Gateways that others can use, and the replicas that there should be; `nil`: this cluster runs none.
  mutating func known(
    _ objects: ClusterObjects, resolved: [String: [IPAddress]]
  ) -> (gateways: [LocalGateway], replicas: Set<String>)? {
    guard configuration.replicas > 0, objects.isServed(.deployments) else { return nil }
    var known: [LocalGateway] = []
    for replica in replicas {
      let seen = seen(replica)
      guard
        let key = plans.publicKey(replica, objects[workloads.id(.secrets, replica)]),
        let endpoints = places.endpoints(
          replica, exposure, in: objects,
          advertised: configuration.advertised.map { $0.following(replica) }, resolved: resolved,
          seen: seen)
      else { continue }
      let streams = places.streams(
        replica, exposure, in: objects,
        advertised: configuration.streams.map { $0.following(replica) }, resolved: resolved,
        seen: seen)
      known.append(
        LocalGateway(replica: "\(replica)", endpoints: endpoints, streams: streams, key: key))
    }
    return (known, Set(replicas.map { "\($0)" }))
  }

  /// Where remote gateways see this one come from.
  private func seen(_ replica: Int) -> [IPAddress] {
    let texts = reports.all.filter { $0.gateway == "\(replica)" }.flatMap(\.tunnels)
      .filter { $0.state == .established && $0.isTranslated == true }
      .compactMap { $0.texts[.observed] }
    return Set(texts.compactMap { IPEndpoint($0)?.address }).sorted()
  }

  // MARK: What they say

  /// By slice, the clusters that a tunnel leads to, where gateways have said so.
  func report(_ view: ClustersetView, now: Now) -> Report {
    var out = Report()
    let pods = Set(places.pods.values.map(\.name))
    for slice in view.slices(of: configuration.cluster)
    where slice.network?.overlay != SliceOverlay.none {
      out.reachable[slice.name] = reports.reachable(slice.name, pods: pods, now: now.instant)
    }
    let living = reports.all.filter { pods.contains($0.pod) }
    out.statuses = GatewayStatus.list(living)
    out.services = living.flatMap(\.services)
    for (slice, own) in Dictionary(grouping: living, by: \.slice)
    where own.allSatisfy({ !$0.failure.isEmpty }) {
      out.failures[slice] = own[0].failure
    }
    guard !replicas.isEmpty else { return out }
    var problems = replicas.compactMap { replica -> String? in
      let name = GatewayWorkloads.name(replica)
      guard places.pod(replica) != nil else { return "\(name) has no Pod" }
      let own = living.filter { $0.gateway == "\(replica)" }
      if own.isEmpty { return "\(name) has not reported yet" }
      if own.contains(where: \.isSilent) { return "the process of \(name) does not answer" }
      if own.allSatisfy({ reports.isSilent($0, now: now.instant) }) {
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
    return out
  }

  /// Whether a gateway still runs an earlier plan. A stopped one carries no packets, so it does not count.
  mutating func isLagging(_ objects: ClusterObjects) -> Bool {
    let pods = Set(places.pods.values.map(\.name))
    for replica in replicas where digests[replica] == nil {
      digests[replica] = plans.digest(gateway, replica, objects[workloads.id(.secrets, replica)])
    }
    return reports.all.contains { report in
      guard pods.contains(report.pod), !report.isSilent, let running = report.plan,
        let wanted = Int(report.gateway).flatMap({ digests[$0] })
      else { return false }
      return running != wanted
    }
  }

  /// For people, as Events.
  func statements(_ objects: ClusterObjects) -> Set<EventRecorder.Statement> {
    let pods = Set(places.pods.values.map(\.name))
    return reports.all.filter { pods.contains($0.pod) }.reduce(into: []) { out, report in
      let name = GatewayWorkloads.reportName(report.slice, Int(report.gateway) ?? 0)
      let id = ObjectID(.sliceGateways, ObjectKey(name: name))
      if let object = objects[id] { out.formUnion(TunnelStatements.of(report, on: object)) }
    }
  }

  // MARK: Second half of a pass

  mutating func actions(
    _ view: ClustersetView, _ objects: ClusterObjects, now: Now
  ) -> [ObjectDiffer.Action] {
    guard configuration.replicas > 0 else { return [] }
    guard isStale || outcome.isDue(at: now.wallMilliseconds) || outcome.problem != nil else {
      return kept
    }
    isStale = false
    var secrets: [Int: KubernetesObject] = [:]
    for replica in replicas { secrets[replica] = objects[workloads.id(.secrets, replica)] }
    outcome = plans.plan(gateway, view, replicas: replicas, secrets: secrets, now: now)
    kept = workloads.actions(
      GatewayWorkloads.Wanted(
        plans: outcome.plans, exposure: exposure, slices: gateway.devices.map(\.slice),
        nodeLabels: nodeLabels), objects)
    return kept
  }
}

extension IPEndpoint {
  /// The same address with the n-th port from this one on.
  func following(_ number: Int) -> IPEndpoint {
    IPEndpoint(address, port: port == 0 ? 0 : port &+ UInt16(clamping: number))
  }
}
