internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// A `NodeDiversion` of a user's Service, with what decides how long nodes keep it.
///
/// Kubernetes keeps every ready Pod in its Service, so borrowed endpoints alone cannot drain this cluster or give it a
/// small weight.
struct Diversion: Hashable, Sendable {
  var slice: String
  var rule: NodeDiversion
  /// True if no own Pod serves, so that kube-proxy gets the targets. Nodes then only go on with an earlier diversion, until
  /// kube-proxy has caught up.
  var isHandover = false
  /// True if kube-proxy alone would give the right shares. It outlasts a handover on nodes that keep sessions.
  var isOnlyForSessions = false

  /// The same without the connections that it takes before kube-proxy.
  var onlyAfterProxy: Diversion {
    var out = self
    out.rule.permille = 0
    return out
  }

  func hasPort(of other: Diversion) -> Bool {
    (rule.clusterIP, rule.transport) == (other.rule.clusterIP, other.rule.transport)
  }

  /// Returns the share to divert, so that this cluster's share is the policy's after kube-proxy has split the rest
  /// evenly; 0 if kube-proxy's split is right already.
  ///
  /// - Parameters:
  ///   - selected: the loads that the policy asks for, in any unit.
  ///   - listed: the numbers of ready endpoints that kube-proxy sees.
  static func permille(selected: (local: Double, remote: Double), listed: (local: Int, remote: Int))
    -> Int
  {
    guard selected.remote > 0, listed.local > 0 else { return 0 }
    let kept = 1000 * selected.local * Double(listed.local + listed.remote)
    let divisor = (selected.local + selected.remote) * Double(listed.local)
    return max(0, 1000 - Int((kept / divisor).rounded()))
  }
}

extension Borrower {
  /// Returns the diversions that carry out the routes of the ordinary name. See `ServiceRoutes`.
  func diversions(for routes: [Route]) -> (current: [Diversion], remoteOnly: [Diversion]) {
    guard platform.path == .nodes, delivery.rules.chooser == .proxy else { return ([], []) }
    let current = zip(routes, pods).flatMap { divert($0, from: $1.targets, to: .selected) }
    let remoteOnly = zip(routes, pods).filter { $1.state == .ready && mayBypassOwnPods($0) }
      .flatMap { divert($0, from: $1.targets, to: .successors) }
    return (current, remoteOnly.filter { !$0.isHandover && !$0.rule.targets.isEmpty })
  }

  /// A last resort must not get connections that a ready Pod may serve. Neither may a flow of datagrams be diverted, because
  /// kube-proxy brings it back only when the Service's endpoints change. A flow that the ready Pod could have served would
  /// then move, or stay in the other cluster.
  private func mayBypassOwnPods(_ route: Route) -> Bool {
    guard let next = route.selectionWithoutOwnPods, !isExclusive(route) else { return false }
    let isForbidden =
      slice.access.mode == .enforce
      && slice.access.rules(from: reader.cluster, to: imported.service, ports: imported.ports)
        .isEmpty
    return route.port.transport != .udp && !isForbidden && next.tolerated == .answering
      && !next.keptLast
      && reader.reachability(in: slice).demoted.isDisjoint(with: next.clusters)
  }

  /// The diversion is in place before the first own Pod is, also at a stand-in, which a user's Service can replace.
  private func isExclusive(_ route: Route) -> Bool {
    route.selection.excludesLocal && platform.mayExclude
  }

  /// Without own Pods, kube-proxy places all clients, unless the order excludes this cluster, it would miss the weights, or
  /// the Service lists no borrowed endpoint.
  /// A Service with an affinity always has a diversion, so that nodes know its clients when the shares change.
  private func divert(_ route: Route, from own: [IPEndpoint], to role: Route.Role) -> [Diversion] {
    guard let selection = role == .selected ? route.selection : route.selectionWithoutOwnPods else {
      return []
    }
    let (weights, isExclusive) = (route.weights(role, in: slice, reader), isExclusive(route))
    let isNeeded =
      isExclusive
      || (!weights.clusters.isEmpty && selection.wantedSplit.differs(from: selection.evenSplit))
    guard isNeeded || !service.isPlaceholder else { return [] }
    let share = selection.shares.first { $0.cluster == reader.cluster }
    let (targets, readers) = (route.targets(role), delivery.rules.readers)
    let isLasting = affinitySeconds != nil && (isNeeded || !service.isStandIn)
    let holders = isLasting ? route.targets(.sessionHolders) : []
    return clusterIPs.compactMap { address in
      let far = targets.filter { $0.address.family == address.family }.sorted()
      let near = own.filter { $0.address.family == address.family }
      guard !far.isEmpty || isExclusive || (isLasting && !near.isEmpty) else { return nil }
      let isProxied = readers == .proxy || readers == .allClients
      let remote = selection.shares.reduce(0.0) { sum, share in
        let chosen = route.offer(of: share.cluster).map {
          $0.targets(route.endpoints(role, of: $0))
        }
        return sum + share.weight
          * Double(chosen?.count { $0.address.family == address.family } ?? 0)
      }
      let permille = Diversion.permille(
        selected: (share.map { Double($0.count) * $0.weight } ?? 0, remote),
        listed: (near.count, isProxied ? far.count : 0))
      let used = near.isEmpty || permille > 0 ? far : []
      let spares = Set(holders.filter { $0.address.family == address.family }).subtracting(used)
      var rule = NodeDiversion(
        service: imported.service, clusterIP: IPEndpoint(address, port: route.port.port),
        transport: route.port.transport, permille: near.isEmpty || isExclusive ? 1000 : permille,
        sessions: Sessions(affinitySeconds: affinitySeconds, spares: spares.sorted()),
        targets: used, local: readers == .proxy && !far.isEmpty ? near : [])
      (rule.weights, rule.isExclusive) = (used.isEmpty ? ClusterWeights() : weights, isExclusive)
      rule.isAfterProxy =
        near.isEmpty && !awaitsPods && delivery.rules.selected.withoutPods != .ready
      return Diversion(
        slice: slice.name, rule: rule, isHandover: near.isEmpty && !isNeeded,
        isOnlyForSessions: isLasting && !isNeeded && (near.isEmpty || far.isEmpty))
    }
  }
}
