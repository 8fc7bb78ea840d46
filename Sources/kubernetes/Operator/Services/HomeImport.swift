internal import Base
internal import Kubernetes
internal import Slices

/// Gives a service a ClusterIP in the peer's namespace, if its own namespace takes no part in this cluster.
///
/// Clients of such a service call its endpoints, so it needs no Service. That fails without node agents, which route
/// slice addresses, and with overlay `none` if the endpoints have other ports than the service.
struct HomeImport {
  /// The label that names the service's own namespace.
  static let namespaceLabel = "starling.dev/import-namespace"
  /// The API server's limit for one EndpointSlice.
  private static let endpointLimit = 1_000

  let service: ServiceImport
  let slice: SliceView
  private let key: ObjectKey

  /// Returns `nil` if the service needs no such address.
  init?(_ copy: NameCopy, on path: DataPath) {
    let isNeeded =
      copy.slice.network?.overlay == SliceOverlay.none
      ? copy.service.exports.contains { $0.ports.contains { $0.port != $0.targetPort } }
      : !path.routesSliceAddresses
    guard isNeeded, copy.slice.dns.ordinaryNames, copy.service.type == .clusterSetIP else {
      return nil
    }
    (service, slice, key) = (copy.service, copy.slice, copy.key)
  }

  /// Returns the addresses to which the service's names resolve.
  func addresses(in objects: ClusterObjects) -> [IPAddress] {
    objects.get(K8s.Service.self, key)?.clusterIPs ?? []
  }

  /// Returns the Service with its EndpointSlices, and the ports that gateways have to lead to other clusters.
  func plan(_ objects: ClusterObjects, _ index: ServiceIndex, _ input: ImportPlanner.Input) -> (
    desired: [DesiredObject], gatewayImports: [GatewayImport]?
  ) {
    var families = ImportPlanner.families(of: service, among: input.families)
    let present = addresses(in: objects)
    // The server refuses a change of a Service's first family.
    if families.count == 2, present.first?.family == families[1] { families.reverse() }
    let isReady = service.exports.contains { $0.endpoints.contains(where: \.ready) }
    guard !families.isEmpty,
      !present.isEmpty || (isReady && input.addressless[service.service] == nil)
    else { return ([], nil) }

    let ports = ImportedEndpoints(
      service, in: slice, cluster: input.cluster,
      reachability: input.reachability[slice.name] ?? Reachability(local: input.cluster), objects,
      index
    ).remotePorts
    let gateways = slice.network?.overlay == SliceOverlay.none ? nil : input.gateways
    let relayed = gateways?.targets(of: ports)
    var out = [
      DesiredObject(
        .services, key, labels: labels, ["spec": ImportPlanner.derivedSpec(service, families)])
    ]
    for port in service.ports {
      let item = ports.first { $0.key.port == port.port && $0.key.transport == port.transport }
      let remote = item?.targets ?? []
      let reached = Set(remote.map(\.address.family))
      let targets = relayed.map { $0[port.key] ?? [] } ?? remote
      out += endpointSlices(of: port, targets.filter { reached.contains($0.address.family) })
    }
    return (out, gateways == nil ? nil : ports)
  }

  private var labels: [String: String] {
    [
      ObjectNames.slice: slice.name, DerivedEndpoints.importLabel: service.service.name,
      Self.namespaceLabel: service.service.namespace,
    ]
  }

  /// Returns one EndpointSlice for each family and target port.
  private func endpointSlices(of port: ServicePort, _ targets: [IPEndpoint]) -> [DesiredObject] {
    var labels = labels
    labels[ObjectNames.serviceName] = key.name
    labels[ObjectNames.endpointSliceManager] = ObjectNames.endpointSliceManagerName
    let groups = Dictionary(grouping: targets) { target in
      "\(key.name)-\(port.port)-\(port.transport.rawValue.lowercased())"
        + "-\(target.address.family == .v4 ? 4 : 6)-\(target.port)"
    }
    return groups.sorted { $0.key < $1.key }.map { name, targets in
      let endpoints = targets.prefix(Self.endpointLimit).map { target -> JSON in
        ["addresses": [.string("\(target.address)")], "conditions": ["ready": true]]
      }
      let entry = ImportedEndpoints.json(
        port, at: targets[0].port, isSingle: service.ports.count == 1)
      return DesiredObject(
        .endpointSlices, ObjectKey(namespace: key.namespace, name: name), labels: labels,
        [
          "addressType": ImportPlanner.name(targets[0].address.family), "ports": [entry],
          "endpoints": .array(endpoints),
        ])
    }
  }
}
