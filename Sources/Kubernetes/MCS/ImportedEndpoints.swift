internal import Base
internal import Slices

/// The EndpointSlices of one imported service, one source cluster each. An exporter that cannot be
/// reached has none; an endpoint that is not selected (affinity, drained) is in slices that kube-proxy does not
/// see, for readers of the API.
struct ImportedEndpoints {
  private let service: ServiceImport
  private let slice: SliceView
  private let cluster: String
  private let reachability: Reachability
  /// Behind this cluster's own export.
  private let local: [ServiceEndpoint]?
  private let objects: ClusterObjects
  private let index: ServiceIndex

  init(
    _ service: ServiceImport, in slice: SliceView, cluster: String, reachability: Reachability,
    local: [ServiceEndpoint]?, _ objects: ClusterObjects, _ index: ServiceIndex
  ) {
    self.service = service
    self.slice = slice
    self.cluster = cluster
    self.reachability = reachability
    self.local = local
    self.objects = objects
    self.index = index
  }

  /// - Parameter derived: the Service that they are of; `nil`: a headless one has none.
  func desired(derived: String?, owner: ObjectID) -> [DesiredObject] {
    let offers = self.offers
    var out: [DesiredObject] = []
    for export in service.exports {
      guard let offer = offers[export.cluster], offer.isKept || canReach(export) else { continue }
      let home = Home(export: export, derived: derived, owner: owner)
      let all = endpoints(of: export)
      guard derived != nil else {
        out += objects(home, all, offer.selected + offer.others)
        continue
      }
      func isSpare(_ endpoint: ServiceEndpoint) -> Bool {
        endpoint.ready && !offer.addresses.contains(endpoint.address)
      }
      if !offer.selected.isEmpty {
        out += objects(home, all.filter { !isSpare($0) }, offer.selected)
      }
      if !offer.others.isEmpty || offer.selected.isEmpty {
        out += objects(home, all, offer.others, isAside: true)
      } else if all.contains(where: isSpare) {
        out += objects(home, all.filter(isSpare), offer.selected, isAside: true)
      }
    }
    return out
  }

  // MARK: Ports

  /// What an exporter has of the service's ports.
  private struct Offer {
    /// Those for which it is chosen.
    var selected: [ServicePort] = []
    var others: [ServicePort] = []
    /// Its selected endpoints.
    var addresses: Set<IPAddress> = []
    /// It cannot be reached, and is the last that there was.
    var isKept = false
  }

  /// Local Pods are reached as they are; those of others by their slice addresses.
  private func endpoints(of export: ServiceExport) -> [ServiceEndpoint] {
    export.cluster == cluster ? local ?? export.endpoints : export.endpoints
  }

  private func canReach(_ export: ServiceExport) -> Bool {
    reachability.canReach(export.cluster)
  }

