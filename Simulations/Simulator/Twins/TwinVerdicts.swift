internal import Base
internal import Slices
internal import Tunnel

/// Judges the differences between a Service and its twin in one cluster, by what has happened in the simulated world.
struct TwinVerdicts {
  enum Verdict {
    case allowed
    case reported(ReportedLoss)
    case violation
  }

  /// From a change in the cluster until kube-proxy has the leader's answer: two of its syncs, and a handover.
  private static let proxyLag: Duration = .seconds(3)
  /// From a change anywhere until all nodes follow: 2 s to notice it, and two rounds of a slow agent.
  private static let nodeLag: Duration = .seconds(6)
  /// `docs/reference/routing.md#probes`: three probes in a row fail within this time.
  private static let probeLag: Duration = .seconds(2)
  private static let avoidance: Duration = .seconds(5)
  /// `docs/reference/routing.md`: borrowed endpoints stay for up to 40 s after a recovery.
  private static let hysteresis: Duration = .seconds(40)
  /// `docs/reference/routing.md`: a cluster that is not heard comes last after 15 s, and gossip takes 3 s to miss it.
  private static let demotion: Duration = .seconds(18)

  private unowned let rehearsal: TrafficRehearsal
  private let cluster: KubernetesCluster
  private let twins: TrafficPlan.Twins
  /// The cluster that last served each slice address.
  private var servers: [IPAddress: Int] = [:]
  /// The last period in which each slice address led to a dead Pod that its kubelet called serving.
  private var unreported: [IPAddress: ClosedRange<Instant>] = [:]
  /// The slice addresses that have led to a live Pod since nodes last began to serve them.
  private var answered: Set<IPAddress> = []
  /// When each slice address last led to a live Pod.
  private var lastAlive: [IPAddress: Instant] = [:]
  /// When each local address last belonged to a Pod that its kubelet called serving.
  private var lastServing: [IPAddress: Instant] = [:]
  /// When each node last had a list of local Pods, or needed none because kube-proxy used no borrowed endpoint.
  private var lastInStep: [Int: Instant] = [:]
  private var doctor = SimulatedDoctor()
  private var (hasReadyPod, hasRunningPod) = (true, true)
  /// When the Service last got its first ready Pod, and when it last lost its last one.
  private var (lastArrival, lastDeparture) = (Instant.zero, Instant.zero)
  /// For each node, the targets of its diversion whose flows kube-proxy would end, with the time at which that began.
  private var unlistedSince: [Int: [IPAddress: Instant]] = [:]
  /// For each node, the addresses that leave its TCP calls unanswered, with the time at which that began.
  private var unansweredSince: [Int: [IPAddress: Instant]] = [:]
  /// The time until which the policy may choose other clusters.
  private var mayLeaveUntil = Instant.zero
  /// The highest count of replicas that the peers can believe in. They see no scale-down without the API server.
  private var knownReplicas = 0

  init(_ cluster: KubernetesCluster, _ twins: TrafficPlan.Twins, in rehearsal: TrafficRehearsal) {
    self.rehearsal = rehearsal
    self.cluster = cluster
    self.twins = twins
  }

  private var now: Instant { cluster.site.now }
  private var home: Int { cluster.site.index }

  /// Looks at the world. Call it before each round of requests.
  mutating func observe() {
    let earlier = exchange(&answered, with: [])
    for other in rehearsal.clusters {
      for (address, target) in other.rules.flatMap({ $0?.targets ?? [:] }) {
        servers[address] = other.site.index
        if other.workloads.answersProbe(at: target) { lastAlive[address] = now }
        if earlier.contains(address) || lastAlive[address] == now {
          answered.insert(address)
        }
        if let pod = other.workloads.pod(at: target), pod.isServing, pod.hasCrashed {
          let known = unreported[address].flatMap { now < $0.upperBound + .seconds(1) ? $0 : nil }
          unreported[address] = (known?.lowerBound ?? now)...now
        }
      }
    }
    if outage([.peers, .apiServer]) != nil {
      doctor.examine(twins.service.rawValue, in: cluster, among: rehearsal.clusters)
    }
    for (index, node) in cluster.nodes.enumerated() {
      let service = node.service(twins.service.rawValue)
      let list = service?.clusterIP.flatMap { node.diversion(of: $0)?.local } ?? []
      if !list.isEmpty || service?.backends.contains(where: \.isSliceAddress) != true {
        lastInStep[index] = now
      }
      let diverted = service?.clusterIP.flatMap { node.diversion(of: $0)?.targets } ?? []
      let unlisted = Set(diverted).subtracting(service?.serving ?? [])
      let known = unlistedSince[index] ?? [:]
      unlistedSince[index] = unlisted.reduce(into: [:]) { [now] in $0[$1] = known[$1] ?? now }
    }
    let pods = cluster.workloads.pods.filter { $0.service == twins.service && $0.isSelected }
    for pod in pods where pod.isServing { lastServing[pod.address] = now }
    let ready = outage([.service], lag: .zero) == nil ? pods.count(where: \.isReady) : 0
    if exchange(&hasReadyPod, with: ready > 0) != (ready > 0) {
      if hasReadyPod { lastArrival = now } else { lastDeparture = now }
    }
    // kube-proxy can still learn of a Pod that came just before the Service was deleted.
    if !exchange(&hasRunningPod, with: pods.contains(where: \.isReady)), hasRunningPod {
      lastArrival = now
    }
    let settings = rehearsal.revision.settings
    if settings.policy == .all || settings.firstWeight != nil || twins.kind == .headless {
      mayLeaveUntil = max(mayLeaveUntil, now)
    }
    var mostReady = cluster.workloads.mostReady[twins.service] ?? 0
    // `docs/reference/routing.md`: a single deleted Pod never counts.
    if pods.count(where: \.isLive) == mostReady - 1 { mostReady -= 1 }
    let replicas = cluster.workloads[twins.service].replicas
    knownReplicas = outage([.apiServer]) == nil ? replicas : max(knownReplicas, replicas)
    let usual = twins.followsReplicas && replicas > 0 ? min(mostReady, knownReplicas) : mostReady
    if ready == 0 || ready * 100 < usual * 70 { mayLeaveUntil = now + Self.hysteresis }
  }

