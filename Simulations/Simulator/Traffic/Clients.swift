internal import Base
internal import Naming
internal import Tunnel

/// The clients of one cluster: one on each node. Instead of sampling requests, they try every address that a client may
/// have, and every endpoint that kube-proxy may choose.
final class Clients {
  private unowned let cluster: any TrafficCluster
  /// The current answers of each peer that serves names, keyed by machine. A client may ask any of them.
  private var answers: [Int: [TrafficPlan.Service: (addresses: [IPAddress], ttl: Duration)]] = [:]
  /// The addresses of earlier answers, with the time at which the last cache drops them.
  private var cached: [TrafficPlan.Service: [IPAddress: Instant]] = [:]
  /// The latest answer of any peer.
  private var latest: [TrafficPlan.Service: [IPAddress]] = [:]
  /// The machines whose name server cannot be reached.
  private var lost: Set<Int> = []

  /// The first and the latest time of the nodes' last stretch of lag.
  private var lag = (start: Instant.zero, end: Instant.zero)

  /// A new address waits for access filters for `AgentPath.filterDelay`, 3 s, of which the peer's writes
  /// take a part. After this much lag, a call may meet a filter that lacks the address.
  private static let filterPatience: Duration = .milliseconds(2_500)

  init(of cluster: any TrafficCluster) { self.cluster = cluster }

  private var site: Site { cluster.site }

  /// Returns the TTLs of a peer's current answers.
  func ttls(of machine: Int) -> [Duration] {
    (answers[machine] ?? [:]).values.filter { !$0.addresses.isEmpty }.map(\.ttl)
  }

  /// Measures how long the cluster's nodes have lagged. Call it before each round of requests.
  func measureLag() {
    guard cluster.hasLaggingNode else { return }
    lag = (site.now - lag.end > .milliseconds(300) ? site.now : lag.start, site.now)
  }

  /// Stops asking a peer's name server.
  func lose(_ machine: Int) {
    namesChanged(nil, at: machine)
    lost.insert(machine)
  }

  /// Follows the table of a peer's name server; `nil` if the name server has stopped.
  func namesChanged(_ table: NamingTable?, at machine: Int) {
    for service in TrafficPlan.Service.allCases where !lost.contains(machine) {
      let reply = table?.reply(for: service.name, client: site.clientAddress(node: 0))
      let new = reply.map {
        (addresses: $0.addresses.sorted(), ttl: Duration.seconds($0.answers.first?.ttl ?? 0))
      }
      let old = exchange(&answers[machine, default: [:]][service], with: new)
      if let new { latest[service] = new.addresses }
      if old?.addresses != new?.addresses {
        site.log("peer \(machine): \(service) resolves to \(new?.addresses ?? [])")
      }
      guard let old else { continue }
      for address in old.addresses {
        cached[service, default: [:]][address] = max(
          site.now + old.ttl, cached[service]?[address] ?? .zero)
      }
    }
  }

  /// Returns the reason why a request for a service can fail now; `nil` if every request reaches a serving Pod.
  ///
  /// - Parameters:
  ///   - hasStandby: true if clients get the latest answer while no peer gives one, as from the standby name server.
  ///   - mayFail: true for an endpoint whose failure does not count. It gets `nil` for the lack of any endpoint.
  func failure(
    calling service: TrafficPlan.Service, among clusters: [any TrafficCluster],
    hasStandby: Bool = false,
    mayFail: (IPAddress?) -> Bool = { _ in false }
  ) -> String? {
    var current = answers.values.compactMap { $0[service]?.addresses }
    if hasStandby, current.isEmpty, let known = latest[service] { current = [known] }
    if current.contains(where: \.isEmpty), !mayFail(nil) { return "the name has no address" }
    let now = site.now
    let earlier = (cached[service] ?? [:]).filter { now < $0.value }
    cached[service] = earlier
    for address in Set(earlier.keys).union(current.joined()).sorted() {
      for node in cluster.rules.indices {
        let backends = cluster.backends(of: address, on: node)
        if backends.isEmpty, !mayFail(nil) {
          return "kube-proxy of node-\(node) has no endpoint for \(address)"
        }
        for backend in backends where !mayFail(backend) {
          guard let reason = failure(from: node, to: backend, service, clusters) else { continue }
          return "node-\(node) sends it to \(backend), but \(reason)"
        }
      }
    }
    return nil
  }

