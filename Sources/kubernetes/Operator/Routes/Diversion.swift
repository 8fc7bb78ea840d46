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

  func hasPort(of other: Diversion) -> Bool {
    (rule.clusterIP, rule.transport) == (other.rule.clusterIP, other.rule.transport)
  }

  /// Returns the share to divert, so that this cluster's share is the policy's after kube-proxy has split the rest
  /// evenly; 0 if kube-proxy's split is right already.
  ///
  /// - Parameters:
  ///   - selected: the numbers of endpoints that the policy selects.
  ///   - listed: the numbers of ready endpoints that kube-proxy sees.
  static func permille(selected: (local: Int, remote: Int), listed: (local: Int, remote: Int))
    -> Int
  {
    guard selected.remote > 0, listed.local > 0 else { return 0 }
    let kept = 1000 * selected.local * (listed.local + listed.remote)
    let divisor = (selected.local + selected.remote) * listed.local
    return max(0, 1000 - (kept + divisor / 2) / divisor)
  }
}

extension Borrower {
  /// Returns the diversions that carry out the routes of the ordinary name. See `ServiceRoutes`.
  func diversions(for routes: [Route]) -> (current: [Diversion], remoteOnly: [Diversion]) {
    guard platform.path == .nodes, delivery.rules.chooser == .proxy else { return ([], []) }
    let current = zip(routes, pods).flatMap { route, pods in
      let share = route.selection.shares.first { $0.cluster == reader.cluster }?.count ?? 0
      return divert(route, from: pods.targets, keeping: share, to: .selected)
    }
    let remoteOnly = zip(routes, pods).filter { $1.state == .ready && mayBypassOwnPods($0) }
      .flatMap { divert($0, from: $1.targets, keeping: 0, to: .successors) }
    return (current, remoteOnly.filter { !$0.isHandover && !$0.rule.targets.isEmpty })
  }

  /// A last resort must not get connections that a ready Pod may serve. Neither may a flow of datagrams be diverted, because
  /// kube-proxy brings it back only when the Service's endpoints change.
  private func mayBypassOwnPods(_ route: Route) -> Bool {
    guard let next = route.selectionWithoutOwnPods else { return false }
    let isForbidden =
      slice.access.mode == .enforce
      && slice.access.rules(from: reader.cluster, to: imported.service, ports: imported.ports)
        .isEmpty
    return route.port.transport != .udp && !isForbidden && next.tolerated == .answering
      && !next.keptLast
      && reader.reachability(in: slice).demoted.isDisjoint(with: next.clusters)
  }

  /// A Service with an affinity always has a diversion, so that nodes know its clients when the shares change. A stand-in
  /// needs none: it has no Pods, and kube-proxy places all of its clients.
  ///
  /// - Parameter share: the number of own endpoints that the policy selects.
  private func divert(
    _ route: Route, from own: [IPEndpoint], keeping share: Int, to role: Route.Role
  ) -> [Diversion] {
    let (targets, readers) = (route.targets(role), delivery.rules.readers)
    let isLasting = affinitySeconds != nil && !service.isStandIn
    let holders = isLasting ? route.targets(.sessionHolders) : []
    return service.clusterIPs.compactMap { address in
      let far = targets.filter { $0.address.family == address.family }.sorted()
      let near = own.filter { $0.address.family == address.family }
      guard !far.isEmpty || (isLasting && !near.isEmpty) else { return nil }
      let isProxied = readers == .proxy || readers == .allClients
      let permille = Diversion.permille(
        selected: (share, far.count), listed: (near.count, isProxied ? far.count : 0))
      let used = near.isEmpty || permille > 0 ? far : []
      let spares = Set(holders.filter { $0.address.family == address.family }).subtracting(used)
      let rule = NodeDiversion(
        service: imported.service, clusterIP: IPEndpoint(address, port: route.port.port),
        transport: route.port.transport, permille: near.isEmpty ? 1000 : permille,
        sessions: Sessions(affinitySeconds: affinitySeconds, spares: spares.sorted()),
        targets: used, local: readers == .proxy && !far.isEmpty ? near : [])
      return Diversion(
        slice: slice.name, rule: rule, isHandover: near.isEmpty,
        isOnlyForSessions: isLasting && (near.isEmpty || far.isEmpty))
    }
  }
}
