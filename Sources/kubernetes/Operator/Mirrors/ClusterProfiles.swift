public import Base
public import Kubernetes
public import Slices

/// The cluster inventory of KEP-4322. Every cluster writes its own copy, from gossip.
public enum ClusterProfiles {
  /// Returns a ClusterProfile in the peers' namespace for each admitted cluster.
  public static func desired(
    _ view: ClustersetView, peers: [MirrorPlanner.PeerFacts],
    _ configuration: ClusterPlanner.Configuration,
    _ objects: ClusterObjects, now: WallTime
  ) -> [DesiredObject] {
    guard objects.isServed(.clusterProfiles) else { return [] }
    return peers.map { facts in
      let key = ObjectKey(namespace: configuration.namespace, name: facts.cluster)
      let (record, observed) = (
        view.clusters[facts.cluster], objects[ObjectID(.clusterProfiles, key)]
      )
      var labels = (record?.admission.labels ?? [:]).filter {
        LabelRules.isKey($0.key) && LabelRules.isValue($0.value)
      }
      labels["x-k8s.io/cluster-manager"] = ObjectNames.manager
      let properties = [
        (ClusterProperties.clusterName, facts.cluster),
        (ClusterProperties.clusterSetName, configuration.clusterSet),
        ("drained.starling.dev", "\(record?.admission.isDrained == true)"),
      ]
      let hasJoined = record?.info != nil
      let joined = Condition(
        "Joined", hasJoined, reason: (hasJoined ? ProfileReason.joined : .admitted).rawValue)
      return DesiredObject(
        .clusterProfiles, key, labels: labels,
        [
          "spec": [
            "displayName": .string(facts.cluster),
            "clusterManager": ["name": .string(ObjectNames.manager)],
          ]
        ],
        status: [
          "properties": .array(properties.map { .texts(["name": $0, "value": $1]) }),
          "conditions": [health(facts), joined].json(for: observed, now: now),
        ])
    }
  }

  private static func health(_ facts: MirrorPlanner.PeerFacts) -> Condition {
    let (reason, message): (ProfileReason, String) =
      facts.hasAPIServer
      ? (.healthy, "a peer of the cluster answers and reports no outage")
      : facts.isHeard
        ? (.apiServerUnreachable, "the cluster's peers cannot reach their API server")
        : (.peerUnreachable, "no peer of the cluster answers")
    return Condition(
      "ControlPlaneHealthy", facts.hasAPIServer, reason: reason.rawValue, message: message)
  }
}
