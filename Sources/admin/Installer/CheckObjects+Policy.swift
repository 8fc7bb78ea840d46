internal import Base
public import Slices

extension CheckObjects {
  /// Returns the setting of a slice that forbids the test request from one cluster to another, or `nil` if it may pass.
  public static func objection(
    from caller: String, to exporter: String, in slice: SliceManifest
  ) -> String? {
    for member in slice.members where [caller, exporter].contains(member.cluster) {
      guard Set(member.namespaces).isDisjoint(with: [namespace, SliceMember.everyNamespace]) else {
        continue
      }
      return "the slice does not list the namespace \(namespace) for \(member.cluster)"
    }
    let name = ServiceName(namespace: namespace, name: service(of: exporter))
    if slice.exportRules.exporters(of: name)?.contains(exporter) == false {
      return "an export rule does not let \(exporter) export \(name)"
    }
    if slice.access.mode == .enforce, !allows(slice.access, caller, name) {
      return "no access rule allows it"
    }
    // Whether a zone or a region includes the exporter depends on the clusters' labels, so neither counts.
    let places: Set<TrafficPolicy.Place> = [.remote, .nearest, .rest, .cluster(exporter)]
    let patterns = ServicePattern.all(matching: name)
    if let policy = slice.traffic.policies.first(where: {
      patterns.contains(where: $0.services.contains)
    }),
      policy.weights.isEmpty, places.isDisjoint(with: policy.order)
    {
      return "the traffic policy does not list \(exporter)"
    }
    return nil
  }

  private static func allows(_ access: SliceAccess, _ caller: String, _ name: ServiceName) -> Bool {
    let groups = [
      namespace, "\(namespace)/\(service(of: caller))",
      AccessRule.Source.group(ofAccount: "default", in: namespace),
    ]
    return access.rules(from: caller, to: name, ports: [ServicePort(port: servicePort)])
      .contains { $0.source.group.map(groups.contains) ?? true }
  }
}
