internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// Plans the EndpointSlices that give a user's Service, or a stand-in, the endpoints of other clusters.
///
/// kube-proxy joins all EndpointSlices that name a Service, and matches their ports by name and protocol
/// (kubernetes/kubernetes, `pkg/proxy/endpointslicecache.go`). The objects are named and labelled as `DerivedEndpoints`
/// are, for the same readers. `ServiceIndex` of every release keeps them out of exports.
///
/// Every client of the Service gets what is listed, and only Pods of the slice reach other clusters. So borrowed endpoints
/// stay out of kube-proxy's choice while an own Pod serves, and diversions carry out the traffic policy. A front door lifts
/// that limit.
struct BorrowedEndpoints {
  struct Input {
    /// The Service that borrows.
    var own: K8s.Service
    var imported: ServiceImport
    var slice: SliceView
    var reachability: Reachability
    /// The ServiceImport.
    var owner: ObjectID
    var parts: EndpointParts
    /// The gateways' Pods that lead to each port of the import; `nil` if nodes route to slice addresses.
    var gateways: [String: [IPEndpoint]]?
    /// See `ServicePlanner.hasCurrentNodes`.
    var hasCurrentNodes = true
    var hasKubeProxy = false
    /// See `Departures`.
    var isDeparting = false
    /// True if the Service's own Pods are not known yet. Nothing is listed in their place.
    var awaitsPods = false
  }

  /// An endpoint of another cluster, or a gateway.
  private struct Backend {
    var address: IPAddress
    var listing: BorrowedListing
    var hostname: String?
    /// The numbers to dial, keyed by the index of the Service's port.
    var ports: [Int: UInt16] = [:]
  }

  private(set) var desired: [DesiredObject] = []
  private(set) var diversions: [Diversion] = []
  /// For each port with a ready Pod, the diversion that does without it, if that would serve as well.
  private(set) var standbys: [Diversion] = []
  private(set) var door: NodeDoor?
  private(set) var decision = NameDecision()
  /// The Service's ports that no other cluster exports, such as `80/TCP`.
  private(set) var unmatched: [String] = []
  private(set) var statements: Set<EventRecorder.Statement> = []

  private let input: Input
  private let ports: [K8s.Service.Port]
  private let ownSlices: [K8s.EndpointSlice]
  private let ownEndpoints: [ServiceEndpoint]
  /// The exports of other clusters, with the endpoints in the Service's families.
  private let remote: [ServiceExport]
  private var backends: [IPAddress: Backend] = [:]
  /// True if kube-proxy does not see `backends`. It then gets `flowHolders`, so that it keeps diverted UDP flows.
  private var isHidden = false
  private var flowHolders: [IPAddress: Backend] = [:]

  private var cluster: String { input.reachability.local }
  private var name: ServiceName { input.imported.service }
  private var isRouted: Bool { input.slice.network?.overlay == SliceOverlay.none }

  init(_ input: Input) {
    self.input = input
    ports = Array(input.own.ports.prefix(ServiceExport.portLimit))
    ownSlices = input.parts.index.endpointSlices(
      of: input.imported.service, in: input.parts.objects)
    ownEndpoints = Self.endpoints(ownSlices)
    let families = input.own.ipFamilies
    remote = input.imported.exports.filter { $0.cluster != input.reachability.local }.map {
      var export = $0
      export.endpoints.removeAll { !families.isEmpty && !families.contains($0.address.family) }
      return export
    }
    if input.own.isHeadless {
      planHeadless()
    } else if input.own.internalTrafficPolicy != "Local" {
      isHidden = mayHide
      for index in ports.indices { planPort(index) }
      if sharesLoad, !isRouted, !hasDoor, !backends.isEmpty {
        statements.insert(OutsideClients.sharedLoad(of: input.own, isHidden: isHidden))
      }
    } else {
      decision.isNodeLocal = true
    }
    decision.hasOpenDoor = hasDoor && input.own.needsOwnPods == nil
    desired += endpointSlices
    planDoor()
  }

  /// Returns the export's port with the same number, or else with the same name. The import has only the older of two
  /// ports with one name.
  private static func match(_ port: K8s.Service.Port, in export: ServiceExport) -> ServicePort? {
    let candidates = export.ports.filter { $0.transport.rawValue == port.transport }
    return candidates.first { $0.port == port.number }
      ?? candidates.first { !port.name.isEmpty && $0.name == port.name }
  }

