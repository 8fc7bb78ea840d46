internal import Base
internal import Kubernetes
internal import Slices

/// Keeps a service in the peer's namespace, if its own namespace takes no part in this cluster.
///
/// Peers answer the names of such a service from their state. The standby name server and a peer without its volume have only
/// the cluster's objects. No Service selects these, so kube-proxy ignores them.
struct NameCopy {
  /// Marks a copy whose namespace belongs to another slice of the cluster. Only the name with its own slice leads to it.
  static let hiddenKey = "starling.dev/hidden"

  private let isHidden: Bool
  let service: ServiceImport
  let slice: SliceView
  let key: ObjectKey

  /// Returns `nil` if the service needs no copy.
  ///
  /// - Parameter namespaces: the slice of each namespace that takes part.
  init?(
    _ name: ServiceName, in view: ClustersetView, namespaces: [String: String],
    _ configuration: ServicePlanner.Configuration
  ) {
    let cluster = configuration.cluster
    // The first slice that has the service answers for its name.
    guard namespaces[name.namespace] == nil, !configuration.home.isEmpty,
      let slice = view.slices(of: cluster).first(where: {
        $0.isActive(cluster) && $0.service(name) != nil
      }), let service = slice.service(name), service.clusters != [cluster],
      namespaces.values.contains(slice.name)
    else { return nil }
    (self.service, self.slice) = (service, slice)
    let owners = view.slices(of: cluster).filter {
      $0.isActive(cluster) && $0.member(cluster)?.includes(namespace: name.namespace) == true
    }
    isHidden = !owners.isEmpty && !owners.contains { $0.name == slice.name }
    key = ObjectKey(namespace: configuration.home, name: ImportPlanner.derivedName(name))
  }

  /// Returns a ServiceImport with its EndpointSlices.
  ///
  /// - Parameter addresses: those of the service's `HomeImport`, if it has one.
  func plan(
    addresses: [IPAddress], _ objects: ClusterObjects, _ index: ServiceIndex,
    _ input: ImportPlanner.Input
  ) -> [DesiredObject] {
    let reachability = input.reachability[slice.name] ?? Reachability(local: input.cluster)
    let isRouted = input.gateways == nil || slice.network?.overlay == SliceOverlay.none
    guard isRouted || !addresses.isEmpty else { return [] }
    let labels = [
      ObjectNames.slice: slice.name, DerivedEndpoints.importLabel: service.service.name,
      HomeImport.namespaceLabel: service.service.namespace,
    ]
    var annotations: [String: String] = isHidden ? [Self.hiddenKey: "true"] : [:]
    ImportAnnotations(service, in: slice, reachability).write(to: &annotations)
    NameHints(service, in: slice, cluster: input.cluster, usesGatewayPath: !isRouted)
      .write(to: &annotations)
    let spec = ImportPlanner.spec(service, addresses.map(\.description), service.ipFamilies)
    let status: JSON = ["clusters": .array(service.clusters.map { ["cluster": .string($0)] })]
    let owner = DesiredObject(
      input.imports, key, labels: labels, annotations: annotations,
      ["spec": input.schema.importSpec(spec)], status: input.schema.importStatus(status))
    guard isRouted else { return [owner] }
    var endpoints = ImportedEndpoints(
      service, in: slice, cluster: input.cluster, reachability: reachability, objects, index)
    endpoints.baseName = key.name + "-names"
    return [owner]
      + endpoints.desired(derived: nil, owner: owner.id).map { part in
        var own = part.object.labels.merging(labels) { $1 }
        (own[MCS.serviceNameLabel], own[ObjectNames.serviceName]) = (nil, nil)
        var out = part
        out.id = ObjectID(part.id.type, ObjectKey(namespace: key.namespace, name: part.id.key.name))
        out.object.json["metadata"]?["namespace"] = .string(key.namespace)
        out.object.json["metadata"]?["labels"] = .texts(own)
        return out
      }
  }
}
