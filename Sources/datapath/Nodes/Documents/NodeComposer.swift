public import Base
public import Kubernetes
public import NodeObjects
internal import Slices

/// Works out the document of one node, or one gateway, from the cluster's objects.
///
/// A node needs its own NodeNetwork and the NodeTables. It decodes and writes only what has changed. While anything is
/// missing it gives no document, so the agent keeps its last one.
public struct NodeComposer: Sendable {
  /// The node or gateway that the document describes.
  public enum Subject: Hashable, Sendable {
    case node(String)
    /// The gateway with this address of its own.
    case gateway(IPAddress)
  }

  /// A document.
  public struct Composition: Sendable {
    public var bytes: [UInt8]
    /// The generation of the subject's own NodeNetwork that the document has; `nil` if it has none.
    public var generation: Int64?
    /// The names of its slices.
    public var slices: [String]
  }

  private struct Surrounded: Equatable, Sendable {
    var lists: [[Neighbour]]
    var blocks: [IPPrefix]
    var underlay: IPAddress
    var own: [IPAddress]
  }

  private struct Filtered: Equatable, Sendable {
    var remotes: [RemoteEndpoint]
    var rules: String
    var groups: Set<String>
    var isCopied: Bool
  }

  private struct Diverted: Equatable, Sendable {
    var diversions: [NodeDiversion]
    var slice: String
    var most: Int
    var leftOut: Set<Rank>
  }

  /// Diversions that only count or note clients are the first to be left out, and exclusive ones the last.
  private struct Rank: Hashable, Comparable, Sendable {
    var level: Int
    var address: IPEndpoint
    var transport: String
    var namespace: String

    init(_ diversion: NodeDiversion) {
      level =
        diversion.isExclusive
        ? 0 : diversion.isEssential ? 1 : diversion.onlyCounts ? 4 : diversion.isIdle ? 3 : 2
      (address, transport) = (diversion.clusterIP, diversion.transport.rawValue)
      namespace = diversion.service?.namespace ?? ""
    }

    /// Returns those that exceed their namespace's share. Diversions that change where calls go get room before the others.
    static func surplus(of all: [Rank]) -> Set<Rank> {
      var (room, out) = (NodeDiversion.limit, Set<Rank>())
      for group in [all.filter { $0.level < 3 }.sorted(), all.filter { $0.level >= 3 }.sorted()] {
        let surplus = FairShare.surplus(of: group.map { ($0.namespace, 1) }, in: room)
        out.formUnion(surplus.map { group[$0] })
        room -= group.count - surplus.count
      }
      return out
    }

    static func < (a: Self, b: Self) -> Bool {
      (a.level, a.address, a.transport) < (b.level, b.address, b.transport)
    }
  }

  /// The endpoints of a slice's diversions together. Each is a rule in the kernel.
  private static let diversionRoom = 32_768
  /// The bytes of a slice's destinations, if each shard has its own.
  private static let destinationRoom = 4 << 20

  public let subject: Subject
  public private(set) var neighbourhood: Neighbourhood
  /// The watches that the next document needs beside `watched`.
  public private(set) var furtherWatches: [WatchConfiguration] = []
  /// Whether the routes come from the NodeTables. A watch of `neighbours` should end then.
  public private(set) var usesTables = false
  /// The slices whose NodeTables are incomplete, or do not go with the node's NodeNetwork yet.
  public private(set) var awaited: [String] = []
  /// The number of the cluster's nodes, as of the last document.
  public private(set) var nodeCount = 0
  /// The name of the subject's own NodeNetwork, if it may have one.
  private let network: String?
  private let checksConsent: Bool
  private var tables = NodeTables()
  /// The last spec of the node that agreed with the tables, and the object that had it.
  private var accepted: (spec: NodeNetworkSpec, generation: Int64, uid: String)?
  /// The exclusive diversions of the services that `accepted` closes, keyed by slice.
  private var fences: [String: [NodeDiversion]] = [:]
  /// The text of each other node, keyed by slice.
  private var nodes: [String: Memo<IPAddress, Neighbour, [UInt8]>] = [:]
  private var outbound = Memo<String, Filtered, [UInt8]>()
  private var neighbours = Memo<String, Surrounded, ([Neighbour], [[UInt8]])>()
  private var fallbacks = Memo<String, [NodeFallback], [UInt8]>()
  private var resets = Memo<String, [ServiceResets], [UInt8]>()
  private var diversions = Memo<String, Diverted, ([NodeDiversion], [UInt8])>()