  /// Returns the Service's own endpoints as kube-proxy sees them. The export may be absent, and omits Pods that opt out.
  private static func endpoints(_ slices: [K8s.EndpointSlice]) -> [ServiceEndpoint] {
    var out: [IPAddress: ServiceEndpoint] = [:]
    for item in slices.flatMap(\.endpoints) {
      guard let address = item.address, out[address]?.ready != true else { continue }
      out[address] = ServiceEndpoint(
        address: address, hostname: item.hostname ?? "", ready: item.isReady,
        isTerminating: !item.isReady && item.isDraining)
    }
    if !out.values.contains(where: \.ready) {
      for (address, endpoint) in out where endpoint.isTerminating { out[address]?.ready = true }
    }
    return out.values.sorted { $0.address < $1.address }
  }

  private func selection(among exports: [ServiceExport], own: [ServiceEndpoint])
    -> EndpointSelection
  {
    var local = input.imported.export(of: cluster) ?? ServiceExport(cluster: cluster, service: name)
    local.endpoints = own
    var choice = input.imported
    choice.type = input.own.isHeadless ? .headless : .clusterSetIP
    choice.exports = exports + [local]
    return EndpointSelection(choice, in: input.slice, reachability: input.reachability)
  }

  private func dialled(_ port: ServicePort, _ endpoint: ServiceEndpoint, _ export: ServiceExport)
    -> UInt16?
  {
    ImportedEndpoints.dialled(port, at: endpoint, of: export, isTranslated: !isRouted)
  }

  /// True if all clients can use borrowed endpoints, by the network's design or by the user's word. They are then ready
  /// beside the Service's own.
  private var sharesLoad: Bool {
    isRouted
      ? !input.own.hasDirectBalancer
      : hasDoor
        || (input.own.annotations[ObjectNames.span] == "true" && !input.own.isReachedFromOutside)
  }

  // MARK: The front door

  private var hasDoor: Bool { input.own.wantsFrontDoor && !isRouted && doorObstacle == nil }

  private var doorObstacle: String? {
    if !input.slice.traffic.allowsFrontDoors {
      return "slice \(input.slice.name) lacks traffic.frontDoor"
    }
    if input.gateways != nil { return "this cluster has no node agents" }
    if !input.hasCurrentNodes { return "a node agent or the CRDs are of an earlier release" }
    if isProxyReplaced { return "Cilium replaces kube-proxy" }
    if input.own.hasDirectBalancer { return "the cloud sends straight to Pods" }
    return namespaceLabels[ObjectNames.slice] == input.slice.name
      ? nil : "namespace \(name.namespace) lacks the label \(ObjectNames.slice)=\(input.slice.name)"
  }

  private var namespaceLabels: [String: String] {
    input.parts.objects[ObjectID(.namespaces, ObjectKey(name: name.namespace))]?.labels ?? [:]
  }

  /// An open door has all endpoints of other clusters, so that nodes know each before a client is given it. Without one,
  /// nodes refuse outside clients while the user's Service has no Pod.
  private mutating func planDoor() {
    guard !isRouted else { return }
    if input.own.wantsFrontDoor, let reason = doorObstacle {
      statements.insert(OutsideClients.closedDoor(of: input.own, because: reason))
    } else if hasDoor, let reason = input.own.needsOwnPods {
      let note =
        "the clients of its load balancer and node ports do not reach other clusters. \(reason)"
      statements.insert(OutsideClients.limitedDoor(of: input.own, note))
    }
    let isEmpty = !input.own.isStandIn && !ownEndpoints.contains(where: \.ready)
    guard input.gateways == nil, hasDoor || isEmpty else { return }
    var (listed, others) = ([TransportEndpoint](), [TransportEndpoint]())
    for export in remote {
      for port in ports.compactMap({ Self.match($0, in: export) }) {
        for endpoint in export.endpoints {
          guard let number = dialled(port, endpoint, export) else { continue }
          let target = TransportEndpoint(IPEndpoint(endpoint.address, port: number), port.transport)
          if backends[endpoint.address] != nil {
            listed.append(target)
          } else {
            others.append(target)
          }
        }
      }
    }
    guard hasDoor || !listed.isEmpty else { return }
    let targets = (listed + (hasDoor ? others : [])).prefix(NodeDoor.targetLimit)
    door = NodeDoor(service: name, isOpen: hasDoor, targets: Set(targets))
    guard hasDoor, listed.count > NodeDoor.targetLimit else { return }
    let note =
      "a front door holds \(NodeDoor.targetLimit) ports of endpoints, and outside clients do not reach the rest"
    statements.insert(OutsideClients.limitedDoor(of: input.own, note))
  }

  // MARK: A Service with a ClusterIP

