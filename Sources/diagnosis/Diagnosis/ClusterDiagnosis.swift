public import Base
internal import Connections
public import Kubernetes
internal import Nodes
internal import Operator

/// Findings that follow from the objects of a Kubernetes cluster.
public struct ClusterDiagnosis: Sendable {
  private let objects: ClusterObjects
  private let namespace: String
  private let advertised: [String]

  /// The types without which a peer cannot work, with the verbs that it needs most.
  public static let needs: [(type: ResourceType, verb: String)] = [
    (.namespaces, "watch"), (.nodes, "watch"), (.pods, "watch"), (.services, "patch"),
    (.endpointSlices, "patch"),
    (.serviceExports, "watch"), (.serviceImports, "patch"), (.nodeNetworks, "patch"),
    (.sliceGateways, "patch"),
    (.slices, "patch"), (.clusterPeers, "patch"),
  ]

  /// Selects the Pods of node agents.
  public static let agentLabel = "app.kubernetes.io/name=starling-node"

  /// Takes the watched objects, the peer's namespace, and the `host:port` addresses that the peer advertises.
  public init(_ objects: ClusterObjects, namespace: String, advertised: [String]) {
    (self.objects, self.namespace, self.advertised) = (objects, namespace, advertised)
  }

  /// False if no Pod can resolve the zones of slices, whatever an admin does.
  public var canForwardZones: Bool {
    let all = objects.list(K8s.Node.self)
    return all.isEmpty || !all.allSatisfy(\.hasOwnDNS)
  }

  /// The nodes that are not down, with their first internal address.
  public var nodes: [(name: String, address: IPAddress)] {
    objects.list(K8s.Node.self).filter { !$0.isDown }.compactMap { node in
      node.internalIPs.first.map { (node.name, $0) }
    }
  }

  /// Returns the devices on which `rx-udp-gro-forwarding` would speed up a gateway, as `device of node`; `nil` if there is none.
  public static func groDevices(_ objects: ClusterObjects) -> [String]? {
    let all = objects.all(.nodeNetworks).flatMap { network in
      (network.status[GRODevices.statusField]?.array ?? []).compactMap(\.string).map {
        "\($0) of \(network.name)"
      }
    }
    return all.isEmpty ? nil : Array(all.sorted().prefix(16))
  }

  /// Returns the findings at a time in milliseconds since 1970. Objects get a minute to become ready.
  ///
  /// - Parameter agents: the Pods with `agentLabel`; empty if they are not known.
  public func findings(now: UInt64, agents: [JSON] = []) -> [Finding] {
    func isOld(_ object: KubernetesObject) -> Bool { object.createdMilliseconds + 60_000 < now }
    var out = Self.needs.map(\.type).filter {
      $0.group == MCS.group || $0.group == ResourceType.slices.group
    }
    .filter { !isServed($0) }.map {
      Finding(.crdMissing, "crd/\($0)", "the API server does not serve it")
    }
    let pods = Dictionary(grouping: agents) { $0.at("spec", "nodeName")?.string ?? "" }
    var partlyServed: [String: [String]] = [:]
    for (name, _) in nodes {
      let key = ObjectKey(name: name)
      guard let network = objects[ObjectID(.nodeNetworks, key)],
        objects[ObjectID(.nodes, key)]?.labels[NodeNetworkPlanner.systemLabel] != "windows"
      else { continue }
      // An agent that is killed with its feed leaves its last report behind.
      let isGone = !agents.isEmpty && pods[name] == nil
      let ofPod = pods[name]?.lazy.compactMap { Self.problem(ofAgent: $0, now: now) }.first
      let problem = ofPod ?? (isGone ? nil : NodeStatus.problems([network]).first?.message)
      if let problem, ofPod == nil, NodeStatus.reason(of: network) == .gatewaysUnreachable {
        if NodeStatus.reachesSomeGateways(network) {
          partlyServed[problem, default: []].append(name)
        } else {
          out.append(Finding(.gatewaysUnreachable, "node/\(name)", problem))
        }
      } else if let problem {
        out.append(
          Finding(.nodeAgentFailing, "node/\(name)", problem, facts: Facts(namespace: namespace)))
      }
      if isOld(network), isGone || network.status["observedGeneration"] == nil {
        out.append(
          Finding(
            .nodeAgentMissing, "node/\(name)", "no agent reports from it",
            facts: Facts(namespace: namespace)))
      }
    }
    // One for all nodes: each of them misses a gateway whose own node is lost.
    for (problem, names) in partlyServed.sorted(by: { $0.key < $1.key }) {
      let others = names.dropFirst().prefix(8).joined(separator: ", ")
      let more = names.count > 9 ? " and \(names.count - 9) more" : ""
      out.append(
        Finding(
          .gatewayNotAnswering, "node/\(names[0])",
          others.isEmpty ? problem : "\(problem); also at \(others)\(more)"))
    }
    for network in objects.all(.nodeNetworks) {
      guard let problem = network.status[NodeReport.problemField]?.string else { continue }
      out.append(
        Finding(
          .connectionsNotCounted, "nodenetwork/\(network.name)",
          "its connections are not counted; \(problem)"))
    }
    for service in objects.all(.services)
    where service.namespace == namespace && service.spec["type"] == "LoadBalancer" && isOld(service)
      && service.status.at("loadBalancer", "ingress")?.array?.isEmpty != false
      && !isReachedAtNodePort(service)
    {
      out.append(
        Finding(
          .loadBalancerPending, "service/\(service.key)", "it has no external address",
          facts: Facts(namespace: namespace, service: service.name)))
    }
    return out
  }

  /// Returns why the Pod of an agent has not been ready for a minute; `nil` if it is ready, or ends.
  private static func problem(ofAgent pod: JSON, now: UInt64) -> String? {
    guard pod.at("metadata", "deletionTimestamp") == nil,
      let ready = pod.at("status", "conditions")?.array?.first(where: { $0["type"] == "Ready" }),
      ready["status"] != "True",
      let since = ready["lastTransitionTime"]?.string.flatMap({
        CivilDate.milliseconds(rfc3339: $0)
      })
    else { return nil }
    let waiting = ["initContainerStatuses", "containerStatuses"]
      .flatMap { pod.at("status", $0)?.array ?? [] }.compactMap { container in
        container.at("state", "waiting", "reason")?.string.map {
          "\(container["name"]?.string ?? ""): \($0)"
        }
      }
    // A container that crashes is ready for a moment at each start.
    guard since + 60_000 < now || waiting.contains(where: { $0.hasSuffix("BackOff") }) else {
      return nil
    }
    let name = pod.at("metadata", "name")?.string ?? ""
    return (["the agent's Pod \(name) is not ready"] + waiting).joined(separator: "; ")
  }

  /// In a cluster without load balancers, `starling install` lets the peer advertise its Service's NodePort.
  private func isReachedAtNodePort(_ service: KubernetesObject) -> Bool {
    let ports = service.spec["ports"]?.array?.compactMap { $0["nodePort"]?.integer } ?? []
    return ports.contains { port in advertised.contains { $0.hasSuffix(":\(port)") } }
  }

  private func isServed(_ type: ResourceType) -> Bool {
    [type, type.version(MCS.versions[1])].contains { objects[$0] != nil && objects.isServed($0) }
  }
}

extension Finding {
  /// Whether it says that the peers' own Service has no load balancer.
  public var isAboutPeersBalancer: Bool {
    code == FindingCode.loadBalancerPending.rawValue && facts?.service == "starling"
  }
}