  /// Creates a composer that has seen no object.
  ///
  /// - Parameters:
  ///   - name: of a gateway. Without node agents it has a NodeNetwork of that name.
  ///   - checksConsent: false if the cluster's Services and Namespaces cannot be known.
  public init(_ subject: Subject, name: String? = nil, checksConsent: Bool = true) {
    self.subject = subject
    self.checksConsent = checksConsent
    if case .node(let node) = subject {
      (network, neighbourhood) = (node, Neighbourhood(.neighbours))
    } else {
      (network, neighbourhood) = (name, Neighbourhood(.nodeNetworks))
    }
  }

  /// The subject's own NodeNetwork.
  public var ownObject: ObjectID? { network.map { ObjectID(.nodeNetworks, ObjectKey(name: $0)) } }

  /// The watches that it always needs.
  public var watched: [WatchConfiguration] {
    var own = Self.watch(.nodeNetworks)
    guard case .node(let name) = subject else { return [own] }
    own.fieldSelector = "metadata.name=\(name)"
    var tables = WatchConfiguration(.nodeTables)
    (tables.isOptional, tables.mayBeForbidden, tables.keeps) = (true, true, [["spec"]])
    tables.pageSize = 100
    return [own, tables]
  }

  private static func watch(_ type: ResourceType) -> WatchConfiguration {
    var configuration = WatchConfiguration(type)
    configuration.isOptional = true
    configuration.keeps = [["spec"]]
    if type == .nodeNetworks { configuration.keeps += [["metadata", "generation"], ["status"]] }
    configuration.limits = ObjectStore.Limits(objects: Neighbourhood.limit, bytes: 256 << 20)
    configuration.pageSize = 100
    return configuration
  }

  /// Whether the feed could do without the copied fields of its NodeNetwork.
  public static func canReadTables(_ objects: ClusterObjects) -> Bool {
    objects.isServed(.nodeTables) && objects.isComplete(.nodeTables)
  }

  /// Returns the document; `nil` while an object or a watch is missing.
  ///
  /// - Parameters:
  ///   - changed: the objects that changed since the last call; `.all` if a watch has begun or ended.
  ///   - ranges: see `NodeDocument.clusterRanges`.
  public mutating func compose(
    _ objects: ClusterObjects, changed: Changes<ObjectID>, ranges: [IPPrefix] = []
  ) throws(FieldProblem) -> Composition? {
    tables.update(objects, changed: changed)
    neighbourhood.update(objects, changed: changed)
    forgetConsent(changed)
    furtherWatches = []
    guard objects.isServed(.nodeNetworks) else {
      throw FieldProblem("the API server does not serve nodenetworks.starling.dev")
    }
    guard objects.isComplete(.nodeNetworks), objects[.neighbours]?.isTruncated != true else {
      throw FieldProblem("there are more than \(Neighbourhood.limit) nodes")
    }
    defer {
      neighbours.endRound()
      outbound.endRound()
      diversions.endRound()
      fallbacks.endRound()
      resets.endRound()
    }
    guard case .gateway(let address) = subject else { return try node(objects, ranges) }
    guard let spec = neighbourhood.gateway(address) else { return nil }
    let parts = spec.slices.map { gatewayPart($0, of: spec) }
    let generation = ownObject.flatMap { objects[$0] }?.generation
    return try composition(.gateway, spec, parts, ranges: ranges, generation: generation)
  }

