public import Base
public import Kubernetes
public import Slices

/// Plans the objects of imported services: a ServiceImport, the EndpointSlices of each exporter, and a derived Service
/// through which kube-proxy carries the traffic (KEP-1645). The plan is a pure function of the view and the cluster's
/// objects.
public struct ImportPlanner: Sendable {
  public struct Input: Sendable {
    public var cluster: String
    public var consent: ExportReader.Consent
    /// Reachability keyed by slice.
    public var reachability: [String: Reachability]
    /// This cluster's own services with their real endpoints.
    public var local: LocalServices
    /// The address families of this cluster's Services.
    public var families: Set<IPAddress.Family>
    public var imports: ResourceType
    public var schema: MCSSchema
    /// The reasons why services with endpoints get no address here.
    public var addressless: [ServiceName: String]
    public var now: WallTime
    /// The gateways to which imports lead; `nil` if nodes route to slice addresses.
    var gateways: GatewayEndpoints?
    /// The peer's namespace.
    var home = ""
    /// The services whose derived Service is in `home`, because their namespace's quota has no room for it.
    var displaced: Set<ServiceName> = []

    public init(
      cluster: String, consent: ExportReader.Consent = .labelled,
      reachability: [String: Reachability] = [:], local: LocalServices = LocalServices(),
      families: Set<IPAddress.Family> = [.v4], imports: ResourceType = .serviceImports,
      schema: MCSSchema = MCSSchema(), addressless: [ServiceName: String] = [:], now: WallTime
    ) {
      self.cluster = cluster
      self.consent = consent
      self.reachability = reachability
      self.local = local
      self.families = families
      self.imports = imports
      self.schema = schema
      self.addressless = addressless
      self.now = now
    }
  }

  /// The desired objects, in the order in which they have to be made.
  public private(set) var desired: [DesiredObject] = []

  /// The ports that gateways have to lead to other clusters.
  private(set) var gatewayImports: [ServiceName: [GatewayImport]] = [:]

  private let input: Input
  private let objects: ClusterObjects
  private let own: [ServiceName: LocalService]
  private let index: ServiceIndex

  /// Returns the types of the objects that this planner creates.
  public static func managed(imports: ResourceType) -> [ResourceType] {
    [imports, .services, .endpointSlices]
  }

  public init(_ view: ClustersetView, _ objects: ClusterObjects, _ input: Input) {
    self.input = input
    self.objects = objects
    own = Dictionary(
      input.local.services.map { ($0.service, $0) }, uniquingKeysWith: { a, _ in a })
    index = ServiceIndex(objects, imports: input.imports)
    let namespaces = ExportReader.slices(objects, view, input.cluster, input.consent)
    for slice in view.slices(of: input.cluster) where slice.isActive(input.cluster) {
      for service in slice.services where namespaces[service.service.namespace] == slice.name {
        plan(service, in: slice)
      }
    }
  }

  /// Plans the given services.
  ///
  /// - Parameter namespaces: the slice of each namespace that takes part.
  init(
    _ view: ClustersetView, _ objects: ClusterObjects, _ index: ServiceIndex, _ input: Input,
    namespaces: [String: String], only services: Set<ServiceName>
  ) {
    self.input = input
    self.objects = objects
    self.index = index
    own = Dictionary(
      input.local.services.map { ($0.service, $0) }, uniquingKeysWith: { a, _ in a })
    for service in services.sorted() {
      guard let slice = namespaces[service.namespace].flatMap({ view.slices[$0] }),
        slice.isActive(input.cluster), let found = slice.service(service)
      else { continue }
      plan(found, in: slice)
    }
  }

  /// Returns the families of a cluster's own Services; IPv4 if no Service has an address.
  public static func families(in objects: ClusterObjects) -> Set<IPAddress.Family> {
    var out: Set<IPAddress.Family> = []
    for service in objects.list(K8s.Service.self) where !service.isOurs {
      out.formUnion(service.clusterIPs.map(\.family))
      if out.count == 2 { break }
    }
    return out.isEmpty ? [.v4] : out
  }

  /// Returns the name of the derived Service. A local Service may already have the import's name.
  public static func derivedName(_ service: ServiceName) -> String {
    let digits = String(StableHash.of("\(service)"), radix: 16)
    return "starling-" + String(repeating: "0", count: 16 - digits.utf8.count) + digits
  }

  /// Marks a ServiceImport whose derived Service has left the namespace, until a user removes the mark.
  static let movedKey = "starling.dev/moved"

