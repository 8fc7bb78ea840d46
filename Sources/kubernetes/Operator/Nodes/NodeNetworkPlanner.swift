internal import Base
internal import Controller
public import Kubernetes
internal import NodeObjects
public import Slices

/// Plans one NodeNetwork for each Node, with that node's part of the slices. What all nodes have to know stands once, in the
/// NodeTables. So a changed Pod changes a few small objects, regardless of the number of nodes.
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

  /// The numbers of a node's Pods in a slice that have, and that lack, an address of the slice's family.
  private struct Count: Hashable, Sendable {
    var with = 0
    var without = 0
    /// The Pods that need an address of the node's chunk.
    var linked = 0
  }

  /// The statements for people that hold now.
  private(set) var statements: Set<EventRecorder.Statement> = []
  /// The endpoints that nodes do not serve yet.
  private(set) var rollout = EndpointRollout()
  /// The reasons why a node does not serve slices, keyed by slice.
  private(set) var failures: [String: String] = [:]

  /// How full the Pod ranges are, in the slices that have any.
  private(set) var addressUse: [AddressUse] = []

  /// The NodeNetworks whose outstanding request takes an endpoint from clients.
  private(set) var removals: Set<ObjectID> = []

  private(set) var probes = ProbeReports()
  private(set) var room = NodeRoom()

  private var path: any PathPlanner
  private var layout: ClusterLayout
  private var places = PlaceAddresses()
  private var written = WrittenNetworks()
  private var access = NodeAccess()
  private var placement = EndpointPlacement()
  /// The counts, keyed by place, then by slice.
  private var counts: [String: [String: Count]] = [:]
  /// See `NodePass.outdated`.
  private var outdated: [String: Set<String>] = [:]
  /// The records in the planned NodeNetworks.
  private var primaries = PrimaryRecords()
  private var actions: [String: [ObjectDiffer.Action]] = [:]
  /// True if changes were missed, because the objects could not be read.
  private var isStale = true
  /// The `succeededEndpoints` of the last plan.
  private var succeeded: Set<IPAddress> = []
  /// True if this peer writes the NodeNetworks.
  private var isWriter = false
  private var hasNewRole = false
  /// The written endpoints, until the end of the first pass as the writer.
  private var inherited: InheritedEndpoints?
  private var inheritedFilters = InheritedFilters()

  /// Creates a planner for a cluster.
  ///
  /// - Parameter namespace: the peers' namespace, in which gateways run.
  init(cluster: String, namespace: String, path: any PathPlanner) {
    self.path = path
    layout = ClusterLayout(cluster: cluster, namespace: namespace)
  }

  /// The time at which the plan changes by itself.
  var deadline: Instant? { [path.deadline, inheritedFilters.deadline].compactMap { $0 }.min() }

  /// True if a node agent is of an earlier release.
  var hasOlderAgents: Bool { !layout.pods.olderAgents.isEmpty }
  /// True if a node agent may not install the CNI plugin.
  var lacksPlugin: Bool { !layout.pods.agentsWithoutPlugin.isEmpty }
  var hasKubeProxy: Bool { written.hasKubeProxy }
  var translation: ClusterIPTranslation? { written.translation }
  var allAgentsReport: Bool { written.allAgentsReport }

  /// The outstanding requests for NodeTables.
  var tableActions: TableActions { isStale ? TableActions() : path.actions }

  /// The namespaces and calling Services of all Pods.
  public var callers: Callers {
    access.callers(layout.hosts.keys.flatMap(layout.pods.pods(on:))) { _ in [] }
  }

  var pods: NodePods { layout.pods }

  /// Returns `DataPathReport.primaries`. Call it after `plan`.
  func appliedPrimaries(of plan: ClusterPlan, _ objects: ClusterObjects) -> PrimaryRecords {
    guard !isStale, !plan.primaries.isEmpty else { return [:] }
    return written.primaries.applied(
      plan.primaries, in: plan.view, cluster: layout.cluster, parts: written.parts, objects)
  }

  private static func isReadable(_ objects: ClusterObjects) -> Bool {
    watched.allSatisfy { objects.isServed($0) && objects.isComplete($0) }
  }

  // MARK: Describing the cluster

  /// Tells the controller of the nodes, and of the endpoints that another process has written. Call it in each pass, before
  /// `plan`.
  mutating func describe(
    _ objects: ClusterObjects, changed: Changes<ObjectID>, mayWrite: Bool,
    in local: inout LocalCluster
  ) {
    let isReadable = Self.isReadable(objects)
    let hasMoved = written.update(objects, changed: changed)
    failures = written.unserved(in: objects)
    local.primaries = isReadable ? written.primaries.stored : nil
    rollout.findAgents(in: objects, changed: changed)
    if rollout.hasAgents { local.filterDelay = path.filterDelay }
    if exchange(&isWriter, with: mayWrite && isReadable) != isWriter { hasNewRole = true }
    // Until the next plan, so that a pass may describe the cluster twice.
    let wasWriter = isWriter && !hasNewRole
    guard isReadable else { return inherited = nil }
    let isNewHeir = inherited == nil && !(wasWriter && isWriter)
    if isStale || isNewHeir || hasMoved || changed.contains(where: { $0.type == path.placeType }) {
      local.nodes = written.addresses(of: path.names(in: objects))
    }
    guard !(wasWriter && isWriter) else { return inherited = nil }
    if isNewHeir { inherited = InheritedEndpoints() }
    inherited?.update(written, changed: isNewHeir ? .all : changed)
    local.inheritedEndpoints = inherited?.endpoints
  }

  // MARK: Planning

  /// Plans the NodeNetworks of the cluster's nodes.
  ///
  /// - Parameters:
  ///   - changed: the objects that changed since the last call.
  ///   - services: the planner of services, after its own `plan` of this pass.
  ///   - outdated: the slices whose definition is an old one, each with the namespaces that it lacks.
  ///   - lostNodes: see `GatewayOperator.lostNodes`.
  /// - Returns: all outstanding requests for NodeNetworks.
  mutating func plan(
    _ plan: ClusterPlan, _ objects: ClusterObjects, changed: Changes<ObjectID>,
    services: ServicePlanner, outdated: [String: Set<String>],
    lostNodes: [String: Set<IPAddress>] = [:], now: Instant
  ) -> [ObjectDiffer.Action] {
    guard Self.isReadable(objects) else {
      isStale = true
      return []
    }
    let changed = exchange(&isStale, with: false) ? .all : changed
    if changed == .all { (actions, counts, removals, room) = ([:], [:], [], NodeRoom()) }
    let isViewChanged = changed == .all || plan.observation.hasSliceChanges
    layout.agePods(now: now)
    let found = layout.update(
      plan.view, isViewChanged: isViewChanged, objects, changed: changed,
      namespaces: services.namespaces)
    for slice in layout.slices where lacksPlugin && path.overlay(of: slice) == .pod {
      failures[slice.name] = "this cluster \(ClusterNodes.pluginAdvice)"
    }
    let isOutdatedChanged = exchange(&self.outdated, with: outdated) != outdated
    let hasSliceChanges = isViewChanged || found.isCommon || isOutdatedChanged
    var touched = Changes.only(found.nodes)
    touched.formUnion(.only(updatePlaces(plan, objects, changed, hasSliceChanges)))
    let records = plan.primaries.filter { name, _ in
      written.translation != nil
        || plan.view.slices[name]?.hasPrimaryRecords(of: layout.cluster) == true
    }
    if exchange(&primaries, with: records) != records { touched = .all }
    if exchange(&hasNewRole, with: false) || changed == .all || found.isCommon || isOutdatedChanged
      || (!outdated.isEmpty && changed.contains { $0.key.namespace == layout.pods.namespace })
    {
      touched = .all
    }
    touched.formUnion(
      access.update(plan, isViewChanged: isViewChanged, services, objects, layout))
    touched.formUnion(.only(inheritedFilters.update(written, plan.view, now: now)))
    let difference = placement.update(
      changed == .all ? .all : plan.changedServices,
      mayMove: found.isCommon || changed.contains { $0.type == .pods || $0.type == .nodes }, plan,
      in: .init(
        pods: layout.pods, hosts: layout.hosts, away: layout.away, namespaces: layout.namespaces,
        inherited: inherited))
    touched.formUnion(.only(Set((difference.added + difference.removed).map(\.endpoint.node))))
    // Whether an address is probed can change while it leads to the same Pod.
    let reprobed = exchange(&succeeded, with: plan.succeededEndpoints)
      .symmetricDifference(plan.succeededEndpoints)
    if !reprobed.isSubset(of: (difference.added + difference.removed).lazy.map(\.endpoint.address))
    {
      touched = .all
    }
    let pass = NodePass(
      plan: plan, objects: objects, changed: changed, services: services, outdated: outdated,
      layout: layout, placement: placement, written: written, rules: access.rules,
      hasOtherDestinations: access.hasOtherDestinations, hasSliceChanges: hasSliceChanges,
      lostNodes: lostNodes, isWriter: isWriter, now: now)
    planPlaces(touched, difference, pass)
    let saturated = probes.saturated
    probes.update(pass, moved: difference, underlays: places.underlays)
    if probes.saturated != saturated { statements = findings(plan.view, objects) }
    return actions.sorted { $0.key < $1.key }.flatMap(\.value)
  }

  /// Returns the places whose addresses or objects changed.
  private mutating func updatePlaces(
    _ plan: ClusterPlan, _ objects: ClusterObjects, _ changed: Changes<ObjectID>,
    _ hasSliceChanges: Bool
  ) -> Set<String> {
    var out = Set(changed.keys(of: .nodeNetworks, or: []).map(\.name))
    // A watch reports no change of the version alone, and an update with the old one would be refused for ever.
    for action in primaries.isEmpty ? [] : Array(actions.values.joined())
    where objects[action.id]?.resourceVersion ?? "" != action.resourceVersion {
      out.insert(action.id.key.name)
    }
    let mayHaveMoved = changed.contains { [path, layout] in
      $0.type == .nodes || $0.type == path.placeType
        || ($0.type == .pods && $0.key.namespace == layout.pods.namespace)
    }
    if mayHaveMoved { out.formUnion(places.replace(path.findPlaces(in: layout, objects))) }
    // A node may be waiting for the address of an endpoint that has gone.
    guard hasSliceChanges || mayHaveMoved || !out.isEmpty || places.lacksAddresses else {
      return out
    }
    let linked = Set(layout.slices.filter { path.overlay(of: $0) == .pod }.map(\.name))
    return out.union(places.allot(layout.slices, linked: linked, plan.allocators, written))
  }

  private mutating func planPlaces(
    _ touched: Changes<String>, _ difference: EndpointPlacement.Difference, _ pass: NodePass
  ) {
    let dirty = path.begin(pass, touched: touched, difference, &rollout)
      .elements(or: Set(places.underlays.keys).union(written.parts.keys).union(counts.keys))
    for place in dirty { planPlace(place, pass) }
    if !path.needsDestinations { access.forgetDestinations() }
    path.end(pass)
    if !dirty.isEmpty || pass.hasSliceChanges { addressUse = layout.slices.flatMap(podRangeUse) }
    // Events refer to the slice's object, which may appear later.
    if !dirty.isEmpty || pass.hasSliceChanges || !pass.services.planned.isEmpty
      || pass.changed.contains(where: { $0.type == .slices || $0.type == .networkPolicies })
    {
      statements = findings(pass.plan.view, pass.objects)
    }
  }

  private func podRangeUse(of slice: ClusterLayout.Slice) -> [AddressUse] {
    guard path.overlay(of: slice) == .pod else { return [] }
    let ranges = AddressUse(
      podRangesOf: slice.name, nodes: places.underlays.count,
      blocks: [slice.block] + slice.furtherBlocks)
    let linked = counts.lazy.map { (node: $0.key, pods: $0.value[slice.name]?.linked ?? 0) }
    guard let size = PodChunks(block: slice.block)?.size,
      let (node, pods) = linked.max(by: { ($0.pods, $1.node) < ($1.pods, $0.node) })
    else { return [ranges] }
    return [
      ranges, AddressUse(.podAddresses(node: node), of: slice.name, needed: pods, limit: size),
    ]
  }

  private func findings(_ view: ClustersetView, _ objects: ClusterObjects) -> Set<
    EventRecorder.Statement
  > {
    var out: Set<EventRecorder.Statement> = []
    for slice in layout.slices {
      guard let object = objects[ObjectID(.slices, ObjectKey(name: slice.name))] else { continue }
      let unfit = room.refusedImports.filter { layout.namespaces[$0.namespace] == slice.name }.min()
      let lack = unfit.map {
        [
          (
            text: "the gateways have no room for all ports of imports, such as \($0)",
            isWarning: true
          )
        ]
      }
      for (text, isWarning) in path.notes(about: slice, in: layout) + probes.notes + (lack ?? []) {
        out.insert(
          .init(object, .slices, isWarning: isWarning, reason: .dataPathLimited, note: text))
      }
      guard !counts.values.contains(where: { $0[slice.name]?.with ?? 0 > 0 }),
        counts.values.contains(where: { $0[slice.name]?.without ?? 0 > 0 })
      else { continue }
      let family = slice.cidr.network.family == .v4 ? "IPv4" : "IPv6"
      out.insert(
        EventRecorder.Statement(
          object, .slices, isWarning: true, reason: .ipFamilyNotSupported,
          note: "the slice has addresses of \(family), and none of the Pods of its namespaces in "
            + "this cluster has one: they cannot enter it"))
    }
    guard layout.hosts.count > 1 else { return out }
    let isolated = IsolatedHostPods(
      pods: layout.pods, namespaces: layout.namespaces, objects: objects)
    return out.union(view.slices(of: layout.cluster).compactMap(isolated.warning))
  }

  // MARK: One place

  private mutating func planPlace(_ place: String, _ pass: NodePass) {
    let id = ObjectID(.nodeNetworks, ObjectKey(name: place))
    room.forget(place)
    var spec = self.spec(of: place, pass)
    var json = spec?.json
    while let large = spec, let size = json?.bytes.count, size > NodeRoom.limit {
      let hasShrunk = room.shrink(
        large, by: size - NodeRoom.limit, at: place, withdrawn: pass.plan.withdrawnEndpoints)
      // If the callers alone are too many, no export has to suffer.
      guard hasShrunk || room.forget(place) else { break }
      spec = self.spec(of: place, pass)
      json = spec?.json
      if !hasShrunk { break }
    }
    var desired = json.map {
      DesiredObject(.nodeNetworks, id.key, ["spec": $0], owner: path.owner(of: id.key))
    }
    // A leader with an old copy must not write an earlier record over a handover.
    desired?.needsCurrentCopy = spec?.slices.contains { !$0.primaries.isEmpty } == true
    let found = ObjectDiffer.actions(
      desired.map { [$0] } ?? [], observed: pass.objects, made: [id], mayDelete: true)
    actions[place] = found.isEmpty ? nil : found
    removals.remove(id)
    if let spec, spec.table != .shared, !found.isEmpty,
      EndpointRemoval.isBetween(written.parts[place] ?? [], and: spec.slices)
    {
      removals.insert(id)
    }
  }

  /// Returns `nil` if the place is gone.
  private mutating func spec(of place: String, _ pass: NodePass) -> NodeNetworkSpec? {
    counts[place] = nil
    let hasDestinations = path.begin(place, pass)
    if hasDestinations { access.compileDestinations(pass.plan, cluster: layout.cluster) }
    var spec: NodeNetworkSpec?
    if let underlay = places.underlays[place] {
      counts[place] = [:]
      let pods = path.nodes(of: place, in: layout).flatMap(layout.pods.pods(on:))
      let parts = layout.slices.compactMap {
        part(of: $0, at: place, underlay, pods, hasDestinations: hasDestinations, pass)
      }
      spec = NodeNetworkSpec(
        underlay: underlay, slices: withOutdatedParts(parts, at: place, underlay, pods))
    }
    path.complete(&spec, at: place)
    let object = pass.objects[ObjectID(.nodeNetworks, ObjectKey(name: place))]
    if spec?.gateway == nil, let status = object.map(NodeAcknowledgement.init),
      status.translation != nil
    {
      spec?.confirmedAddresses = status.reusedAddresses
    }
    return spec
  }

  private func withOutdatedParts(
    _ planned: [SlicePart], at place: String, _ underlay: IPAddress, _ pods: [NodePods.Entry]
  ) -> [SlicePart] {
    var parts = planned
    for old in written.parts[place] ?? [] {
      guard let kept = outdated[old.name] else { continue }
      var outdated = OutdatedPart(written: old, namespaces: kept, pods: pods, all: layout.pods)
      if let index = parts.firstIndex(where: { $0.name == old.name }) {
        parts[index] = outdated.part(beside: parts[index])
        continue
      }
      // The state may have the slice, and lack the block of this node's address.
      outdated.namespaces.formUnion(layout.slices.first { $0.name == old.name }?.namespaces ?? [])
      var part = outdated.part(beside: nil)
      part.gateways = layout.gateways(of: old.name, in: old.block)
        .neighbours(of: underlay, leaders: old)
      parts.insert(part, at: parts.count { $0.name < old.name })
    }
    return parts
  }

  private mutating func part(
    of slice: ClusterLayout.Slice, at place: String, _ underlay: IPAddress, _ all: [NodePods.Entry],
    hasDestinations: Bool, _ pass: NodePass
  ) -> SlicePart? {
    let named = path.members(of: slice, at: place, pass)
    guard let address = places.slices[slice.name]?.addresses[place] else { return nil }
    var part = SlicePart(
      name: slice.name, overlay: path.overlay(of: slice), cidr: slice.cidr, block: slice.block,
      nodeAddress: address, network: slice.network, tunnelMTU: slice.tunnelMTU)
    (part.ipv6Cidr, part.chunk) = (slice.ipv6Cidr, places.slices[slice.name]?.chunks[place])
    part.furtherBlocks = slice.furtherBlocks
    part.primaries = primaries[slice.name] ?? [:]
    part.gateways = slice.gateways.neighbours(
      of: underlay, leaders: isWriter ? nil : written[place, slice.name])
    let pods = all.filter { layout.namespaces[$0.key.namespace] == slice.name }
    let callers = pods.filter { !$0.pod.isOptedOut }
    var count = addSources(
      callers.filter { !named.waiting.contains($0.key) }.map(\.pod), of: slice, to: &part)
    if written.translation != nil,
      slice.traffic.policies.contains(where: { $0.excludes(layout.cluster) })
    {
      let others = all.filter {
        layout.namespaces[$0.key.namespace] != slice.name || $0.pod.isOptedOut
      }
      part.outsiders = others.filter { !$0.pod.usesHostNetwork }.flatMap(\.pod.addresses).sorted()
    }
    if part.overlay == .pod { count.linked = callers.count { !$0.pod.usesHostNetwork } }
    counts[place]?[slice.name] = count
    if part.overlay == .pod {
      part.namespaces = slice.namespaces
      part.optedOut = pods.filter(\.pod.isOptedOut).map { "\($0.key)" }
      part.waiting = named.waiting.sorted().map { "\($0)" }
    }
    let here = path.endpoints(of: slice.name, at: place, in: placement)
      .filter { [room] in room.hasRoom(for: $0.endpoint.address, at: place) }
    part.endpoints = here.map { [overlay = part.overlay] in
      SlicePart.Endpoint($0, overlay, source: named.sources[$0.endpoint.address])
    }
    // The CRDs are upgraded together, and the API server refuses a field that its schema lacks.
    for (index, endpoint) in here.map(\.endpoint).enumerated()
    where pass.objects.isServed(.nodeTables) {
      part.endpoints[index].isProbed =
        slice.traffic.probes(endpoint.service)
        && !pass.plan.succeededEndpoints.contains(endpoint.address)
    }
    part.access = access.filter(
      of: slice.name, part.overlay, pods: callers, endpoints: here.map(\.endpoint),
      hasDestinations: hasDestinations
    ) { path.addresses(ofHost: $0, in: layout) }
    if let old = inheritedFilters.parts[place]?[slice.name] { part.access?.addOutbound(of: old) }
    part.expectsSources = !named.waiting.isEmpty || callers.contains(where: \.pod.addresses.isEmpty)
    path.complete(&part, at: place)
    part.imports?.removeAll { [room] in !room.hasRoom(for: $0, at: place) }
    return part
  }

  /// Pods with their own link count too, because traffic to an import's ClusterIP passes through the node.
  private func addSources(
    _ pods: [NodePods.Pod], of slice: ClusterLayout.Slice, to part: inout SlicePart
  ) -> Count {
    var (sources, count) = (Set<IPAddress>(), Count())
    for pod in pods {
      let all =
        pod.addresses + (pod.usesHostNetwork ? path.addresses(ofHost: pod.node, in: layout) : [])
      let own = all.filter(slice.admits)
      sources.formUnion(own)
      guard pod.usesHostNetwork || part.overlay == .service else { continue }
      if own.isEmpty { count.without += all.isEmpty ? 0 : 1 } else { count.with += 1 }
    }
    part.sources = sources.sorted()
    return count
  }
}

extension SlicePart.Endpoint {
  fileprivate init(_ placed: PlacedEndpoint, _ overlay: SlicePart.Overlay, source: MemberSource?) {
    let endpoint = placed.endpoint
    self.init(address: endpoint.address, target: endpoint.target, ports: endpoint.ports)
    (service, hostname, isOutside) = (endpoint.service, endpoint.hostname, placed.isOutside)
    if overlay == .pod, let key = placed.pod { pod = "\(key)" }
    (isSource, peers) = (source != nil, source?.peers ?? [])
  }
}