  private mutating func forgetConsent(_ changed: Changes<ObjectID>) {
    guard changed.contains(where: { $0.type == .services || $0.type == .namespaces }) else {
      return
    }
    diversions.forget { input in
      input.diversions.compactMap(\.service).contains { name in
        [name.name, name.derivedName].contains {
          changed.contains(ObjectID(.services, ObjectKey(namespace: name.namespace, name: $0)))
        } || changed.contains(ObjectID(.namespaces, ObjectKey(name: name.namespace)))
      }
    }
  }

  // MARK: A node

  private mutating func node(_ objects: ClusterObjects, _ ranges: [IPPrefix]) throws(FieldProblem)
    -> Composition?
  {
    guard let own = ownObject.flatMap({ objects[$0] }) else { return nil }
    let latest = try NodeNetworkSpec(own.spec)
    usesTables = latest.table != nil && Self.canReadTables(objects)
    guard usesTables || latest.table != .shared else {
      throw FieldProblem("cannot read nodetables.starling.dev")
    }
    var covers: [String: [TableShard]] = [:]
    for name in Set((latest.slices + (accepted?.spec.slices ?? [])).map(\.name)) where usesTables {
      covers[name] = tables.cover(of: name)
    }
    awaited = latest.slices.filter { usesTables && !agrees($0, with: covers[$0.name]) }.map(\.name)
    if awaited.isEmpty {
      (accepted, fences) = ((latest, own.generation, own.uid), Self.fences(latest, covers))
    } else if let last = accepted, last.uid != own.uid || last.generation > own.generation {
      // The object was created again, or etcd was restored. The document confirms none of its generations.
      accepted?.generation = 0
    }
    if !usesTables { furtherWatches = [Self.watch(.neighbours)] }
    guard let (spec, generation, _) = accepted, usesTables || objects[.neighbours] != nil else {
      return nil
    }
    var parts: [WrittenPart] = []
    for slice in spec.slices {
      guard let part = nodePart(slice, of: spec, covers[slice.name], objects) else { return nil }
      parts.append(part)
    }
    return try composition(.node, spec, parts, ranges: ranges, generation: generation)
  }

  private static func fences(_ spec: NodeNetworkSpec, _ covers: [String: [TableShard]])
    -> [String: [NodeDiversion]]
  {
    spec.slices.filter { !$0.primaries.isEmpty }.reduce(into: [:]) { out, part in
      out[part.name] = covers[part.name]?.flatMap(\.diversions).filter {
        $0.isExclusive && part.isClosed($0.service)
      }
    }
  }

  /// Returns the diversions of each shard. Tables of another revision, as from a replaced leader, open no closed service.
  private func diversions(of part: SlicePart, _ shards: [TableShard]) -> [(Int, [NodeDiversion])] {
    let lists = shards.map { ($0.number, $0.diversions) }
    guard let fences = fences[part.name], shards.contains(where: { $0.revision != part.revision })
    else { return [(0, part.diversions)] + lists }
    let fenced = Set(fences.map(\.service))
    return [(0, part.diversions + fences)]
      + lists.map { ($0, $1.filter { !fenced.contains($0.service) }) }
  }

  private func agrees(_ part: SlicePart, with cover: [TableShard]?) -> Bool {
    cover?.allSatisfy { $0.revision == part.revision } == true
      && part.rules.map { tables.rules[$0] != nil } != false
  }