  /// True if Cilium translates ClusterIPs, which it does before a node agent sees the packet.
  private var isProxyReplaced: Bool {
    let key = ObjectKey(namespace: ClusterDNSPlanner.namespace, name: "cilium-config")
    let mode = input.parts.objects[ObjectID(.configMaps, key)]?.json.at(
      "data", "kube-proxy-replacement")
    return mode == "true" || mode == "strict"
  }

  /// True if nodes divert the calls to the ClusterIP. Feeds pass on only the diversions of labelled namespaces.
  private var hasDivertingNodes: Bool {
    input.gateways == nil && !isRouted && !isProxyReplaced
      && namespaceLabels[ObjectNames.slice] == input.slice.name
  }

  /// True if diversions reach the slice's clients. Istio's proxies call ready endpoints instead of the ClusterIP.
  private var canDivert: Bool {
    let labels = namespaceLabels
    return hasDivertingNodes && labels["istio-injection"] != "enabled"
      && labels["istio.io/rev"] == nil
  }

  /// True if only meshes and ingress controllers need the endpoints that `span=true` lists. kube-proxy would give them to
  /// callers outside of the slice too. A program in its place obeys the same label, and needs them for lack of diversions.
  private var mayHide: Bool {
    sharesLoad && !hasDoor && hasDivertingNodes && input.hasCurrentNodes && input.hasKubeProxy
      && ports.indices.allSatisfy { !ownTargets($0) { $0.isReady || $0.isDraining }.isEmpty }
  }

  /// True if a reserve may stand beside ready Pods.
  private var allowsReserve: Bool {
    // kube-proxy moves a flow of datagrams only when its endpoint stops serving, so the flow would never return.
    if ports.contains(where: { $0.transport == "UDP" }) { return false }
    // Cilium routes by zone only if every endpoint has a hint (cilium/cilium, `DefaultSelectBackends`).
    if input.own.trafficDistribution != nil, isProxyReplaced { return false }
    return sharesLoad || !input.own.isReachedFromOutside
  }

  /// A reserve that serves would share all clients with the last, terminating Pod. Where diversions lead the slice's clients
  /// away from that Pod, the others keep it. A cluster with older manifests has no `ReserveKeeper`.
  private func reserve(hasReadyPod: Bool) -> BorrowedListing {
    guard allowsReserve else { return .withheld }
    if canDivert, !sharesLoad, input.hasCurrentNodes { return .dormant }
    return hasReadyPod ? .serving : .withheld
  }

  /// A Pod exits before its kubelet reports that, so the slice's clients have to leave it while it terminates.
  private var precedence: ReserveKeeper.Precedence {
    canDivert || isHidden || input.own.isReachedFromOutside ? .serving : .ready
  }

  /// True if a `ReserveKeeper` may switch the endpoints: kube-proxy has none ready beside an own Pod, and some client cannot use them.
  private var yields: Bool {
    !input.own.isHeadless
      && (!sharesLoad || isHidden
        || (!isRouted && !hasDoor && !ownEndpoints.contains(where: \.ready)))
  }

  private mutating func planPort(_ index: Int) {
    let port = ports[index]
    let exports = remote.compactMap { Self.match(port, in: $0).map($0.forClients(of:)) }
    if exports.isEmpty { unmatched.append("\(port.number ?? 0)/\(port.transport)") }
    guard !exports.isEmpty || affinitySeconds != nil else { return }
    let ready = ownTargets(index, where: \.isReady)
    let own = ready.isEmpty ? ownTargets(index, where: \.isDraining) : ready
    let current = selection(among: exports, own: ownEndpoints)
    if !exports.isEmpty, decision.selection == nil { decision.selection = current }
    let selected = targets(of: current, among: exports, port)
    let givesWay = ready.isEmpty && precedence == .ready
    let isListed = own.isEmpty || sharesLoad || givesWay
    let spare = reserve(hasReadyPod: !ready.isEmpty)
    for target in selected { add(target, index, as: isListed ? .ready : spare) }
    var replacements: [IPEndpoint] = []
    if !own.isEmpty {
      let next = selection(among: exports, own: [])
      let isLastResort = next.tolerated == .failing || next.keptLast
      let takesOver = input.isDeparting && sharesLoad && !isLastResort
      // A reserve that serves would take connections from the last, terminating Pod, which comes before a last resort.
      var listing = takesOver ? .ready : spare
      if isLastResort, spare == .serving { listing = isHidden ? .dormant : .withheld }
      let successors = targets(of: next, among: exports, port)
      for target in successors { add(target, index, as: listing) }
      if !ready.isEmpty, canStandBy(next, for: port) { replacements = successors }
    } else if !selected.isEmpty, !input.awaitsPods, input.own.isReachedFromOutside,
      !sharesLoad || input.own.object.spec["externalTrafficPolicy"] == "Local"
    {
      statements.insert(OutsideClients.unserved(by: input.own))
    }
    let hasSessions = input.gateways == nil && (port.transport == "UDP" || affinitySeconds != nil)
    let holders = hasSessions ? targets(of: current, among: exports, port, withSpares: true) : []
    // Cilium has no flows to keep, and some of its releases choose any endpoint that serves (`ParseEndpointSliceV1`).
    for target in holders where port.transport == "UDP" && !isProxyReplaced {
      add(target, index, as: .held)
      guard isHidden else { continue }
      flowHolders[target.address, default: Backend(address: target.address, listing: .held)].ports[
        index] = target.port
    }
    let localShare = current.shares.first { $0.cluster == cluster }?.count ?? 0
    diversions += divert(port, from: own, keeping: localShare, to: selected, holders: holders)
    guard !replacements.isEmpty else { return }
    let all = divert(port, from: own, keeping: 0, to: replacements, holders: holders)
    standbys += all.filter { !$0.isHandover && !$0.targets.isEmpty }
  }

