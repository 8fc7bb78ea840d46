internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// Plans the EndpointSlices of one imported service. Each has the endpoints of one source cluster.
///
/// An unreachable exporter gets no EndpointSlice. An endpoint that is not selected, because of affinity or a drain,
/// goes into an EndpointSlice that kube-proxy ignores and other readers of the API can see. Each EndpointSlice that
/// kube-proxy uses has a copy among the `DerivedEndpoints`.
struct ImportedEndpoints {
  let planner: RoutePlanner
  let routes: ServiceRoutes
  /// The name of the `NameCopy` that gets the objects, with a suffix; `nil` for an import.
  var copyName: String?
  /// The ServiceImport.
  var owner: ObjectID?

  private var service: ServiceImport { planner.service }
  private var slice: SliceView { planner.slice }
  private var cluster: String { planner.reader.cluster }
  private var hasDerivedService: Bool { copyName == nil && service.type == .clusterSetIP }

  /// The desired EndpointSlices. On the gateway path, Pods have no route to the endpoints of other clusters.
  var desired: [DesiredObject] {
    var out: [DesiredObject] = []
    for export in service.exports where planner.path != .gateways || export.cluster == cluster {
      let offer = offer(of: export.cluster, in: routes.imported.prefix(service.ports.count))
      guard offer.isKept || planner.reachability.canReach(export.cluster) else { continue }
      let all = export.endpoints
      guard hasDerivedService else {
        out += objects(of: export, all, offer.selected + offer.others)
        continue
      }
      func isSpare(_ endpoint: ServiceEndpoint) -> Bool {
        endpoint.ready && !offer.addresses.contains(endpoint.address)
      }
      if !offer.selected.isEmpty {
        let hasFlows = offer.selected.contains { $0.transport == .udp }
        let spares = hasFlows ? offer.holders.subtracting(offer.addresses) : []
        let listed = all.filter { !isSpare($0) || spares.contains($0.address) }
        out += objects(of: export, listed, offer.selected, spares: spares)
      }
      if !offer.others.isEmpty || offer.selected.isEmpty {
        out += objects(of: export, all, offer.others, isHidden: true)
      } else if all.contains(where: isSpare) {
        out += objects(of: export, all.filter(isSpare), offer.selected, isHidden: true)
      }
    }
    return out
  }

  /// The ports of the service for which endpoints of other clusters are selected.
  var remotePorts: [GatewayImport] {
    let remote = service.clusters.filter { $0 != cluster }.map {
      (cluster: $0, all: offer(of: $0, in: routes.imported[...]))
    }
    let affinity: Int? =
      if case .clientIP(let seconds) = service.sessionAffinity { seconds } else { nil }
    return routes.imported.compactMap { route -> GatewayImport? in
      var (targets, holders) = (Set<IPEndpoint>(), Set<IPEndpoint>())
      for (cluster, all) in remote where all.selected.contains(route.port) {
        guard let offer = route.offer(of: cluster) else { continue }
        let found = offer.targets(offer.export.endpoints.filter(\.ready))
        targets.formUnion(found.filter { all.addresses.contains($0.address) })
        holders.formUnion(found.filter { all.holders.contains($0.address) })
      }
      guard !targets.isEmpty else { return nil }
      let (port, transport) = (route.port.port, route.port.transport)
      let spares = transport == .udp || affinity != nil ? holders.subtracting(targets) : []
      return GatewayImport(
        key: .init(slice: slice.name, service: service.service, transport: transport, port: port),
        targets: targets.sorted(),
        sessions: Sessions(affinitySeconds: affinity, spares: spares.sorted()),
        weights: route.weights(.selected, in: slice, planner.reader))
    }.sorted { $0.key < $1.key }
  }

  /// The EndpointSlices that lead to the gateways: one for each family.
  var gatewaySlices: [DesiredObject] {
    [IPAddress.Family.v4, .v6].compactMap { family in
      let served = service.ports.map { port in
        let all = planner.reader.gateways(for: port, among: routes.gatewayImports)
        return (port: port, gateways: all.filter { $0.address.family == family })
      }.filter { !$0.gateways.isEmpty }
      guard let gateways = served.first?.gateways else { return nil }
      let entries = served.map {
        Self.json($0.port, at: $0.gateways[0].port, isSingle: service.ports.count == 1)
      }
      let endpoints = gateways.map { Self.endpoint(ServiceEndpoint(address: $0.address)) }
      return derivedObject("gateways-\(family == .v4 ? 4 : 6)", family, entries, endpoints)
    }
  }

  // MARK: Ports

  /// The ports of the service that one exporter offers.
  private struct Offer {
    /// The ports for which the exporter is selected.
    var selected: [ServicePort] = []
    var others: [ServicePort] = []
    /// The addresses of the exporter's selected endpoints.
    var addresses: Set<IPAddress> = []
    /// The addresses of those that keep their sessions.
    var holders: Set<IPAddress> = []
    /// True if the exporter is unreachable, and stays in use because no other exporter is left.
    var isKept = false
  }

  /// Joins the routes of several ports, because an EndpointSlice has the same endpoints for all its ports.
  private func offer(of cluster: String, in ports: ArraySlice<Route>) -> Offer {
    var out = Offer(isKept: routes.overall?.keptLast == true)
    for route in ports {
      guard let offer = route.offer(of: cluster) else { continue }
      if route.selection.keptLast { out.isKept = true }
      if route.selection.shares.contains(where: { $0.cluster == cluster }) {
        out.addresses.formUnion(route.endpoints(.selected, of: offer).map(\.address))
        out.holders.formUnion(route.endpoints(.sessionHolders, of: offer).map(\.address))
        out.selected.append(route.port)
      } else {
        out.others.append(route.port)
      }
    }
    return out
  }

