internal import Base
internal import Kubernetes
internal import Slices

/// Plans the objects of an imported service: a ServiceImport, the EndpointSlices of each exporter, and a derived Service
/// through which kube-proxy carries the traffic (KEP-1645).
public struct ImportPlanner {
  /// The desired objects, in the order in which they have to be made.
  private(set) var desired: [DesiredObject] = []
  /// The routes, with the ports that gateways have to lead to other clusters.
  private(set) var routes: ServiceRoutes

  private let planner: RoutePlanner
  /// The reason why a service with endpoints gets no address here.
  private let addressRefusal: String?

  private var reader: ServiceReader { planner.reader }
  private var service: ServiceImport { planner.service }
  private var slice: SliceView { planner.slice }

  /// - Parameter isDisplaced: true if the derived Service has to be in the peers' namespace.
  init(_ planner: RoutePlanner, _ routes: ServiceRoutes, addressRefusal: String?, isDisplaced: Bool)
  {
    (self.planner, self.routes, self.addressRefusal) = (planner, routes, addressRefusal)
    plan(isDisplaced: isDisplaced)
  }

  /// Returns the families of a cluster's own Services; IPv4 if no Service has an address.
  static func families(in objects: ClusterObjects) -> Set<IPAddress.Family> {
    var out: Set<IPAddress.Family> = []
    for service in objects.list(K8s.Service.self) where !service.isOurs {
      out.formUnion(service.clusterIPs.map(\.family))
      if out.count == 2 { break }
    }
    return out.isEmpty ? [.v4] : out
  }

  /// Marks a ServiceImport whose derived Service has left the namespace, until a user removes the mark.
  static let movedKey = "starling.dev/moved"

  /// Whether objects of the namespace may refer to the derived Service of a ServiceImport.
  static func wasInNamespace(_ imported: KubernetesObject?) -> Bool {
    [MCS.derivedServiceAnnotation, movedKey].contains { imported?.annotations[$0] != nil }
  }

  /// Returns the addresses of the derived Service, to which the service's names resolve in this cluster.
  static func addresses(of service: ServiceImport, _ reader: ServiceReader) -> [IPAddress] {
    service.type == .clusterSetIP ? derived(reader)?.clusterIPs ?? [] : []
  }

  private static func derived(_ reader: ServiceReader) -> K8s.Service? {
    let (name, home) = (reader.service.derivedName, reader.configuration.home)
    return reader.get(K8s.Service.self, ObjectKey(namespace: reader.service.namespace, name: name))
      ?? reader.get(K8s.Service.self, ObjectKey(namespace: home, name: name))
  }

  // MARK: Objects

  private mutating func plan(isDisplaced: Bool) {
    let (key, id) = (reader.key, ObjectID(reader.configuration.imports, reader.key))
    let labels = [ObjectNames.slice: slice.name]
    let derived = ObjectKey(namespace: key.namespace, name: service.service.derivedName)
    let addresses = Self.addresses(of: service, reader)
    let families = Self.families(of: service, among: reader.families, first: addresses.first)
    // The Service in the peers' namespace stays until its replacement exists, because a quota may refuse that.
    let isAway = isDisplaced || (!addresses.isEmpty && reader[ObjectID(.services, derived)] == nil)
    let ips = addresses.map(\.description)
    var annotations = service.annotations.filter { LabelRules.isKey($0.key) }
    // The exporter's value is replaced, because it could send a route to any Service of the namespace.
    annotations[MCS.derivedServiceAnnotation] = ips.isEmpty || isAway ? nil : derived.name
    annotations[Self.movedKey] = isDisplaced && Self.wasInNamespace(reader[id]) ? "true" : nil
    Self.annotate(&annotations, planner)
    desired.append(
      DesiredObject(
        id.type, key,
        labels: labels.merging(
          service.labels.filter {
            // That label would make the object the `NameCopy` of another service.
            LabelRules.isKey($0.key) && LabelRules.isValue($0.value)
              && $0.key != ObjectNames.importNamespace
          }
        ) { mine, _ in mine },
        annotations: annotations,
        ["spec": reader.schema.importSpec(Self.spec(service, ips, families))],
        status: reader.schema.importStatus(status(ips, families, id))))
    guard !families.isEmpty else { return }
    let first = desired.count
    if service.type == .clusterSetIP, pendingReason == nil {
      desired.append(
        DesiredObject(
          .services, derived, labels: labels.merging([MCS.serviceNameLabel: key.name]) { $1 },
          ["spec": Self.derivedSpec(service, families)], owner: id, precedesOwner: true))
    }
    planEndpoints(owner: id)
    for index in first..<desired.count
    where isAway && desired[index].id.key.name.hasPrefix(derived.name) {
      var moved = HomeImport.move(desired[index], planner)
      // An owner would have to be in the same namespace.
      moved.owner = nil
      if isDisplaced { desired[index] = moved } else { desired.append(moved) }
    }
    planAlias(key, labels: labels, id, isWanted: slice.dns.clusterLocal && !slice.dns.ordinaryNames)
  }

