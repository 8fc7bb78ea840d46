internal import Base
internal import NodeObjects
internal import Slices

/// Works out beforehand what the traffic policy would select if clusters were lost, so that nodes need no peer for that.
struct FallbackOrder {
  private static let tierLimit = 8
  /// The most endpoints of one tier, and of `NodeFallback.others`.
  private static let (tierLength, othersLength) = (256, 4_096)

  let service: ServiceImport
  let slice: SliceView
  let reachability: Reachability
  /// True if nodes divert connections from the Service's own Pods, which are an alternative even without an export.
  var isDiverted = false

  /// One for each port whose clients may use another cluster, and have an alternative to it.
  var fallbacks: [NodeFallback] {
    guard service.type == .clusterSetIP, isDiverted || service.exports.count > 1 else { return [] }
    return service.ports.compactMap(fallback)
  }

  private func fallback(for port: ServicePort) -> NodeFallback? {
    var choice = service
    choice.exports = service.exports.filter { $0.ports.contains { $0.key == port.key } }.map {
      $0.forClients(of: port)
    }
    // kube-proxy may lag behind the loss of a cluster, so the fallback stays for the cluster that would be in use.
    var healed = reachability
    (healed.reachable, healed.demoted) = (Set(choice.clusters), [])
    let isUsed = [reachability, healed].contains { state in
      selection(choice, state).clusters.contains { $0 != state.local }
    }
    guard isDiverted || (isUsed && choice.exports.count > 1) else { return nil }
    var out = NodeFallback(service: service.service, transport: port.transport, port: port.port)
    out.isSticky = service.sessionAffinity != .none
    out.isProbed = port.transport == .tcp && mayProbe(choice, port)
    out.tiers = tiers(choice, port)
    let listed = Set(out.tiers.joined())
    let remote = choice.exports.filter { $0.cluster != reachability.local }.flatMap {
      Self.dialled($0.endpoints.filter(\.ready), of: $0, port)
    }
    out.others = Array(remote.filter { !listed.contains($0) }.sorted().prefix(Self.othersLength))
    return out.tiers.isEmpty ? nil : out
  }

  /// Nodes only stand in for the exporters' probes, so they leave alone what those do not cover or have already judged.
  /// With an order that names clusters, such as an active and a passive database, one node must not choose for itself.
  private func mayProbe(_ choice: ServiceImport, _ port: ServicePort) -> Bool {
    let selected = selection(choice, reachability)
    let order = slice.traffic.policy(for: service)?.order ?? []
    let namesClusters = order.contains { if case .cluster = $0 { true } else { false } }
    return !namesClusters && slice.traffic.probes(service.service) && selected.tolerated < .failing
      && selected.clusters.allSatisfy {
        $0 == reachability.local || choice.export(of: $0)?.answeredPorts.contains(port.port) == true
      }
  }

  private func selection(_ choice: ServiceImport, _ state: Reachability) -> EndpointSelection {
    EndpointSelection(choice, in: slice, reachability: state)
  }

  private func tiers(_ choice: ServiceImport, _ port: ServicePort) -> [[IPEndpoint]] {
    var (state, out) = (reachability, [[IPEndpoint]]())
    // A node's second translation reaches own Pods on the way of the probes.
    (state.faltering, state.heedsOwnProbes) = ([], true)
    while out.count < Self.tierLimit {
      let selected = selection(choice, state)
      guard !selected.shares.isEmpty, !selected.keptLast else { break }
      let targets = choice.exports.flatMap { export in
        let own = selected.endpoints(of: export.cluster, among: export.endpoints)
        return Self.dialled(
          Self.sample(own, Self.tierLength / selected.shares.count), of: export, port)
      }
      out.append(targets.sorted())
      // A node never loses its own cluster.
      if selected.clusters.contains(state.local) { break }
      state.reachable.subtract(selected.clusters)
    }
    return out
  }

  private static func sample(_ all: [ServiceEndpoint], _ count: Int) -> [ServiceEndpoint] {
    Dictionary(grouping: all, by: \.address.family).values.flatMap { $0.prefix(max(1, count)) }
  }

  private static func dialled(
    _ endpoints: [ServiceEndpoint], of export: ServiceExport, _ port: ServicePort
  ) -> [IPEndpoint] {
    endpoints.compactMap { endpoint in
      ImportedEndpoints.dialled(port, at: endpoint, of: export, isTranslated: true).map {
        IPEndpoint(endpoint.address, port: $0)
      }
    }
  }
}
