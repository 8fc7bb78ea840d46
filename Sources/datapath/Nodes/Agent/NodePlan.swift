public import Base
public import Netlink
internal import NodeObjects
public import Rulesets
public import Slices

/// The kernel items and packet rules that follow from the document of a node or a gateway.
public struct NodePlan: Hashable, Sendable {
  /// The devices, addresses, routes and neighbours.
  public var routing = NodeRouting()
  /// The rules for the agent's namespace.
  public var rules: TextTable
  /// The part of `rules` that gives endpoints with a hostname their source address.
  public var members: [MemberRules] = []
  /// The access filters, for the same namespace; empty without any.
  public var accessRules: TextTable
  /// The slices whose calls to other clusters leave from that namespace.
  public var borders: [SliceBorder] = []
  /// The imports with an affinity, for the same namespace.
  public var sessionRules: NFTable
  public var flowTargets: FlowTargets
  /// The rules for the node's own namespace.
  public var hostRules: NFTable
  public var diversionRules: DiversionRules
  /// The rules that have to hold if the kernel refuses `diversionRules`.
  public var diversionBlocks: DiversionRules
  /// Whether that namespace needs the table of `RetryRules`.
  public var retries = false
  public var failover = NodeFailover()
  public var failoverRules: TextTable
  public var resets = NodeResets()
  /// The probes of exported ports, from the agent's namespace.
  public var probes: [PortProbe] = []
  /// The link from the node's own network to the agent's and back.
  public var link: NodeLink
  public var mtu: [String: Int]
  /// Slices that cannot be served here, and why.
  public var unserved: [String: String] = [:]

  /// The ranges whose packets may go nowhere but into a slice, served or not.
  public var guarded: Set<IPPrefix> = []
  /// A route that another program has added in a guarded range, for people; `nil` if there is none.
  public var conflict: String?
  /// Some slice that is served has overlay `pod`.
  public var needsPlugin = false
  /// The node needs neither the agent's namespace nor the link to it.
  public var isIdle = false

  /// Some slice that is served has addresses of IPv6.
  public var usesIPv6 = false
  public var usesIPv4 = false

