public import Base
public import Controller
public import Kubernetes
public import Slices

/// Plans one NodeNetwork for each Node, with that node's part of the slices. Each agent combines all NodeNetworks
/// itself, so a changed Pod changes one small object, regardless of the number of nodes.
///
/// The addresses and chunks in an existing NodeNetwork are kept, so they survive a change of the leader. So do its
/// withdrawn endpoints.
///
/// In a cluster without node agents each gateway takes the place of a node, and has the Pods of all nodes.
public struct NodeNetworkPlanner: Sendable {
  /// The types that this planner needs watched. It writes nothing unless all are served, permitted and complete.
  public static let watched: [ResourceType] = [.nodes, .pods, .nodeNetworks]
  /// The fields that are read, keyed by watched type.
  public static let keeps: [ResourceType: [[String]]] = [
    .nodes: [
      ["metadata", "labels"], ["spec", "taints"], ["spec", "podCIDRs"],
      ["status", "addresses"],
    ],
    .pods: NodePods.keeps,
  ]
  /// The kubelet's label for the operating system of its node.
  public static let systemLabel = "kubernetes.io/os"

  /// The settings of one slice that all nodes share.
  private struct Common: Hashable, Sendable {
    var name: String
    var overlay: SliceOverlay
    var cidr: IPPrefix
    var ipv6Cidr: IPPrefix?
    var block: IPPrefix
    var network: UInt32
    var namespaces: [String]
    /// The gateways, ascending by replica, each with its slice address and the addresses of its Pod.
    var gateways: [Gateway]
    var tunnelMTU: Int
    var addresses: [String: IPAddress] = [:]
    var chunks: [String: IPPrefix] = [:]
  }

  private struct Gateway: Hashable, Sendable {
    var address: IPAddress
    var underlays: [IPAddress]
    /// True if this gateway has had no tunnel yet, and another gateway has.
    var isNew: Bool
  }

  /// The numbers of a node's Pods in a slice that have, and that lack, an address of the slice's family.
  private struct Count: Hashable, Sendable {
    var with = 0
    var without = 0
  }

  /// The statements for people that hold now.
  public private(set) var statements: Set<EventRecorder.Statement> = []

  /// The endpoints that nodes do not serve yet.
  var rollout = EndpointRollout()

  private let cluster: String
  private let usesGatewayPath: Bool
  /// The gateways that have a NodeNetwork, keyed by its name.
  private var translating: [String: TranslatingGateway] = [:]
  private(set) var imports = GatewayImports()
  private var diversions = NodeDiversions()
  private var pods: NodePods
  private var underlays: [String: IPAddress] = [:]
  /// The internal addresses, keyed by node.
  private var hosts: [String: [IPAddress]] = [:]
  /// The further addresses at which gateways see Pods with `hostNetwork`, keyed by node; absent if they are unknown.
  private var masquerades: [String: [IPAddress]] = [:]
  private var away: Set<String> = []
  /// The counts, keyed by node, then by slice.
  private var counts: [String: [String: Count]] = [:]
  private var access = NodeAccess()
  private var common: [Common] = []
  /// The slices in which each gateway Pod has had a tunnel.
  private var connected: [ObjectKey: Set<String>] = [:]
  private var frames = FrameSizes()
  private var placement = EndpointPlacement()
  private(set) var named = NodeMembers()
  private var withdrawnImports: [String: [ServiceExport]] = [:]
  private var namespaces: [String: String] = [:]
  /// See `Inheritance.outdated`; without the namespaces that do not consent.
  private var outdated: [String: Set<String>] = [:]
  private var dirty: Set<String> = []
  private var actions: [String: [ObjectDiffer.Action]] = [:]
  private var isStale = true
  /// True if this peer writes the NodeNetworks.
  private var isWriter = false
  /// The written endpoints, until the end of the first pass as the writer.
  private var inherited: InheritedEndpoints?
  private(set) var inheritedFilters = InheritedFilters()

