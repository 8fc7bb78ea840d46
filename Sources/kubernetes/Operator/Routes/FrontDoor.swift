internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// Whether nodes let the outside clients of a Service pass to other clusters.
///
/// Each node's feed checks the Service's annotation and the namespace's label again, so a peer alone cannot open a door.
enum FrontDoor: Equatable {
  /// The Service asks for none, or needs none because the slice has no overlay.
  case absent
  case open
  /// The Service asks for one, which is impossible for this reason.
  case refused(String)

  init(of service: K8s.Service, in slice: SliceView, on platform: Borrower.Platform) {
    self =
      if !service.wantsFrontDoor || platform.path == .direct {
        .absent
      } else if !slice.traffic.allowsFrontDoors {
        .refused("slice \(slice.name) lacks traffic.frontDoor")
      } else if platform.path == .gateways {
        .refused("this cluster has no node agents")
      } else if !platform.allAgentsReadTables {
        .refused("a node agent or the CRDs are of an earlier release")
      } else if platform.translation == .withoutKubeProxy {
        // Calico drops the traffic of a node port for a backend without a route of its own (`felix/bpf-gpl/tc.c`).
        .refused("Cilium or another network plugin replaces kube-proxy")
      } else if service.hasDirectBalancer {
        .refused("the cloud sends straight to Pods")
      } else if !platform.isLabelled {
        .refused(
          "namespace \(service.namespace) lacks the label \(ObjectNames.slice)=\(slice.name)")
      } else {
        .open
      }
  }

  /// Returns the nodes' rule, and whether it has no room for all listed endpoints.
  ///
  /// An open door has all endpoints of other clusters, so that nodes know each before a client is given it. Without one,
  /// nodes refuse outside clients while the user's Service has no Pod.
  ///
  /// - Parameter listed: the addresses of the borrowed endpoints.
  static func rule(for borrower: Borrower, _ ordinary: OrdinaryRoutes, listed: Set<IPAddress>) -> (
    door: NodeDoor?, isFull: Bool
  ) {
    let isOpen = borrower.door == .open
    let isEmpty = !borrower.service.isStandIn && !borrower.hasServingPod
    guard borrower.platform.path == .nodes, isOpen || isEmpty else { return (nil, false) }
    let all = borrower.remote.flatMap { export in
      ordinary.routes.compactMap { $0.offer(of: export.cluster) }.flatMap { offer in
        offer.targets(export.endpoints).map { TransportEndpoint($0, offer.port.transport) }
      }
    }
    let first = all.filter { listed.contains($0.endpoint.address) }
    guard isOpen || !first.isEmpty else { return (nil, false) }
    let others = isOpen ? all.filter { !listed.contains($0.endpoint.address) } : []
    let targets = Set((first + others).prefix(NodeDoor.targetLimit))
    return (
      NodeDoor(service: borrower.imported.service, isOpen: isOpen, targets: targets),
      isOpen && first.count > NodeDoor.targetLimit
    )
  }
}