  mutating func note(unanswered addresses: [IPAddress], on node: Int) {
    let known = unansweredSince[node] ?? [:]
    unansweredSince[node] = addresses.reduce(into: [:]) { [now] in $0[$1] = known[$1] ?? now }
  }

  /// True while nodes may still use the cluster's terminating Pods, as they do for the twin.
  var isFailingOver: Bool { now < lastDeparture + Self.nodeLag }

  /// The Service's clients get only its first Pod one pass of kube-proxy after the twin's do.
  private var isFirstPodNew: Bool { now < lastArrival + Self.proxyLag }

  /// True if the API server has refused all of Starling since the first Pod came.
  private var isFirstPodUnheeded: Bool {
    outage([.apiServer], lag: Self.proxyLag).map { $0 < lastArrival + Self.proxyLag } ?? false
  }

  /// Judges a connection that another cluster answers.
  func onLeaving(by route: TwinRule.Route) -> Verdict {
    // A cluster follows the last policy that it could learn and apply.
    let since = outage(Outages.Part.allCases, in: Array(rehearsal.clusters.indices)) ?? now
    return since < mayLeaveUntil + Self.nodeLag ? .allowed : .violation
  }

  /// Judges a UDP flow. A node's agent and its kube-proxy learn of a change one after the other.
  func onFlow(by route: TwinRule.Route) -> Verdict {
    guard let since = unlistedSince[route.node]?[route.address] else { return .allowed }
    return outage([.peers, .apiServer, .agent]) ?? now < since + Self.nodeLag
      ? .allowed : .violation
  }

  /// Judges a connection that fails.
  func onFailure(of route: TwinRule.Route) -> Verdict {
    guard route.address.isSliceAddress else { return onLocalFailure(route) }
    return route.client == .member ? onRemoteFailure(route) : onStrayOutsider(route)
  }

  /// A list that stays old has to be named. A stalled agent has a finding of its own.
  private func onLocalFailure(_ route: TwinRule.Route) -> Verdict {
    let served = lastServing[route.address] ?? .zero
    // kube-proxy has chosen a dead remote endpoint, and the node knows only the Pods that the last leader has exported.
    if twins.mixesEndpoints, let avoided = route.avoided, let remote = servers[avoided],
      let since = outage([.peers, .apiServer]), since < served + Self.nodeLag
    {
      var first = route
      first.address = avoided
      return onStaleList(first, of: remote)
    }
    // Without a gateway, the slice's clients get the list too.
    guard route.isDiverted, route.client != .member || cluster.nodes[route.node].isStranded else {
      return .violation
    }
    let isLagging = outage(agent(of: route)) ?? now < served + Self.nodeLag
    return isLagging || isRecent(doctor.withdrawn[route.address]) ? onMixedEndpoints : .violation
  }

  private var onMixedEndpoints: Verdict {
    guard twins.mixesEndpoints, case .allowed = ifReported("OutsideClientsAtRisk") else {
      return .violation
    }
    return .reported(.spanWithoutLabel)
  }

  private func isOutOfStep(_ route: TwinRule.Route) -> Bool {
    guard let last = lastInStep[route.node], last < now else { return false }
    let since = outage([.peers, .apiServer] + agent(of: route)) ?? now
    return since < max(last, lastArrival) + Self.nodeLag
  }

  /// Only the first node's agent stalls.
  private func agent(of route: TwinRule.Route) -> [Outages.Part] { route.node == 0 ? [.agent] : [] }