  /// A last resort must not get connections that a ready Pod may serve. Neither may a flow of datagrams be diverted, because
  /// kube-proxy brings it back only when the Service's endpoints change.
  private func canStandBy(_ next: EndpointSelection, for port: K8s.Service.Port) -> Bool {
    let access = input.slice.access
    let isForbidden =
      access.mode == .enforce
      && access.rules(from: cluster, to: name, ports: input.imported.ports).isEmpty
    return port.transport != "UDP" && !isForbidden && next.tolerated == .answering
      && !next.keptLast && input.reachability.demoted.isDisjoint(with: next.clusters)
  }

  private var affinitySeconds: Int? { input.own.clientIPAffinitySeconds }

  /// A Service with an affinity always has a diversion, so that nodes know its clients when the shares change. A stand-in
  /// needs none: it has no Pods, and kube-proxy places all of its clients.
  ///
  /// - Parameter share: the number of own endpoints that the policy selects.
  private func divert(
    _ port: K8s.Service.Port, from own: [IPEndpoint], keeping share: Int, to selected: [IPEndpoint],
    holders: [IPEndpoint]
  ) -> [Diversion] {
    guard input.gateways == nil, !isRouted, let number = port.number,
      let transport = TransportProtocol(rawValue: port.transport)
    else { return [] }
    return input.own.clusterIPs.compactMap { address in
      let far = selected.filter { $0.address.family == address.family }.sorted()
      let near = own.filter { $0.address.family == address.family }
      let isLasting = affinitySeconds != nil && !input.own.isStandIn
      guard !far.isEmpty || (isLasting && !near.isEmpty) else { return nil }
      let kept = holders.filter { isLasting && $0.address.family == address.family }
      let isProxied = sharesLoad && !isHidden
      let permille = Diversion.permille(
        selected: (share, far.count), listed: (near.count, isProxied ? far.count : 0))
      return Diversion(
        slice: input.slice.name, address: address, transport: transport, port: number,
        permille: near.isEmpty ? 1000 : permille,
        affinitySeconds: affinitySeconds, targets: far, holders: kept.sorted(),
        local: isProxied && !hasDoor && !far.isEmpty ? near : [], isHandover: near.isEmpty,
        isOnlyForSessions: isLasting && (near.isEmpty || far.isEmpty))
    }
  }

  /// Returns some of the Service's own endpoints of a port, ascending.
  private func ownTargets(_ index: Int, where isWanted: (K8s.EndpointSlice.Endpoint) -> Bool)
    -> [IPEndpoint]
  {
    let found = ownSlices.flatMap { slice -> [IPEndpoint] in
      let number = slice.port(named: ports[index].name)?.number.flatMap { UInt16(exactly: $0) }
      guard let number else { return [] }
      return slice.endpoints.filter(isWanted).compactMap(\.address).map {
        IPEndpoint($0, port: number)
      }
    }
    return Set(found).sorted()
  }