  /// Creates a planner for a cluster.
  ///
  /// - Parameters:
  ///   - namespace: the peers' namespace, in which gateways run.
  ///   - usesGatewayPath: true if the cluster has no node agents.
  public init(cluster: String, namespace: String, usesGatewayPath: Bool = false) {
    self.cluster = cluster
    self.usesGatewayPath = usesGatewayPath
    pods = NodePods(namespace: namespace)
  }

  /// Returns the cluster's nodes with the slice addresses that their NodeNetworks have; `nil` if they are not all known.
  ///
  /// - Parameter usesGatewayPath: true returns the gateways. They need such an address too, because tunnels let no UDP
  ///   through to a gateway's own (`ClosedAddresses`).
  public static func nodes(in objects: ClusterObjects, usesGatewayPath: Bool = false)
    -> NodeAddresses.Present?
  {
    guard isReadable(objects) else { return nil }
    let names =
      usesGatewayPath
      ? objects.list(K8s.Deployment.self).filter(\.belongsToGateway).map(\.name)
      : objects.list(K8s.Node.self).filter { !$0.internalIPs.isEmpty }.map(\.name)
    var out: NodeAddresses.Present = [:]
    for name in names {
      let slices = objects.get(K8s.NodeNetwork.self, ObjectKey(name: name))?.slices ?? []
      out[name] = slices.reduce(into: [:]) { written, slice in
        if let name = slice.name { written[name] = slice.nodeAddress }
      }
    }
    return out
  }

  private static func isReadable(_ objects: ClusterObjects) -> Bool {
    watched.allSatisfy { objects.isServed($0) && objects.isComplete($0) }
  }

  /// Returns the value of `LocalCluster.inheritedEndpoints`. Call it in each pass, before `plan`.
  mutating func inheritedEndpoints(
    _ objects: ClusterObjects, changed: Changes<ObjectID>, mayWrite: Bool
  ) -> [ServiceName: [ExportedEndpoint]]? {
    let isReadable = Self.isReadable(objects)
    let wasWriter = exchange(&isWriter, with: mayWrite && isReadable)
    if wasWriter != isWriter { dirty.formUnion(underlays.keys) }
    guard isReadable, !(wasWriter && isWriter) else {
      inherited = nil
      return nil
    }
    let unread = inherited == nil ? .all : changed
    if inherited == nil { inherited = InheritedEndpoints() }
    inherited?.update(objects, changed: unread)
    return inherited?.endpoints
  }