  private mutating func nodePart(
    _ part: SlicePart, of spec: NodeNetworkSpec, _ cover: [TableShard]?, _ objects: ClusterObjects
  ) -> WrittenPart? {
    guard cover != nil || !usesTables else { return nil }
    let shared = spec.table == .shared ? cover ?? [] : []
    var out = WrittenPart(part: part)
    add(cover?.map(\.nodes) ?? [neighbourhood.nodes(beside: part)], to: &out, at: spec.underlay)
    let lists = diversions(of: part, shared)
    let (all, doors) = (lists.filter { !$1.isEmpty }, (cover ?? []).flatMap(\.doors))
    if !all.isEmpty || doors.contains(where: \.isOpen), checksConsent {
      furtherWatches += DiversionConsent.watched
      guard DiversionConsent.watched.allSatisfy({ objects[$0.type] != nil }) else { return nil }
    }
    var seen: Set<ServiceName> = []
    out.part.doors = doors.filter {
      (!checksConsent || DiversionConsent.allows($0, in: part.name, objects))
        && seen.insert($0.service).inserted
    }
    if let name = part.rules, spec.table == .shared {
      guard let rules = tables.rules[name] else { return nil }
      completeFilter(of: &out, rules, shared, isCopied: false)
    } else if let cover,
      let rules = tables.rules.values.filter({ $0.slice == part.name }).min(by: {
        $0.name < $1.name
      })
    {
      // A copy does not name its rules. Those of another version open nothing either.
      completeFilter(of: &out, rules, cover, isCopied: true)
    }
    add(all, to: &out, objects)
    for shard in cover ?? [] where !shard.fallbacks.isEmpty {
      let name = TableShard.name(shard.number, of: shard.slice)
      out.fallbacks.append(
        fallbacks.output(for: name, shard.fallbacks) {
          Array(shard.fallbacks.map(\.json.bytes).joined(separator: [UInt8(ascii: ",")]))
        })
    }
    for shard in cover ?? [] where !shard.resets.isEmpty {
      out.resets.append(
        resets.output(for: TableShard.name(shard.number, of: shard.slice), shard.resets) {
          Array(shard.resets.map(\.json.bytes).joined(separator: [UInt8(ascii: ",")]))
        })
    }
    return out
  }

  /// - Parameter isCopied: true if the filter has its permits already.
  private mutating func completeFilter(
    of out: inout WrittenPart, _ rules: TableRules, _ shards: [TableShard], isCopied: Bool
  ) {
    guard var groups = out.part.access?.callingGroups else { return }
    if !isCopied {
      groups.formUnion(DoorRules.groups(of: out.part.doors))
      out.part.access?.outbound += rules.rules.openDestinations(for: groups)
    }
    let waiting = rules.rules.waiting(among: groups)
    guard !waiting.isEmpty else { return }
    out.part.access?.waiting = waiting
    out.outbound = destinations(in: shards, rules, for: groups, isCopied: isCopied)
  }

  /// Returns one text for each shard, so that a change touches only one. Each repeats its permits, so if that makes them too
  /// long, it returns one text for all.
  private mutating func destinations(
    in shards: [TableShard], _ rules: TableRules, for groups: Set<String>, isCopied: Bool
  ) -> [[UInt8]] {
    func text(_ name: String, _ remotes: [RemoteEndpoint]) -> [UInt8] {
      let input = Filtered(remotes: remotes, rules: rules.name, groups: groups, isCopied: isCopied)
      return outbound.output(for: name, input) {
        let found = rules.rules.destinations(among: remotes, for: groups)
          .filter { !isCopied || $0.isClosed }
        return Array(found.map(\.json.bytes).joined(separator: [UInt8(ascii: ",")]))
      }
    }
    var (texts, size) = ([[UInt8]](), 0)
    for shard in shards {
      texts.append(text(TableShard.name(shard.number, of: shard.slice), shard.remotes))
      size += texts[texts.count - 1].count
      if size > Self.destinationRoom { return [text(shard.slice, shards.flatMap(\.remotes))] }
    }
    return texts
  }

