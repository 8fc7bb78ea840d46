internal import Base
public import Netlink
internal import NodeObjects
public import Rulesets

/// The one nftables table in the node's own network.
public enum HostRules {
  /// The table without chains: loading it deletes the table.
  public static let empty = NFTable("starling-node")

  /// - Parameters:
  ///   - ranges: whose packets may leave by the agent's link only.
  ///   - routes: of the slices that are served.
  ///   - outside: endpoints outside of the cluster.
  ///   - slices: those that the node serves.
  ///   - own: the node's own addresses.
  ///   - ended: see `PodAddresses.ended`.
  ///   - probed: the target of the `TranslationProbe`.
  static func table(
    guarding ranges: Set<IPPrefix>, routes: Set<NodeLink.Route>, outside: Set<IPAddress>,
    slices: [SlicePart], own: Set<IPAddress>, ended: Set<IPAddress>, probed: IPEndpoint?
  ) -> NFTable {
    var table = empty
    guard !ranges.isEmpty else { return table }
    // For as long as a routing rule of another program comes before the agent's.
    let leaks = ranges.sorted().map { range -> [NFTerm] in
      [.destination(range), .notTo(link), .drop]
    }
    // The next Pod with the address of an endpoint does not get its calls.
    let gone = ended.isEmpty ? [] : ended.intersection(slices.flatMap(\.endpoints).map(\.target))
    let strays = gone.sorted().compactMap { address -> [NFTerm]? in
      IPPrefix(address, length: address.family.bits).map { [.from(link), .destination($0), .drop] }
    }
    let watches = routes.isEmpty ? [] : masqueradeWatches(slices)
    table.chains = [
      NFTable.Chain("leaks", .filter, .postrouting, priority: 0, rules: leaks + strays + watches)
    ]
    guard !routes.isEmpty else { return table }
    table.chains.append(NFTable.Chain(masqueraded, rules: [[.count(masqueraded)]]))
    let doors = slices.map { (range: $0.cidr, rules: DoorRules($0, own: own)) }
    var entries: [[NFTerm]] = []
    for (range, rules) in doors {
      guard let chain = rules.translation else { continue }
      table.chains.append(chain)
      entries.append([.to(link), .destination(range), .jump(chain.name)])
    }
    // Just before `srcnat`, where the cluster's plugin masquerades.
    let sources = NFTable.Chain(
      "postrouting", .nat, .postrouting, priority: 99, rules: entries + sources(routes, outside))
    table.chains += ForwardCounters.chains(besides: slices.map(\.nodeAddress)) + [sources]
    table.chains += callers(doors) + refusals(doors) + (probed.map(TranslationProbe.chain) ?? [])
    return table
  }

  private static let link = NodePacketRules.hostLink

  /// The counter of the VXLAN packets for gateways whose source the network plugin translates, as flannel does with each
  /// of its backends. See `KernelPlan` for what that does to checksums.
  public static let masqueraded = "masqueraded"

  private static func masqueradeWatches(_ slices: [SlicePart]) -> [[NFTerm]] {
    let pods = Set(slices.flatMap(\.gateways).map(\.underlay)).sorted()
    return pods.compactMap { IPPrefix($0, length: $0.family.bits) }.map {
      [
        .destination($0), .transport(17), .port(UInt16(KernelPlan.vxlanPort)), .hasOtherSource,
        .jump(masqueraded),
      ]
    }
  }

  /// Drops the first packet of a caller outside of a slice, if kube-proxy has given it a borrowed endpoint. The agent's
  /// namespace would drop it too, but after the node has stored the choice. This way the repeated packet gets a new one.
  private static func callers(_ doors: [(range: IPPrefix, rules: DoorRules)]) -> [NFTable.Chain] {
    let chains = doors.map(\.rules.callers)
    let rules = zip(doors, chains).map { door, chain -> [NFTerm] in
      // An ingress controller dials an endpoint itself, and may know it before the door does.
      let way: NFTerm = door.rules.hasOpenDoors ? .to(link) : .isTranslated
      return [.isNew, way, .destination(door.range), .goTo(chain.name)]
    }
    return chains + [NFTable.Chain("callers", .filter, .postrouting, priority: 1, rules: rules)]
  }

  /// For Pods they come before `ForwardCounters`, and for the node's programs after kube-proxy's `dstnat`.
  private static func refusals(_ doors: [(range: IPPrefix, rules: DoorRules)]) -> [NFTable.Chain] {
    let closed = doors.compactMap { range, rules in rules.refusal.map { (range, $0) } }
    guard !closed.isEmpty else { return [] }
    let rules = closed.map { range, chain -> [NFTerm] in
      [.isNew, .destination(range), .goTo(chain.name)]
    }
    return closed.map(\.1) + [
      NFTable.Chain("refusing-pods", .filter, .forward, priority: -301, rules: rules),
      NFTable.Chain("refusing-node", .filter, .output, priority: 1, rules: rules),
    ]
  }

  /// The first binding of a connection stands, and an address that is bound to itself stays as it is.
  private static func sources(_ routes: Set<NodeLink.Route>, _ outside: Set<IPAddress>)
    -> [[NFTerm]]
  {
    var rules: [[NFTerm]] = []
    // Endpoints outside of the cluster have no route to the slice, so they see the node's address.
    for address in outside.sorted() {
      guard let host = IPPrefix(address, length: address.family.bits) else { continue }
      rules.append([.from(link), .destination(host), .masquerade])
    }
    // A program in the node's network gets its source for the ClusterIP, before the slice's route is known: the address
    // of another device, or with IPVS the ClusterIP itself. The agent knows it by the node's address only.
    for route in routes.sorted() {
      guard let source = route.source else { continue }
      rules.append([.to(link), .destination(route.destination), .isLocal, .source(source)])
    }
    for device in [NFTerm.to(link), .from(link)] {
      rules += [[device, .keepSource(.v4)], [device, .keepSource(.v6)]]
    }
    return rules
  }
}