  /// Plans the NodeNetworks of the cluster's nodes.
  ///
  /// - Parameters:
  ///   - changed: the objects that changed since the last call.
  ///   - services: the planner of services, after its own `plan` of this pass.
  ///   - outdated: the slices whose definition is an old one, each with the namespaces that it lacks.
  /// - Returns: all outstanding requests.
  public mutating func plan(
    _ plan: ClusterPlan, _ objects: ClusterObjects, changed: Changes<ObjectID>,
    services: ServicePlanner, outdated: [String: Set<String>] = [:], now: Instant
  ) -> [ObjectDiffer.Action] {
    guard Self.isReadable(objects) else {
      isStale = true
      return []
    }
    let isWhole = isStale || changed == .all
    let isViewChanged = plan.observation.hasSliceChanges
    if isWhole { reset() }
    let known = connected
    observe(objects, isWhole ? .all : changed)
    let areGatewaysChanged =
      frames.update(objects, changed: isWhole ? .all : changed) || connected != known
    let isLayoutChanged = updateLayout(
      plan, objects, services, isWhole || isViewChanged || areGatewaysChanged ? .all : changed)
    if exchange(&self.outdated, with: outdated) != outdated
      || (!outdated.isEmpty && changed.contains { $0.key.namespace == pods.namespace })
    {
      dirty.formUnion(underlays.keys)
    }
    let oldAccess = access
    let wasWithdrawn = exchange(&withdrawnImports, with: plan.withdrawnImports)
    if isWhole || isViewChanged || !services.planned.isEmpty || wasWithdrawn != withdrawnImports {
      access = NodeAccess(plan, cluster: cluster, services.index, objects)
    }
    let oldParts = inheritedFilters.parts
    inheritedFilters.update(objects, plan.view, now: now)
    dirty.formUnion(oldParts.keys.filter { oldParts[$0] != inheritedFilters.parts[$0] })
    if isWhole || isLayoutChanged || access != oldAccess { dirty.formUnion(underlays.keys) }
    let difference = placement.update(
      isWhole ? .all : plan.changedServices,
      mayMove: isLayoutChanged || changed.contains { $0.type == .pods || $0.type == .nodes },
      plan,
      in: .init(pods: pods, hosts: hosts, away: away, namespaces: namespaces, inherited: inherited))
    dirty.formUnion((difference.added + difference.removed).map(\.endpoint.node))
    dirty.formUnion(named.update(plan, placement, imports: services.planned, now: now))
    let isDue = deadline.map { $0 <= now } ?? false
    if usesGatewayPath {
      rollout.update(difference, objects, gateways: Set(translating.filter(\.value.isReady).keys))
      if !dirty.isEmpty { findMasquerades(objects) }
      if isDue || !dirty.isEmpty || !services.planned.isEmpty {
        let hasChanged = imports.update(
          Array(services.gatewayImports.values.joined()),
          written: GatewayImport.written(in: objects), now: now)
        if hasChanged || !dirty.isEmpty { dirty.formUnion(underlays.keys) }
      }
    } else {
      rollout.update(difference, objects)
      if isDue || isWhole || isViewChanged || !services.planned.isEmpty,
        diversions.update(services.diversions, now: now)
      {
        dirty.formUnion(underlays.keys)
      }
    }
    for node in dirty { planNode(node, objects, plan.view, services.index) }
    // Events refer to the slice's object, which may appear later.
    if !dirty.isEmpty || isViewChanged
      || changed.contains(where: { $0.type == .slices || $0.type == .networkPolicies })
    {
      statements = findings(objects)
      if hosts.count > 1 {
        let isolated = IsolatedHostPods(pods: pods, namespaces: namespaces, objects: objects)
        statements.formUnion(plan.view.slices(of: cluster).compactMap(isolated.warning))
      }
    }
    dirty = []
    isStale = false
    return actions.sorted { $0.key < $1.key }.flatMap(\.value)
  }

  /// The time at which the plan changes by itself.
  var deadline: Instant? { usesGatewayPath ? imports.deadline : diversions.deadline }

  /// The namespaces and calling Services of all Pods.
  public var callers: Callers { access.callers(hosts.keys.flatMap(pods.pods(on:)), hosts: [:]) }

  private mutating func reset() {
    pods = NodePods(namespace: pods.namespace)
    (actions, counts, connected) = ([:], [:], [:])
  }