  /// - Parameter lists: each with the number of its shard.
  private mutating func add(
    _ lists: [(Int, [NodeDiversion])], to out: inout WrittenPart, _ objects: ClusterObjects
  ) {
    let (count, slice) = (lists.reduce(0) { $0 + $1.1.count }, out.part.name)
    let placing = lists.reduce(0) { $0 + $1.1.count { !$0.onlyCounts } }
    let most = NodeDiversion.listLength(count: placing, room: Self.diversionRoom)
    let surplus =
      count <= NodeDiversion.limit ? [] : Rank.surplus(of: lists.flatMap { $1.map(Rank.init) })
    out.part.diversions = []
    for (shard, list) in lists {
      let leftOut = surplus.isEmpty ? [] : surplus.intersection(list.map(Rank.init))
      let input = Diverted(diversions: list, slice: slice, most: most, leftOut: leftOut)
      let name = TableShard.name(shard, of: slice)
      let (samples, text) = diversions.output(for: name, input) { [checksConsent, network] in
        let samples = list.filter { diversion in
          !leftOut.contains(Rank(diversion))
            && (!checksConsent || DiversionConsent.allows(diversion, in: slice, objects))
        }.map { $0.sample(most, for: network ?? "") }
        return (samples, Array(samples.map(\.json.bytes).joined(separator: [UInt8(ascii: ",")])))
      }
      out.part.diversions += samples
      if !samples.isEmpty { out.diversions.append(text) }
    }
  }

  // MARK: A gateway

  private mutating func gatewayPart(_ part: SlicePart, of spec: NodeNetworkSpec) -> WrittenPart {
    var others = neighbourhood.nodes(beside: part)
    // Every gateway that translates serves all endpoints, so none lies behind another.
    for index in others.indices where spec.gateway != nil { others[index].behind = [] }
    var out = WrittenPart(part: part)
    out.part.gateways = []
    // A flow from elsewhere takes any gateway, also one that is meant for another of them.
    let siblings = part.gateways.map { Neighbour(address: $0.address, underlay: $0.underlay) }
    add([others, siblings], to: &out, at: spec.underlay)
    return out
  }

  // MARK: Both

  /// Adds those that this one can reach.
  private mutating func add(
    _ lists: [[Neighbour]], to out: inout WrittenPart, at underlay: IPAddress
  ) {
    let (blocks, ranges) = (out.part.blocks, out.part.blocks.withTwins(in: out.part.ipv6Cidr))
    let input = Surrounded(
      lists: lists, blocks: ranges, underlay: underlay,
      own: out.part.endpoints.map(\.address))
    var texts = nodes.removeValue(forKey: out.part.name) ?? Memo()
    let found = neighbours.output(for: out.part.name, input) {
      var others = lists.joined().filter {
        $0.underlay != underlay && $0.underlay.family == underlay.family
          && blocks.hold($0.address)
      }.withSingleClaims(besides: input.own)
      // The shards of a slice that has got another block arrive one by one.
      for index in others.indices where !others[index].behind.allSatisfy({ ranges.hold($0) }) {
        others[index].behind.removeAll { !ranges.hold($0) }
      }
      defer { texts.endRound() }
      return (
        others, others.map { node in texts.output(for: node.address, node) { node.json.bytes } }
      )
    }
    nodes[out.part.name] = texts
    out.part.nodes += found.0
    out.nodes += found.1
  }

  private mutating func composition(
    _ role: NodeDocument.Role, _ spec: NodeNetworkSpec, _ parts: [WrittenPart], ranges: [IPPrefix],
    generation: Int64?
  ) throws(FieldProblem) -> Composition {
    // What an agent would refuse is not given to it.
    let document = try NodeDocument(
      role: role, translates: role == .gateway && spec.gateway != nil, underlay: spec.underlay,
      clusterRanges: ranges, parts: parts.map(\.part))
    nodes = nodes.filter { name, _ in parts.contains { $0.part.name == name } }
    nodeCount = max(neighbourhood.count, (parts.map(\.nodes.count).max() ?? 0) + 1)
    let head = JSON.object([
      "role": .string(role.rawValue), "translates": document.translates ? true : nil,
      "underlay": .string("\(spec.underlay)"),
      "mayRollBack": role == .node && spec.table == nil ? true : nil,
      "confirmedAddresses": role == .node
        ? spec.confirmedAddresses.map { .array($0.map(JSON.string)) } : nil,
      "clusterRanges": ranges.isEmpty ? nil : .array(ranges.map { .string("\($0)") }),
    ])
    return Composition(
      bytes: WrittenPart.document(head, parts), generation: generation,
      slices: parts.map(\.part.name))
  }
}
