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
  let reader: ServiceReader

  /// Returns `nil` if the service needs no copy.
  init?(_ reader: ServiceReader) {
    let (name, cluster, home) = (reader.service, reader.cluster, reader.configuration.home)
    // The first slice that has the service answers for its name.
    guard reader[\.importing, name.namespace] == nil, !home.isEmpty,
      let slice = reader.slicesWithService.first(where: { $0.isActive(cluster) }),
      let service = slice.service(name), service.clusters != [cluster],
      reader.importedSlices.contains(slice.name)
    else { return nil }
    (self.service, self.slice, self.reader) = (service, slice, reader)
    let owners = reader.allSlices.filter {
      $0.isActive(cluster) && $0.member(cluster)?.includes(namespace: name.namespace) == true
    }
    isHidden = !owners.isEmpty && !owners.contains { $0.name == slice.name }
    key = ObjectKey(namespace: home, name: name.derivedName)
  }

  /// Returns the service's routes, the objects of its `HomeImport` if it has one, and a ServiceImport with its EndpointSlices.
  func plan(addressRefusal: String?) -> (ServiceRoutes, [DesiredObject]) {
    let (planner, home) = (RoutePlanner(service, in: slice, reader, own: nil), HomeImport(self))
    var routes = planner.importRoutes
    let desired = home?.plan(planner, &routes, mayCreate: addressRefusal == nil) ?? []
    return (routes, desired + objects(planner, routes, addresses: home?.addresses ?? []))
  }

  private func objects(_ planner: RoutePlanner, _ routes: ServiceRoutes, addresses: [IPAddress])
    -> [DesiredObject]
  {
    guard planner.path != .gateways || !addresses.isEmpty else { return [] }
    var annotations: [String: String] = isHidden ? [Self.hiddenKey: "true"] : [:]
    ImportPlanner.annotate(&annotations, planner)
    let spec = ImportPlanner.spec(service, addresses.map(\.description), service.ipFamilies)
    let status: JSON = ["clusters": .array(service.clusters.map { ["cluster": .string($0)] })]
    let owner = DesiredObject(
      reader.configuration.imports, key, labels: HomeImport.labels(planner),
      annotations: annotations,
      ["spec": reader.schema.importSpec(spec)], status: reader.schema.importStatus(status))
    guard planner.path != .gateways else { return [owner] }
    let endpoints = ImportedEndpoints(
      planner: planner, routes: routes, copyName: key.name + "-names", owner: owner.id)
    return [owner] + endpoints.desired.map { HomeImport.move($0, planner) }
  }
}
