internal import Base
internal import Kubernetes
internal import NodeObjects

/// Finds the requests that must not wait: until they are sent, clients call an endpoint that may be dead.
enum EndpointRemoval {
  /// Returns true if the requests for one service take a ready endpoint out of its EndpointSlices.
  static func isAmong(
    _ actions: [ObjectDiffer.Action], for desired: [DesiredObject], _ objects: ClusterObjects
  ) -> Bool {
    actions.contains { action in
      guard action.id.type == .endpointSlices, let written = objects[action.id] else {
        return false
      }
      let wanted = desired.first { $0.id == action.id }.map { ready(in: $0.object) } ?? []
      return !ready(in: written).isSubset(of: wanted)
    }
  }

  /// Returns true if a NodeNetwork loses an endpoint of its imports or diversions.
  static func isBetween(_ written: [SlicePart], and planned: [SlicePart]) -> Bool {
    func targets(_ parts: [SlicePart]) -> [IPEndpoint] {
      parts.flatMap {
        ($0.imports ?? []).flatMap(\.targets) + $0.diversions.flatMap { $0.targets + $0.local }
      }
    }
    return !Set(targets(planned)).isSuperset(of: targets(written))
  }

  private static func ready(in object: KubernetesObject) -> Set<IPAddress> {
    Set(K8s.EndpointSlice(object).endpoints.filter(\.isReady).compactMap(\.address))
  }
}
