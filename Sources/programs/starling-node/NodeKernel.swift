import Base
import Glibc
import Netlink
import NetlinkIO
import NodeHost
import Nodes
internal import POSIX
import Slices

/// The kernel's side of one node: reads its state, and applies a plan.
struct NodeKernel {
  var role: NodeDocument.Role
  var namespace: String
  var namespacePath: String
  private var loaded: [String: String] = [:]
  /// Whether the table of access filters may exist: an earlier process may have left it.
  private var isFiltering = true
  private var hostTable = HostTable()
  private var diversionTable = HostTable()
  /// The rules that UDP flows were last compared with.
  private var members: [MemberRules] = []

  init(role: NodeDocument.Role, options: NodeOptions) {
    self.role = role
    namespace = options.namespace
    namespacePath = options.namespacePath
  }

  private var host: IPTool { IPTool() }
  /// Acts where the slices' devices are.
  private var inner: IPTool { IPTool(namespace: role == .node ? namespace : nil) }

  /// Runs in the agent's namespace, where it has one.
  func inside<Value>(_ body: () throws -> Value) throws -> Value {
    guard role == .node else { return try body() }
    return try NetworkNamespace.inside(try Descriptor(reading: namespacePath), body)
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

  func prepare(_ plan: NodePlan) throws {
    if role == .node {
      try NetworkNamespace.keep(namespacePath)
      if !isLinked { try makeLink() }
      // Some plugins forward on their own devices only. IPv6 has this setting from Linux 6.17 on (ip-sysctl).
      let link = NodePacketRules.hostLink
      if plan.usesIPv4 { try NetworkSetting.write("ipv4/conf/\(link)/forwarding", "1") }
      if plan.usesIPv6 {
        try NetworkSetting.useIPv6(on: link)
        try NetworkSetting.write("ipv6/conf/\(link)/force_forwarding", "1")
      }
    }
    try inside {
      for (name, value) in Self.settings { try NetworkSetting.write(name, value) }
      // Packet rules say what may come from where. The loose filter drops what comes by a device without
      // an address, as a gateway's to the others has none, from a source that lies behind another device.
      try NetworkSetting.write("ipv4/conf/default/rp_filter", role == .node ? "2" : "0")
      guard plan.usesIPv6 else { return }
      for (name, value) in role == .node ? Self.ownSettingsV6 : Self.settingsV6 {
        try NetworkSetting.write(name, value)
      }
      if role == .node { try NetworkSetting.useIPv6(on: NodePacketRules.agentLink) }
    }
  }

  private static let settings = [
    ("ipv4/ip_forward", "1"), ("ipv6/conf/all/forwarding", "1"),
    // Flows, not packets, are shared among gateways.
    ("ipv4/fib_multipath_hash_policy", "1"), ("ipv6/fib_multipath_hash_policy", "1"),
    // Replies may come by another gateway than the one that took the question.
    ("ipv4/conf/all/rp_filter", "0"),
    // The lookup of the way back has to pass `ForwardGate` too.
    ("ipv4/conf/all/src_valid_mark", "1"),
  ]

  /// Devices that are still to be made: a runtime or the machine may have IPv6 off for new ones.
  private static let settingsV6 = [("ipv6/conf/default/disable_ipv6", "0")]
  /// Where all devices are ours. No other host is there whose address could be the same, and none
  /// that may say what routes there are.
  private static let ownSettingsV6 =
    settingsV6 + [
      ("ipv6/conf/all/disable_ipv6", "0"), ("ipv6/conf/default/accept_dad", "0"),
      ("ipv6/conf/default/accept_ra", "0"),
    ]

  private func makeLink() throws {
    let (outer, agent) = (NodePacketRules.hostLink, NodePacketRules.agentLink)
    // It leads into a namespace that another program has deleted.
    if hasHostLink { try host.run("link del \(outer)") }
    try host.run("link add \(outer) type veth peer name \(agent) netns \(namespace)")
    try inner.run("link set lo up")
  }

  /// Of the node's own network.
  func addresses() throws -> JSON { try host.read("addr show") }

  /// Of the node's own network, by family.
  func routes() throws -> [JSON] { try host.readFamilies("route show") }

  /// Restores on both ends of the link what another program removed.
  private func connect(_ plan: NodePlan, _ innerAddresses: JSON) throws {
    func end(_ device: String, _ tool: IPTool, _ addresses: JSON) throws -> NodeLink.End {
      let routes = try tool.readFamilies("route show table all dev \(device) proto 83")
      return NodeLink.end(device, addresses: addresses, routes: routes)
    }
    let observed = NodeLink(
      host: try end(NodePacketRules.hostLink, host, try addresses()),
      agent: try end(NodePacketRules.agentLink, inner, innerAddresses))
    try host.run(plan.link.commands(from: observed, isInside: false))
    try inner.run(plan.link.commands(from: observed, isInside: true))
  }

  // MARK: Devices, routes, neighbours

  func apply(_ plan: NodePlan) throws {
    let addresses = try inner.read("addr show")
    let observed = KernelReader.items(
      links: try inner.read("-d link show type vxlan"), addresses: addresses,
      routes: try inner.readFamilies("route show proto 83"),
      neighbours: try inner.read("neigh show nud permanent"),
      forwarding: try IPTool(namespace: inner.namespace, program: "bridge").read("fdb show"))
    let commands = KernelPlan.commands(
      desired: plan.items, observed: observed, namespace: inner.namespace)
    // What the kernel refuses of one slice keeps no other from being served.
    let failure = run(commands)
    if role == .node { try connect(plan, addresses) }
    if let failure { throw failure }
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
  mutating func loadHostRules(_ plan: NodePlan) throws {
    guard role == .node, try hostTable.load(plan.hostRules), hasHostLink else { return }
    // Without these rules the cluster's plugin masqueraded new flows to the link's address, and the agent drops such
    // flows for as long as they send. The kernel forgets them with the address, which `apply` puts back.
    try host.run("-4 addr flush dev \(NodePacketRules.hostLink)")
  }

  /// Returns why the diversions cannot be loaded; `nil` if they are. Slices work without them, so a kernel that lacks
  /// their modules stops nothing else.
  mutating func loadDiversions(_ plan: NodePlan) -> String? {
    do {
      if role == .node { try diversionTable.load(plan.diversionRules) }
      return nil
    } catch {
      _ = try? diversionTable.load(DiversionRules.empty)
      return "\(error); without the kernel modules nft_numgen and nft_hash, "
        + "a Service's own Pods keep their share of its ordinary name"
    }
  }

  /// Whether `loadRules` has succeeded once. From then on nothing passes a device that no rule names.
  private(set) var hasLoadedRules = false

  /// Loads the rules where the slices' devices are. Packets pass again only with the last table.
  mutating func loadRules(_ plan: NodePlan) throws {
    try loadAccess(plan.accessRules)
    try load(plan.rules, table: "starling")
    try load(ForwardGate.script, table: ForwardGate.table)
    for family in IPTool.families {
      let rules = try inner.read("\(family) rule show")
      try inner.run(ForwardGate.commands(observed: rules), family: family)
    }
    hasLoadedRules = true
  }

  /// Ends the UDP flows that have another source address than the loaded rules would give them.
  mutating func forgetOutdatedFlows(_ plan: NodePlan) throws {
    for change in MemberRules.changes(
      from: exchange(&members, with: plan.members), to: plan.members)
    {
      try inside {
        try DatagramFlow.forget(among: DatagramFlow.listing(change.rules.family)) {
          change.outdates(
            source: $0.source, destination: $0.destination, translated: $0.translated,
            target: $0.target)
        }
      }
    }
  }

  /// If the kernel still has the rules that were loaded last, nothing is loaded.
  private mutating func load(_ script: String, table: String) throws {
    let list = ["nft", "--stateless", "--terse", "list", "table", "inet", table]
    let key = try inside { try? Command.run(list) }.map { "\(script)\($0)" }
    if let key, loaded[table] == key { return }
    _ = try inside { try Command.run(["nft", "-f", "-"], input: script) }
    let after = try inside { try Command.run(list) }
    loaded[table] = "\(script)\(after)"
  }

  /// Loads the access filters, or deletes them if `script` is `nil`.
  private mutating func loadAccess(_ script: String?) throws {
    if let script {
      try load(script, table: AccessScript.table)
    } else if isFiltering {
      _ = try inside { try Command.run(["nft", "-f", "-"], input: AccessScript.removal) }
    }
    isFiltering = script != nil
  }

  func accessCounts() throws -> AccessCounts {
    guard isFiltering else { return AccessCounts() }
    return AccessCounts(
      listing: try inside {
        try JSON(parsing: Command.run(["nft"] + AccessCounts.listing), limits: .page)
      })
  }

  mutating func firewallProblem() throws -> String? { try hostTable.firewallProblem() }

  // MARK: Pods' links

  func podDevices() throws -> [String] { KernelReader.podDevices(try inner.read("addr show")) }

  func drop(_ device: String) throws { try inner.run("link del \(device)") }

  // MARK: Removal

  /// Takes the agent's namespace away, with the link to it.
  mutating func disconnect() throws {
    isFiltering = false
    if hasHostLink { try host.run("link del \(NodePacketRules.hostLink)") }
    guard Files.exists(namespacePath) else { return }
    // The kernel frees a namespace later, and until then its devices keep their VXLAN identifiers and the port.
    let devices = (try? inner.read("link show type vxlan"))?.array ?? []
    try inner.run(devices.compactMap { $0["ifname"]?.string }.map { "link del \($0)" })
    try host.run("netns del \(namespace)")
  }

  mutating func removeHostRules() throws {
    try diversionTable.load(DiversionRules.empty)
    try hostTable.load(HostRules.empty)
  }
}
