internal import Base
internal import Kubernetes
internal import NodeObjects

extension K8s {
  /// The fields of a NodeNetwork that the operator reads back. `NodeNetworkPlanner` writes the spec, and the node's agent
  /// the status.
  struct NodeNetwork: ObjectView {
    static let resource = ResourceType.nodeNetworks
    let object: KubernetesObject

    init(_ object: KubernetesObject) { self.object = object }

    /// The parts that are not damaged. Each access decodes them.
    var slices: [SlicePart] {
      (object.spec["slices"]?.array ?? []).compactMap { try? SlicePart($0) }
    }
    var table: NodeNetworkSpec.TableUse? { .init(rawValue: object.spec["table"]?.string ?? "") }
    var acknowledgement: NodeAcknowledgement { NodeAcknowledgement(object) }

    /// The gateway that the object belongs to; `nil` if it is that of a node.
    var gateway: NodeNetworkSpec.Gateway? { object.spec["gateway"].map { .init($0) } }

    /// Returns true if changes wait for the agent: its node is not down, or its gateway is ready.
    func isAwaited(in objects: ClusterObjects) -> Bool {
      gateway?.isReady ?? (objects.get(K8s.Node.self, object.key)?.isDown == false)
    }

    /// True if an agent has reported its condition. The feed reports `AgentSilent` for an agent that does not run.
    var hasAgentReport: Bool {
      K8s.StatusCondition.all(in: object.status).contains { $0.reason != "AgentSilent" }
    }

    /// True if a feed has written the status, even if it has taken all back since.
    var hasHadFeed: Bool { object.json["status"] != nil }
  }
}

extension SlicePart {
  /// Returns true if the gateway at this address of its Pod is marked as new; `nil` if it is not listed.
  func isNewGateway(at underlay: IPAddress) -> Bool? {
    gateways.first { $0.underlay == underlay }?.isNew
  }
}
