public import Base
public import Netlink
public import NodeObjects
internal import Rulesets
internal import Slices

/// A node's own answer to clusters and endpoints that do not answer.
///
/// kube-proxy may go on choosing them. The agent's namespace translates such a connection a second time, to the
/// first tier of its `NodeFallback` that answers. So it changes only connections that would fail.
public struct NodeFailover: Hashable, Sendable {
  private struct Redirection: Hashable, Sendable {
    var silent: [IPEndpoint]
    var choice: EndpointChoice
    /// Whether the policy lets this cluster's own endpoints serve.
    var hasOwnTargets: Bool
  }

  private var redirections: [Redirection] = []
  /// The index of each choice's redirection.
  private var places: [TransportEndpoint: Int] = [:]
  /// The endpoints that each diverted address has lost.
  private(set) var dropped: [IPEndpoint: Set<IPEndpoint>] = [:]

  public init() {}

  /// Takes the silent endpoints out of the slices' diversions and imports, and plans the second translations.
  ///
  /// - Parameters:
  ///   - answering: keyed by slice; without an entry every cluster is taken to answer.
  ///   - failing: see `SuspectEndpoints`. They count as silent for TCP.
  public init(
    _ slices: inout [SlicePart], answering: [String: AnsweringBlocks],
    failing: Set<IPEndpoint> = [], attachments: [Attachment]
  ) {
    for index in slices.indices {
      let (slice, blocks) = (slices[index], answering[slices[index].name])
      guard blocks != nil || !failing.isEmpty else { continue }
      func isSilent(_ endpoint: IPEndpoint) -> Bool {
        blocks?.lacks(endpoint.address, in: slice) == true
      }
      func silence(for transport: TransportProtocol) -> (IPEndpoint) -> Bool {
        transport == .tcp
          ? { isSilent($0) || (failing.contains($0) && slice.cidr.contains($0.address)) } : isSilent
      }
      for fallback in slice.fallbacks {
        let test = silence(for: fallback.transport)
        guard fallback.others.contains(where: test) || fallback.tiers.joined().contains(where: test)
        else { continue }
        redirect(fallback, in: slice, attachments, isSilent: test)
      }
      for (place, diversion) in slice.diversions.enumerated() {
        let test = silence(for: diversion.transport)
        guard (diversion.targets + diversion.sessions.spares).contains(where: test) else {
          continue
        }
        slices[index].diversions[place] = thinned(diversion, isSilent: test)
      }
      for (place, item) in (slice.imports ?? []).enumerated()
      where !item.targets.allSatisfy(isSilent) {
        slices[index].imports?[place].targets.removeAll(where: isSilent)
        slices[index].imports?[place].sessions.spares.removeAll(where: isSilent)
      }
    }
  }

  /// Returns the endpoints that get the connections of a choice; `nil` if it stands.
  public func targets(for choice: TransportEndpoint) -> [IPEndpoint]? {
    places[choice].map { redirections[$0].choice.targets }
  }

  private mutating func redirect(
    _ fallback: NodeFallback, in slice: SlicePart, _ attachments: [Attachment],
    isSilent: (IPEndpoint) -> Bool
  ) {
    let tiers = fallback.tiers.map {
      $0.filter { slice.cidr.contains($0.address) && !isSilent($0) }
    }
    guard let tier = tiers.first(where: { !$0.isEmpty }) else { return }
    var silent: [IPEndpoint] = []
    for endpoint in fallback.endpoints
    where isSilent(endpoint) && places[TransportEndpoint(endpoint, fallback.transport)] == nil {
      places[TransportEndpoint(endpoint, fallback.transport)] = redirections.count
      silent.append(endpoint)
    }
    guard !silent.isEmpty else { return }
    let sample = NodeDiversion.sample(
      tier, most: NodeDiversion.endpointLimit, for: "\(slice.nodeAddress)"
    ).sorted()
    let served = NodePacketRules.targets(slice, attachments)
    let choice = EndpointChoice(
      family: slice.family, transport: fallback.transport,
      targets: sample.map { Self.real($0, fallback.transport, among: served) },
      method: fallback.isSticky ? .source : .random)
    redirections.append(
      Redirection(
        silent: silent, choice: choice,
        hasOwnTargets: tier.contains { slice.blocks.hold($0.address) }))
  }