  /// Returns a warning for each slice that no Pod can enter, because no Pod has an address of the slice's family.
  private func findings(_ objects: ClusterObjects) -> Set<EventRecorder.Statement> {
    var sums: [String: Count] = [:]
    for (slice, count) in counts.values.flatMap({ $0 }) {
      sums[slice, default: Count()].with += count.with
      sums[slice, default: Count()].without += count.without
    }
    var out: Set<EventRecorder.Statement> = []
    for slice in common where usesGatewayPath {
      guard let object = objects[ObjectID(.slices, ObjectKey(name: slice.name))] else { continue }
      let missing = imports.leftOut.count { $0.slice == slice.name }
      let stranger = hosts.keys.filter { masquerades[$0] == nil }.flatMap(pods.pods(on:)).filter {
        $0.pod.usesHostNetwork && !$0.pod.isOptedOut && namespaces[$0.key.namespace] == slice.name
      }.map(\.key).min()
      let remark = "Pods get no interface in the slice, and reach only services"
      let notes: [String?] = [
        stranger.map {
          "Pod \($0) has hostNetwork, and reaches other clusters only if the network keeps its "
            + "node's InternalIP as the source. Turn hostNetwork off, or set the label "
            + "\(ObjectNames.optOut) if it needs no other cluster"
        },
        slice.overlay == .pod ? remark : nil,
        missing > 0 ? "the gateways have no port left for \(missing) ports of imports" : nil,
      ]
      for case let note? in notes {
        out.insert(
          EventRecorder.Statement(
            object, .slices, isWarning: note != remark, reason: "DataPathLimited",
            note: "this cluster has no node agents: \(note)"))
      }
    }
    for slice in common {
      guard let sum = sums[slice.name], sum.with == 0, sum.without > 0,
        let object = objects[ObjectID(.slices, ObjectKey(name: slice.name))]
      else { continue }
      let family = slice.cidr.network.family == .v4 ? "IPv4" : "IPv6"
      out.insert(
        EventRecorder.Statement(
          object, .slices, isWarning: true, reason: "IPFamilyNotSupported",
          note: "the slice has addresses of \(family), and none of the Pods of its namespaces in "
            + "this cluster has one: they cannot enter it"))
    }
    return out
  }

  // MARK: Observed state

  private mutating func findMasquerades(_ objects: ClusterObjects) {
    masquerades = objects.list(K8s.Node.self).reduce(into: [:]) {
      $0[$1.name] = MasqueradeAddresses.of($1, among: pods)
    }
  }

  private mutating func observe(_ objects: ClusterObjects, _ changed: Changes<ObjectID>) {
    let ids: [ObjectID] =
      switch changed {
      case .only(let ids): Array(ids)
      case .all:
        [ResourceType.pods, .sliceGateways, .nodeNetworks].flatMap { type in
          objects.all(type).map { ObjectID(type, $0.key) }
        }
      }
    for id in ids {
      switch id.type {
      case .pods:
        dirty.formUnion(pods.update(id.key, objects.get(K8s.Pod.self, id.key)))
        if pods.gateways[id.key] == nil { connected[id.key] = nil }
      case .nodes, .nodeNetworks: dirty.insert(id.key.name)
      default: break
      }
    }
    for id in ids where id.type == .sliceGateways {
      guard let report = objects[id].flatMap({ SliceGatewayReport($0) }), !report.reachable.isEmpty
      else { continue }
      let pod = ObjectKey(namespace: pods.namespace, name: report.pod)
      if pods.gateways[pod] != nil { connected[pod, default: []].insert(report.slice) }
    }
  }

  // MARK: State common to all nodes

  /// Updates the state that all nodes share, and returns true if it changed.
  private mutating func updateLayout(
    _ plan: ClusterPlan, _ objects: ClusterObjects, _ services: ServicePlanner,
    _ changed: Changes<ObjectID>
  ) -> Bool {
    let isConcerned =
      services.namespaces != namespaces
      || changed.contains {
        $0.type == .nodes || $0.type == .nodeNetworks
          || (usesGatewayPath && $0.type == .deployments)
          || ($0.type == .pods && $0.key.namespace == pods.namespace)
      }
    guard isConcerned else { return false }
    let old = (common, underlays, namespaces)
    let (oldHosts, oldGateways) = (hosts, translating)
    namespaces = services.namespaces
    let nodes = objects.list(K8s.Node.self)
    hosts = nodes.reduce(into: [:]) { $0[$1.name] = $1.internalIPs }
    away = Set(nodes.filter(\.isDown).map(\.name))
    // VXLAN packets use these addresses. IPv4 is preferred.
    if usesGatewayPath { translating = TranslatingGateway.all(among: pods, away: away, objects) }
    let places = usesGatewayPath ? translating.mapValues(\.addresses) : hosts
    underlays = places.compactMapValues { all in all.first { $0.family == .v4 } ?? all.first }
    dirty.formUnion(oldGateways.keys.filter { translating[$0] == nil })
    common = slices(plan.view)
    for index in common.indices {
      let allocator = plan.allocators[common[index].name]
      assignAddresses(&common[index], objects, allocator)
    }
    return old != (common, underlays, namespaces) || oldHosts != hosts || oldGateways != translating
  }

