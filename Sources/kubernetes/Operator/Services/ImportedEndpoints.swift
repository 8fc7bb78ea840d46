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
  private let service: ServiceImport
  private let slice: SliceView
  private let cluster: String
  private let reachability: Reachability
  private let objects: ClusterObjects
  private let index: ServiceIndex
  /// The beginning of the objects' names, if it is not the service's name.
  var baseName: String?

  /// Creates the planner. In `service`, this cluster's own export has to have the real addresses.
  init(
    _ service: ServiceImport, in slice: SliceView, cluster: String, reachability: Reachability,
    _ objects: ClusterObjects, _ index: ServiceIndex
  ) {
    self.service = service
    self.slice = slice
    self.cluster = cluster
    self.reachability = reachability
    self.objects = objects
    self.index = index
  }

  /// Returns the desired EndpointSlices.
  ///
  /// - Parameters:
  ///   - derived: the name of their Service; `nil` for a headless service.
  ///   - isLocalOnly: true if Pods have no route to the endpoints of other clusters.
  func desired(derived: String?, owner: ObjectID, isLocalOnly: Bool = false) -> [DesiredObject] {
    let offers = offers(of: service.ports)
    var out: [DesiredObject] = []
    for export in service.exports where !isLocalOnly || export.cluster == cluster {
      guard let offer = offers[export.cluster], offer.isKept || canReach(export) else { continue }
      let source = Source(export: export, derived: derived, owner: owner)
      let all = export.endpoints
      guard derived != nil else {
        out += objects(source, all, offer.selected + offer.others)
        continue
      }
      func isSpare(_ endpoint: ServiceEndpoint) -> Bool {
        endpoint.ready && !offer.addresses.contains(endpoint.address)
      }
      if !offer.selected.isEmpty {
        let hasFlows = offer.selected.contains { $0.transport == .udp }
        let spares = hasFlows ? offer.holders.subtracting(offer.addresses) : []
        let listed = all.filter { !isSpare($0) || spares.contains($0.address) }
        out += objects(source, listed, offer.selected, spares: spares)
      }
      if !offer.others.isEmpty || offer.selected.isEmpty {
        out += objects(source, all, offer.others, isHidden: true)
      } else if all.contains(where: isSpare) {
        out += objects(source, all.filter(isSpare), offer.selected, isHidden: true)
      }
    }
    return out
  }

  /// The ports of the service for which endpoints of other clusters are selected.
  var remotePorts: [GatewayImport] {
    let offers = offers(of: service.ports + (slice.dns.ordinaryNames ? renumberedPorts : []))
    var found: [GatewayImport.Key: (targets: Set<IPEndpoint>, spares: Set<IPEndpoint>)] = [:]
    for export in service.exports where export.cluster != cluster {
      guard let offer = offers[export.cluster], offer.isKept || canReach(export) else { continue }
      for endpoint in export.endpoints where endpoint.ready {
        let translated = translated(endpoint.ports.applied(to: export.ports), export)
        for port in endpoint.ports.applied(to: offer.selected) {
          let key = GatewayImport.Key(
            slice: slice.name, service: service.service, transport: port.transport, port: port.port)
          let target = IPEndpoint(endpoint.address, port: Self.dialled(port, translated))
          if offer.addresses.contains(endpoint.address) {
            found[key, default: ([], [])].targets.insert(target)
          } else if offer.holders.contains(endpoint.address),
            port.transport == .udp || affinitySeconds != nil
          {
            found[key, default: ([], [])].spares.insert(target)
          }
        }
      }
    }
    return found.filter { !$1.targets.isEmpty }.sorted { $0.key < $1.key }.map {
      GatewayImport(
        key: $0, targets: $1.targets.sorted(),
        sessions: Sessions(affinitySeconds: affinitySeconds, spares: $1.spares.sorted()))
    }
  }

  private var affinitySeconds: Int? {
    if case .clientIP(let seconds) = service.sessionAffinity { seconds } else { nil }
  }

  private var division: EndpointParts {
    EndpointParts(service: service.service, objects: objects, index: index)
  }

  /// Whether a written EndpointSlice gives this cluster's endpoints to kube-proxy.
  var usesOwnPods: Bool {
    index.made(for: service.service).compactMap { objects[$0]?.labels }.contains {
      $0[MCS.sourceClusterLabel] == cluster
        && $0[ObjectNames.serviceName] == ImportPlanner.derivedName(service.service)
    }
  }

  // MARK: Ports

  /// The exports' ports that the import has under another number. `BorrowedEndpoints` finds them by name.
  private var renumberedPorts: [ServicePort] {
    var taken = Set(service.ports.map(\.key))
    return service.exports.flatMap(\.ports).filter { taken.insert($0.key).inserted }
  }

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

  private func canReach(_ export: ServiceExport) -> Bool {
    reachability.canReach(export.cluster)
  }

  /// Returns the offers, keyed by cluster. Exporters are selected for each port, so a port that only a remote cluster exports
  /// is reached there, even if this cluster exports other ports.
  private func offers(of ports: [ServicePort]) -> [String: Offer] {
    let whole = EndpointSelection(service, in: slice, reachability: reachability)
    let kept = affinitySeconds == nil ? [] : division.listedAsReady
    let none = Offer(isKept: whole.keptLast)
    var out = Dictionary(
      service.exports.map { ($0.cluster, none) }, uniquingKeysWith: { a, _ in a })
    for port in ports {
      // A port that lost a conflict does not belong to the service, even if an endpoint answers on it. Exporters may
      // give one port different names.
      let offered = service.exports.map { export -> ServicePort? in
        let own = export.ports.first { $0.port == port.port && $0.transport == port.transport }
        return own.map {
          ServicePort(
            name: port.name, port: port.port, transport: port.transport,
            appProtocol: port.appProtocol, targetPort: $0.targetPort)
        }
      }
      var choice = service
      choice.exports = zip(service.exports, offered).filter { $0.1 != nil }.map {
        $0.0.forClients(of: port)
      }
      let selection = EndpointSelection(choice, in: slice, reachability: reachability)
      for case (let export, let port?) in zip(service.exports, offered) {
        if selection.shares.contains(where: { $0.cluster == export.cluster }) {
          out[export.cluster]?.addresses.formUnion(
            selection.endpoints(of: export.cluster, among: export.endpoints, keeping: kept).map(
              \.address))
          out[export.cluster]?.holders.formUnion(
            selection.holders(in: export.cluster, among: export.endpoints).map(\.address))
          out[export.cluster]?.selected.append(port)
        } else {
          out[export.cluster]?.others.append(port)
        }
        if selection.keptLast { out[export.cluster]?.isKept = true }
      }
    }
    return out
  }

  // MARK: Objects

  private struct Source {
    var export: ServiceExport
    var derived: String?
    var owner: ObjectID
  }

  /// Returns the EndpointSlices of some endpoints of one exporter.
  ///
  /// - Parameters:
  ///   - isHidden: true if kube-proxy must not use them. kube-proxy ignores the update that removes the label
  ///     `kubernetes.io/service-name`, and would keep the old endpoints. So hidden objects have other names, and the
  ///     visible objects are deleted.
  ///   - spares: those that keep only their UDP flows. The copies list them as terminating Pods that still serve.
  private func objects(
    _ source: Source, _ endpoints: [ServiceEndpoint], _ offered: [ServicePort],
    isHidden: Bool = false, spares: Set<IPAddress> = []
  ) -> [DesiredObject] {
    var labels = [
      ObjectNames.slice: slice.name, MCS.serviceNameLabel: service.service.name,
      MCS.sourceClusterLabel: source.export.cluster,
      ObjectNames.endpointSliceManager: ObjectNames.endpointSliceManagerName,
    ]
    if !isHidden, let derived = source.derived { labels[ObjectNames.serviceName] = derived }
    if source.derived == nil, source.export.cluster == cluster {
      labels[ObjectNames.serviceName] = reverseName
    }
    let isSingle = service.ports.count == 1
    func ports(_ numbers: EndpointPorts) -> JSON {
      let translated = self.translated(numbers.applied(to: source.export.ports), source.export)
      return .array(
        numbers.applied(to: offered).map {
          Self.json($0, at: Self.dialled($0, translated), isSingle: isSingle)
        })
    }
    let copies = DerivedEndpoints(service: service.service, slice: slice.name, owner: source.owner)
    return parts(endpoints, of: source.export, isHidden: isHidden).flatMap { part in
      let used = part.endpoints.filter { !spares.contains($0.address) }
      var members: [String: JSON?] = [
        "addressType": ImportPlanner.name(part.family), "ports": ports(part.ports),
        "endpoints": .array(used.map { Self.endpoint($0) }),
      ]
      let object = DesiredObject(
        .endpointSlices, part.key, labels: labels, members, owner: source.owner)
      guard !isHidden, source.derived != nil else { return [object] }
      let suffix = String(part.key.name.dropFirst(service.service.name.count + 1))
      if !spares.isEmpty {
        members["endpoints"] = .array(
          part.endpoints.map { Self.endpoint($0, isSpare: spares.contains($0.address)) })
      }
      return [object, copies.object(suffix, members)]
    }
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

  /// Returns the number at which clients reach a port of an endpoint.
  static func dialled(_ port: ServicePort, _ translated: Set<String>) -> UInt16 {
    translated.contains("\(port.targetPort)/\(port.transport.rawValue)")
      ? port.port : port.targetPort
  }

  /// Returns that number for a port of an export; `nil` if the endpoint lacks the port.
  static func dialled(
    _ port: ServicePort, at endpoint: ServiceEndpoint, of export: ServiceExport, isTranslated: Bool
  ) -> UInt16? {
    let own = endpoint.ports.applied(to: export.ports)
    return own.first { $0.port == port.port && $0.transport == port.transport }.map {
      dialled($0, isTranslated ? translated(own) : [])
    }
  }

  /// Returns the Service ports that the exporter translates for other clusters, such as `80/TCP`. A target port with
  /// such a number is reached through its own Service port.
  private func translated(_ ports: [ServicePort], _ export: ServiceExport) -> Set<String> {
    guard export.cluster != cluster, slice.network?.overlay != SliceOverlay.none else { return [] }
    return Self.translated(ports)
  }

  static func translated(_ ports: [ServicePort]) -> Set<String> {
    Set(ports.filter { $0.port != $0.targetPort }.map(\.key))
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

  // MARK: Parts

  private struct Part {
    var key: ObjectKey
    var family: IPAddress.Family
    var ports: EndpointPorts
    var endpoints: [ServiceEndpoint]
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

  /// Divides endpoints among EndpointSlices. An exporter without endpoints gets one empty object.
  private func parts(_ all: [ServiceEndpoint], of export: ServiceExport, isHidden: Bool) -> [Part] {
    var out: [Part] = []
    let kinds = Set(all.map { Kind(family: $0.address.family, ports: $0.ports) })
      .union(all.isEmpty ? [Kind(family: .v4, ports: EndpointPorts())] : [])
    for kind in kinds.sorted(by: { $0.name < $1.name }) {
      let prefix =
        Self.name(baseName ?? service.service.name, from: export.cluster)
        + "-\(kind.name)-\(isHidden ? "x" : "")"
      let endpoints = all.filter { kind == Kind(family: $0.address.family, ports: $0.ports) }
      out += division.divide(endpoints, prefix: prefix, address: \.address)
        .map { Part(key: $0, family: kind.family, ports: kind.ports, endpoints: $1) }
    }
    return out
  }

  /// Returns the prefix of the objects' names. The hash distinguishes `api-us` of `east` from `api` of `us-east`.
  static func name(_ service: String, from cluster: String) -> String {
    "\(service)-\(cluster)-" + String(StableHash.of("\(service)/\(cluster)"), radix: 36)
  }
}
