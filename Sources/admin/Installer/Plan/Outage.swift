internal import Base
internal import Kubernetes
internal import Operator
internal import Slices

/// A service that a plan leaves without a way, or a Deployment that it leaves without Pods.
public struct Outage: Hashable, Sendable, CustomStringConvertible {
  public let description: String

  private init(_ description: String) { self.description = description }

  /// Returns the effects of an uninstall. A service with Pods here and elsewhere keeps a way in each cluster.
  static func ofRemoval(_ facts: ClusterFacts, cluster: String?) -> [Outage] {
    crossings(facts, cluster).map { Outage($0) } + stoppedDeployments(facts)
  }

  /// Returns the services whose traffic needs this cluster's gateways.
  static func ofGateways(_ facts: ClusterFacts, cluster: String?, _ condition: String) -> [Outage] {
    crossings(facts, cluster).map { Outage("\($0), \(condition)") }
  }

  /// Returns the effects of a release that lacks ordinary names or spreads.
  static func ofRollback(_ facts: ClusterFacts, to release: Revision, cluster: String?) -> [Outage]
  {
    let standIns =
      release.knowsStandIns ? [] : facts.services.filter { $0.labels[ObjectNames.standIn] != nil }
    return standIns.map(\.key).sorted().map {
      Outage("leaves clients here without a way to the service \($0) by its cluster.local name")
    } + (release.knowsSpreads ? [] : stoppedDeployments(facts))
  }

  private static func crossings(_ facts: ClusterFacts, _ cluster: String?) -> [String] {
    facts.imports.filter { $0.namespace != ClusterSurvey.namespace }.sorted { $0.key < $1.key }
      .compactMap { item in
        let exporters = K8s.ServiceImport(item).clusters
        guard !exporters.isEmpty else { return nil }
        if exporters == [cluster] {
          return "leaves other clusters without a way to the service \(item.key)"
        }
        return exporters.contains { $0 == cluster }
          ? nil : "leaves clients here without a way to the service \(item.key)"
      }
  }

  /// A spread has scaled these to zero, and nothing will scale them up again.
  private static func stoppedDeployments(_ facts: ClusterFacts) -> [Outage] {
    facts.deployments.filter {
      $0.spec["replicas"] == 0
        && ($0.labels[Spread.consent] ?? $0.annotations[Spread.consent]) != nil
    }.map(\.key).sorted().map {
      Outage("leaves the Deployment \($0) without Pods: its spread ends here at 0")
    }
  }
}