  private func slices(_ view: ClustersetView) -> [Common] {
    var networks: Set<UInt32> = []
    return view.slices(of: cluster).compactMap { slice in
      guard slice.isActive(cluster), let network = slice.network,
        network.overlay != SliceOverlay.none, let cidr = network.cidr,
        let block = slice.member(cluster)?.block
      else { return nil }
      // Every peer computes the same number. After a collision, the slice with the later name takes the next number.
      var number = UInt32(truncatingIfNeeded: StableHash.of("\(cluster)/\(slice.name)")) & 0xff_ffff
      while number == 0 || !networks.insert(number).inserted { number = (number + 1) & 0xff_ffff }
      return Common(
        name: slice.name, overlay: network.overlay, cidr: cidr, ipv6Cidr: network.ipv6Cidr,
        block: block, network: number,
        namespaces: namespaces.filter { $0.value == slice.name }.keys.sorted(),
        gateways: gateways(of: slice.name, in: block), tunnelMTU: frames.mtu(of: slice.name))
    }
  }

  /// Returns the gateways of a slice, with one Pod for each replica.
  private func gateways(of slice: String, in block: IPPrefix) -> [Gateway] {
    var found: [Int: (underlays: [IPAddress], isNew: Bool)] = [:]
    for (key, pod) in pods.gateways.sorted(by: { $0.key < $1.key }) {
      guard let gateway = pod.gateway, gateway.slice.isEmpty || gateway.slice == slice,
        !pod.addresses.isEmpty
      else { continue }
      if found[gateway.replica] == nil {
        found[gateway.replica] = (
          pod.addresses, isNew: connected[key]?.contains(slice) != true
        )
      }
    }
    let areAllNew = found.values.allSatisfy(\.isNew)
    return found.sorted { $0.key < $1.key }.compactMap { replica, pod in
      AddressAllocator.gateway(replica, in: block).map {
        Gateway(address: $0, underlays: pod.underlays, isNew: pod.isNew && !areAllNew)
      }
    }
  }

  /// Gives all nodes their addresses and chunks. A chunk that is written stays.
  private func assignAddresses(
    _ slice: inout Common, _ objects: ClusterObjects, _ allocator: AddressAllocator?
  ) {
    let nodes = underlays.keys.sorted()
    for node in nodes { slice.addresses[node] = allocator?.allocations[.node(node)] }
    guard slice.overlay == .pod, !usesGatewayPath, let chunks = PodChunks(block: slice.block) else {
      return
    }
    var known: [String: IPPrefix] = [:]
    for node in nodes {
      let network = objects.get(K8s.NodeNetwork.self, ObjectKey(name: node))
      known[node] = network?.slices.first { $0.name == slice.name }?.chunk
    }
    slice.chunks = chunks.allot(nodes, known: known)
  }

  // MARK: One node

  private static func json(_ port: ServicePort) -> JSON {
    .object([
      "transport": .string(port.transport.rawValue), "port": .integer(Int64(port.targetPort)),
      "servicePort": port.port == port.targetPort ? nil : .integer(Int64(port.port)),
    ])
  }

  /// Both ends of a VXLAN packet need addresses of the same family.
  private static func json(
    _ gateways: [Gateway], from underlay: IPAddress, leaders: K8s.NodeNetwork.Slice?
  ) -> JSON {
    .array(
      gateways.compactMap { gateway -> JSON? in
        gateway.underlays.first { $0.family == underlay.family }.map {
          .object([
            "address": .string("\(gateway.address)"), "underlay": .string("\($0)"),
            "isNew": (leaders?.isNewGateway(at: $0) ?? gateway.isNew) ? true : nil,
          ])
        }
      })
  }