  // MARK: Objects

  /// Returns the EndpointSlices of some endpoints of one exporter.
  ///
  /// - Parameters:
  ///   - isHidden: true if kube-proxy must not use them. kube-proxy ignores the update that removes the label
  ///     `kubernetes.io/service-name`, and would keep the old endpoints. So hidden objects have other names, and the
  ///     visible objects are deleted.
  ///   - spares: those that keep only their UDP flows. The copies list them as terminating Pods that still serve.
  private func objects(
    of export: ServiceExport, _ endpoints: [ServiceEndpoint], _ offered: [ServicePort],
    isHidden: Bool = false, spares: Set<IPAddress> = []
  ) -> [DesiredObject] {
    let (name, isProxied) = (service.service.name, hasDerivedService && !isHidden)
    var labels = [
      ObjectNames.slice: slice.name, MCS.serviceNameLabel: name,
      MCS.sourceClusterLabel: export.cluster,
    ]
    if isProxied { labels[ObjectNames.serviceName] = service.service.derivedName }
    if service.type == .headless, copyName == nil, export.cluster == cluster {
      labels[ObjectNames.serviceName] = reverseName
    }
    let isTranslated = planner.path.translatesPorts && export.cluster != cluster
    // An exporter without endpoints gets one empty object.
    let kinds = Dictionary(grouping: endpoints) { Kind(family: $0.address.family, ports: $0.ports) }
    let all = kinds.isEmpty ? [Kind(family: .v4, ports: EndpointPorts()): []] : kinds
    return all.sorted { $0.key.name < $1.key.name }.flatMap { kind, endpoints in
      let ports = offered.compactMap { port in
        export.dialledPort(for: port, kind.ports, isTranslated: isTranslated).map {
          Self.json(port, at: $0, isSingle: service.ports.count == 1)
        }
      }
      let prefix =
        Self.name(copyName ?? name, from: export.cluster) + "-\(kind.name)-\(isHidden ? "x" : "")"
      return planner.reader.divide(endpoints, prefix: prefix, address: \.address).flatMap {
        key, part in
        let used = part.filter { !spares.contains($0.address) }.map { Self.endpoint($0) }
        let object = DesiredObject(
          endpointSlice: key, labels: labels, kind.family, ports: ports, endpoints: used,
          owner: owner)
        guard isProxied else { return [object] }
        let listed =
          spares.isEmpty
          ? used : part.map { Self.endpoint($0, isSpare: spares.contains($0.address)) }
        return [
          object, derivedObject(key.name.dropFirst(name.count + 1), kind.family, ports, listed),
        ]
      }
    }
  }

  /// Returns one of the `DerivedEndpoints`. Its name is that of the derived Service, a hyphen and the suffix.
  private func derivedObject(
    _ suffix: some StringProtocol, _ family: IPAddress.Family, _ ports: [JSON], _ endpoints: [JSON]
  ) -> DesiredObject {
    let name = "\(service.service.derivedName)-\(suffix)"
    return DesiredObject(
      endpointSlice: ObjectKey(namespace: service.service.namespace, name: name),
      labels: DerivedEndpoints.labels(of: service.service, in: slice.name), family, ports: ports,
      endpoints: endpoints, owner: owner)
  }

  /// The service's name in capitals, for the label `kubernetes.io/service-name` of a headless import's own Pods.
  ///
  /// CoreDNS makes a PTR record of that label for each EndpointSlice that has the address (`serviceRecordForIP` in
  /// plugin/kubernetes/reverse.go). Without the label the record is invalid, and the Pod has no reverse lookup at all.
  /// To DNS this is the Service's name, and to Kubernetes it is none.
  private var reverseName: String? {
    let name = service.service.name.uppercased()
    return name == service.service.name ? nil : name
  }

  /// Returns an entry of an EndpointSlice's `ports`.
  ///
  /// - Parameter isSingle: true if the service has no other port.
  static func json(_ port: ServicePort, at number: UInt16, isSingle: Bool) -> JSON {
    .object([
      "name": port.name.isEmpty && isSingle ? "" : .string(port.label),
      "port": .integer(Int64(number)), "protocol": .string(port.transport.rawValue),
      "appProtocol": ImportPlanner.appProtocol(port),
    ])
  }

  /// Returns an entry of an EndpointSlice. kube-proxy treats an absent `serving` as true, and would keep sending a
  /// client's datagrams to the endpoint until the entry is removed, some time after the Pod has ended.
  static func endpoint(_ endpoint: ServiceEndpoint, isSpare: Bool = false) -> JSON {
    let usual: JSON = endpoint.ready ? ["ready": true] : ["ready": false, "serving": false]
    return .object([
      "addresses": [.string("\(endpoint.address)")],
      "conditions": isSpare ? ["ready": false, "serving": true, "terminating": true] : usual,
      "hostname": endpoint.hostname.isEmpty ? nil : .string(endpoint.hostname),
    ])
  }

  /// The properties that all endpoints of one EndpointSlice share.
  private struct Kind: Hashable {
    var family: IPAddress.Family
    var ports: EndpointPorts

    /// The family's digit, followed by a hash if the ports differ from those of the service.
    var name: String {
      let family = family == .v4 ? "4" : "6"
      guard !ports.numbers.isEmpty else { return family }
      let text = ports.numbers.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
      return "\(family)-" + String(StableHash.of(text.joined(separator: ",")), radix: 36)
    }
  }

  /// Returns the prefix of the objects' names. The hash distinguishes `api-us` of `east` from `api` of `us-east`.
  static func name(_ service: String, from cluster: String) -> String {
    "\(service)-\(cluster)-" + String(StableHash.of("\(service)/\(cluster)"), radix: 36)
  }
}