  private func targets(
    of selection: EndpointSelection, among exports: [ServiceExport], _ own: K8s.Service.Port,
    withSpares: Bool = false
  ) -> [IPEndpoint] {
    let kept = affinitySeconds == nil ? [] : input.parts.listedAsReady
    return exports.flatMap { export -> [IPEndpoint] in
      guard let port = Self.match(own, in: export) else { return [] }
      let endpoints =
        withSpares
        ? selection.holders(in: export.cluster, among: export.endpoints)
        : selection.endpoints(of: export.cluster, among: export.endpoints, keeping: kept)
      let found = endpoints.compactMap {
        endpoint in dialled(port, endpoint, export).map { IPEndpoint(endpoint.address, port: $0) }
      }
      guard let gateways = input.gateways else { return found }
      let families = Set(found.map(\.address.family))
      return (gateways[port.key] ?? []).filter { families.contains($0.address.family) }
    }
  }

  private mutating func add(_ target: IPEndpoint, _ index: Int, as listing: BorrowedListing) {
    let new = Backend(address: target.address, listing: listing)
    var backend = backends[target.address] ?? new
    // An endpoint has one condition for all of its ports.
    if backend.listing > listing { return }
    if backend.listing < listing { backend = new }
    backend.ports[index] = target.port
    backends[target.address] = backend
  }

  // MARK: A headless Service

  /// CoreDNS answers the Service's name with all ready endpoints, and a member's name with all that have its hostname
  /// (coredns/coredns, `findServices` in `plugin/kubernetes/kubernetes.go`).
  private mutating func planHeadless() {
    let objects = input.parts.objects
    let key = ObjectKey(namespace: name.namespace, name: "\(name.name)-starling-members")
    // A StatefulSet's Pod has its hostname as its name, and exists before its endpoint does.
    let pods = remote.flatMap(\.endpoints).map(\.hostname).filter {
      objects[ObjectID(.pods, ObjectKey(namespace: name.namespace, name: $0))] != nil
    }
    let names = Set(pods + ownEndpoints.map(\.hostname)).subtracting([""])
    let isStandIn = input.own.isStandIn && !input.own.isTakenStandIn
    let owners = MemberOwners(
      objects[ObjectID(.endpointSlices, key)]?.annotations[MemberOwners.annotation] ?? "",
      remote: remote, local: isStandIn ? nil : (cluster, names))
    if case let text = owners.text, !text.isEmpty {
      desired.append(
        DesiredObject(
          .endpointSlices, key, labels: labels, annotations: [MemberOwners.annotation: text],
          ["addressType": "IPv4", "endpoints": .array([])], owner: input.owner))
    }
    let selection = selection(among: remote, own: ownEndpoints)
    decision.selection = selection
    for export in remote {
      let matches = ports.map { Self.match($0, in: export) }
      for endpoint in selection.endpoints(of: export.cluster, among: export.endpoints) {
        var backend = Backend(
          address: endpoint.address, listing: .ready,
          hostname: owners.hostname(of: endpoint, in: export.cluster))
        for (index, port) in matches.enumerated() {
          backend.ports[index] = port.flatMap { dialled($0, endpoint, export) }
        }
        backends[endpoint.address] = backend
      }
    }
    if !backends.isEmpty, !sharesLoad, !isStandIn {
      statements.insert(OutsideClients.remoteMembers(of: input.own))
    }
  }

  // MARK: Objects

  private var labels: [String: String] {
    [
      ObjectNames.slice: input.slice.name, DerivedEndpoints.importLabel: name.name,
      ObjectNames.endpointSliceManager: ObjectNames.endpointSliceManagerName,
    ]
  }

  private var endpointSlices: [DesiredObject] {
    var labels = labels.merging([ObjectNames.serviceName: name.name]) { $1 }
    if yields { labels[ObjectNames.yieldsTo] = precedence.rawValue }
    let marked = labels.merging([K8s.EndpointSlice.flowsLabel: "true"]) { $1 }
    let flows = endpointSlices(of: flowHolders, stem: "starling-flows", labels: marked)
    if isHidden { labels[K8s.EndpointSlice.hidingLabel] = "" }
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
        JSON.object([
          "name": .string(ports[index].name), "port": .integer(Int64(number)),
          "protocol": .string(ports[index].transport),
          "appProtocol": ports[index].appProtocol.map { .string($0) },
        ])
      }
      let prefix = "\(name.name)-\(stem)-\(kind)-"
      let listed = backends.filter { $0.listing != .withheld && !input.awaitsPods }
      return input.parts.divide(listed, prefix: prefix, address: \.address).map { key, part in
        DesiredObject(
          .endpointSlices, key, labels: labels,
          [
            "addressType": ImportPlanner.name(backends[0].address.family),
            "ports": .array(entries), "endpoints": .array(part.map { Self.json($0) }),
          ], owner: input.owner)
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
