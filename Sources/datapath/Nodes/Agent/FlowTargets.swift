public import Base
public import Netlink
internal import NodeObjects
internal import Slices

/// Says which UDP flows the agent has sent to an endpoint that no longer serves them.
///
/// The kernel translates as it did first for as long as a client sends from one port, and a UDP client may do so for ever.
public struct FlowTargets: Hashable, Sendable {
  private struct Way: Hashable, Sendable {
    var port: UInt16
    var target: IPEndpoint
  }

  private struct Callers: Hashable, Sendable {
    var range: IPPrefix
    var sources: Set<IPAddress>
    var outsiders: Set<IPAddress>
  }

  private struct Replacement: Hashable, Sendable {
    var sources: Set<IPAddress>
    var targets: Set<IPEndpoint>
  }

  /// At a gateway that translates: the ranges of its slices, and the ways into them.
  private var ranges: [IPPrefix] = []
  private var open: Set<Way> = []
  /// At a node: the range of each slice without a gateway, keyed by its diverted addresses. kube-proxy ends all other flows.
  private var closed: [IPEndpoint: IPPrefix] = [:]
  /// At a node: the slice of each address with an exclusive diversion. Its callers keep no flow to a local Pod.
  private var exclusive: [IPEndpoint: Callers] = [:]
  /// At a node: the targets of each address for which kube-proxy has no endpoint. Some of its releases end no flow to such
  /// an address (`CleanStaleEntries` in kubernetes/kubernetes, `pkg/proxy/conntrack/cleanup.go`). Callers outside of the
  /// slice have no other place, and keep their flows.
  private var afterProxy: [IPEndpoint: Replacement] = [:]

  /// See `NodeFailover.dropped`.
  private var dropped: [IPEndpoint: Set<IPEndpoint>] = [:]

  public init() {}

  /// - Parameter stranded: see `GatewayProbes.stranded`.
  init(_ document: NodeDocument, stranded: Set<String>, failover: NodeFailover = NodeFailover()) {
    dropped = failover.dropped
    for slice in document.slices where document.translates {
      ranges.append(slice.cidr)
      for item in slice.imports ?? [] where item.transport == .udp {
        open.formUnion(
          (item.targets + item.sessions.spares).map { Way(port: item.port, target: $0) })
      }
    }
    for slice in document.slices {
      for diversion in slice.diversions where diversion.transport == .udp {
        if diversion.servesAfterProxy {
          afterProxy[diversion.clusterIP] = Replacement(
            sources: Set(slice.sources), targets: Set(diversion.targets + diversion.sessions.spares)
          )
        }
        if diversion.isExclusive {
          exclusive[diversion.clusterIP] = Callers(
            range: slice.cidr, sources: Set(slice.sources), outsiders: Set(slice.outsiders))
        } else if stranded.contains(slice.name) {
          closed[diversion.clusterIP] = slice.cidr
        }
      }
    }
  }

  /// Returns the families in which a flow may be outdated.
  ///
  /// - Parameter old: what the flows were last compared with.
  public func families(after old: FlowTargets) -> Set<IPAddress.Family> {
    let hasLost = ranges != old.ranges || !open.isSuperset(of: old.open)
    let affected = (hasLost ? ranges : []) + (closed == old.closed ? [] : Array(closed.values))
    let diverted = dropped == old.dropped ? [] : dropped.keys.map(\.address.family)
    // A new Pod has had no way to a local Pod.
    let excluded = exclusive.filter {
      old.exclusive[$0]?.outsiders.isDisjoint(with: $1.sources) != true
    }.keys.map(\.address.family)
    let replaced = afterProxy.filter {
      old.afterProxy[$0]?.targets.isSubset(of: $1.targets) != true
    }.keys
    return Set(
      affected.map(\.network.family) + diverted + excluded + replaced.map(\.address.family))
  }

  public func outdates(_ flow: TrackedFlow) -> Bool {
    let called = IPEndpoint(flow.destination, port: flow.port)
    let target = IPEndpoint(flow.target, port: flow.targetPort)
    if let new = afterProxy[called], new.sources.contains(flow.source),
      !new.targets.contains(target)
    {
      return true
    }
    if let range = closed[called] { return range.contains(flow.target) }
    if let callers = exclusive[called], !callers.range.contains(flow.target) {
      return callers.sources.contains(flow.source)
    }
    if let gone = dropped[called] { return gone.contains(target) }
    return ranges.contains { $0.contains(flow.target) && !$0.contains(flow.destination) }
      && !open.contains(Way(port: flow.port, target: target))
  }
}