  private func onStrayOutsider(_ route: TwinRule.Route) -> Verdict {
    if twins.kind == .headless { return ifReported("RemoteMembers") }
    if isFirstPodNew { return .allowed }
    if isFirstPodUnheeded, isRecent(doctor.unyielding) { return .reported(.outsiderAtFirstPod) }
    guard isOutOfStep(route) else { return .violation }
    // The warning comes with the first ready remote endpoint. If kube-proxy falls back to the reserve while no leader
    // can write, only the earlier notice names the Service.
    if twins.mixesEndpoints, !hasReadyPod, let since = outage([.peers, .apiServer]),
      since < lastDeparture, case .allowed = ifReported("RemoteEndpoints")
    {
      return .reported(.spanWithoutLabel)
    }
    return onMixedEndpoints
  }

  /// A Service that is meant for the slice's clients alone has to say so in an Event.
  private func ifReported(_ reason: String) -> Verdict {
    cluster.server.events[twins.service.rawValue]?.contains(reason) == true ? .allowed : .violation
  }

  private func isRecent(_ time: Instant?) -> Bool { time.map { now < $0 + Self.nodeLag } ?? false }

  /// The address has to be named once its exporter has withdrawn it. Lost peers and gateways have findings of their own.
  private func onStaleList(_ route: TwinRule.Route, of remote: Int) -> Verdict {
    if isRecent(doctor.withdrawn[route.address]) { return .reported(.staleRemoteList) }
    if lastAlive[route.address] != now, isRecent(lastAlive[route.address]) { return .allowed }
    let hasOwnFinding =
      outage([.peers], in: [remote]) ?? outage([.gateways], in: [home, remote]) != nil
    return hasOwnFinding ? .reported(.staleRemoteList) : .violation
  }

  private func onRemoteFailure(_ route: TwinRule.Route) -> Verdict {
    guard case .allowed = onLeaving(by: route), let remote = servers[route.address] else {
      return .violation
    }
    if let start = outage([.gateways], in: [home, remote]), now < start + Self.nodeLag {
      return .allowed
    }
    if let period = unreported[route.address] {
      // `docs/reference/routing.md#probes`: probes cover TCP, and a headless member only after it has answered once.
      let isProbed =
        twins.kind == .headless ? answered.contains(route.address) : twins.kind != .datagrams
      let noticed = isProbed ? period.lowerBound + Self.probeLag : .distantFuture
      if now < min(noticed, period.upperBound) + Self.nodeLag { return .allowed }
    }
    if !route.isDiverted, isFirstPodNew { return .allowed }
    // A cluster that cannot report its changes loses the requests for Pods that have gone.
    if outage([.apiServer, .agent, .service], in: [remote]) != nil { return .allowed }
    for start in [outage([.peers], in: [remote]), outage([.gossip], in: [home, remote])] {
      if let start, now < start + Self.demotion + Self.nodeLag { return .allowed }
    }
    // `docs/internals/nodes.md`: diversions outlive their agent by the time of their lease.
    if route.isDiverted, route.node == 0, outage([.agent]) != nil { return .allowed }
    // Only the agent lets a Pod into the slice, and a restored namespace has new Pods.
    let client = cluster.site.clientAddress(node: route.node)
    if cluster.nodes[route.node].rules?.sources.contains(client) != true,
      let since = outage(agent(of: route)),
      rehearsal.outages.start(of: [.service], in: [home], at: now, lag: now - since) != nil
    {
      return .allowed
    }
    guard let since = outage([.peers, .apiServer]) else {
      return .violation
    }
    // Nodes leave a silent cluster by themselves, for the Pods that the last leader has exported.
    let answering = cluster.site.tunnels.answering(from: cluster.site.name).map(\.cluster)
    let isSilent =
      !answering.contains(rehearsal.clusters[remote].site.name)
      && outage([.gateways], in: [remote], lag: .zero) != nil && outage([.agent]) == nil
    let hadAlternative =
      cluster.workloads[twins.service].isExported && lastArrival + Self.nodeLag < since
    if isSilent, hadAlternative, twins.kind != .headless {
      // kube-proxy can learn a new endpoint of that cluster before the agent does.
      let isUnknown = !route.isDiverted && cluster.nodes[route.node].isLagging
      return isUnknown ? onMixedEndpoints : .violation
    }
    if twins.kind == .headless || twins.kind == .datagrams { return onStaleList(route, of: remote) }
    // `docs/reference/routing.md#probes`: a node avoids an endpoint that has not answered it for 5 s.
    if let start = unansweredSince[route.node]?[route.address], now < start + Self.avoidance {
      return .allowed
    }
    // kube-proxy has chosen it, and the node knows no own Pod, or has no agent.
    let isHelpless = !hadAlternative || (route.node == 0 && outage([.agent]) != nil)
    let isListed = twins.mixesEndpoints || isFirstPodUnheeded
    return isHelpless && isListed ? onStaleList(route, of: remote) : .violation
  }

  /// Returns the time since which one of these parts has been out; `nil` if all work.
  private func outage(_ parts: [Outages.Part], in clusters: [Int]? = nil, lag: Duration = nodeLag)
    -> Instant?
  {
    rehearsal.outages.start(of: parts, in: clusters ?? [home], at: now, lag: lag)
  }
}