  private mutating func planEndpoints(owner: ObjectID) {
    if planner.path == .gateways, service.type == .clusterSetIP, pendingReason == nil {
      routes.gatewayImports = ImportedEndpoints(planner: planner, routes: routes).remotePorts
    }
    let all = ImportedEndpoints(planner: planner, routes: routes, owner: owner)
    // The cluster's own Pods keep their clients until the gateways have confirmed the ports that replace them.
    guard reader.gateways(of: routes.gatewayImports).count < routes.gatewayImports.count,
      usesOwnPods
    else { return desired += all.desired + all.gatewaySlices }
    var local = planner
    local.service.exports.removeAll { $0.cluster != planner.reader.cluster }
    desired +=
      ImportedEndpoints(planner: local, routes: local.importRoutes, owner: owner).desired
      + all.gatewaySlices
  }

  /// Whether a written EndpointSlice gives this cluster's endpoints to kube-proxy.
  private var usesOwnPods: Bool {
    reader.writtenEndpointSlices.map(\.labels).contains {
      $0[MCS.sourceClusterLabel] == reader.cluster
        && $0[ObjectNames.serviceName] == service.service.derivedName
    }
  }

  /// Plans an ExternalName Service that gives the service its name in the cluster's own domain. A Service of another
  /// owner is left alone, and the alias is released when a user takes it over.
  private mutating func planAlias(
    _ key: ObjectKey, labels: [String: String], _ owner: ObjectID, isWanted: Bool
  ) {
    let have = reader.get(K8s.Service.self, key)
    // The user's manifest may have replaced the label `managed-by`, as Helm's do.
    if let have, have.labels[MCS.serviceNameLabel] == key.name,
      have.annotations[ObjectNames.applied] != nil, !have.isUntakenAlias
    {
      return desired.append(DesiredObject(.services, key, extent: .fields))
    }
    guard isWanted, have?.isUntakenAlias ?? true else { return }
    let target = "\(key.name).\(key.namespace).svc.\(NameRules.clustersetZone)"
    let spec: JSON = ["type": "ExternalName", "externalName": .string(target)]
    desired.append(
      DesiredObject(
        .services, key, labels: labels.merging([MCS.serviceNameLabel: key.name]) { $1 },
        annotations: [KubernetesObject.lastApplied: StandIn.lastApplied(key, spec: spec)],
        ["spec": spec], owner: owner))
  }

  /// The reason why the service has no address here yet. It gets an address with its first ready endpoint, and keeps it.
  private var pendingReason: String? {
    if Self.derived(reader) != nil { return nil }
    return service.hasReadyEndpoint ? addressRefusal : "no endpoint is ready yet"
  }

  /// Returns the import's families that this cluster has, in the import's order.
  ///
  /// - Parameter first: the Service's present address. The server refuses a change of the first family.
  static func families(
    of service: ServiceImport, among own: Set<IPAddress.Family>, first: IPAddress? = nil
  )
    -> [IPAddress.Family]
  {
    let all = (service.ipFamilies.isEmpty ? own.sorted() : service.ipFamilies).filter(own.contains)
    return all.count == 2 && first?.family == all[1] ? all.reversed() : all
  }

  /// Sets the annotations of a ServiceImport from which a process without the state answers names.
  static func annotate(_ annotations: inout [String: String], _ planner: RoutePlanner) {
    let (service, slice, isRelayed) = (planner.signed, planner.slice, planner.path == .gateways)
    ImportAnnotations(service, in: slice, planner.reachability).write(to: &annotations)
    NameHints(service, in: slice, cluster: planner.reader.cluster, usesGatewayPath: isRelayed)
      .write(to: &annotations)
  }