  private mutating func planNode(
    _ node: String, _ objects: ClusterObjects, _ view: ClustersetView, _ index: ServiceIndex
  ) {
    let id = ObjectID(.nodeNetworks, ObjectKey(name: node))
    counts[node] = nil
    named.begin(node)
    guard let underlay = underlays[node] else {
      // Delete the NodeNetwork of a node that is gone.
      actions[node] = ObjectDiffer.actions([], observed: objects, made: [id], mayDelete: true)
      if actions[node]?.isEmpty == true { actions[node] = nil }
      return
    }
    var slices: [JSON] = []
    let written = objects.get(K8s.NodeNetwork.self, id.key)?.slices ?? []
    for slice in common {
      let old = written.first { $0.name == slice.name }
      let members =
        usesGatewayPath ? Members() : members(of: slice, on: node, old, view, index)
      if let slice = json(slice, on: node, underlay, members, leaders: isWriter ? nil : old) {
        slices.append(slice)
      }
    }
    for old in written {
      guard let name = old.name, let kept = outdated[name] else { continue }
      let index = slices.firstIndex { $0["name"]?.string == name }
      let part = OutdatedPart(
        written: old, namespaces: kept,
        pods: (usesGatewayPath ? hosts.keys.sorted() : [node]).flatMap(pods.pods(on:))
      ) { [pods] in pods.place(of: $0) != nil }
      var merged = part.json(beside: index.map { slices[$0] })
      if let index {
        slices[index] = merged
        continue
      }
      if let block = IPPrefix(old.json["block"]?.string ?? "") {
        merged["gateways"] = Self.json(gateways(of: name, in: block), from: underlay, leaders: old)
      }
      slices.insert(merged, at: slices.count { $0["name"]?.string ?? "" < name })
    }
    let spec = JSON.object([
      "underlay": .string("\(underlay)"), "gateway": translating[node]?.json,
      "slices": .array(slices),
    ])
    let desired = DesiredObject(
      .nodeNetworks, id.key, ["spec": spec], owner: usesGatewayPath ? nil : ObjectID(.nodes, id.key)
    )
    let found = ObjectDiffer.actions([desired], observed: objects, managed: [])
    actions[node] = found.isEmpty ? nil : found
  }

  /// The endpoints of a node that send from their own address, and the Pods that wait to become such endpoints.
  private struct Members {
    var sources: [IPAddress: MemberSource] = [:]
    var waiting: Set<ObjectKey> = []
  }

  private mutating func members(
    of slice: Common, on node: String, _ written: K8s.NodeNetwork.Slice?, _ view: ClustersetView,
    _ index: ServiceIndex
  ) -> Members {
    let here = placement.endpoints(of: slice.name, on: node)
    var out = Members(
      sources: named.sources(
        among: here, on: node, own: hosts[node] ?? [], in: view.slices[slice.name]))
    // A Pod that can send already goes on, also when its Service is exported later.
    let settled = Set(out.sources.values.map(\.target) + (written?.sources ?? []))
    for (key, pod) in pods.pods(on: node) where namespaces[key.namespace] == slice.name {
      guard let name = pod.namingService, !pod.isOptedOut,
        index.isExported(ServiceName(namespace: key.namespace, name: name)),
        settled.isDisjoint(with: pod.addresses),
        pod.addresses.isEmpty || slice.ipv6Cidr != nil
          || pod.addresses.contains(where: { $0.family == slice.cidr.network.family })
      else { continue }
      if named.waits(key, pod) { out.waiting.insert(key) }
    }
    return out
  }

