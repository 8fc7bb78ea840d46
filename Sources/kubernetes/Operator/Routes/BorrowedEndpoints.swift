internal import Base
internal import Kubernetes
internal import Slices

/// Plans the EndpointSlices that give a user's Service, or a stand-in, the endpoints of other clusters.
///
/// kube-proxy joins all EndpointSlices that name a Service, and matches their ports by name and protocol
/// (kubernetes/kubernetes, `pkg/proxy/endpointslicecache.go`). The objects are named and labelled as `DerivedEndpoints`
/// are, for the same readers. `ServiceIndex` of every release keeps them out of exports.
struct BorrowedEndpoints {
  /// An endpoint of another cluster, or a gateway.
  private struct Backend {
    var address: IPAddress
    var listing: BorrowedListing
    var hostname: String?
    /// The numbers to dial, keyed by the index of the Service's port.
    var ports: [Int: UInt16] = [:]
  }

  private(set) var desired: [DesiredObject] = []
  /// True if only other clusters serve a port.
  private(set) var hasFailedOver = false

  private let borrower: Borrower
  private let rules: Delivery.Rules
  /// The gateways' Pods that lead to each port of the import; `nil` if Pods call the endpoints themselves.
  private let gateways: [String: [IPEndpoint]]?
  private var backends: [IPAddress: Backend] = [:]
  /// If kube-proxy does not see `backends`, it gets these, so that it keeps diverted UDP flows.
  private var flowHolders: [IPAddress: Backend] = [:]

  private var reader: ServiceReader { borrower.reader }
  private var name: ServiceName { borrower.imported.service }
  private var owner: ObjectID { ObjectID(reader.configuration.imports, reader.key) }
  var addresses: Set<IPAddress> { Set(backends.keys) }
  var hasReady: Bool { backends.values.contains { $0.listing == .ready } }

  init(_ borrower: Borrower, _ ordinary: OrdinaryRoutes, gatewayImports: [GatewayImport]) {
    (self.borrower, rules) = (borrower, ordinary.delivery.rules)
    gateways =
      borrower.platform.path == .gateways ? borrower.reader.gateways(of: gatewayImports) : nil
    switch rules.chooser {
    case .proxy: for (index, route) in ordinary.routes.enumerated() { list(route, index) }
    case .dns: listMembers(ordinary)
    case .nobody: break
    }
    desired += endpointSlices
  }

  // MARK: A Service with a ClusterIP

  private mutating func list(_ route: Route, _ index: Int) {
    let pods = borrower.pods[index].state
    let selected = targets(.selected, of: route)
    if pods == .none, !selected.isEmpty { hasFailedOver = true }
    add(selected, index, as: rules.selected[pods])
    if let next = route.selectionWithoutOwnPods {
      let isLastResort = next.tolerated == .failing || next.keptLast
      let takesOver = rules.readers != .nobody && reader[\.departing, name] == true
      let listing =
        isLastResort ? rules.lastResort[pods] : takesOver ? .ready : rules.successor[pods]
      add(targets(.successors, of: route), index, as: listing)
    }
    // Cilium has no flows to keep, and some of its releases choose any endpoint that serves (`ParseEndpointSliceV1`).
    guard route.port.transport == .udp, gateways == nil, !borrower.platform.translatesFirst else {
      return
    }
    // MetalLB announces a Service that has a serving endpoint (`EndpointCanServe` in metallb/metallb).
    if pods == .none, rules.selected.withoutPods != .ready { return }
    let holders = route.targets(.sessionHolders)
    add(holders, index, as: .flowsOnly)
    for target in holders where rules.readers == .meshes {
      let new = Backend(address: target.address, listing: .flowsOnly)
      flowHolders[target.address, default: new].ports[index] = target.port
    }
  }

  /// True if endpoints that are not ready may be listed for a failover.
  private var allowsReserve: Bool {
    // kube-proxy moves a flow of datagrams only when its endpoint stops serving, so the flow would never return.
    if borrower.ports.contains(where: { $0.transport == .udp }) { return false }
    // Cilium routes by zone only if every endpoint has a hint (cilium/cilium, `DefaultSelectBackends`).
    return borrower.service.trafficDistribution == nil || !borrower.platform.translatesFirst
  }

  private func targets(_ role: Route.Role, of route: Route) -> [IPEndpoint] {
    guard let gateways else { return route.targets(role) }
    return route.offers.flatMap { offer in
      let families = Set(offer.targets(route.endpoints(role, of: offer)).map(\.address.family))
      return (gateways[offer.port.key] ?? []).filter { families.contains($0.address.family) }
    }
  }