  /// Whether objects of the namespace may refer to the derived Service of a ServiceImport.
  static func wasInNamespace(_ imported: KubernetesObject?) -> Bool {
    [MCS.derivedServiceAnnotation, movedKey].contains { imported?.annotations[$0] != nil }
  }

  /// Returns the addresses of the derived Service, to which the service's names resolve in this cluster.
  static func addresses(of service: ServiceImport, in objects: ClusterObjects, home: String)
    -> [IPAddress]
  {
    guard service.type == .clusterSetIP else { return [] }
    return derived(service.service, in: objects, home: home)?.clusterIPs ?? []
  }

  private static func derived(_ service: ServiceName, in objects: ClusterObjects, home: String)
    -> K8s.Service?
  {
    let name = derivedName(service)
    return objects.get(K8s.Service.self, ObjectKey(namespace: service.namespace, name: name))
      ?? objects.get(K8s.Service.self, ObjectKey(namespace: home, name: name))
  }

  // MARK: One service

  private mutating func plan(_ signed: ServiceImport, in slice: SliceView) {
    // Local clients cannot reach this cluster's slice addresses, and the signed export lags behind the Pods.
    let service = signed.replacingEndpoints(
      of: input.cluster, with: own[signed.service]?.reached ?? [])
    let key = ObjectKey(namespace: service.service.namespace, name: service.service.name)
    let id = ObjectID(input.imports, key)
    let labels = [ObjectNames.slice: slice.name]
    let derived = ObjectKey(namespace: key.namespace, name: Self.derivedName(service.service))
    var families = Self.families(of: service, among: input.families)
    let addresses = Self.addresses(of: service, in: objects, home: input.home)
    let isDisplaced = input.displaced.contains(service.service)
    // The Service in the peers' namespace stays until its replacement exists, because a quota may refuse that.
    let isAway = isDisplaced || (!addresses.isEmpty && objects[ObjectID(.services, derived)] == nil)
    // The server refuses a change of a Service's first family.
    if families.count == 2, addresses.first?.family == families[1] {
      families.reverse()
    }
    let ips = addresses.map(\.description)
    var annotations = service.annotations.filter { LabelRules.isKey($0.key) }
    // The exporter's value is replaced, because it could send a route to any Service of the namespace.
    annotations[MCS.derivedServiceAnnotation] = ips.isEmpty || isAway ? nil : derived.name
    annotations[Self.movedKey] = isDisplaced && Self.wasInNamespace(objects[id]) ? "true" : nil
    ImportAnnotations(service, in: slice, reachability(in: slice)).write(to: &annotations)
    NameHints(signed, in: slice, cluster: input.cluster, usesGatewayPath: input.gateways != nil)
      .write(to: &annotations)
    desired.append(
      DesiredObject(
        input.imports, key,
        labels: labels.merging(
          service.labels.filter {
            // That label would make the object the `NameCopy` of another service.
            LabelRules.isKey($0.key) && LabelRules.isValue($0.value)
              && $0.key != HomeImport.namespaceLabel
          }
        ) { mine, _ in mine },
        annotations: annotations,
        ["spec": input.schema.importSpec(Self.spec(service, ips, families))],
        status: input.schema.importStatus(status(service, in: slice, ips, families, id))))
    guard !families.isEmpty else { return }
    let first = desired.count
    if service.type == .clusterSetIP, pendingReason(service) == nil {
      desired.append(
        DesiredObject(
          .services, derived, labels: labels.merging([MCS.serviceNameLabel: key.name]) { $1 },
          ["spec": Self.derivedSpec(service, families)], owner: id, precedesOwner: true))
    }
    planEndpoints(of: service, in: slice, owner: id)
    for index in first..<desired.count
    where isAway && desired[index].id.key.name.hasPrefix(derived.name) {
      let moved = movedHome(desired[index], of: service.service)
      if isDisplaced { desired[index] = moved } else { desired.append(moved) }
    }
    planAlias(key, labels: labels, id, isWanted: slice.dns.clusterLocal && !slice.dns.ordinaryNames)
  }

