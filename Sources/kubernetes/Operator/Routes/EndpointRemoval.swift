internal import Base
internal import Kubernetes
internal import NodeObjects

/// Finds the requests that must not wait: until they are sent, clients call an endpoint that may be dead, or find none.
enum EndpointRemoval {
  /// Returns true if the requests for one service take an endpoint that is ready, or serves, out of its EndpointSlices,
  /// or make its reserve ready, also if that is only for kube-proxy.
  static func isAmong(
    _ actions: [ObjectDiffer.Action], for desired: [DesiredObject], _ objects: some ObjectSource
  ) -> Bool {
    actions.contains { action in
      guard action.id.type == .endpointSlices, let written = objects[action.id] else {
        return false
      }
      let old = addresses(in: written)
      let wanted = desired.first { $0.id == action.id }?.object
      if let wanted,
        K8s.EndpointSlice(wanted).isHiddenFromProxy != K8s.EndpointSlice(written).isHiddenFromProxy
      {
        return true
      }
      let new = addresses(in: wanted)
      let failsOver =
        old.ready.isEmpty && !new.ready.isEmpty && written.labels[ObjectNames.yieldsTo] != nil
      return failsOver || !old.ready.isSubset(of: new.ready)
        || !old.serving.isSubset(of: new.serving)
    }
  }

  /// Returns true if a NodeNetwork loses an endpoint of its imports or diversions.
  static func isBetween(_ written: [SlicePart], and planned: [SlicePart]) -> Bool {
    func targets(_ parts: [SlicePart]) -> [IPEndpoint] {
      parts.flatMap {
        ($0.imports ?? []).flatMap { $0.targets + $0.sessions.spares }
          + $0.diversions.flatMap { $0.targets + $0.local }
      }
    }
    return !Set(targets(planned)).isSuperset(of: targets(written))
  }

  private static func addresses(in object: KubernetesObject?) -> (
    ready: Set<IPAddress>, serving: Set<IPAddress>
  ) {
    let all = object.map { K8s.EndpointSlice($0).endpoints } ?? []
    return (
      Set(all.filter(\.isReady).compactMap(\.address)),
      Set(all.filter { $0.isServing != false }.compactMap(\.address))
    )
  }
}
