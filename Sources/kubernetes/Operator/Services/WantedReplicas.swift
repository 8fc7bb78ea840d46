internal import Base
internal import Controller
internal import Kubernetes
internal import Slices

/// Adds to each export how many Pods its owners ask for, in slices with `traffic.followReplicas`.
///
/// Pods alone do not tell a scale-down from a loss: a quota may refuse the successor of a deleted Pod, and a StatefulSet
/// creates none while the old one terminates.
struct WantedReplicas: Sendable {
  private struct Label: Hashable, Sendable {
    var namespace: String
    var key: String
    var value: String
  }

  private let cluster: String
  private var isWatching = false
  private var isListed = false
  private var owners: [ObjectID: ReplicaOwner] = [:]
  private var byLabel: [Label: Set<ObjectID>] = [:]
  /// The selectors of the exports that follow their replicas, keyed by namespace.
  private var selectors: [String: [ServiceName: [String: String]]] = [:]

  init(cluster: String) { self.cluster = cluster }

  /// Sets the counts of the exports that were read in this pass, and adds the exports whose count may have changed.
  mutating func complete(
    _ local: inout LocalCluster, _ services: ServicePlanner, _ view: ClustersetView,
    _ objects: ClusterObjects, changed: Changes<ObjectID>, effects: inout [Operator.Effect]
  ) {
    let isWanted = view.slices(of: cluster).contains(where: \.traffic.followsReplicas)
    if isWanted != isWatching {
      self = WantedReplicas(cluster: cluster)
      isWatching = isWanted
      effects.append(isWanted ? .watch(ReplicaOwner.watches) : .unwatch(ReplicaOwner.types))
    }
    guard isWatching, var read = local.services?.services else { return }
    let rescaled = updateOwners(objects, changed).filter { !local.compared.contains($0) }
    read += rescaled.sorted().compactMap(services.local)
    local.compared.formUnion(.only(rescaled))
    for name in local.compared.elements(or: followed) {
      selectors[name.namespace]?[name] = nil
      if selectors[name.namespace]?.isEmpty == true { selectors[name.namespace] = nil }
    }
    for index in read.indices {
      let name = read[index].service
      let id = ObjectID(.services, ObjectKey(namespace: name.namespace, name: name.name))
      guard let slice = read[index].export.flatMap({ view.slices[$0.slice] }),
        slice.traffic.followsReplicas, let selector = objects[id]?.spec["selector"]?.texts
      else { continue }
      selectors[name.namespace, default: [:]][name] = selector
      // The published count stays until the first list, so a restart writes nothing.
      read[index].export?.traits.replicas =
        isListed
        ? count(selector, in: name.namespace, services.index.endpointSlices(of: name, in: objects))
        : slice.service(name)?.export(of: cluster)?.replicas
    }
    local.services?.services = read
  }

  private var followed: Set<ServiceName> { Set(selectors.values.flatMap(\.keys)) }

  /// Returns `nil` unless the selected owners account for every endpoint, since the loss of another one must not be hidden.
  private func count(
    _ selector: [String: String], in namespace: String, _ parts: [K8s.EndpointSlice]
  ) -> Int? {
    let candidates = Self.labels(selector, in: namespace).map { byLabel[$0] ?? [] }
      .min { $0.count < $1.count }
    let selected = (candidates ?? []).compactMap { owners[$0] }.filter {
      $0.isSelected(by: selector)
    }
    let isAccounted = parts.flatMap(\.endpoints).allSatisfy { endpoint in
      endpoint.isTerminating
        || endpoint.pod.map { pod in selected.contains { $0.owns(pod) } } == true
    }
    guard !selected.isEmpty, isAccounted else { return nil }
    let counts = Dictionary(selected.map { ($0.workload, $0.replicas) }, uniquingKeysWith: max)
    return min(counts.values.reduce(0, +), LocalServices.endpointLimit)
  }

  /// Returns the services that select a changed owner.
  private mutating func updateOwners(_ objects: ClusterObjects, _ changed: Changes<ObjectID>)
    -> Set<ServiceName>
  {
    let types = ReplicaOwner.types
    let wasListed = exchange(&isListed, with: types.allSatisfy { objects[$0] != nil })
    guard isListed else { return [] }
    guard wasListed, case .only(let ids) = changed else {
      (owners, byLabel) = ([:], [:])
      for type in types {
        for object in objects.all(type) {
          store(ReplicaOwner(object), as: ObjectID(type, object.key))
        }
      }
      return followed
    }
    var affected: Set<ServiceName> = []
    for id in ids where types.contains(id.type) {
      let (old, new) = (owners[id], objects[id].map(ReplicaOwner.init))
      guard old != new else { continue }
      store(new, as: id)
      for (name, selector) in selectors[id.key.namespace] ?? [:]
      where old?.isSelected(by: selector) == true || new?.isSelected(by: selector) == true {
        affected.insert(name)
      }
    }
    return affected
  }

  private mutating func store(_ owner: ReplicaOwner?, as id: ObjectID) {
    for label in Self.labels(owners[id]?.labels ?? [:], in: id.key.namespace) {
      byLabel[label]?.remove(id)
      if byLabel[label]?.isEmpty == true { byLabel[label] = nil }
    }
    owners[id] = owner
    for label in Self.labels(owner?.labels ?? [:], in: id.key.namespace) {
      byLabel[label, default: []].insert(id)
    }
  }

  private static func labels(_ pairs: [String: String], in namespace: String) -> [Label] {
    pairs.map { Label(namespace: namespace, key: $0.key, value: $0.value) }
  }
}
