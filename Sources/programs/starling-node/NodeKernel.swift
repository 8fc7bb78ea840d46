import Base
import Connections
import ConnectionsIO
import Glibc
import Netlink
import NetlinkIO
import NodeHost
import Nodes
internal import POSIX
import Rulesets
import Slices

/// The kernel's side of one node: reads its state, and applies a plan.
///
/// It remembers what it has applied, and lists that again only after another program has changed the network.
struct NodeKernel {
  /// What a plan needs of the node's own network.
  struct Surroundings: Equatable {
    /// The ranges that have their guard.
    var guarded: Set<IPPrefix>
    var addresses: JSON
    /// The destinations of other programs' routes.
    var routes: Set<IPPrefix>
    var routeMTUs: RouteMTUs
    var tunnels: PodTunnels
    /// The devices of the default routes.
    var defaultDevices: Set<String>
  }

  var role: NodeDocument.Role
  var namespace: String
  var namespacePath: String
  private var hostTables = HostTables()
  /// The first of `RetryRules.candidates` that the kernel has not refused.
  private var retryCandidate = 0
  private(set) var sweeper: ConnectionSweeper
  private var rules = InnerRules()
  /// The rules that UDP flows were last compared with.
  private var members: [MemberRules] = []
  private var flowTargets = FlowTargets()
  private var failover = NodeFailover()
  /// The ranges that may have flows from before their rules.
  private var lateRanges: Set<IPPrefix> = []

  /// A gateway has one for both.
  private var hostWatch: KernelWatch?
  private var innerWatch: KernelWatch?
  // What is known of the kernel; `nil` if it has to be read.
  private var surroundings: Surroundings?
  private var guarded: Set<IPPrefix>?
  private var link: NodeLink?
  private var routing: NodeRouting?
  private var innerAddresses: JSON?
  private var hasGate = false

  init(role: NodeDocument.Role, options: NodeOptions) {
    self.role = role
    namespace = options.namespace
    namespacePath = options.namespacePath
    sweeper = ConnectionSweeper(
      folder: role == .node ? options.stateFolder : Files.directory(of: options.document))
  }

  private var host: IPTool { IPTool() }
  /// Acts where the slices' devices are.
  private var inner: IPTool { IPTool(namespace: role == .node ? namespace : nil) }

  /// Runs in the agent's namespace, where it has one.
  func inside<Value>(_ body: () throws -> Value) throws -> Value {
    guard role == .node else { return try body() }
    return try NetworkNamespace.inside(try Descriptor(reading: namespacePath), body)
  }

  // MARK: What is known

  /// Begins a pass.
  mutating func look() throws -> Surroundings {
    let watch = try hostWatch ?? KernelWatch()
    hostWatch = watch
    if watch.hasNetworkChanged() {
      (surroundings, guarded, link) = (nil, nil, nil)
      if role == .gateway { forgetInner() }
    }
    if role == .node, watch.haveTablesChanged() { hostTables.trusted = [] }
    if let surroundings { return surroundings }
    let (addresses, routes) = (try host.read("addr show"), try host.readFamilies("route show"))
    let vxlan = role == .node ? try host.read("link show type vxlan") : []
    let found = Surroundings(
      guarded: try guards.guarded(), addresses: addresses,
      routes: KernelReader.networks([], routes: routes),
      routeMTUs: RouteMTUs(addresses: addresses, routes: routes),
      tunnels: PodTunnels(addresses: addresses, vxlan: vxlan, routes: routes),
      defaultDevices: GRODevices.ofDefaultRoutes(routes))
    surroundings = found
    return found
  }

  /// Makes the next pass list everything.
  mutating func distrust() {
    (surroundings, guarded) = (nil, nil)
    hostTables.trusted = []
    forgetInner()
    rules.forgetCounts()
  }

  private mutating func forgetInner() {
    (link, routing, innerAddresses, hasGate) = (nil, nil, nil, false)
  }

  private mutating func watchInner() throws -> KernelWatch {
    let watch = try (role == .node ? innerWatch : hostWatch) ?? inside { try KernelWatch() }
    if role == .node { innerWatch = watch }
    return watch
  }

  // MARK: Guards

  private var guards: RangeGuard { RangeGuard(role: role) }

