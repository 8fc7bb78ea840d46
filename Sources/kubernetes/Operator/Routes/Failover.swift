internal import Base
internal import NodeObjects
internal import Slices

/// What the traffic policy would select for one port if clusters were lost, so that nodes need no peer to fail over.
/// `NodeFailover` carries it out.
struct Failover: Equatable, Sendable {
  fileprivate static let tierLimit = 8
  /// The most endpoints of one tier, and of `NodeFallback.others`.
  private static let (tierLength, othersLength) = (256, 4_096)

  /// The entry for the NodeTables, without its endpoints.
  fileprivate var entry: NodeFallback
  fileprivate var cluster: String
  fileprivate var offers: [Route.Offer]
  /// The present selection, then the one without its clusters, and so on.
  fileprivate var tiers: [EndpointSelection]
  /// True if clients may use another cluster, and have an alternative to it.
  fileprivate var hasAlternative: Bool

  /// Returns the entry for the NodeTables; `nil` if nodes need none.
  ///
  /// - Parameter isDiverted: true if nodes divert connections from the Service's own Pods, which are an alternative even
  ///   without an export.
  fileprivate func fallback(isDiverted: Bool) -> NodeFallback? {
    guard isDiverted || hasAlternative, !tiers.isEmpty else { return nil }
    var out = entry
    out.tiers = tiers.map { tier in
      offers.flatMap { offer in
        let all = tier.endpoints(of: offer.export.cluster, among: offer.export.endpoints)
        let most = max(1, Self.tierLength / tier.shares.count)
        return offer.targets(
          Dictionary(grouping: all, by: \.address.family).values.flatMap { $0.prefix(most) })
      }.sorted()
    }
    let listed = Set(out.tiers.joined())
    let remote = offers.filter { $0.export.cluster != cluster }.flatMap {
      $0.targets($0.export.endpoints.filter(\.ready))
    }
    out.others = Array(remote.filter { !listed.contains($0) }.sorted().prefix(Self.othersLength))
    return out
  }
}

extension ServiceRoutes {
  /// Returns the entries for the NodeTables. Of a port's failovers, the first that nodes need counts.
  func fallbacks(isDiverted: Bool) -> [NodeFallback] {
    var ports: Set<ServicePort> = []
    return failovers.compactMap { $0.fallback(isDiverted: isDiverted) }.filter {
      ports.insert(ServicePort(port: $0.port, transport: $0.transport)).inserted
    }
  }
}

extension RoutePlanner {
  /// Returns one for each port of the ordinary name that has more exporters than the import, and then those of the import.
  ///
  /// A node sees only the endpoint that kube-proxy has chosen, and not the name that was called. So while the ordinary name
  /// uses other clusters, both names fail over to the exporters of either.
  func failovers(borrowed: [ServicePort]) -> [Failover] {
    let imported = signed.ports.map {
      ($0, offers(for: $0, among: signed.exports, matching: .number))
    }
    let wider = borrowed.compactMap { port -> (ServicePort, [Route.Offer])? in
      let found = offers(for: port, among: signed.exports, matching: .numberOrName)
      let base = imported.first { own, _ in found.contains { $0.port.key == own.key } }
      let known = base?.1 ?? []
      let more = found.filter { new in !known.contains { $0.export.cluster == new.export.cluster } }
      return more.first.map { (base?.0 ?? $0.port, known + more) }
    }
    return (wider + imported).map(failover)
  }

  private func failover(for port: ServicePort, _ offers: [Route.Offer]) -> Failover {
    let exports = offers.map(\.export)
    // kube-proxy may lag behind the loss of a cluster, so the fallback stays for the cluster that would be in use.
    var healed = reachability
    (healed.reachable, healed.demoted) = (Set(exports.map(\.cluster)), [])
    let current = select(among: exports)
    let used = current.clusters + select(among: exports, under: healed).clusters
    var entry = NodeFallback(service: signed.service, transport: port.transport, port: port.port)
    entry.isSticky = signed.sessionAffinity != .none
    entry.isProbed = port.transport == .tcp && mayProbe(offers, current)
    return Failover(
      entry: entry, cluster: reachability.local, offers: offers, tiers: tiers(exports),
      hasAlternative: offers.count > 1 && used.contains { $0 != reachability.local })
  }

  /// Nodes only supplement the exporters' probes, so they skip what those do not cover or have already judged.
  /// With an order that names clusters, such as an active and a passive database, one node must not choose for itself.
  private func mayProbe(_ offers: [Route.Offer], _ selection: EndpointSelection) -> Bool {
    let order = slice.traffic.policy(for: signed)?.order ?? []
    let namesClusters = order.contains { if case .cluster = $0 { true } else { false } }
    let probed = offers.filter { $0.export.answeredPorts.contains($0.port.port) }
    return !namesClusters && slice.traffic.probes(signed.service) && selection.tolerated < .failing
      && Set(selection.clusters).isSubset(of: probed.map(\.export.cluster) + [reachability.local])
  }

  private func tiers(_ exports: [ServiceExport]) -> [EndpointSelection] {
    var (state, out) = (reachability, [EndpointSelection]())
    // A node's second translation reaches own Pods on the way of the probes.
    (state.faltering, state.heedsOwnProbes) = ([], true)
    while out.count < Failover.tierLimit {
      let tier = select(among: exports, under: state)
      guard !tier.shares.isEmpty, !tier.keptLast else { break }
      out.append(tier)
      // A node never loses its own cluster.
      if tier.clusters.contains(state.local) { break }
      state.reachable.subtract(tier.clusters)
    }
    return out
  }
}
