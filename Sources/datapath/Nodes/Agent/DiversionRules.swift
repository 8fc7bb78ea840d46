internal import Base
public import Netlink
internal import NodeObjects
public import Rulesets
internal import Slices

/// The nftables table of a node's diversions, in its own network. It exists only while there are any.
///
/// Exclusive diversions and the rules after kube-proxy's hold for as long as the table exists, and all others only during
/// its `DiversionLease`.
public struct DiversionRules: Hashable, Sendable {
  /// The table without chains: loading it deletes the table.
  public static let empty = NFTable("starling-divert")

  /// Just before `dstnat`, where kube-proxy translates. The first binding of a connection stands.
  static let priority: Int32 = -101

  /// All but the base chains.
  private var chains: [NFTable.Chain] = []
  /// The rules that lead to exclusive diversions, for the Pods' packets and for those of the node's own programs.
  private var lasting: [ChainHook: [[NFTerm]]] = [:]
  /// The same for the connections that kube-proxy has not translated.
  private var afterProxy: [ChainHook: [[NFTerm]]] = [:]
  private var isLeased = true

  /// Creates rules without a diversion.
  public init() {}

  /// - Parameters:
  ///   - slices: those that the node serves.
  ///   - own: the node's own addresses.
  ///   - stranded: the slices without a gateway. Their callers get the Services' own Pods, unless a diversion is exclusive.
  ///   - uplinks: see `KernelReader.uplinks`.
  init(_ slices: [SlicePart], own: Set<IPAddress>, stranded: Set<String>, uplinks: [String] = []) {
    var (fromPods, fromNode, fromOthers): ([[NFTerm]], [[NFTerm]], [[NFTerm]]) = ([], [], [])
    for slice in slices where !slice.diversions.allSatisfy(\.onlyCounts) {
      var (ports, exclusive): ([[NFTerm]], [(match: [NFTerm], way: [NFTerm])]) = ([], [])
      var unserved: [(match: [NFTerm], way: [NFTerm])] = []
      for (number, diversion) in slice.diversions.filter({ !$0.onlyCounts }).enumerated() {
        let (borrowed, local) = Self.choices(diversion, in: slice.cidr)
        let address = diversion.clusterIP.address
        let host = IPPrefix(address, length: address.family.bits).map { [NFTerm.destination($0)] }
        let match = (host ?? []) + [local.match, .port(diversion.clusterIP.port)]
        let name = "borrowed-\(number)-\(slice.key)"
        if diversion.isExclusive {
          exclusive.append((match, add(name, borrowed.rules + [[.drop]])))
        } else {
          ports += add(name, borrowed.rules).map { match + [$0] }
        }
        if diversion.isAfterProxy, !diversion.isExclusive {
          var all = diversion
          all.permille = 1_000
          let rules = Self.choices(all, in: slice.cidr).borrowed.rules
          unserved += add("all-\(number)-\(slice.key)", rules).map { (match, [$0]) }
        }
        fromOthers += add("local-\(number)-\(slice.key)", local.rules).map { match + [$0] }
      }
      exclude(exclusive, in: slice, own: own, uplinks: uplinks)
      let (name, members) = (
        "members-\(slice.key)", stranded.contains(slice.name) ? [] : slice.sources
      )
      chains.append(NFTable.Chain(name, rules: ports))
      serveAfterProxy(unserved, in: slice, members: members, own: own)
      fromPods += members.map { [.sender($0), .goTo(name)] }
      if members.contains(where: own.contains) { fromNode.append([.jump(name)]) }
    }
    guard !isEmpty else { return }
    chains += [
      NFTable.Chain("from-pods", rules: fromPods + fromOthers),
      NFTable.Chain("from-node", rules: fromNode),
    ]
  }

  /// Returns the rules of the essential diversions alone, with one target each. They need no lease and no further kernel module.
  static func blocks(in slices: [SlicePart], own: Set<IPAddress>, uplinks: [String]) -> Self {
    var out = Self(
      slices.map { $0.essentialPart(targets: 1) }, own: own, stranded: [], uplinks: uplinks)
    out.isLeased = false
    return out
  }