  /// - Parameter leaders: the part as the leader has written it, if this peer follows. Only the leader may remember that a
  ///   gateway once had a tunnel.
  private mutating func json(
    _ slice: Common, on node: String, _ underlay: IPAddress, _ named: Members,
    leaders: K8s.NodeNetwork.Slice?
  ) -> JSON? {
    guard let address = slice.addresses[node] else { return nil }
    let hosts = hosts.merging(masquerades) { $0 + $1 }
    var sources: Set<IPAddress> = []
    var count = Count()
    var optedOut: [String] = []
    let overlay = usesGatewayPath ? .service : slice.overlay
    let members = (usesGatewayPath ? hosts.keys.sorted() : [node]).flatMap(pods.pods(on:))
      .filter { namespaces[$0.key.namespace] == slice.name }
    for (key, pod) in members {
      if pod.isOptedOut {
        optedOut.append("\(key)")
      } else if !named.waiting.contains(key) {
        // Pods with their own link count too, because traffic to an import's ClusterIP passes through the node.
        let all = pod.addresses + (pod.usesHostNetwork ? hosts[pod.node] ?? [] : [])
        let own = all.filter { slice.ipv6Cidr != nil || $0.family == slice.cidr.network.family }
        sources.formUnion(own)
        guard pod.usesHostNetwork || overlay == .service else { continue }
        if own.isEmpty { count.without += all.isEmpty ? 0 : 1 } else { count.with += 1 }
      }
    }
    counts[node, default: [:]][slice.name] = count
    let here =
      usesGatewayPath
      ? placement.endpoints(of: slice.name) : placement.endpoints(of: slice.name, on: node)
    let isPod = overlay == .pod
    var filter = access.filter(
      of: slice.name, overlay, pods: members.filter { !$0.pod.isOptedOut },
      hosts: hosts,
      endpoints: here.map(\.endpoint))
    if let part = inheritedFilters.parts[node]?[slice.name] { filter?.addOutbound(of: part) }
    return .object([
      "name": .string(slice.name), "overlay": .string(overlay.rawValue),
      "cidr": .string("\(slice.cidr)"), "block": .string("\(slice.block)"),
      "network": .integer(Int64(slice.network)), "tunnelMTU": .integer(Int64(slice.tunnelMTU)),
      "nodeAddress": .string("\(address)"),
      "chunk": slice.chunks[node].map { .string("\($0)") },
      "gateways": Self.json(slice.gateways, from: underlay, leaders: leaders),
      "access": filter?.json,
      "imports": usesGatewayPath
        ? imports.json(
          of: slice.name,
          within: [slice.cidr] + [slice.ipv6Cidr?.embedding(slice.cidr)].compactMap { $0 }) : nil,
      "diversions": diversions.json(of: slice.name, on: node),
      "ipv6Cidr": slice.ipv6Cidr.map { .string("\($0)") },
      "namespaces": isPod ? .array(slice.namespaces.map { .string($0) }) : nil,
      "optedOut": isPod && !optedOut.isEmpty ? .array(optedOut.map { .string($0) }) : nil,
      "waiting": isPod && !named.waiting.isEmpty
        ? .array(named.waiting.sorted().map { .string("\($0)") }) : nil,
      "sources": .array(sources.sorted().map { .string("\($0)") }),
      "endpoints": .array(
        here.map { placed in
          let endpoint = placed.endpoint
          let source = named.sources[endpoint.address]
          let peers: [JSON] = (source?.peers ?? []).map { .string("\($0)") }
          return .object([
            "address": .string("\(endpoint.address)"), "target": .string("\(endpoint.target)"),
            "service": .string("\(endpoint.service)"),
            "ports": .array(endpoint.ports.map { Self.json($0) }),
            "pod": isPod ? placed.pod.map { .string("\($0)") } : nil,
            "outside": placed.isOutside ? true : nil,
            "hostname": endpoint.hostname.isEmpty ? nil : .string(endpoint.hostname),
            "source": source == nil ? nil : true, "peers": peers.isEmpty ? nil : .array(peers),
          ])
        }),
    ])
  }
}