  private mutating func planEndpoints(
    of service: ServiceImport, in slice: SliceView, owner: ObjectID
  ) {
    func endpoints(_ service: ServiceImport) -> ImportedEndpoints {
      ImportedEndpoints(
        service, in: slice, cluster: input.cluster, reachability: reachability(in: slice), objects,
        index)
    }
    let gateways = gateways(in: slice)
    var (direct, relayed) = (service, [DesiredObject]())
    if let gateways, service.type == .clusterSetIP, pendingReason(service) == nil {
      let ports = endpoints(service).remotePorts
      gatewayImports[service.service] = ports
      relayed = gateways.desired(ports, of: service, in: slice.name, owner: owner)
      // The cluster's own Pods keep their clients until the gateways have confirmed the ports that replace them.
      if gateways.targets(of: ports).count < ports.count, endpoints(service).usesOwnPods {
        direct.exports = service.exports.filter { $0.cluster == input.cluster }
      }
    }
    let listed = endpoints(direct).desired(
      derived: service.type == .headless ? nil : Self.derivedName(service.service), owner: owner,
      isLocalOnly: gateways != nil)
    desired += listed + relayed
  }

  /// Returns the derived Service or one of its EndpointSlices in the peer's namespace, labelled as a `HomeImport` is. It has
  /// no owner, which would have to be in the same namespace.
  private func movedHome(_ wanted: DesiredObject, of service: ServiceName) -> DesiredObject {
    var labels = wanted.object.labels
    labels[MCS.serviceNameLabel] = nil
    labels[DerivedEndpoints.importLabel] = service.name
    labels[HomeImport.namespaceLabel] = service.namespace
    var out = wanted
    out.id = ObjectID(wanted.id.type, ObjectKey(namespace: input.home, name: wanted.id.key.name))
    out.object.json["metadata"]?["namespace"] = .string(input.home)
    out.object.json["metadata"]?["labels"] = .texts(labels)
    out.owner = nil
    return out
  }

  private func gateways(in slice: SliceView) -> GatewayEndpoints? {
    slice.network?.overlay == SliceOverlay.none ? nil : input.gateways
  }

  private func reachability(in slice: SliceView) -> Reachability {
    input.reachability[slice.name] ?? Reachability(local: input.cluster)
  }

  /// Plans an ExternalName Service that gives the service its name in the cluster's own domain. A Service of another
  /// owner is left alone, and the alias is released when a user takes it over.
  private mutating func planAlias(
    _ key: ObjectKey, labels: [String: String], _ owner: ObjectID, isWanted: Bool
  ) {
    let have = objects.get(K8s.Service.self, key)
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

  /// Returns the reason why the service has no address here yet. It gets an address with its first ready endpoint, and
  /// keeps it.
  private func pendingReason(_ service: ServiceImport) -> String? {
    if Self.derived(service.service, in: objects, home: input.home) != nil { return nil }
    guard service.exports.contains(where: { $0.endpoints.contains(where: \.ready) }) else {
      return "no endpoint is ready yet"
    }
    return input.addressless[service.service]
  }

  /// Returns the import's families that this cluster has, in the import's order.
  static func families(of service: ServiceImport, among own: Set<IPAddress.Family>)
    -> [IPAddress.Family]
  {
    (service.ipFamilies.isEmpty ? own.sorted() : service.ipFamilies).filter { own.contains($0) }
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

  private func status(
    _ service: ServiceImport, in slice: SliceView, _ ips: [String],
    _ families: [IPAddress.Family], _ id: ObjectID
  ) -> JSON {
    let selection = EndpointSelection(
      service, in: slice, reachability: reachability(in: slice))
    let ready: Condition
    if families.isEmpty {
      ready = Condition(
        "Ready", false, reason: "IPFamilyNotSupported",
        message: "this cluster has none of the service's IP families")
    } else if service.type == .headless, gateways(in: slice) != nil,
      service.clusters != [input.cluster]
    {
      ready = Condition(
        "Ready", false, reason: "HeadlessNotSupported",
        message: "without node agents, Pods reach other clusters only at a ClusterIP")
    } else if selection.clusters.isEmpty {
      ready = Condition(
        "Ready", false, reason: "Pending",
        message: pendingReason(service) ?? "no ready endpoint can be reached")
    } else if service.type == .headless || !ips.isEmpty {
      ready = Condition("Ready", true, reason: "Ready", message: staleness(of: service))
    } else {
      ready = Condition(
        "Ready", false, reason: "Pending",
        message: pendingReason(service) ?? "no address allocated yet")
    }
    return [
      "clusters": .array(service.clusters.map { ["cluster": .string($0)] }),
      "conditions": [ready].json(for: objects[id], now: input.now),
      "endpointSliceObjects": families.isEmpty ? "Absent" : "Present",
    ]
  }

  /// Returns a message that names the exporters without a recent report. Their endpoints stay in use until they are demoted.
  private func staleness(of service: ServiceImport) -> String {
    let stale = input.reachability.values.reduce(into: Set<String>()) { $0.formUnion($1.stale) }
    let names = service.clusters.filter { stale.contains($0) }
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
