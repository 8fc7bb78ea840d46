internal import Base
internal import Kubernetes
internal import Slices

/// A share of the new connections to one port of a user's Service, which nodes send to other clusters before kube-proxy
/// sees them.
///
/// Kubernetes keeps every ready Pod in its Service, so borrowed endpoints alone cannot drain this cluster or give it a
/// small weight.
struct Diversion: Hashable, Sendable {
  var slice: String
  /// A ClusterIP of the Service.
  var address: IPAddress
  var transport: TransportProtocol
  /// The Service's port.
  var port: UInt16
  /// The diverted share, from 0 to 1000.
  var permille: Int
  /// The timeout of the Service's affinity `ClientIP`.
  var affinitySeconds: Int?
  /// The selected endpoints of other clusters in the family of `address`, ascending.
  var targets: [IPEndpoint]
  /// With an affinity: the endpoints of other clusters that keep their clients, ascending. They include `targets`.
  var holders: [IPEndpoint] = []
  /// The Service's own serving endpoints, ascending, for clients outside of the slice. Empty if kube-proxy sends no
  /// connection to `targets`.
  var local: [IPEndpoint] = []
  /// True if no own Pod serves, so that kube-proxy gets `targets`. Nodes then only go on with an earlier diversion, until
  /// kube-proxy has caught up.
  var isHandover = false
  /// True if kube-proxy alone would give the right shares. It outlasts a handover on nodes that keep sessions.
  var isOnlyForSessions = false

  func hasPort(of other: Diversion) -> Bool {
    (address, transport, port) == (other.address, other.transport, other.port)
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

/// Derives the diversions of a Service from the routes of its ordinary name.
struct Diversions {
  private(set) var current: [Diversion] = []
  /// For each port with a ready Pod, the diversion of all connections to other clusters, if those serve as well. Nodes use
  /// it after the Service's first Pod is ready, until kube-proxy lists that Pod.
  private(set) var remoteOnly: [Diversion] = []
  private let borrower: Borrower

  init(_ borrower: Borrower, _ ordinary: OrdinaryRoutes) {
    self.borrower = borrower
    guard borrower.platform.path == .nodes, ordinary.delivery.rules.chooser == .proxy else {
      return
    }
    for (route, pods) in zip(ordinary.routes, borrower.pods) {
      let share = route.selection.shares.first { $0.cluster == borrower.reader.cluster }?.count
      current += divert(route, from: pods.targets, keeping: share ?? 0, to: .selected)
      guard pods.state == .ready, mayBypassOwnPods(route) else { continue }
      remoteOnly += divert(route, from: pods.targets, keeping: 0, to: .successors).filter {
        !$0.isHandover && !$0.targets.isEmpty
      }
    }
  }

  /// A last resort must not get connections that a ready Pod may serve. Neither may a flow of datagrams be diverted, because
  /// kube-proxy brings it back only when the Service's endpoints change.
  private func mayBypassOwnPods(_ route: Route) -> Bool {
    guard let next = route.selectionWithoutOwnPods else { return false }
    let (access, service, reader) = (borrower.slice.access, borrower.imported, borrower.reader)
    let isForbidden =
      access.mode == .enforce
      && access.rules(from: reader.cluster, to: service.service, ports: service.ports).isEmpty
    return route.port.transport != .udp && !isForbidden && next.tolerated == .answering
      && !next.keptLast
      && reader.reachability(in: borrower.slice).demoted.isDisjoint(with: next.clusters)
  }

  /// A Service with an affinity always has a diversion, so that nodes know its clients when the shares change. A stand-in
  /// needs none: it has no Pods, and kube-proxy places all of its clients.
  ///
  /// - Parameter share: the number of own endpoints that the policy selects.
  private func divert(
    _ route: Route, from own: [IPEndpoint], keeping share: Int, to role: Route.Role
  ) -> [Diversion] {
    let (targets, readers) = (route.targets(role), borrower.delivery.rules.readers)
    let isLasting = borrower.affinitySeconds != nil && !borrower.service.isStandIn
    let holders = isLasting ? route.targets(.sessionHolders) : []
    return borrower.service.clusterIPs.compactMap { address in
      let far = targets.filter { $0.address.family == address.family }.sorted()
      let near = own.filter { $0.address.family == address.family }
      guard !far.isEmpty || (isLasting && !near.isEmpty) else { return nil }
      let isProxied = readers == .proxy || readers == .allClients
      let permille = Diversion.permille(
        selected: (share, far.count), listed: (near.count, isProxied ? far.count : 0))
      return Diversion(
        slice: borrower.slice.name, address: address, transport: route.port.transport,
        port: route.port.port, permille: near.isEmpty ? 1000 : permille,
        affinitySeconds: borrower.affinitySeconds, targets: far,
        holders: holders.filter { $0.address.family == address.family }.sorted(),
        local: readers == .proxy && !far.isEmpty ? near : [], isHandover: near.isEmpty,
        isOnlyForSessions: isLasting && (near.isEmpty || far.isEmpty))
    }
  }
}
