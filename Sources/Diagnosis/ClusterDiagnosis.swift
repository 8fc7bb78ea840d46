public import Base
public import Kubernetes
internal import Nodes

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

  /// Takes the watched objects, the peer's namespace, and the `host:port` addresses that the peer advertises.
  public init(_ objects: ClusterObjects, namespace: String, advertised: [String]) {
    (self.objects, self.namespace, self.advertised) = (objects, namespace, advertised)
  }

  /// The nodes that are not down, with their first internal address.
  public var nodes: [(name: String, address: IPAddress)] {
    objects.all(.nodes).filter { !NodeNetworkPlanner.isAway($0) }.compactMap { node in
      NodeNetworkPlanner.addresses(of: node).first.map { (node.name, $0) }
    }
  }

  /// Returns the findings at a time in milliseconds since 1970. Objects get a minute to become ready.
  public func findings(now: UInt64) -> [Finding] {
    func isOld(_ object: KubernetesObject) -> Bool { object.createdMilliseconds + 60_000 < now }
    var out = Self.needs.map(\.type).filter {
      $0.group == MCS.group || $0.group == ResourceType.slices.group
    }
    .filter { !isServed($0) }.map {
      Finding(.crdMissing, "crd/\($0)", "the API server does not serve it")
    }
    let networks = nodes.compactMap { objects[ObjectID(.nodeNetworks, ObjectKey(name: $0.name))] }
    out += NodeStatus.problems(networks).map {
      Finding(.nodeAgentFailing, "node/\($0.node)", $0.message, arguments: [namespace])
    }
    for network in networks where network.status["observedGeneration"] == nil && isOld(network) {
      out.append(
        Finding(
          .nodeAgentMissing, "node/\(network.name)", "no agent reports from it",
          arguments: [namespace]))
    }
    for service in objects.all(.services)
    where service.namespace == namespace && service.spec["type"] == "LoadBalancer" && isOld(service)
      && service.status.at("loadBalancer", "ingress")?.array?.isEmpty != false
      && !isReachedAtNodePort(service)
    {
      out.append(
        Finding(
          .loadBalancerPending, "service/\(service.key)", "it has no external address",
          arguments: [namespace, service.name]))
    }
    return out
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
