public import Base
public import Kubernetes
internal import Operator
internal import Slices

/// Judges a Kubernetes cluster whose peers cannot write, by the objects that the admin's machine reads there.
public enum StaleImports {
  public static let types: [ResourceType] = StaleEndpoints.types

  /// Returns true if the finding's cluster may have no peer that writes.
  public static func mayFollow(from finding: Finding) -> Bool {
    [.peerUnreachable, .apiServerUnreachable, .rightsMissing].contains(
      FindingCode(rawValue: finding.code))
  }

  /// Returns attributed findings. `StaleEndpoints` describes `blocks` and `offered`.
  public static func findings(
    in cluster: String, context: String, _ objects: ClusterObjects, blocks: [IPPrefix],
    offered: Set<IPAddress>
  ) -> [Finding] {
    let stale = StaleEndpoints(objects, blocks: blocks, offered: offered)
    let withdrawn = stale.withdrawn.sorted { $0.key < $1.key }.map { service, addresses in
      let shown = addresses.sorted().prefix(4).map(\.description).joined(separator: ", ")
      let more = addresses.count > 4 ? " and \(addresses.count - 4) more" : ""
      return Finding(
        .endpointsStale, "service/\(service)",
        "under one of its names, clients still get \(shown)\(more), which are withdrawn or dead; "
          + "those requests fail unless the exporter has a successor, or the client's node avoids the address"
      )
    }
    let unyielding = stale.unyielding.sorted().map { service in
      Finding(
        .failbackStalled, "service/\(service)",
        "it has a Pod again, but the endpoints of other clusters are still ready; "
          + "clients outside of the slice fail when they get one of those, and all clients once it has gone",
        facts: Facts(namespace: service.namespace, service: service.name))
    }
    return (withdrawn + unyielding).bounded.map { finding in
      var out = finding.attributed(to: cluster)
      // The other clusters have objects with the same labels.
      if !out.command.isEmpty { out.command += " --context \(context.shellWord)" }
      return out
    }
  }
}