  /// Returns a remote endpoint of a ClusterIP at which a node's own access filter refuses its client.
  func refused(_ service: TrafficPlan.Service) -> IPAddress? {
    for (node, rules) in cluster.rules.enumerated() {
      let client = site.clientAddress(node: node)
      guard let filter = rules?.filter, rules?.sources.contains(client) == true else { continue }
      for address in remoteEndpoints(of: service, on: node)
      where !filter.letsOut(client, to: address) {
        if !filter.delays(client, to: address) { return address }
      }
    }
    return nil
  }

  /// Returns a remote endpoint of a ClusterIP that leads to a Pod of the other team.
  func misrouted(_ service: TrafficPlan.Service, among clusters: [any TrafficCluster]) -> IPAddress?
  {
    let connected = site.tunnels.answering(from: site.name).map(\.cluster)
    let remote = clusters.filter { connected.contains($0.site.name) }
    return cluster.rules.indices.flatMap { remoteEndpoints(of: service, on: $0) }.first { address in
      remote.compactMap { $0.server(of: address)?.target }.contains(where: OtherTeam.owns)
    }
  }

  private func remoteEndpoints(of service: TrafficPlan.Service, on node: Int) -> [IPAddress] {
    (latest[service] ?? []).flatMap { address in
      cluster.backends(of: address, on: node).filter { $0 != address && $0.isSliceAddress }
    }
  }

  /// Returns the endpoints that the first node's client gets now.
  func endpoints(of service: TrafficPlan.Service) -> Set<IPAddress> {
    let addresses = answers.values.flatMap { $0[service]?.addresses ?? [] }
    return Set(addresses.flatMap { cluster.backends(of: $0, on: 0) })
  }

  /// Returns the addresses in current answers and in caches.
  func addresses(of service: TrafficPlan.Service) -> Set<IPAddress> {
    let earlier = (cached[service] ?? [:]).filter { site.now < $0.value }
    return Set(earlier.keys).union(answers.values.flatMap { $0[service]?.addresses ?? [] })
  }

  /// Follows a connection through the client's node, the tunnel and the serving node.
  func failure(
    from node: Int, to address: IPAddress, _ service: TrafficPlan.Service,
    _ clusters: [any TrafficCluster]
  ) -> String? {
    guard address.isSliceAddress else { return Self.failure(at: address, service, in: cluster) }
    let client = site.clientAddress(node: node)
    guard let rules = cluster.rules[node], let source = rules.nodeAddress,
      rules.sources.contains(client)
    else { return "the node does not let the client into the slice" }
    if let own = cluster.server(of: address) {
      guard cluster.reachesOwnSliceAddresses else {
        return "clients cannot reach the slice addresses of their own cluster"
      }
      guard !own.rules.closed.contains(address) else { return "its own cluster has closed it" }
      return Self.failure(at: own.target, service, in: cluster)
    }
    let isOverdue = lag.end == site.now && lag.end - lag.start >= Self.filterPatience
    if let filter = rules.filter, !filter.letsOut(client, to: address) {
      guard filter.delays(client, to: address) else { return "the node's access filter refuses it" }
      guard isOverdue else { return "the node's access filter does not know it yet" }
    }
    return failure(leaving: source, for: address, service, clusters)
  }

  /// The same from the tunnel on.
  func failure(
    leaving source: IPAddress, for address: IPAddress, _ service: TrafficPlan.Service,
    _ clusters: [any TrafficCluster]
  ) -> String? {
    let tunnel = site.tunnels.answering(from: site.name).first {
      $0.remoteBlocks.contains { $0.contains(address) }
    }
    guard let remote = clusters.first(where: { $0.site.name == tunnel?.cluster }) else {
      return "no tunnel and no local rule leads there"
    }
    guard let server = remote.server(of: address) else {
      return "no node of \(remote.site.name) serves that address"
    }
    guard server.rules.filter?.letsIn(source, to: address) != false else {
      return "the access filter of \(remote.site.name) refuses it"
    }
    guard !server.rules.closed.contains(address) else { return "\(remote.site.name) has closed it" }
    return Self.failure(at: server.target, service, in: remote)
  }

  private static func failure(
    at address: IPAddress, _ service: TrafficPlan.Service, in cluster: any TrafficCluster
  ) -> String? {
    guard let pod = cluster.workloads.pod(at: address) else { return "no Pod has \(address)" }
    return pod.service == service && pod.isServing && !pod.hasExited && !pod.hasCrashed
      ? nil : "Pod \(pod.name) at \(address) does not serve \(service)"
  }
}

extension IPAddress {
  /// True within 10.251.0.0/16, the range of `SliceRevision`.
  var isSliceAddress: Bool { value >> 16 == 0x0afb }
}
