internal import Base
public import Netlink
internal import NodeObjects
internal import Slices

/// The nftables table of a node's diversions, in its own network. It exists only while there are any, and has an effect only
/// during its `DiversionLease`.
public struct DiversionRules: Hashable, Sendable {
  private struct Part: Hashable, Sendable {
    var key: String
    var cidr: IPPrefix
    /// The callers that may be sent to other clusters.
    var members: [IPAddress]
    var diversions: [NodeDiversion]

    /// Returns the choice for the slice's callers.
    func borrowed(_ diversion: NodeDiversion) -> EndpointChoice {
      var out = own(diversion)
      out.permille = diversion.permille
      out.targets =
        diversion.permille > 0 ? diversion.targets.filter { cidr.contains($0.address) } : []
      out.sessions.spares = diversion.sessions.spares.filter { cidr.contains($0.address) }
      return out
    }

    /// Returns the choice for all other callers.
    func own(_ diversion: NodeDiversion) -> EndpointChoice {
      EndpointChoice(
        name: "\(diversion.clusterIP)", family: diversion.clusterIP.address.family,
        transport: diversion.transport, targets: diversion.local,
        sessions: Sessions(affinitySeconds: diversion.sessions.affinitySeconds))
    }
  }

  /// The table without chains: loading it deletes the table.
  public static let empty = NFTable("starling-divert")

  /// Just before `dstnat`, where kube-proxy translates. The first binding of a connection stands.
  private static let priority: Int32 = -101

  private var parts: [Part] = []
  private var own: Set<IPAddress> = []

  /// Creates rules without a diversion.
  public init() {}

  /// - Parameters:
  ///   - slices: those that the node serves.
  ///   - own: the node's own addresses.
  ///   - stranded: the slices without a gateway. All their callers get the Services' own Pods.
  init(_ slices: [SlicePart], own: Set<IPAddress>, stranded: Set<String>) {
    parts = slices.filter { !$0.diversions.isEmpty }.map {
      Part(
        key: $0.key, cidr: $0.cidr, members: stranded.contains($0.name) ? [] : $0.sources,
        diversions: $0.diversions)
    }
    self.own = own
  }

  public var isEmpty: Bool { parts.isEmpty }

  public func table(_ lease: DiversionLease) -> NFTable {
    var table = Self.empty
    guard !isEmpty else { return table }
    for part in parts {
      table.chains += part.diversions.indices.flatMap { Self.chains(of: $0, in: part) }
      table.chains.append(NFTable.Chain("members-\(part.key)", rules: Self.ports(part)))
    }
    table.chains += callers + Self.entries(lease)
    return table
  }

  /// Returns the chains whose rules differ from those of `old`, now and before; `nil` if the table needs other chains.
  public func chains(after old: DiversionRules) -> (now: [NFTable.Chain], before: [NFTable.Chain])?
  {
    guard parts.count == old.parts.count else { return nil }
    var (out, former) = ([NFTable.Chain](), [NFTable.Chain]())
    for (part, before) in zip(parts, old.parts) {
      guard part.key == before.key, part.cidr == before.cidr,
        part.diversions.count == before.diversions.count
      else { return nil }
      for (number, (new, last)) in zip(part.diversions, before.diversions).enumerated()
      where new != last {
        let (chains, replaced) = (
          Self.chains(of: number, in: part), Self.chains(of: number, in: before)
        )
        guard new.clusterIP == last.clusterIP, new.transport == last.transport,
          chains.map(\.name) == replaced.map(\.name)
        else { return nil }
        out += chains
        former += replaced
      }
    }
    let hasSameCallers = own == old.own && parts.map(\.members) == old.parts.map(\.members)
    return (hasSameCallers ? out : out + callers, former)
  }

  /// Returns the base chains. They alone change when the lease is renewed.
  public static func entries(_ lease: DiversionLease) -> [NFTable.Chain] {
    [("pods", NFTable.Chain.Hook.prerouting), ("node", .output)].map { name, hook in
      let rule: [NFTerm] = [.during(lease.period), .goTo("from-\(name)")]
      return NFTable.Chain(name, .nat, hook, priority: priority, rules: [rule])
    }
  }

  private var callers: [NFTable.Chain] {
    var (fromPods, fromNode, fromOthers): ([[NFTerm]], [[NFTerm]], [[NFTerm]]) = ([], [], [])
    for part in parts {
      let members = "members-\(part.key)"
      fromPods += part.members.map { [.sender($0), .goTo(members)] }
      if part.members.contains(where: own.contains) { fromNode.append([.jump(members)]) }
      for (number, diversion) in part.diversions.enumerated() where !diversion.local.isEmpty {
        fromOthers.append(Self.match(diversion, in: part) + [.goTo("local-\(number)-\(part.key)")])
      }
    }
    return [
      NFTable.Chain("from-pods", rules: fromPods + fromOthers),
      NFTable.Chain("from-node", rules: fromNode),
    ]
  }

  private static func ports(_ part: Part) -> [[NFTerm]] {
    part.diversions.enumerated().filter { !part.borrowed($1).rules.isEmpty }.map {
      match($1, in: part) + [.goTo("borrowed-\($0)-\(part.key)")]
    }
  }

  private static func chains(of number: Int, in part: Part) -> [NFTable.Chain] {
    let diversion = part.diversions[number]
    return [
      NFTable.Chain("borrowed-\(number)-\(part.key)", rules: part.borrowed(diversion).rules),
      NFTable.Chain("local-\(number)-\(part.key)", rules: part.own(diversion).rules),
    ].filter { !$0.rules.isEmpty }
  }

  private static func match(_ diversion: NodeDiversion, in part: Part) -> [NFTerm] {
    let address = diversion.clusterIP.address
    return [IPPrefix(address, length: address.family.bits)].compactMap {
      $0.map { .destination($0) }
    }
      + [part.own(diversion).match, .port(diversion.clusterIP.port)]
  }
}
