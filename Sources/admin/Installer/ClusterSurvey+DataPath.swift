internal import Base
public import Kubernetes

extension ClusterSurvey {
  /// OpenShift's configuration of the Pods' network.
  public static let networkOperator = ObjectID(
    ResourceType(
      group: "operator.openshift.io", plural: "networks", kind: "Network", isNamespaced: false),
    ObjectKey(name: "cluster"))

  static let dataPathOption = "STARLING_KUBERNETES_DATA_PATH"

  /// Returns the path that the user named, or else the installed one, or else the one that can work.
  public func dataPath(_ choices: PlatformChoices) -> DataPath {
    choices.dataPath ?? installed.dataPath ?? (obstacleOfNodes == nil ? .nodes : .gateways)
  }

  /// The reason why the data path `nodes` cannot work; `nil` if nothing is known against it.
  public var obstacleOfNodes: String? {
    if bypassesNodes { return "OVN-Kubernetes sends the Pods' packets past the nodes' routes" }
    return platform.obstacleOfNodes
      ?? facts.admission.refusals[.agents].map { "the node agents are refused: \($0)" }
  }

  /// Without `routingViaHost`, packets leave OVN without touching the node's stack (`GatewayConfig` in openshift/api,
  /// operator/v1). OVN-Kubernetes calls that the gateway mode `shared`, and notes it on each Node.
  private var bypassesNodes: Bool {
    if let network = facts.networkOperator?.spec["defaultNetwork"] {
      return network["type"] == "OVNKubernetes"
        && network.at("ovnKubernetesConfig", "gatewayConfig", "routingViaHost") != true
    }
    return facts.nodes.contains { node in
      let gateway = node.annotations["k8s.ovn.org/l3-gateway-config"]
      return gateway.flatMap { try? JSON(parsing: $0) }?.at("default", "mode") == "shared"
    }
  }

  func dataPathProblems(_ choices: PlatformChoices) -> [InstallProblem] {
    if choices.allowsGROForwarding == true, dataPath(choices) == .gateways {
      return [
        .init(
          "--udp-gro-forwarding needs node agents, and the data path gateways has none",
          fix: "Leave out --udp-gro-forwarding.")
      ]
    }
    guard let wanted = choices.dataPath else { return [] }
    // Stored settings alone do not count: a first install may have failed for its data path.
    if let path = installed.dataPath, facts.agents != nil || facts.statefulSet != nil {
      guard path != wanted else { return [] }
      return [
        .init(
          "it is installed with the data path \(path), which cannot change",
          fix: "Leave out --data-path, or run `starling uninstall` first.")
      ]
    }
    if wanted == .nodes, let obstacle = platform.obstacleOfNodes {
      return [.init("its node agents could not start: \(obstacle)", fix: "Leave out --data-path.")]
    }
    // Packets for slices would leave the cluster unencrypted.
    guard wanted == .nodes, bypassesNodes else { return [] }
    return [
      .init(
        "OVN-Kubernetes sends the Pods' packets past the nodes' routes, which --data-path nodes needs",
        fix: "Leave out --data-path, or set routingViaHost in OVN's gateway configuration.")
    ]
  }
}
