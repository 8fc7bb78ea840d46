public import Base
public import NodeObjects
public import Slices

/// Finds the endpoints in other clusters that no longer answer this node, for the time in which no peer takes them away.
///
/// A call without an answer makes its endpoint a suspect, and only suspects are probed. So nothing is sent while all is well.
/// Any answer, to a call or a probe, ends the suspicion.
public struct SuspectEndpoints: Sendable {
  /// Ten misses take 3 s. In that time a lost gateway is replaced, and working peers act on the exporter's own probes.
  /// A failing endpoint gets a probe every 10 s, since every node may send them.
  public static let pace = ProbeRounds<PortProbe.Way>.Pace(period: 33, misses: 10, budget: 128)
  /// Routes choose a gateway by the ports, so one bad way must not take all probes.
  public static let roundsPerPort = 2

  /// The suspects that have failed their probes.
  public private(set) var failing: Set<IPEndpoint> = []
  private var slices: [SlicePart] = []
  /// The index of each suspect's slice.
  private var suspects: [IPEndpoint: Int] = [:]
  /// The same for all endpoints that may be probed. It is large, and made only when a call gets no answer.
  private var candidates: [IPEndpoint: Int]?
  /// Of the last round. Their answers may have been on the way.
  private var unanswered: Set<IPEndpoint> = []

  public init() {}

  /// Sets the slices that the node serves.
  public mutating func expect(_ served: [SlicePart]) {
    (slices, candidates) = (served, nil)
    for endpoint in suspects.keys { suspects[endpoint] = place(of: endpoint) }
    failing.formIntersection(suspects.keys)
  }

  public var isIdle: Bool { suspects.isEmpty }

  /// They leave from the address that calls have in the slice.
  public var probes: [PortProbe] {
    suspects.sorted { $0.key < $1.key }.map {
      PortProbe(name: $0, from: slices[$1].nodeAddress, to: $0)
    }
  }

  /// Ends a round.
  ///
  /// - Parameters:
  ///   - waiting: see `CallSets`, as for `answered`.
  ///   - results: of `probes`.
  ///   - answering: see `NodeFailover`, which needs no probe for a silent cluster.
  public mutating func update(
    waiting: Set<IPEndpoint>, answered: Set<IPEndpoint>, results: ProbeResults,
    answering: [String: AnsweringBlocks]
  ) {
    let earlier = exchange(&unanswered, with: waiting.subtracting(answered))
    for endpoint in unanswered.intersection(earlier).sorted()
    where suspects.count < ProbeResults.limit {
      suspects[endpoint] = place(of: endpoint)
    }
    suspects = suspects.filter { [slices] endpoint, index in
      !answered.contains(endpoint) && results.outcomes[endpoint] != .answered
        && answering[slices[index].name]?.lacks(endpoint.address, in: slices[index]) != true
    }
    failing = Set(suspects.keys.filter { results.outcomes[$0] == .unanswered })
  }

  private mutating func place(of endpoint: IPEndpoint) -> Int? {
    if let candidates { return candidates[endpoint] }
    var found: [IPEndpoint: Int] = [:]
    for (index, slice) in slices.enumerated() {
      let blocks = slice.blocks
      for listed in slice.fallbacks.lazy.filter(\.isProbed).flatMap(\.endpoints)
      where slice.cidr.contains(listed.address) && !blocks.hold(listed.address) {
        found[listed] = index
      }
    }
    candidates = found
    return found[endpoint]
  }
}
