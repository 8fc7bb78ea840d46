internal import Base
internal import Controller
internal import Kubernetes
internal import Operator
internal import Slices

/// Runs `StaleEndpoints` for one Service, as `starling doctor` does. It asks the peers of the exporters.
struct SimulatedDoctor {
  /// When it last named each address as withdrawn.
  private(set) var withdrawn: [IPAddress: Instant] = [:]
  /// When it last said that the borrowed endpoints have not yielded.
  private(set) var unyielding: Instant?

  mutating func examine(
    _ name: String, in cluster: KubernetesCluster, among all: [any TrafficCluster]
  ) {
    var (objects, blocks, offered) = (ClusterObjects(), [IPPrefix](), Set<IPAddress>())
    for type in StaleEndpoints.types {
      for object in cluster.server.all(type) { objects.put(object, type) }
    }
    for other in all where other !== cluster {
      let peer = other.site.peers.compactMap(other.passes).first(where: \.process.isRunning)
      guard let slice = peer?.controller.view.slices[TrafficPlan.slice] else { continue }
      blocks += slice.member(other.site.name)?.blocks ?? []
      let endpoints = slice.exports.filter { $0.cluster == other.site.name }.flatMap(\.endpoints)
      offered.formUnion(endpoints.filter { $0.ready && $0.health != .failing }.map(\.address))
    }
    let stale = StaleEndpoints(objects, blocks: blocks, offered: offered)
    let service = ServiceName(namespace: TrafficPlan.namespace, name: name)
    for address in stale.withdrawn[service] ?? [] { withdrawn[address] = cluster.site.now }
    if stale.unyielding.contains(service) { unyielding = cluster.site.now }
  }
}