  /// Begins to guard the plan's ranges. On a node, a guard's route fails a call at once, so it has to follow the slice's own
  /// route. Until then `HostRules` drop the packets, and clients repeat them.
  func holdGuards(_ plan: NodePlan, _ found: Surroundings) throws {
    guard guarded != plan.guarded else { return }
    try role == .node ? guards.addRules(for: plan.guarded) : completeGuards(plan, found)
  }

  /// Adds the guards' routes.
  func completeGuards(_ plan: NodePlan, _ found: Surroundings) throws {
    if guarded != plan.guarded { try guards.addRoutes(for: plan.guarded, besides: found.guarded) }
  }

  mutating func releaseGuards(_ plan: NodePlan, _ found: Surroundings) throws {
    if guarded != plan.guarded { try guards.release(found.guarded, but: plan.guarded) }
    guarded = plan.guarded
  }

  // MARK: The agent's namespace and the way to it

  /// Why slices of IPv6 cannot be served here; `nil`: they can. A node's own network is as the
  /// admin who runs it wants it; a gateway's is ours.
  var missingIPv6: String? {
    let missing = NetworkSetting.missingIPv6
    return role == .gateway && NetworkSetting.hasIPv6 ? nil : missing
  }

  /// Whether a node has the agent's namespace, and the link into it.
  var isLinked: Bool {
    let end = try? inside { if_nametoindex(NodePacketRules.agentLink) }
    return (end ?? 0) != 0 && hasHostLink
  }

  private var hasHostLink: Bool { if_nametoindex(NodePacketRules.hostLink) != 0 }

  mutating func prepare(_ plan: NodePlan) throws {
    if role == .node {
      try NetworkNamespace.keep(namespacePath)
      if !isLinked {
        innerWatch = nil
        try makeLink()
      }
      if try watchInner().hasNetworkChanged() { forgetInner() }
      // Some plugins forward on their own devices only. IPv6 has this setting from Linux 6.17 on (ip-sysctl).
      let link = NodePacketRules.hostLink
      if plan.usesIPv4 { try NetworkSetting.write("ipv4/conf/\(link)/forwarding", "1") }
      if plan.usesIPv6 {
        try NetworkSetting.useIPv6(on: link)
        try NetworkSetting.write("ipv6/conf/\(link)/force_forwarding", "1")
      }
    }
    try inside { try RoutingSettings.apply(for: role, usesIPv6: plan.usesIPv6) }
  }

  private func makeLink() throws {
    let (outer, agent) = (NodePacketRules.hostLink, NodePacketRules.agentLink)
    // It leads into a namespace that another program has deleted.
    if hasHostLink { try host.run("link del \(outer)") }
    try host.run("link add \(outer) type veth peer name \(agent) netns \(namespace)")
    try inner.run("link set lo up")
  }

  private mutating func addressesInside() throws -> JSON {
    let found = try innerAddresses ?? inner.read("addr show")
    innerAddresses = found
    return found
  }

  /// Restores on both ends of the link what another program removed.
  private func connect(_ plan: NodePlan, _ innerAddresses: JSON) throws {
    func end(_ device: String, _ tool: IPTool, _ addresses: JSON) throws -> NodeLink.End {
      let routes = try tool.readFamilies("route show table all dev \(device) proto 83")
      return NodeLink.end(device, addresses: addresses, routes: routes)
    }
    let observed = NodeLink(
      host: try end(NodePacketRules.hostLink, host, try host.read("addr show")),
      agent: try end(NodePacketRules.agentLink, inner, innerAddresses))
    try host.run(plan.link.commands(from: observed, isInside: false))
    try inner.run(plan.link.commands(from: observed, isInside: true))
  }

  // MARK: Devices, routes, neighbours

  mutating func apply(_ plan: NodePlan) throws {
    let commands =
      try routing.take().map { plan.routing.commands(after: $0, namespace: inner.namespace) }
      ?? KernelPlan.commands(
        desired: plan.routing.items, observed: try observedItems(), namespace: inner.namespace)
    // What the kernel refuses of one slice keeps no other from being served.
    let failure = run(commands)
    try watchInner().expect(changes: commands.count)
    if role == .node, link != plan.link {
      try connect(plan, try addressesInside())
      link = plan.link
    }
    if let failure { throw failure }
    if hostTables.isMasqueraded { try finishChecksums(before: plan.routing.devices(over: .v6)) }
    routing = plan.routing
  }

