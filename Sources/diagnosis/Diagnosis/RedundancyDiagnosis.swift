/// Finds the parts of Starling in a Kubernetes cluster that would not survive the loss of one node or Pod.
public struct RedundancyDiagnosis: Sendable {
  /// The Pod of a peer or a gateway.
  public struct Pod: Sendable {
    public var name: String
    /// The Pod's node; `nil` until the Pod is scheduled.
    public var node: String?
    public var isReady: Bool
    public var isTerminating: Bool

    public init(name: String, node: String?, isReady: Bool = true, isTerminating: Bool = false) {
      (self.name, self.node) = (name, node)
      (self.isReady, self.isTerminating) = (isReady, isTerminating)
    }
  }

  /// The peers' Pods; empty if the peers run outside the cluster.
  public var peers: [Pod] = []
  public var gateways: [Pod] = []
  /// The number of nodes that can run a peer.
  public var usableNodes = 0
  /// The nodes that Kubernetes has marked as down.
  public var downNodes: Set<String> = []
  public var isStandbyReady = true
  /// The reason why the copy of the signed state is out of date.
  public var stateCopyProblem: String?

  private let namespace: String
  private let admitted: Int

  /// Takes the peers' namespace, and the number of this cluster's peers that the signed state admits.
  public init(namespace: String, admitted: Int) {
    (self.namespace, self.admitted) = (namespace, admitted)
  }

  public var findings: [Finding] {
    var out = missingPeers
    out += sharedNode(peers, .peersOnOneNode, "its loss would leave the cluster without a peer")
    out += sharedNode(gateways, .gatewaysOnOneNode, "its loss would stop all tunnels")
    if !peers.isEmpty, !isStandbyReady {
      out.append(
        Finding(
          .standbyDNSDown, "deployment/starling-names",
          "it has no ready Pod, so names would fail while no peer runs, and Services would not fail over or back",
          facts: Facts(namespace: namespace)))
    }
    if let stateCopyProblem {
      out.append(
        Finding(
          .stateNotSaved, "secret/starling-state",
          "it lacks the latest changes, which are lost if all peers lose their volumes: \(stateCopyProblem)"
        ))
    }
    return out
  }

  private var missingPeers: [Finding] {
    let set = "statefulset/starling"
    guard peers.count == 1 else { return peers.compactMap(problem) }
    if admitted > 1 {
      return [
        Finding(
          .peerDegraded, set,
          "it has one Pod for \(admitted) admitted peers; traffic is not affected",
          facts: Facts(silence: .podMissing, namespace: namespace))
      ]
    }
    guard usableNodes > 1 else { return [] }
    return [
      Finding(
        .singlePeer, set,
        "it runs one peer, although \(usableNodes) nodes could; the loss of its node would freeze endpoint health and gateways",
        facts: Facts(namespace: namespace))
    ]
  }

  private func problem(of pod: Pod) -> Finding? {
    func degraded(_ cause: SilenceCause, _ text: String) -> Finding {
      Finding(
        .peerDegraded, "pod/\(pod.name)", "\(text); the other peer does its work",
        facts: Facts(silence: cause, namespace: namespace, pod: pod.name))
    }
    guard let node = pod.node else { return degraded(.podNotReady, "it has no node") }
    if downNodes.contains(node) { return degraded(.nodeDown, "its node \(node) is down") }
    if pod.isTerminating { return degraded(.podNotReady, "it is terminating on \(node)") }
    guard !pod.isReady else { return nil }
    guard peers.count > admitted else {
      return degraded(.podNotReady, "it is not ready on \(node)")
    }
    return Finding(
      .peerNotAdmitted, "pod/\(pod.name)",
      "it is not admitted, so it cannot take over, and it blocks rollouts of the peers",
      facts: Facts(namespace: namespace, pod: pod.name))
  }

  private func sharedNode(_ pods: [Pod], _ code: FindingCode, _ effect: String) -> [Finding] {
    guard usableNodes > 1, pods.count > 1, let node = pods[0].node,
      pods.allSatisfy({ $0.node == node && $0.isReady && !$0.isTerminating }),
      let last = pods.map(\.name).max()
    else { return [] }
    return [
      Finding(
        code, "node/\(node)",
        "it runs \(pods.map(\.name).sorted().joined(separator: ", ")); \(effect)",
        facts: Facts(namespace: namespace, pod: last))
    ]
  }
}
