internal import Base
internal import Kubernetes
internal import Slices

/// Gives a service a ClusterIP in the peer's namespace, if its own namespace takes no part in this cluster.
///
/// Clients of such a service call its endpoints, so it needs no Service. That fails without node agents, which route
/// slice addresses, and with overlay `none` if the endpoints have other ports than the service.
struct HomeImport {
  /// The API server's limit for one EndpointSlice.
  private static let endpointLimit = 1_000

  let service: ServiceImport
  private let key: ObjectKey
  private let reader: ServiceReader

  /// Returns `nil` if the service needs no such address.
  init?(_ copy: NameCopy) {
    let isNeeded =
      copy.slice.network?.overlay == SliceOverlay.none
      ? copy.service.exports.contains { $0.ports.contains { $0.port != $0.targetPort } }
      : !copy.reader.configuration.dataPath.routesSliceAddresses
    guard isNeeded, copy.slice.dns.ordinaryNames, copy.service.type == .clusterSetIP else {
      return nil
    }
    (service, key, reader) = (copy.service, copy.key, copy.reader)
  }

  /// The addresses to which the service's names resolve.
  var addresses: [IPAddress] { reader.get(K8s.Service.self, key)?.clusterIPs ?? [] }

  /// Returns the Service with its EndpointSlices, and adds the ports that gateways have to lead to other clusters to the routes.
  ///
  /// - Parameter mayCreate: false if the exporter has used up its share of addresses.
  func plan(_ planner: RoutePlanner, _ routes: inout ServiceRoutes, mayCreate: Bool)
    -> [DesiredObject]
  {
    let families = ImportPlanner.families(
      of: service, among: reader.families, first: addresses.first)
    guard !families.isEmpty, !addresses.isEmpty || (service.hasReadyEndpoint && mayCreate) else {
      return []
    }
    let ports = ImportedEndpoints(planner: planner, routes: routes).remotePorts
    if planner.path == .gateways { routes.gatewayImports = ports }
    let (spec, labels) = (ImportPlanner.derivedSpec(service, families), Self.labels(planner))
    return [DesiredObject(.services, key, labels: labels, ["spec": spec])]
      + service.ports.flatMap { port in
        let targets =
          planner.path == .gateways
          ? reader.gateways(for: port, among: ports) : ports.first { $0.key.isFor(port) }?.targets
        return endpointSlices(of: port, targets ?? [], labels: labels)
      }
  }

  /// Returns the labels of a service's objects in the peers' namespace.
  static func labels(_ planner: RoutePlanner) -> [String: String] {
    [
      ObjectNames.slice: planner.slice.name,
      DerivedEndpoints.importLabel: planner.reader.service.name,
      ObjectNames.importNamespace: planner.reader.service.namespace,
    ]
  }

  /// Returns an object of a service's namespace for the peers' namespace.
  static func move(_ wanted: DesiredObject, _ planner: RoutePlanner) -> DesiredObject {
    var (out, labels) = (wanted, wanted.object.labels.merging(labels(planner)) { $1 })
    labels[MCS.serviceNameLabel] = nil
    out.id.key.namespace = planner.reader.configuration.home
    out.object.json["metadata"]?["namespace"] = .string(out.id.key.namespace)
    out.object.json["metadata"]?["labels"] = .texts(labels)
    return out
  }

  /// Returns one EndpointSlice for each family and target port.
  private func endpointSlices(
    of port: ServicePort, _ targets: [IPEndpoint], labels: [String: String]
  )
    -> [DesiredObject]
  {
    let groups = Dictionary(grouping: targets) { target in
      "\(key.name)-\(port.port)-\(port.transport.rawValue.lowercased())"
        + "-\(target.address.family == .v4 ? 4 : 6)-\(target.port)"
    }
    return groups.sorted { $0.key < $1.key }.map { name, targets in
      let endpoints = targets.prefix(Self.endpointLimit).map {
        ServiceEndpoint(address: $0.address)
      }
      let entry = ImportedEndpoints.json(
        port, at: targets[0].port, isSingle: service.ports.count == 1)
      return DesiredObject(
        endpointSlice: ObjectKey(namespace: key.namespace, name: name),
        labels: labels.merging([ObjectNames.serviceName: key.name]) { $1 },
        targets[0].address.family,
        ports: [entry], endpoints: endpoints.map { ImportedEndpoints.endpoint($0) }, owner: nil)
    }
  }
}