  /// See `KernelPlan` for the reason. It also ends segmentation offload, so it is only for nodes that need it.
  private func finishChecksums(before devices: [String]) throws {
    try inside { for device in devices { try DeviceFeature.checksums.set(false, on: device) } }
  }

  private mutating func observedItems() throws -> Set<KernelItem> {
    let addresses = try addressesInside()
    return KernelReader.items(
      links: try inner.read("-d link show type vxlan"), addresses: addresses,
      routes: try inner.readFamilies("route show proto 83"),
      neighbours: try inner.read("neigh show nud permanent"),
      forwarding: try IPTool(namespace: inner.namespace, program: "bridge").read("fdb show"),
      isMasqueraded: hostTables.isMasqueraded)
  }

  /// Neighbouring lines for one program go to it at once.
  ///
  /// - Returns: what failed first; the others were run all the same.
  private func run(_ commands: [KernelPlan.Command]) -> Command.Failure? {
    var failure: Command.Failure?
    var rest = commands[...]
    while let first = rest.first {
      let group = rest.prefix { $0.program == first.program && $0.isInside == first.isInside }
      rest = rest.dropFirst(group.count)
      let tool = IPTool(
        namespace: first.isInside ? namespace : nil, program: first.program.rawValue)
      do throws(Command.Failure) {
        try tool.run(group.map(\.arguments))
      } catch {
        failure = failure ?? error
      }
    }
    return failure
  }

  // MARK: Packet rules

  /// Loads the rules of the node's own network.
  mutating func loadHostRules(_ plan: NodePlan, _ found: Surroundings) throws {
    guard role == .node else { return }
    let isNew = try hostTables.load(plan.hostRules)
    lateRanges.formUnion(plan.guarded.subtracting(isNew ? [] : found.guarded))
  }

  /// Makes the kernel forget the calls to slices that began before `loadHostRules`. The network plugin has translated their
  /// source, and the agent would drop them for as long as they send. Only masquerading ends with a change of route; Amazon's
  /// plugin uses SNAT (pkg/networkutils/network.go in aws/amazon-vpc-cni-k8s).
  mutating func forgetEarlyFlows() throws {
    let ranges = Array(lateRanges)
    for family in Set(ranges.map(\.network.family)) {
      for transport in [IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP, family == .v4 ? 1 : 58] {
        try TrackedFlow.forget(family, transport: UInt8(transport)) {
          !$0.isAnswered && ranges.hold($0.target)
        }
      }
    }
    lateRanges = []
  }

  /// Returns why the diversions cannot be loaded; `nil` if they are. Slices work without them, so a kernel that lacks
  /// their modules stops nothing else.
  ///
  /// - Parameter verifies: see `HostTables.load`.
  mutating func loadDiversions(_ plan: NodePlan, verifies: Bool) -> String? {
    do {
      if role == .node, try hostTables.load(plan.diversionRules, verifies: verifies) {
        hostWatch?.expectTransaction()
      }
      return nil
    } catch {
      _ = try? hostTables.load(plan.diversionBlocks)
      return "\(error); without Linux 5.4 and its modules nft_numgen and nft_hash, "
        + "a Service's own Pods keep their share of its cluster.local name, and where only other clusters may serve, this node uses one endpoint"
    }
  }

  mutating func loadRetries(_ plan: NodePlan) throws {
    guard role == .node else { return }
    do {
      try hostTables.load(plan.retries ? RetryRules.candidates[retryCandidate] : RetryRules.empty)
    } catch let error as SystemError where [ENOENT, EOPNOTSUPP].contains(error.code) {
      guard plan.retries, retryCandidate + 1 < RetryRules.candidates.count else { throw error }
      try hostTables.load(RetryRules.candidates[retryCandidate + 1])
      retryCandidate += 1
      throw error
    }
  }

  /// Runs where the slices' devices are.
  private mutating func withInnerRules(_ body: (inout InnerRules, KernelWatch) throws -> Void)
    throws
  {
    let watch = try watchInner()
    var rules = rules
    defer { self.rules = rules }
    try inside { try body(&rules, watch) }
  }

