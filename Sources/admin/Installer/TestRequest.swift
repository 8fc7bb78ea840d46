internal import Base
public import Slices

/// A request that `install` or `verify` sends from the Pod of one test Service to a test Service in another cluster.
public struct TestRequest: Sendable {
  public typealias End = (cluster: String, service: ServiceName)

  private let caller: End
  private let exporter: End
  private let ports: [ServicePort]

  public init(from caller: End, to exporter: End, ports: [ServicePort]) {
    self.caller = caller
    self.exporter = exporter
    self.ports = ports
  }

  /// Returns the setting that forbids the request, or `nil` if it has to pass.
  public func objection(of slice: SliceManifest, in view: ClustersetView) -> String? {
    let (from, to) = (caller.cluster, exporter.cluster)
    for (cluster, service) in [caller, exporter] {
      let listed = slice.members.first { $0.cluster == cluster }?.namespaces ?? []
      if Set(listed).isDisjoint(with: [service.namespace, SliceMember.everyNamespace]) {
        return "the slice does not list the namespace \(service.namespace) for \(cluster)"
      }
    }
    if slice.network.overlay != SliceOverlay.none, case .custom(let links) = slice.network.topology,
      !links.contains(ClusterPair(from, to))
    {
      return "the topology has no link between \(from) and \(to)"
    }
    if slice.exportRules.exporters(of: exporter.service)?.contains(to) == false {
      return "an export rule does not let \(to) export \(exporter.service)"
    }
    if slice.access.mode == .enforce, !isAllowed(by: slice.access) {
      return "no access rule allows it"
    }
    if view.drained.contains(to) { return "\(to) is drained" }
    return isSelected(by: slice.traffic, in: view) ? nil : "the traffic policy leaves out \(to)"
  }

  private func isAllowed(by access: SliceAccess) -> Bool {
    let namespace = caller.service.namespace
    let groups = [
      namespace, "\(caller.service)", AccessRule.Source.group(ofAccount: "default", in: namespace),
    ]
    return ports.allSatisfy { port in
      access.rules(from: caller.cluster, to: exporter.service, ports: [port])
        .contains { $0.source.group.map(groups.contains) ?? true }
    }
  }

  private func isSelected(by traffic: SliceTraffic, in view: ClustersetView) -> Bool {
    let patterns = ServicePattern.all(matching: exporter.service)
    let policy = traffic.policies.first { patterns.contains(where: $0.services.contains) }
    guard let policy, policy.weights.isEmpty else { return true }
    let near = view.neighbourhood(of: caller.cluster)
    return policy.order.contains { place in
      switch place {
      case .local: false
      case .zone: near.zone.contains(exporter.cluster)
      case .region: near.region.contains(exporter.cluster)
      case .remote, .nearest, .rest: true
      case .cluster(let name): name == exporter.cluster
      }
    }
  }
}
