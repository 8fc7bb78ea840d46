internal import Base
public import Netlink
internal import NodeObjects
public import Rulesets
internal import Slices

/// The nftables table of a node's diversions, in its own network. It exists only while there are any, and has an effect only
/// during its `DiversionLease`.
public struct DiversionRules: Hashable, Sendable {
  /// The table without chains: loading it deletes the table.
  public static let empty = NFTable("starling-divert")

  /// Just before `dstnat`, where kube-proxy translates. The first binding of a connection stands.
  private static let priority: Int32 = -101

  /// All but the base chains.
  private var chains: [NFTable.Chain] = []

  /// Creates rules without a diversion.
  public init() {}

  /// - Parameters:
  ///   - slices: those that the node serves.
  ///   - own: the node's own addresses.
  ///   - stranded: the slices without a gateway. All their callers get the Services' own Pods.
  init(_ slices: [SlicePart], own: Set<IPAddress>, stranded: Set<String>) {
    var (fromPods, fromNode, fromOthers): ([[NFTerm]], [[NFTerm]], [[NFTerm]]) = ([], [], [])
    for slice in slices where !slice.diversions.isEmpty {
      var ports: [[NFTerm]] = []
      for (number, diversion) in slice.diversions.enumerated() {
        let (borrowed, local) = Self.choices(diversion, in: slice.cidr)
        let address = diversion.clusterIP.address
        let host = IPPrefix(address, length: address.family.bits).map { [NFTerm.destination($0)] }
        let match = (host ?? []) + [local.match, .port(diversion.clusterIP.port)]
        ports += add("borrowed-\(number)-\(slice.key)", borrowed.rules).map { match + [$0] }
        fromOthers += add("local-\(number)-\(slice.key)", local.rules).map { match + [$0] }
      }
      let (name, members) = (
        "members-\(slice.key)", stranded.contains(slice.name) ? [] : slice.sources
      )
      chains.append(NFTable.Chain(name, rules: ports))
      fromPods += members.map { [.sender($0), .goTo(name)] }
      if members.contains(where: own.contains) { fromNode.append([.jump(name)]) }
    }
    guard !isEmpty else { return }
    chains += [
      NFTable.Chain("from-pods", rules: fromPods + fromOthers),
      NFTable.Chain("from-node", rules: fromNode),
    ]
  }

  public var isEmpty: Bool { chains.isEmpty }

  /// Returns the table. Only its base chains change when the lease is renewed.
  public func table(_ lease: DiversionLease) -> NFTable {
    guard !isEmpty else { return Self.empty }
    let entries = [("pods", ChainHook.prerouting), ("node", .output)].map { name, hook in
      let rule: [NFTerm] = [.during(lease.period), .goTo("from-\(name)")]
      return NFTable.Chain(name, .nat, hook, priority: Self.priority, rules: [rule])
    }
    return NFTable(Self.empty.name, chains: chains + entries)
  }

  /// Adds a chain unless it has no rules, and returns the statement that goes to it.
  private mutating func add(_ name: String, _ rules: [[NFTerm]]) -> [NFTerm] {
    guard !rules.isEmpty else { return [] }
    chains.append(NFTable.Chain(name, rules: rules))
    return [.goTo(name)]
  }

  /// Returns the choice for the slice's callers, and that for all others.
  private static func choices(_ diversion: NodeDiversion, in cidr: IPPrefix) -> (
    borrowed: EndpointChoice, local: EndpointChoice
  ) {
    let local = EndpointChoice(
      name: "\(diversion.clusterIP)", family: diversion.clusterIP.address.family,
      transport: diversion.transport, targets: diversion.local,
      sessions: Sessions(affinitySeconds: diversion.sessions.affinitySeconds))
    var borrowed = local
    borrowed.permille = diversion.permille
    borrowed.targets =
      diversion.permille > 0 ? diversion.targets.filter { cidr.contains($0.address) } : []
    borrowed.sessions.spares = diversion.sessions.spares.filter { cidr.contains($0.address) }
    return (borrowed, local)
  }
}
