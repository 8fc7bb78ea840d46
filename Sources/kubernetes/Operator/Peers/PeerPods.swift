public import Base
public import Kubernetes

/// The Pods of a cluster's peers, gateways and standby name server, as one peer sees them.
public struct PeerPods: Sendable {
  /// The peers' Pods, ascending by name.
  public let pods: [K8s.Pod]
  /// The Pod of the peer that looks.
  public let own: K8s.Pod
  /// The gateways' Pods, ascending by name.
  public let gateways: [K8s.Pod]
  public let isStandbyReady: Bool
  /// The Nodes and the peers' claims.
  let objects: ClusterObjects

  private static let nameLabel = "app.kubernetes.io/name"

  /// Returns the watches of the Pods and claims. The operator's watch of all Pods keeps too few fields.
  public static func watches(in namespace: String) -> [WatchConfiguration] {
    [K8s.Pod.resource, K8s.VolumeClaim.resource].map { type in
      var configuration = WatchConfiguration(type)
      configuration.namespace = namespace
      configuration.labelSelector = "\(nameLabel) in (starling,starling-gateway,starling-names)"
      (configuration.isOptional, configuration.mayBeForbidden) = (true, true)
      return configuration
    }
  }

  /// Sorts the Pods by their tasks; `nil` if the peer runs in none of them.
  ///
  /// - Parameter objects: those of `watches`, and the Nodes.
  public init?(_ objects: ClusterObjects, ownName: String) {
    let all = Dictionary(grouping: objects.list(K8s.Pod.self).filter { !$0.isFinished }) {
      $0.labels[Self.nameLabel] ?? ""
    }
    pods = (all["starling"] ?? []).filter { $0.labels[ObjectNames.component] == "peer" }
    guard let own = pods.first(where: { $0.name == ownName }) else { return nil }
    self.own = own
    self.objects = objects
    gateways = all["starling-gateway"] ?? []
    isStandbyReady = all["starling-names"]?.contains { $0.isReady && !$0.isTerminating } == true
  }

  /// The Pods of the cluster's other peers.
  public var siblings: [K8s.Pod] { pods.filter { $0.name != own.name } }

  /// One address of each sibling that has started.
  public var siblingAddresses: [IPAddress] { siblings.compactMap(\.addresses.first) }

  /// The names of the nodes that can run a peer, ascending.
  public var usableNodes: [String] { nodes(for: own) }

  func nodes(for pod: K8s.Pod) -> [String] {
    objects.list(K8s.Node.self).filter(pod.fits).map(\.name)
  }

  func isOnLostNode(_ pod: K8s.Pod) -> Bool {
    pod.nodeName.flatMap { objects.get(K8s.Node.self, ObjectKey(name: $0)) }?.isDown == true
  }

  /// Returns true if a Pod finds no node because of its volume. The scheduler of Kubernetes 1.30 does not name the volume as
  /// the reason if the volume's node is cordoned or gone.
  func waitsForVolume(_ pod: K8s.Pod) -> Bool {
    if pod.waitsForVolume { return true }
    // A network volume outlives the node for which it was made.
    return pod.isUnschedulable && !pod.lacksResources
      && provisionedClaims(of: pod).compactMap(\.selectedNode).contains {
        objects.get(K8s.Node.self, ObjectKey(name: $0)).map(pod.fits) != true
      }
  }

  /// Returns the claims of a Pod that can be replaced by new ones.
  func provisionedClaims(of pod: K8s.Pod) -> [K8s.VolumeClaim] {
    pod.claimNames
      .compactMap {
        objects.get(K8s.VolumeClaim.self, ObjectKey(namespace: pod.namespace, name: $0))
      }
      .filter(\.isProvisioned)
  }
}
