public import Base
public import NodeObjects
internal import Slices

/// A gateway's pings of the nodes. A node's kernel answers them, so they find a node that is lost, and not an agent that
/// restarts.
public struct NodeProbes: Sendable {
  public struct Target: Hashable, Sendable {
    public var slice: String
    /// The gateway's address in the slice, and the node's.
    public var source: IPAddress
    public var address: IPAddress
  }

  /// The most lost nodes that a gateway reports in a slice.
  public static let reportLimit = 1_024

  private var rounds = ProbeRounds<Target>(
    ProbeRounds.Pace(period: 1, misses: 4, budget: 600))
  /// Keyed by the node's address in its slice.
  private var nodes: [IPAddress: (target: Target, node: Neighbour)] = [:]
  private var known: (version: Int, lost: [String: [IPAddress]])?

  public init() {}

  /// Sets the slices that the gateway serves.
  public mutating func expect(_ slices: [SlicePart]) {
    var targets: [Target] = []
    nodes = [:]
    for slice in slices where !slice.isTwin {
      for node in slice.nodes {
        let target = Target(slice: slice.name, source: slice.nodeAddress, address: node.address)
        targets.append(target)
        nodes[node.address] = (target, node)
      }
    }
    rounds.expect(targets)
  }

  /// See `ProbeRounds.ask`.
  public mutating func ask(_ send: (Target) -> Bool) { rounds.ask(send) }

  public mutating func answered(_ address: IPAddress) {
    if let target = nodes[address]?.target { rounds.record(.answered, of: target) }
  }

  /// Returns the underlay addresses of the lost nodes that have endpoints, keyed by slice. A gateway that misses more than
  /// two thirds of the nodes is more likely cut off itself, and names none.
  public mutating func lost() -> [String: [IPAddress]] {
    if let known, known.version == rounds.version { return known.lost }
    var out: [String: [IPAddress]] = [:]
    // A node that has never answered may not know this gateway yet.
    let expected = nodes.values.filter { rounds.hasAnswered($0.target) }
    for (slice, all) in Dictionary(grouping: expected, by: \.target.slice) {
      let silent = all.filter { rounds.outcome(of: $0.target) == .unanswered }
      let serving = silent.filter { !$0.node.behind.isEmpty }.map(\.node.underlay)
      if !serving.isEmpty, 3 * silent.count <= 2 * all.count {
        out[slice] = Array(serving.sorted().prefix(Self.reportLimit))
      }
    }
    known = (rounds.version, out)
    return out
  }
}
