internal import Base

/// Invariants 28 to 30 of `Simulations/README.md` for one cluster: what works on the twin works on the Service.
///
/// It reads Pods, the rules in the kernels of nodes, and the run's steps. It asks a core only for what `doctor` would report.
final class TwinRule {
  enum Client: String {
    case member = "a Pod of the slice"
    case outsider = "a Pod outside the slice"
    case loadBalancer = "the load balancer"
  }

  /// An endpoint to which a node may send a client's new connection.
  struct Route {
    var client: Client
    var node: Int
    var address: IPAddress
    var isDiverted: Bool
    /// The remote endpoint in whose place the node's agent has chosen `address`.
    var avoided: IPAddress?
  }

  private unowned let rehearsal: TrafficRehearsal
  private let cluster: KubernetesCluster
  private let twins: TrafficPlan.Twins
  private var verdicts: TwinVerdicts
  private var lastUnexported = Instant.zero

  init(_ cluster: KubernetesCluster, _ twins: TrafficPlan.Twins, in rehearsal: TrafficRehearsal) {
    self.rehearsal = rehearsal
    self.cluster = cluster
    self.twins = twins
    verdicts = TwinVerdicts(cluster, twins, in: rehearsal)
    cluster.application.onRefusal = { [unowned rehearsal] in
      rehearsal.invariants.violate("29: \($0)")
    }
  }

  func check() {
    for node in cluster.nodes { node.hearGateways() }
    verdicts.observe()
    if let name = cluster.application.lostService {
      rehearsal.invariants.violate("29: \(cluster.site.name) has lost its Service \(name)")
    }
    let clients: [Client] =
      [.member, .outsider] + (twins.kind == .loadBalancer ? [.loadBalancer] : [])
    for node in cluster.nodes.indices {
      watchCalls(on: node)
      for client in clients {
        let control = routes(to: TrafficPlan.Twins.name, client, node)
        guard !control.isEmpty, control.allSatisfy({ failure($0) == nil }) else { continue }
        let routes = routes(to: twins.service.rawValue, client, node)
        if routes.isEmpty {
          rehearsal.invariants.violate("28: only the twin has endpoints in \(cluster.site.name)")
        }
        for route in routes { check(route) }
      }
    }
    checkOrdinaryName()
    checkLoadBalancer()
  }

  /// Where nodes divert, the load balancer never sees an endpoint that its clients cannot reach.
  private func checkLoadBalancer() {
    guard twins.kind == .loadBalancer, twins.findsKubeProxy else { return }
    let listed = cluster.nodes.compactMap { $0.service(twins.service.rawValue) }.flatMap(\.serving)
    guard let address = listed.first(where: \.isSliceAddress) else { return }
    rehearsal.invariants.violate(
      "28: \(cluster.site.name) lists \(address) for the load balancer of \(twins.service)")
  }

  /// Shows the calls of the slice's Pod to the node's agent and to the verdicts.
  private func watchCalls(on node: Int) {
    guard !twins.service.isHeadless, twins.kind != .datagrams,
      let rules = cluster.nodes[node].rules, let source = rules.nodeAddress
    else { return }
    let client = cluster.site.clientAddress(node: node)
    let leaving = routes(to: twins.service.rawValue, .member, node).map(\.address).filter {
      $0.isSliceAddress && rules.filter?.letsOut(client, to: $0) != false
    }
    func answers(_ address: IPAddress) -> Bool {
      rehearsal.clients[cluster.site.index].failure(
        leaving: source, for: address, twins.service, rehearsal.clusters) == nil
    }
    cluster.nodes[node].watchCalls(to: leaving, answers: answers)
    verdicts.note(unanswered: leaving.filter { !answers($0) }, on: node)
  }

  /// Invariant 18 for the ClusterIP, so that a Service which never borrows does not pass.
  private func checkOrdinaryName() {
    let (site, service) = (cluster.site, twins.service)
    if !cluster.workloads[service].isExported { lastUnexported = site.now }
    guard !service.isHeadless, site.now - lastUnexported >= rehearsal.plan.grace,
      rehearsal.expectations.mustSucceed(service, from: site.index, now: site.now)
    else { return }
    for node in cluster.nodes.indices {
      let routes = routes(to: service.rawValue, .member, node)
      let owed = routes.filter { $0.address.isSliceAddress || !verdicts.isFailingOver }
      guard let reason = routes.isEmpty ? "it has no endpoint" : owed.compactMap(failure).first
      else { continue }
      rehearsal.invariants.violate(
        "18: a request of \(site.name) for the ordinary name of \(service) fails on node-\(node): \(reason)"
      )
    }
  }

  private func check(_ route: Route) {
    if let reason = failure(route) {
      return report(28, verdicts.onFailure(of: route), route, reason)
    }
    guard route.address.isSliceAddress else { return }
    report(30, verdicts.onLeaving(by: route), route, "no policy asks for another cluster")
    if twins.kind == .datagrams {
      report(28, verdicts.onFlow(by: route), route, "kube-proxy does not keep that flow")
    }
  }

  private func report(
    _ invariant: Int, _ verdict: TwinVerdicts.Verdict, _ route: Route, _ reason: String
  ) {
    var sentence: String {
      "\(invariant): the twin serves \(route.client.rawValue) on node-\(route.node) of \(cluster.site.name); "
        + "\(twins.service) \(route.isDiverted ? "diverts" : "sends") it to \(route.address), but \(reason)"
    }
    switch verdict {
    case .allowed: break
    case .reported(let fault): rehearsal.invariants.meet(fault, sentence)
    case .violation: rehearsal.invariants.violate(sentence)
    }
  }

  /// Diversions come before kube-proxy, and match only the ClusterIP. A load balancer uses the node port.
  private func routes(to name: String, _ client: Client, _ node: Int) -> [Route] {
    guard let service = cluster.nodes[node].service(name) else { return [] }
    var (diverted, proxied) = ([IPAddress](), service.backends)
    if client != .loadBalancer, let rules = cluster.nodes[node].rules,
      let diversion = service.clusterIP.flatMap(cluster.nodes[node].diversion(of:))
    {
      let isMember =
        client == .member && !cluster.nodes[node].isStranded
        && rules.sources.contains(cluster.site.clientAddress(node: node))
      diverted = isMember ? diversion.targets : diversion.local
      if !diverted.isEmpty, !isMember || diversion.permille == 1_000 { proxied = [] }
      if isMember, service.backends.isEmpty { diverted += diversion.afterProxy }
    }
    let chosen =
      diverted.map { Route(client: client, node: node, address: $0, isDiverted: true) }
      + proxied.map { Route(client: client, node: node, address: $0, isDiverted: false) }
    return client == .member ? chosen.flatMap(failedOver) : chosen
  }

  private func failedOver(_ route: Route) -> [Route] {
    let targets = cluster.nodes[route.node].fallback(
      for: route.address, cluster.workloads.transport)
    return targets?.map {
      Route(
        client: route.client, node: route.node, address: cluster.server(of: $0)?.target ?? $0,
        isDiverted: true, avoided: route.address)
    } ?? [route]
  }

  private func failure(_ route: Route) -> String? {
    if route.client != .member, route.address.isSliceAddress {
      return "only Pods of the slice get there"
    }
    return rehearsal.clients[cluster.site.index].failure(
      from: route.node, to: route.address, twins.service, rehearsal.clusters)
  }
}