  /// A packet is translated once in a namespace, so an endpoint of this node needs its real address at once.
  private static func real(
    _ endpoint: IPEndpoint, _ transport: TransportProtocol, among served: [EndpointRules.Endpoint]
  ) -> IPEndpoint {
    guard let own = served.first(where: { $0.address == endpoint.address }) else { return endpoint }
    let port = own.ports.first { $0.transport == transport && $0.port == endpoint.port }
    return IPEndpoint(own.target, port: port?.targetPort ?? endpoint.port)
  }

  /// The share of a silent endpoint goes to the Service's own Pods, unless the policy has another cluster before them or
  /// leaves them out.
  private mutating func thinned(_ diversion: NodeDiversion, isSilent: (IPEndpoint) -> Bool)
    -> NodeDiversion
  {
    let gone = Set(
      (diversion.targets + diversion.sessions.spares).filter { endpoint in
        isSilent(endpoint)
          && places[TransportEndpoint(endpoint, diversion.transport)].map {
            redirections[$0].hasOwnTargets
          }
            != false
      })
    var out = diversion
    out.targets.removeAll(where: gone.contains)
    // Its callers have no other place, and should not wait for the next probe after a recovery.
    if diversion.isExclusive, out.targets.isEmpty { return diversion }
    out.sessions.spares.removeAll(where: gone.contains)
    if !diversion.isExclusive, diversion.permille < 1_000 || out.targets.isEmpty {
      let parts = diversion.weights.parts(of: diversion.targets)
      let left = parts.reduce(0) { $0 + (gone.contains($1.target) ? 0 : $1.part) }
      out.permille = diversion.permille * left / max(1, parts.reduce(0) { $0 + $1.part })
    }
    if diversion.transport == .udp, !gone.isEmpty { dropped[diversion.clusterIP] = gone }
    // The same holds for those that kube-proxy would refuse. It comes first, because it may know a Pod that the document lacks.
    if diversion.isAfterProxy, out.targets.isEmpty { out.targets = diversion.targets }
    return out
  }

  // MARK: The kernel

  /// The mark of a connection that this table has redirected. It has dialled another slice address than its target's.
  static let mark = 83

  /// The table for the agent's namespace. `RetryRules` sets the hop limit.
  var table: TextTable {
    var table = TextTable("starling-failover")
    guard !redirections.isEmpty else { return table }
    var jumps: [IPAddress.Family: [String]] = [:]
    for (number, item) in redirections.enumerated() {
      table.chains.append(
        TextTable.Chain("to-\(number)", rules: ["ct mark set \(Self.mark)"] + item.choice.mapRules))
      let transport = item.choice.transport.rawValue.lowercased()
      jumps[item.choice.family, default: []] += item.silent.map {
        "\($0.address) . \(transport) . \($0.port) : goto to-\(number)"
      }
    }
    let rules = jumps.sorted { $0.key < $1.key }.map { family, elements in
      let match = family == .v4 ? "ip ttl 255 ip" : "ip6 hoplimit 255 ip6"
      return "iifname \"\(NodePacketRules.agentLink)\" \(match) daddr . meta l4proto . th dport "
        + "vmap { \(elements.joined(separator: ", ")) }"
    }
    table.chains.append(.init("prerouting", .nat, .prerouting, priority: -101, rules: rules))
    return table
  }

  /// Returns the families in which a UDP flow of the agent's namespace may be outdated.
  public func families(after old: NodeFailover) -> Set<IPAddress.Family> {
    let now = redirections.filter { $0.choice.transport == .udp }
    let before = old.redirections.filter { $0.choice.transport == .udp }
    return now == before ? [] : Set((now + before).map(\.choice.family))
  }

  /// Returns true if a flow has another target than a new one could get.
  public func outdates(_ flow: TrackedFlow, after old: NodeFailover) -> Bool {
    let choice = TransportEndpoint(IPEndpoint(flow.destination, port: flow.port), .udp)
    let target = IPEndpoint(flow.target, port: flow.targetPort)
    if let wanted = targets(for: choice) { return !wanted.contains(target) }
    return old.places[choice] != nil && target != choice.endpoint
  }
}