  private static func ports(_ service: ServiceImport) -> JSON {
    .array(
      service.ports.map { port in
        .object([
          "name": port.name.isEmpty ? nil : .string(port.name),
          "port": .integer(Int64(port.port)), "protocol": .string(port.transport.rawValue),
          "appProtocol": port.appProtocol.isEmpty ? nil : .string(port.appProtocol),
        ])
      })
  }

  static func name(_ family: IPAddress.Family) -> JSON {
    family == .v4 ? "IPv4" : "IPv6"
  }

  private static func text(_ text: String) -> JSON? {
    text.isEmpty ? nil : .string(text)
  }

  static func spec(
    _ service: ServiceImport, _ ips: [String], _ families: [IPAddress.Family]
  ) -> JSON {
    .object([
      "type": .string(service.type.rawValue), "ports": ports(service),
      "ips": ips.isEmpty ? nil : .array(ips.map { .string($0) }),
      "ipFamilies": families.isEmpty ? nil : .array(families.map { name($0) }),
      "sessionAffinity": .string(service.sessionAffinity.name),
      "sessionAffinityConfig": affinityConfig(service.sessionAffinity),
      "internalTrafficPolicy": text(service.internalTrafficPolicy),
      "trafficDistribution": text(service.trafficDistribution),
    ])
  }

  private static func affinityConfig(_ affinity: SessionAffinity) -> JSON? {
    guard case .clientIP(let timeout) = affinity else { return nil }
    return ["clientIP": ["timeoutSeconds": .integer(Int64(timeout))]]
  }

  private func status(_ ips: [String], _ families: [IPAddress.Family], _ id: ObjectID) -> JSON {
    func unready(_ reason: ImportReason, _ message: String) -> Condition {
      Condition("Ready", false, reason: reason.rawValue, message: message)
    }
    let isHeadless = service.type == .headless
    let ready =
      if families.isEmpty {
        unready(.ipFamilyNotSupported, "this cluster has none of the service's IP families")
      } else if isHeadless, planner.path == .gateways, service.clusters != [reader.cluster] {
        unready(
          .headlessNotSupported,
          "without node agents, Pods reach other clusters only at a ClusterIP")
      } else if routes.overall?.shares.isEmpty == true {
        unready(.pending, pendingReason ?? "no ready endpoint can be reached")
      } else if !isHeadless, ips.isEmpty {
        unready(.pending, pendingReason ?? "no address allocated yet")
      } else {
        Condition("Ready", true, reason: ImportReason.ready.rawValue, message: staleness)
      }
    return [
      "clusters": .array(service.clusters.map { ["cluster": .string($0)] }),
      "conditions": [ready].json(for: reader[id], now: reader.now),
      "endpointSliceObjects": families.isEmpty ? "Absent" : "Present",
    ]
  }

  /// A message that names the exporters without a recent report. Their endpoints stay in use until they are demoted.
  private var staleness: String {
    let names = service.clusters.filter(planner.reachability.stale.contains)
    return names.isEmpty
      ? "the service is available"
      : "clusters without a recent report: \(names.joined(separator: ", "))"
  }

  static func derivedSpec(
    _ service: ServiceImport, _ families: [IPAddress.Family]
  ) -> JSON {
    let isSingle = service.ports.count == 1
    let ports = service.ports.map { port -> JSON in
      .object([
        // The API server requires names if a Service has several ports.
        "name": port.name.isEmpty && isSingle ? nil : .string(port.label),
        "port": .integer(Int64(port.port)), "protocol": .string(port.transport.rawValue),
        "targetPort": .integer(Int64(port.targetPort)),
        "appProtocol": appProtocol(port),
      ])
    }
    return .object([
      "type": "ClusterIP", "ports": .array(ports),
      "ipFamilies": .array(families.map { name($0) }),
      "ipFamilyPolicy": families.count > 1 ? "PreferDualStack" : "SingleStack",
      "sessionAffinity": .string(service.sessionAffinity.name),
      "sessionAffinityConfig": affinityConfig(service.sessionAffinity),
      "trafficDistribution": known(service.trafficDistribution, of: trafficDistributions),
    ])
  }

  /// The values that the API server accepts in a Service. The ServiceImport shows any value of the exporter.
  private static let trafficDistributions: Set<String> = [
    "PreferClose", "PreferSameZone", "PreferSameNode",
  ]

  private static func known(_ text: String, of values: Set<String>) -> JSON? {
    values.contains(text) ? .string(text) : nil
  }

  static func appProtocol(_ port: ServicePort) -> JSON? {
    LabelRules.isKey(port.appProtocol) ? .string(port.appProtocol) : nil
  }
}