  /// Computes the plan for a document.
  ///
  /// - Parameters:
  ///   - nodeMTU: of the device that VXLAN packets leave by.
  ///   - routeMTUs: those between nodes and gateways count.
  ///   - tunnels: those of the network plugin.
  ///   - shortcuts: see `GatewayShortcuts`.
  ///   - own: the node's own addresses.
  ///   - networks: of the node's devices.
  ///   - routes: the destinations of other programs' routes.
  ///   - alreadyGuarded: the ranges that have their guard.
  ///   - missing: why the node's network lacks IPv6; `nil`: it has it.
  ///   - obstacle: why new Pods cannot get a link; `nil`: they can.
  ///   - dead: gateways that do not answer, by slice.
  ///   - stranded: see `GatewayProbes.stranded`.
  ///   - answering: the blocks that tunnels reach, keyed by the slices for which that is known.
  ///   - failing: see `SuspectEndpoints`.
  ///   - attachments: of Pods.
  ///   - ended: see `PodAddresses.ended`.
  ///   - uplinks: see `KernelReader.uplinks`.
  ///   - probed: the target of the `TranslationProbe`.
  public init(
    _ document: NodeDocument, nodeMTU: Int, routeMTUs: RouteMTUs = RouteMTUs(),
    tunnels: PodTunnels = PodTunnels(), shortcuts: GatewayShortcuts.Ways = .init(),
    own: Set<IPAddress> = [],
    networks: Set<IPPrefix> = [], routes: Set<IPPrefix> = [], alreadyGuarded: Set<IPPrefix> = [],
    withoutIPv6 missing: String? = nil, withoutPlugin obstacle: PluginObstacle? = nil,
    dead: [String: Set<IPAddress>], stranded: Set<String> = [],
    answering: [String: AnsweringBlocks] = [:], failing: Set<IPEndpoint> = [],
    attachments: [Attachment], ended: Set<IPAddress> = [], uplinks: [String] = [],
    probed: IPEndpoint? = nil
  ) {
    mtu = [:]
    var document = document
    for index in document.slices.indices where !ended.isEmpty {
      document.slices[index].sources.removeAll(where: ended.contains)
      document.slices[index].outsiders.removeAll(where: ended.contains)
    }
    let all = document.slices
    let taken = Self.taken(document, networks)
    let routes = routes.sorted()
    for slice in document.slices {
      let route = routes.first(where: slice.cidr.overlaps)
      // A later route does not take a slice's range away: its clients' packets would leave the node unencrypted.
      let overlap =
        taken.filter(slice.cidr.overlaps).min()
        ?? (alreadyGuarded.contains(slice.cidr) ? nil : route)
      if overlap == nil {
        guarded.insert(slice.cidr)
        if let route {
          conflict =
            "another program has added a route to \(route), which overlaps \(slice.cidr) of the slice "
            + "\(slice.name) and is not used for it; delete the route, or give the slice another CIDR"
        }
      }
      if slice.family == .v6, let missing {
        // A cluster without IPv6 takes part in a dual-stack slice with IPv4.
        if !slice.isTwin { unserved[slice.name] = missing }
      } else if let overlap {
        unserved[slice.name] = "\(slice.cidr) overlaps \(overlap), which the cluster itself uses"
      }
    }
    // The links of running Pods end with the agent's namespace, and nothing brings them back.
    let linked = Set(attachments.map(\.slice)).intersection(document.slices.map(\.name))
    document.slices.removeAll { [unserved] in
      unserved[$0.name] != nil || (missing != nil && $0.isTwin)
    }
    if let obstacle {
      for slice in document.slices where slice.overlay == .pod {
        unserved[slice.name] = "\(obstacle)"
      }
      // Pods that have a link keep their traffic.
      document.slices.removeAll { [unserved] in
        unserved[$0.name] != nil && !linked.contains($0.name)
      }
    }
    if document.role == .node {
      needsPlugin = obstacle == nil && document.slices.contains { $0.overlay == .pod }
      isIdle = document.slices.isEmpty && linked.isEmpty
    }
    usesIPv6 = document.slices.contains { $0.family == .v6 }
    usesIPv4 = document.slices.contains { $0.family == .v4 }
    for slice in document.slices {
      let others = document.role == .node ? slice.gateways : slice.nodes
      let path = min(nodeMTU, routeMTUs.lowest(to: others.map(\.underlay)) ?? nodeMTU)
      let mtu = SliceMTU.of(
        tunnel: slice.tunnelMTU, node: path, underlay: document.underlay.family)
      self.mtu[slice.name] = mtu
      routing.add(
        slice, of: document, mtu: mtu, dead: dead[slice.name] ?? [], shortcuts: shortcuts.used)
    }
    failover = NodeFailover(
      &document.slices, answering: answering, failing: failing, attachments: attachments)
    failoverRules = failover.table
    resets = NodeResets(document.slices, answering: answering, own: own)
    retries = document.role == .node && !document.slices.isEmpty && !document.mayRollBack
    probes = document.slices.flatMap { slice in
      // A gateway that translates calls the Pods from its own Pod's address.
      let source = document.translates ? Self.podAddress(slice, document, own) : slice.nodeAddress
      return source.map { Self.probes(slice, from: $0, attachments) } ?? []
    }
    var inner = document
    if document.role == .node { inner.slices = document.slices.map(DoorRules.admitting) }
    rules = NodePacketRules.table(inner, mtu: mtu, attachments: attachments)
    if document.role == .node {
      members = document.slices.map { NodePacketRules.members($0, attachments) }
    }
    accessRules = NodePacketRules.access(inner, attachments: attachments)
    if document.role == .node || document.translates {
      borders = zip(document.slices, inner.slices).map { whole, admitted in
        var border = NodePacketRules.border(admitted, attachments)
        border.doors = Set(admitted.sources.dropFirst(whole.sources.count))
        return border
      }
    }
    sessionRules = GatewayTranslation.sessions(document.translates ? document.slices : [])
    flowTargets = FlowTargets(document, stranded: stranded, failover: failover)
    link =
      document.role == .gateway
      ? NodeLink()
      : NodeLink(
        entries: document.slices.map { ($0.cidr, source: Self.source($0, document.underlay, own)) },
        families: usesIPv6 ? [.v4, .v6] : [.v4])
    let outside = document.slices.flatMap(\.endpoints).filter(\.isOutside).map(\.target)
    hostRules = HostRules.table(
      guarding: guarded, routes: link.host.routes, outside: Set(outside), slices: document.slices,
      own: own, ended: ended, probed: probed)
    hostRules.chains += GatewayShortcuts.chains(
      document.slices, ways: isIdle ? .init() : shortcuts, at: document.underlay, tunnels: tunnels)
    // An exclusive diversion also holds in a slice that the node does not serve.
    let blocked = all.filter { slice in !document.slices.contains { $0.key == slice.key } }.map {
      $0.essentialPart(targets: 0)
    }
    diversionRules = DiversionRules(
      document.slices + blocked, own: own, stranded: stranded, uplinks: uplinks)
    diversionBlocks = .blocks(in: document.slices + blocked, own: own, uplinks: uplinks)
  }

  private static func podAddress(
    _ slice: SlicePart, _ document: NodeDocument, _ own: Set<IPAddress>
  )
    -> IPAddress?
  {
    guard document.underlay.family != slice.family else { return document.underlay }
    // Not one of a slice, and neither a loopback nor a link-local one.
    return own.filter { address in
      address.family == .v6 && address.family == slice.family && address.value > 1
        && address.value >> 118 != 0x3fa && !document.slices.contains { $0.cidr.contains(address) }
    }.min()
  }

  /// They go to the real address, as calls do after their translation.
  private static func probes(
    _ slice: SlicePart, from source: IPAddress, _ attachments: [Attachment]
  )
    -> [PortProbe]
  {
    zip(slice.endpoints, NodePacketRules.targets(slice, attachments)).filter(\.0.isProbed).flatMap {
      listed, endpoint in
      endpoint.ports.filter { $0.transport == .tcp }.map { port in
        PortProbe(
          name: IPEndpoint(endpoint.address, port: port.port), from: source,
          to: IPEndpoint(endpoint.target, port: port.targetPort),
          namespace: listed.service?.namespace ?? "")
      }
    }
  }

  /// Ranges of the cluster's own nodes, Pods and Services. A slice that overlaps one would take its
  /// traffic away, as an attacker in a peer may want.
  private static func taken(_ document: NodeDocument, _ networks: Set<IPPrefix>) -> [IPPrefix] {
    let nodes = document.slices.flatMap { ($0.gateways + $0.nodes).map(\.underlay) }
    return Array(networks) + document.clusterRanges
      + (nodes + [document.underlay]).compactMap { IPPrefix($0, length: $0.family.bits) }
  }

  /// What Pods in the node's own network send from. It has to be an address that may enter the slice:
  /// the kernel would take one of a bridge for Pods just as well.
  private static func source(
    _ slice: SlicePart, _ underlay: IPAddress, _ own: Set<IPAddress>
  ) -> IPAddress? {
    underlay.family == slice.family ? underlay : slice.sources.sorted().first { own.contains($0) }
  }
}