  /// Call it after `loadRules`.
  mutating func loadFailover(_ plan: NodePlan) throws {
    if role == .node { try withInnerRules { try $0.load(plan.failoverRules, $1) } }
  }

  /// Loads a table of `FlowRules` where the slices' devices are.
  mutating func loadFlowRules(_ table: TextTable) throws {
    try withInnerRules { try $0.loadFlowRules(table, $1) }
  }

  /// Loads a table of `FlowRules` in the node's own network.
  mutating func loadFlowTable(_ table: NFTable) throws {
    if role == .node { try hostTables.load(table) }
  }

  /// Ends the connections that changed access rules no longer allow. Call it after `loadRules`.
  mutating func endForbiddenConnections(_ plan: NodePlan) throws {
    var sweeper = sweeper
    try sweeper.follow(plan.borders) { try inside($0) }
    self.sweeper = sweeper
  }

  /// Notes transactions of the agent where the slices' devices are, so that its other tables are not loaded again.
  func expect(transactions count: Int) {
    for _ in 0..<count { (role == .node ? innerWatch : hostWatch)?.expectTransaction() }
  }

  /// Whether `loadRules` has succeeded once. From then on nothing passes a device that no rule names.
  private(set) var hasLoadedRules = false

  /// Loads the rules where the slices' devices are. Packets pass again only with the last table.
  mutating func loadRules(_ plan: NodePlan) throws {
    try withInnerRules { try $0.load(plan, $1) }
    if !hasGate { try RoutingSettings.closeGate(with: inner) }
    hasGate = true
    hasLoadedRules = true
  }

  /// Ends the UDP flows that have lost their target, or have another source address than the loaded rules would give them.
  mutating func forgetOutdatedFlows(_ plan: NodePlan) throws {
    for family in plan.flowTargets.families(after: flowTargets) {
      try TrackedFlow.forget(family, where: plan.flowTargets.outdates)
    }
    flowTargets = plan.flowTargets
    for family in plan.failover.families(after: failover) {
      try inside {
        try TrackedFlow.forget(family) {
          plan.failover.outdates($0, after: failover)
        }
      }
    }
    failover = plan.failover
    for change in MemberRules.changes(
      from: exchange(&members, with: plan.members), to: plan.members)
    {
      try inside {
        try TrackedFlow.forget(change.rules.family) {
          change.outdates(
            source: $0.source, destination: $0.destination, translated: $0.translated,
            target: $0.target)
        }
      }
    }
  }

  mutating func accessCounts() throws -> AccessCounts {
    guard let watch = role == .node ? innerWatch : hostWatch else { return AccessCounts() }
    var rules = rules
    defer { self.rules = rules }
    return try inside { try rules.accessCounts(watch) }
  }

  /// Reads the counters of the node's own network.
  mutating func firewallProblem() throws -> String? {
    let wasMasqueraded = hostTables.isMasqueraded
    defer { if hostTables.isMasqueraded != wasMasqueraded { routing = nil } }
    return try hostTables.firewallProblem()
  }

  // MARK: Pods' links

  mutating func podDevices() throws -> [String] { KernelReader.podDevices(try addressesInside()) }

  func drop(_ device: String) throws { try inner.run("link del \(device)") }

  // MARK: Removal

  /// Takes the agent's namespace away, with the link to it.
  mutating func disconnect() throws {
    innerWatch = nil
    if hasHostLink { try host.run("link del \(NodePacketRules.hostLink)") }
    guard Files.exists(namespacePath) else { return }
    // The kernel frees a namespace later, and until then its devices keep their VXLAN identifiers and the port.
    let devices = (try? inner.read("link show type vxlan"))?.array ?? []
    try inner.run(devices.compactMap { $0["ifname"]?.string }.map { "link del \($0)" })
    try host.run("netns del \(namespace)")
  }

  mutating func removeHostRules() throws {
    _ = try hostTables.load(DiversionRules())
    for table in [
      RetryRules.empty, FlowRules.emptyTable, ConnectionReset.emptyTable, HostRules.empty,
    ] {
      try hostTables.load(table)
    }
  }
}