  /// Each port is served by the best of those that have it: what only another cluster exports is
  /// reached there, even if the own cluster has other ports.
  private var offers: [String: Offer] {
    let whole = EndpointSelection(service, in: slice, reachability: reachability)
    let none = Offer(isKept: whole.keptLast)
    var out = Dictionary(
      service.exports.map { ($0.cluster, none) }, uniquingKeysWith: { a, _ in a })
    for port in service.ports {
      // A port that lost a conflict is none of the service's, even if an endpoint answers there.
      // Exporters may name it differently.
      let offered = service.exports.map { export -> ServicePort? in
        let own = export.ports.first { $0.port == port.port && $0.transport == port.transport }
        return own.map {
          ServicePort(
            name: port.name, port: port.port, transport: port.transport,
            appProtocol: port.appProtocol, targetPort: $0.targetPort)
        }
      }
      var choice = service
      choice.exports = zip(service.exports, offered).filter { $0.1 != nil }.map(\.0)
      let selection = EndpointSelection(choice, in: slice, reachability: reachability)
      for case (let export, let port?) in zip(service.exports, offered) {
        if selection.shares.contains(where: { $0.cluster == export.cluster }) {
          out[export.cluster]?.addresses.formUnion(
            selection.endpoints(of: export.cluster, among: endpoints(of: export)).map(\.address))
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

  private struct Home {
    var export: ServiceExport
    var derived: String?
    var owner: ObjectID
  }

  /// - Parameter isAside: kube-proxy is not to use them. It passes over an object that lost its
  ///   `kubernetes.io/service-name`, and would keep the endpoints that it had before; so these are
  ///   new objects, and those that it uses are deleted.
  private func objects(
    _ home: Home, _ endpoints: [ServiceEndpoint], _ offered: [ServicePort], isAside: Bool = false
  ) -> [DesiredObject] {
    var labels = [
      ObjectNames.slice: slice.name, MCS.serviceNameLabel: service.service.name,
      MCS.sourceClusterLabel: home.export.cluster,
      ObjectNames.endpointSliceManager: ObjectNames.endpointSliceManagerName,
    ]
    if !isAside, let derived = home.derived { labels[ObjectNames.serviceName] = derived }
    let isSingle = service.ports.count == 1
    func ports(_ numbers: EndpointPorts) -> JSON {
      let translated = self.translated(numbers.applied(to: home.export.ports), home.export)
      return .array(
        numbers.applied(to: offered).map { port in
          let leadsElsewhere = translated.contains("\(port.targetPort)/\(port.transport.rawValue)")
          return .object([
            "name": port.name.isEmpty && isSingle ? "" : .string(port.label),
            "port": .integer(Int64(leadsElsewhere ? port.port : port.targetPort)),
            "protocol": .string(port.transport.rawValue),
            "appProtocol": ImportPlanner.appProtocol(port),
          ])
        })
    }
    return parts(endpoints, of: home.export, isAside: isAside).map { part in
      DesiredObject(
        .endpointSlices, part.key, labels: labels,
        [
          "addressType": ImportPlanner.name(part.family), "ports": ports(part.ports),
          "endpoints": .array(part.endpoints.map { Self.endpoint($0) }),
        ], owner: home.owner)
    }
  }

  /// Ports of a Service that its cluster translates for others, such as `80/TCP`. An endpoint's own port of such a number
  /// is reached by the Service's.
  private func translated(_ ports: [ServicePort], _ export: ServiceExport) -> Set<String> {
    guard export.cluster != cluster, slice.network?.overlay != SliceOverlay.none else { return [] }
    return Set(ports.filter { $0.port != $0.targetPort }.map(\.key))
  }

  /// kube-proxy takes an absent `serving` for true, and goes on sending a client's datagrams there until the endpoint is
  /// gone from the object, some time after its Pod.
  private static func endpoint(_ endpoint: ServiceEndpoint) -> JSON {
    .object([
      "addresses": [.string("\(endpoint.address)")],
      "conditions": endpoint.ready ? ["ready": true] : ["ready": false, "serving": false],
      "hostname": endpoint.hostname.isEmpty ? nil : .string(endpoint.hostname),
    ])
  }

  // MARK: Parts

  /// As the cluster's own controller has it by default.
  private static let endpointsPerSlice = 100

  private struct Part {
    var key: ObjectKey
    var family: IPAddress.Family
    var ports: EndpointPorts
    var endpoints: [ServiceEndpoint]
  }

  /// What the endpoints of one object have in common.
  private struct Kind: Hashable {
    var family: IPAddress.Family
    var ports: EndpointPorts

    /// `4`, or `4-HASH` where ports differ from those of the service.
    var name: String {
      let family = family == .v4 ? "4" : "6"
      guard !ports.numbers.isEmpty else { return family }
      let text = ports.numbers.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
      return "\(family)-" + String(StableHash.of(text.joined(separator: ",")), radix: 36)
    }
  }

  /// Endpoints stay in the slice that they are in, and new ones fill the first with room: a change
  /// costs the slices that it touches. At least one slice, so that the exporter shows.
  private func parts(_ all: [ServiceEndpoint], of export: ServiceExport, isAside: Bool) -> [Part] {
    var out: [Part] = []
    let kinds = Set(all.map { Kind(family: $0.address.family, ports: $0.ports) })
      .union(all.isEmpty ? [Kind(family: .v4, ports: EndpointPorts())] : [])
    for kind in kinds.sorted(by: { $0.name < $1.name }) {
      let prefix =
        Self.name(service.service.name, from: export.cluster)
        + "-\(kind.name)-\(isAside ? "x" : "")"
      let home = places(ofObjectsNamed: prefix)
      var parts: [Int: [ServiceEndpoint]] = [:]
      var homeless: [ServiceEndpoint] = []
      for endpoint in all where kind == Kind(family: endpoint.address.family, ports: endpoint.ports)
      {
        if let index = home[endpoint.address] {
          parts[index, default: []].append(endpoint)
        } else {
          homeless.append(endpoint)
        }
      }
      var index = 0
      for endpoint in homeless {
        while parts[index]?.count ?? 0 >= Self.endpointsPerSlice { index += 1 }
        parts[index, default: []].append(endpoint)
      }
      if parts.isEmpty { parts[0] = [] }
      for (index, endpoints) in parts.sorted(by: { $0.key < $1.key }) {
        out.append(
          Part(
            key: ObjectKey(namespace: service.service.namespace, name: "\(prefix)\(index)"),
            family: kind.family, ports: kind.ports,
            endpoints: endpoints.sorted { $0.address < $1.address }))
      }
    }
    return out
  }

  /// Both parts may contain dashes, so the hash tells `api-us` of `east` from `api` of `us-east`.
  static func name(_ service: String, from cluster: String) -> String {
    "\(service)-\(cluster)-" + String(StableHash.of("\(service)/\(cluster)"), radix: 36)
  }

  /// In which of the objects each address is.
  private func places(ofObjectsNamed prefix: String) -> [IPAddress: Int] {
    var out: [IPAddress: Int] = [:]
    for id in index.made(for: service.service) where id.type == .endpointSlices {
      guard id.key.name.hasPrefix(prefix), let object = objects[id],
        let number = Int(id.key.name.dropFirst(prefix.count))
      else { continue }
      for item in object.json["endpoints"]?.array ?? [] {
        if let address = item["addresses"]?.array?.first?.string.flatMap({ IPAddress($0) }) {
          out[address] = number
        }
      }
    }
    return out
  }
}
