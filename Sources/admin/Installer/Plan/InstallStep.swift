public import Base
public import Kubernetes

/// One step of a plan. Each can be repeated, and a plan that is made after any of them has the remaining ones.
public enum InstallStep: Hashable, Sendable {
  /// A part of an uninstall, whose objects are known only when the part before it has ended.
  public enum Removal: String, CaseIterable, Hashable, Sendable {
    case names = "take the slices' names out of the cluster's DNS"
    case workloads = "end the peers, the standby DNS server, the node agents and the gateways"
    case made = "delete the imports and all else that the peers have made"
    case nodes = "clean the nodes"
    case data = "delete the peers' keys and data, and Starling's objects"
  }

  /// Applies objects in any order.
  case apply([InstallObject])
  /// Sends a merge patch.
  case patch(ObjectID, JSON)
  case delete(ObjectID)
  /// Imports the images of this folder on the nodes.
  case loadImages(String)
  /// Scales a workload to one Pod.
  case start(ObjectID)
  /// Deletes a Pod without waiting for its node.
  case release(ObjectKey)
  /// Starts the first of these Pods that works, as a name server for the time of a restart.
  case startStandby([InstallObject])
  case stopStandby
  /// Lets controllers create Pods again that were refused.
  case retryCreations
  /// Deletes the peers that are neither ready nor of the newest template.
  case replaceStuckPeers
  /// Waits until all Pods of a workload have its template and are ready.
  case awaitRollout(ObjectID)
  case awaitGateways
  /// Waits until the peers have put copies of the NodeTables into all NodeNetworks, if they can.
  case awaitNodeCopies
  /// Takes reverse zones out of kube-dns.
  case dropReverseZones
  case remove(Removal)

  /// Whether the step only waits.
  public var isWait: Bool {
    switch self {
    case .awaitRollout, .awaitGateways, .awaitNodeCopies: true
    default: false
    }
  }
}

extension ObjectID {
  /// `the node agents`, or else `the Service starling`.
  public var title: String {
    switch (type, key.name) {
    case (.statefulSets, PeerSet.key.name): "the peers"
    case (.deployments, PeerSet.names.name): "the standby DNS servers"
    case (.daemonSets, Release.agents.key.name): "the node agents"
    default: "the \(type.kind) \(key.name)"
    }
  }
}
