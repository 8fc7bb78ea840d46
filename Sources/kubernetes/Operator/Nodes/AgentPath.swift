internal import Base
internal import Controller
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// The data path with an agent on each node. A node's NodeNetwork has its own facts, and the NodeTables those of all nodes.
///
/// A feed of an earlier release does not read NodeTables, so its NodeNetwork gets copies of the diversions and of the
/// filters' destinations.
struct AgentPath: PathPlanner {
  /// Whether every NodeNetwork gets copies.
  private let fillsCopies: Bool
  private var named = NodeMembers()
  private var diversions = NodeDiversions()
  private var tables: TablePlanner
  /// False if the API server has no NodeTables for this peer.
  private var hasTables = false
  /// True before a rollback, which takes the right to write them while this peer may still lead.
  private var isLeavingTables = false
  /// The nodes that have copies.
  private var copying: Set<String> = []

  /// The nodes with a Pod of a slice that is not a source yet.
  private var expecting: Set<String> = []
  private var hasClosedDoors = false

  init(cluster: String, fillsCopies: Bool) {
    self.fillsCopies = fillsCopies
    tables = TablePlanner(cluster: cluster)
  }

  var placeType: ResourceType { .nodes }
  var deadline: Instant? {
    [diversions.deadline, named.deadline, hasTables ? tables.deadline : nil].compactMap { $0 }.min()
  }
  /// No node confirms an address, because that would be one write for each node.
  var filterDelay: Duration { .seconds(3) }
  private var copiesAll: Bool { fillsCopies || !hasTables || isLeavingTables }
  var needsDestinations: Bool { !copying.isEmpty }
  var actions: TableActions { hasTables ? tables.actions : TableActions() }

  func names(in objects: ClusterObjects) -> [String] {
    objects.list(K8s.Node.self).filter { !$0.internalIPs.isEmpty }.map(\.name)
  }

  func findPlaces(in layout: ClusterLayout, _ objects: ClusterObjects) -> [String: [IPAddress]] {
    layout.hosts
  }

  func overlay(of slice: ClusterLayout.Slice) -> SlicePart.Overlay {
    slice.overlay == .pod ? .pod : .service
  }

  func nodes(of place: String, in layout: ClusterLayout) -> [String] { [place] }

  func addresses(ofHost node: String, in layout: ClusterLayout) -> [IPAddress] {
    layout.hosts[node] ?? []
  }

  func endpoints(of slice: String, at place: String, in placement: EndpointPlacement)
    -> [PlacedEndpoint]
  {
    placement.endpoints(of: slice, on: place)
  }

  func owner(of key: ObjectKey) -> ObjectID? { ObjectID(.nodes, key) }

  mutating func begin(
    _ pass: NodePass, touched: Changes<String>, _ difference: EndpointPlacement.Difference,
    _ rollout: inout EndpointRollout
  ) -> Changes<String> {
    rollout.update(difference, pass.objects)
    var out = touched
    out.formUnion(
      .only(named.update(pass.plan, pass.placement, imports: pass.services.planned, now: pass.now)))
    let diverted = diversions.update(
      pass.hasSliceChanges ? .all : .only(pass.services.planned), pass.services.routes,
      now: pass.now)
    if !diverted.isEmpty || pass.hasOtherDestinations { out.formUnion(.only(copying)) }

    let home = ObjectID(.namespaces, ObjectKey(name: pass.layout.pods.namespace))
    let old = (hasTables, isLeavingTables)
    hasTables = pass.objects.isServed(.nodeTables) && pass.objects.isComplete(.nodeTables)
    isLeavingTables = pass.objects[home]?.annotations[ObjectNames.nodeCopies] != nil
    let isClosed = hasTables && !pass.services.closedDoors.isEmpty
    if exchange(&hasClosedDoors, with: isClosed) != isClosed { out.formUnion(.only(expecting)) }
    let isNew = hasTables && !old.0
    if hasTables, tables.begin(pass, isNew: isNew, diversions, changed: diverted) { return .all }
    return old == (hasTables, isLeavingTables) ? out : .all
  }

  mutating func begin(_ place: String, _ pass: NodePass) -> Bool {
    named.begin(place)
    expecting.remove(place)
    guard copiesAll || Self.hasOlderFeed(place, pass) else {
      copying.remove(place)
      return false
    }
    copying.insert(place)
    return true
  }

  /// An older agent's Pod exists before its feed reads anything. The status shows feeds that were started in other ways.
  private static func hasOlderFeed(_ node: String, _ pass: NodePass) -> Bool {
    let agents = pass.layout.pods.pods(on: node).compactMap(\.pod.agent)
    if agents.contains(.older) { return true }
    guard let network = pass.objects.get(K8s.NodeNetwork.self, ObjectKey(name: node)) else {
      return false
    }
    let acknowledgement = network.acknowledgement
    guard acknowledgement.generation == nil else { return !acknowledgement.readsTables }
    // A feed takes its report back when it stops. Those of release 0.1.0 confirm nothing, and neither does one with `--from`.
    return ((network.hasHadFeed || agents.isEmpty) && network.table != .shared)
      || (agents.isEmpty && network.hasAgentReport)
  }

  mutating func members(of slice: ClusterLayout.Slice, at place: String, _ pass: NodePass)
    -> NodeMembers.Found
  {
    named.find(in: slice, on: place, pass)
  }

  mutating func complete(_ part: inout SlicePart, at place: String) {
    // Without a closed door it would be a write for nothing.
    if part.expectsSources { expecting.insert(place) }
    if !hasClosedDoors { part.expectsSources = false }
    if copying.contains(place) {
      part.diversions = diversions.copies(of: part.name, for: place)
    } else {
      part.rules = tables.rulesName(of: part.name)
    }
  }

  mutating func complete(_ spec: inout NodeNetworkSpec?, at place: String) {
    if spec == nil { copying.remove(place) }
    guard hasTables else { return }
    tables.route(spec, of: place)
    guard var whole = spec else { return }
    for index in whole.slices.indices {
      whole.slices[index].revision = tables.revision(of: whole.slices[index].name)
    }
    // The part of an outdated slice keeps the rules that it has.
    let isCopied = copying.contains(place) && whole.slices.allSatisfy { $0.rules == nil }
    whole.table = !isCopied ? .shared : isLeavingTables ? nil : .copied
    spec = whole
  }

  mutating func end(_ pass: NodePass) {
    if hasTables { tables.end(pass) }
  }

  func notes(about slice: ClusterLayout.Slice, in layout: ClusterLayout) -> [(
    text: String, isWarning: Bool
  )] {
    (hasTables ? tables.shortages(in: slice.name) : []).map { ($0, true) }
  }
}
