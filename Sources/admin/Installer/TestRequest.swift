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

  /// Returns the reason not to export a test Service, or `nil`. Namespaces share a cluster's limit of exports, so at the
  /// limit the test Service would displace an export of the largest one.
  ///
  /// - Parameter view: from a member of the slice. Other peers do not store its exports.
  public static func objection(toExporting end: End, into slice: String, in view: ClustersetView)
    -> String?
  {
    guard let slice = view.slices[slice] else { return nil }
    let others = slice.services.count {
      $0.service != end.service && $0.export(of: end.cluster) != nil
    }
    return others < slice.exportRules.servicesPerCluster
      ? nil : "\(end.cluster) has reached exports.servicesPerCluster"
  }

  /// Returns the setting that forbids the request at a time in milliseconds since 1970, or `nil` if it has to pass.
  public func objection(of slice: String, in view: ClustersetView, at milliseconds: UInt64)
    -> String?
  {
    guard let slice = view.slices[slice], let network = slice.network else { return nil }
    let (from, to) = (caller.cluster, exporter.cluster)
    for (cluster, service) in [caller, exporter]
    where slice.member(cluster)?.includes(namespace: service.namespace) == false {
      return "the slice does not include the namespace \(service.namespace) of \(cluster)"
    }
    if network.overlay != SliceOverlay.none, case .custom(let links) = network.topology,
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
    // A cluster offers its last endpoint until a gradual drain ends.
    if view.drained.contains(to), view.clusters[to]?.admission.drainStep(at: milliseconds) == nil {
      return "\(to) is drained"
    }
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
    guard let policy = traffic.policy(for: exporter.service, isHeadless: false),
      policy.weights.isEmpty
    else { return true }
    var reachability = Reachability(local: caller.cluster)
    (reachability.zone, reachability.region) = view.neighbourhood(of: caller.cluster)
    return policy.order.contains { $0.contains(exporter.cluster, reachability) }
  }
}
