internal import Base
internal import Netlink
internal import NodeObjects
internal import Rulesets
internal import Slices

/// The packet rules of one slice in a gateway that does the work of the nodes too.
///
/// A Pod calls a port of the gateway, which picks a remote endpoint and sends from its address as a node. A call from
/// the slice goes to the exported Pod from the address of the gateway's Pod. So the cluster's network carries only
/// packets between Pods.
struct GatewayTranslation {
  private let slice: SlicePart
  private var ip: String { slice.family.nftName }
  private let tunnel: String
  /// Those without an affinity.
  private let imports: [SlicePart.Import]

  /// Matches what arrives from the cluster's own network.
  private static let local =
    "iifname != \"\(GatewayDevice.namePrefix)*\" iifname != \"\(KernelReader.devicePrefix)*\""

  /// The rule for the input chain. A client may learn of a port before the gateway does, and then has to try again.
  static let unknownPorts =
    "\(local) ct state new meta l4proto { tcp, udp, sctp } th dport "
    + "\(GatewayImportPorts.range.lowerBound)-\(GatewayImportPorts.range.upperBound) drop"

  init(_ slice: SlicePart) {
    self.slice = slice
    tunnel = "\"\(slice.tunnelDevice)\""
    imports = (slice.imports ?? []).filter { !$0.targets.isEmpty && !$0.sessions.isSticky }.sorted {
      $0.port < $1.port
    }
  }

  private var fromPods: String { "\(slice.family.nftMatch) \(Self.local)" }

  private func chainName(_ port: UInt16) -> String { "import-\(slice.key)-\(port)" }

  /// The chains that pick a target.
  var chains: [TextTable.Chain] {
    imports.map { item in
      // A UDP flow outlives its gateway, and the next one should choose alike.
      let choice = EndpointChoice(
        family: slice.family, transport: item.transport, targets: item.targets,
        weights: item.weights, method: item.transport == .udp ? .flow : .random)
      return TextTable.Chain(chainName(item.port), rules: choice.mapRules)
    }
  }

  /// Returns the table for the imports with an affinity. It is apart, so that its sets outlast each change of the other rules.
  static func sessions(_ slices: [SlicePart]) -> NFTable {
    var (table, entries) = (NFTable("starling-sessions"), [[NFTerm]]())
    for slice in slices {
      for item in slice.imports ?? [] where item.sessions.isSticky && !item.targets.isEmpty {
        let name = "import-\(slice.key)-\(item.port)"
        let choice = EndpointChoice(
          name: name, family: slice.family, transport: item.transport, targets: item.targets,
          weights: item.weights, sessions: item.sessions)
        table.chains.append(NFTable.Chain(name, rules: choice.rules))
        entries.append(
          [.notFrom(prefix: GatewayDevice.namePrefix), .notFrom(prefix: KernelReader.devicePrefix)]
            + [choice.match, .port(item.port), .jump(name)])
      }
    }
    guard !entries.isEmpty else { return table }
    table.chains.append(NFTable.Chain("imports", .nat, .prerouting, priority: -100, rules: entries))
    return table
  }

  /// Returns the rules for the prerouting chain.
  func prerouting(_ endpoints: EndpointRules) -> [String] {
    let ports = imports.map { "\($0.port) : goto \(chainName($0.port))" }
    let calls =
      "\(fromPods) meta l4proto { tcp, udp, sctp } th dport vmap { \(ports.joined(separator: ", ")) }"
    return endpoints.translation.map { "iifname \(tunnel) \($0)" } + (ports.isEmpty ? [] : [calls])
  }

  var postrouting: [String] {
    let match = slice.family.nftMatch
    return [
      "\(match) oifname \(tunnel) ct status dnat snat \(ip) to \(slice.nodeAddress)",
      "\(match) iifname \(tunnel) ct status dnat masquerade",
    ]
  }

  /// Out: Pods of member namespaces, through a port of an import. In: exported endpoints at exported ports.
  var forward: [String] {
    let siblings = "\"\(slice.device)\""
    let remote = "iifname \(tunnel)"
    let isKnown = "ct status dnat ct state established,related"
    let rules =
      [
        "\(remote) \(ip) saddr != \(slice.cidr) drop",
        // The answer to another gateway's call may take any tunnel.
        "\(remote) oifname \(siblings) \(ip) daddr \(slice.blocks.nftRanges) accept",
        "iifname \(siblings) \(ip) saddr \(slice.cidr) ct direction reply \(isKnown) accept",
        "\(remote) \(isKnown) accept",
        "\(remote) ct status dnat meta l4proto \(slice.family.nftICMP) accept",
      ]
      + EndpointRules.accepting("\(remote) ct status dnat", slice: slice.key, family: slice.family)
      + EndpointRules.refusal(remote) + [
        "\(Self.local) oifname \(tunnel) ct direction reply \(isKnown) accept",
        "\(Self.local) oifname \(tunnel) \(ip) saddr @src-\(slice.key) ct status dnat accept",
      ]
    return rules.map { "\(slice.family.nftMatch) \($0)" }
  }
}