  private mutating func add(_ targets: [IPEndpoint], _ index: Int, as wanted: BorrowedListing) {
    let listing = (wanted == .dormant || wanted == .serving) && !allowsReserve ? .withheld : wanted
    for target in targets {
      let new = Backend(address: target.address, listing: listing)
      var backend = backends[target.address] ?? new
      // An endpoint has one condition for all of its ports.
      if backend.listing > listing { continue }
      if backend.listing < listing { backend = new }
      backend.ports[index] = target.port
      backends[target.address] = backend
    }
  }

  // MARK: A headless Service

  /// CoreDNS answers the Service's name with all ready endpoints, and a member's name with all that have its hostname
  /// (coredns/coredns, `findServices` in `plugin/kubernetes/kubernetes.go`).
  private mutating func listMembers(_ ordinary: OrdinaryRoutes) {
    let key = ObjectKey(namespace: name.namespace, name: "\(name.name)-starling-members")
    // A StatefulSet's Pod has its hostname as its name, and exists before its endpoint does.
    let pods = borrower.remote.flatMap(\.endpoints).map(\.hostname).filter {
      reader[ObjectID(.pods, ObjectKey(namespace: name.namespace, name: $0))] != nil
    }
    let names = Set(pods + borrower.endpoints.map(\.hostname)).subtracting([""])
    let owners = MemberOwners(
      reader[ObjectID(.endpointSlices, key)]?.annotations[MemberOwners.annotation] ?? "",
      remote: borrower.remote, local: borrower.service.isPlaceholder ? nil : (reader.cluster, names)
    )
    if case let text = owners.text, !text.isEmpty {
      desired.append(
        DesiredObject(
          .endpointSlices, key, labels: labels, annotations: [MemberOwners.annotation: text],
          ["addressType": "IPv4", "endpoints": .array([])], owner: owner))
    }
    for export in borrower.remote {
      let offers = ordinary.routes.map { $0.offer(of: export.cluster) }
      let selected = ordinary.selection?.endpoints(of: export.cluster, among: export.endpoints)
      for endpoint in selected ?? [] {
        var backend = Backend(
          address: endpoint.address, listing: .ready,
          hostname: owners.hostname(of: endpoint, in: export.cluster))
        for (index, offer) in offers.enumerated() {
          backend.ports[index] = offer?.targets([endpoint]).first?.port
        }
        backends[endpoint.address] = backend
      }
    }
  }

  // MARK: Objects

  private var labels: [String: String] {
    [
      ObjectNames.slice: borrower.slice.name, DerivedEndpoints.importLabel: name.name,
      ObjectNames.endpointSliceManager: ObjectNames.endpointSliceManagerName,
    ]
  }

  private var endpointSlices: [DesiredObject] {
    var labels = labels.merging([ObjectNames.serviceName: name.name]) { $1 }
    // Beside an own Pod, kube-proxy is meant to use both.
    let isShared = rules.readers == .proxy && borrower.hasServingPod
    labels[ObjectNames.yieldsTo] = isShared ? nil : rules.yieldsTo?.rawValue
    let marked = labels.merging([K8s.EndpointSlice.flowsLabel: "true"]) { $1 }
    let flows = endpointSlices(of: flowHolders, stem: "starling-flows", labels: marked)
    if rules.readers == .meshes { labels[K8s.EndpointSlice.hidingLabel] = "" }
    return flows + endpointSlices(of: backends, stem: "starling", labels: labels)
  }

  /// One object has ready and reserve endpoints, so that kube-proxy never sees an endpoint as both.
  private func endpointSlices(
    of backends: [IPAddress: Backend], stem: String, labels: [String: String]
  ) -> [DesiredObject] {
    let kinds = Dictionary(grouping: backends.values.sorted { $0.address < $1.address }) {
      let ports = $0.ports.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
      return ($0.address.family == .v4 ? "4-" : "6-")
        + String(StableHash.of(ports.joined(separator: ",")), radix: 36)
    }
    return kinds.sorted { $0.key < $1.key }.flatMap { kind, backends in
      let entries = backends[0].ports.sorted { $0.key < $1.key }.map { index, number in
        let port = borrower.ports[index]
        return JSON.object([
          "name": .string(port.name), "port": .integer(Int64(number)),
          "protocol": .string(port.transport.rawValue),
          "appProtocol": port.appProtocol.isEmpty ? nil : .string(port.appProtocol),
        ])
      }
      let prefix = "\(name.name)-\(stem)-\(kind)-"
      let listed = backends.filter { $0.listing != .withheld && !borrower.awaitsPods }
      return reader.divide(listed, prefix: prefix, address: \.address).map { key, part in
        DesiredObject(
          endpointSlice: key, labels: labels, backends[0].address.family, ports: entries,
          endpoints: part.map(Self.json), owner: owner)
      }
    }
  }

  private static func json(_ backend: Backend) -> JSON {
    .object([
      "addresses": [.string("\(backend.address)")], "conditions": backend.listing.conditions,
      "hostname": backend.hostname.map { .string($0) },
    ])
  }
}