  /// A caller that is neither a member nor a known outsider may be a new Pod of the slice. A dropped packet leaves no
  /// connection in the kernel, so its repetition meets the rules of that time.
  private mutating func exclude(
    _ ports: [(match: [NFTerm], way: [NFTerm])], in slice: SlicePart, own: Set<IPAddress>,
    uplinks: [String]
  ) {
    guard !ports.isEmpty else { return }
    let (callers, choices) = ("callers-\(slice.key)", "exclusive-\(slice.key)")
    let members: [[NFTerm]] = slice.sources.map { [.sender($0), .goTo(choices)] }
    let others: [NFTerm] = slice.outsiders.map { .sender($0) } + uplinks.map { .from($0) }
    chains += [
      NFTable.Chain(choices, rules: ports.map { $0.match + $0.way }),
      NFTable.Chain(callers, rules: members + others.map { [$0, .back] } + [[.drop]]),
    ]
    let entry = "excluding-\(slice.key)"
    chains.append(NFTable.Chain(entry, rules: ports.map { $0.match + [.goTo(callers)] }))
    lasting[.prerouting, default: []].append([.jump(entry)])
    if slice.sources.contains(where: own.contains) {
      lasting[.output, default: []].append([.jump(choices)])
    }
  }

  /// Other callers go on to kube-proxy's refusal. While one of them may be a new Pod of the slice, they wait instead.
  ///
  /// IPVS translates after these rules, so there they take all of the members' connections. Some releases of kube-proxy's
  /// nftables mode refuse the node's own programs before any translation (`nftablesBaseChains` in kubernetes/kubernetes).
  private mutating func serveAfterProxy(
    _ ports: [(match: [NFTerm], way: [NFTerm])], in slice: SlicePart, members: [IPAddress],
    own: Set<IPAddress>
  ) {
    guard !ports.isEmpty else { return }
    let (choices, entry) = ("serving-\(slice.key)", "unserved-\(slice.key)")
    let known: [[NFTerm]] = members.map { [.sender($0), .goTo(choices)] }
    chains += [
      NFTable.Chain(choices, rules: ports.map { $0.match + $0.way }),
      NFTable.Chain(
        entry, rules: known + (slice.expectsSources ? ports.map { $0.match + [.drop] } : [])),
    ]
    afterProxy[.prerouting, default: []].append([.jump(entry)])
    if members.contains(where: own.contains) {
      afterProxy[.output, default: []].append([.jump(choices)])
    }
  }

  public var isEmpty: Bool { chains.isEmpty }

  /// Returns the table. Only its base chains change when the lease is renewed.
  public func table(_ lease: DiversionLease) -> NFTable {
    guard !isEmpty else { return Self.empty }
    let hooks = [("pods", ChainHook.prerouting), ("node", .output)]
    let entries = hooks.map { name, hook in
      let rule: [NFTerm] = [.during(lease.period), .goTo("from-\(name)")]
      let rules = lasting[hook, default: []] + (isLeased ? [rule] : [])
      return NFTable.Chain(name, .nat, hook, priority: Self.priority, rules: rules)
    }
    // The kernel leaves the NAT chains at the first binding (`nf_nat_inet_fn`).
    let late = hooks.compactMap { name, hook in
      afterProxy[hook].map {
        NFTable.Chain("\(name)-after-proxy", .nat, hook, priority: Self.priority + 2, rules: $0)
      }
    }
    return NFTable(Self.empty.name, chains: chains + entries + late)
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
    (borrowed.permille, borrowed.weights) = (diversion.permille, diversion.weights)
    borrowed.targets =
      diversion.permille > 0 ? diversion.targets.filter { cidr.contains($0.address) } : []
    borrowed.sessions.spares = diversion.sessions.spares.filter { cidr.contains($0.address) }
    return (borrowed, local)
  }
}

extension SlicePart {
  /// Returns the part with its essential diversions alone, each with at most this many targets.
  func essentialPart(targets: Int) -> SlicePart {
    var out = self
    out.diversions = diversions.filter(\.isEssential).map {
      var block = $0
      if !block.isExclusive { block.permille = 0 }
      block.targets = targets == 0 ? [] : $0.sample(targets, for: "\(nodeAddress)").targets
      (block.local, block.sessions) = ([], Sessions())
      return block
    }
    return out
  }
}
