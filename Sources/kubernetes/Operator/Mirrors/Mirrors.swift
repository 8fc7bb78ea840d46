internal import Base
internal import Controller
internal import Kubernetes
internal import Membership
internal import Slices

/// Plans the mirror objects again when the facts that they show, or the objects themselves, have changed.
struct Mirrors: Sendable {
  private let configuration: ClusterPlanner.Configuration
  private var facts: [MirrorPlanner.PeerFacts] = []
  /// The conditions that only some slices have, keyed by slice.
  private var conditions: [String: [Condition]] = [:]
  private var kept: [ObjectDiffer.Action] = []
  private var hasNewOutcomes = false
  /// The results for Slice objects with a spec, keyed by slice.
  var outcomes: [String: SliceOutcome] = [:] {
    didSet { if outcomes != oldValue { hasNewOutcomes = true } }
  }

  init(_ configuration: ClusterPlanner.Configuration) { self.configuration = configuration }

  /// - Parameter leader: the node ID of this cluster's leader, in hexadecimal digits.
  mutating func actions(
    _ plan: ClusterPlan, leader: String, addresses: AddressWarnings, _ objects: ClusterObjects,
    changed: Changes<ObjectID>, now: WallTime
  ) -> [ObjectDiffer.Action] {
    let facts = facts(of: plan, leader: leader)
    let conditions = SpreadPlanner.conditions(plan.spreads).mapValues { [$0] }
      .merging(addresses.conditions.mapValues { [$0] }, uniquingKeysWith: +)
    let isTouched =
      exchange(&hasNewOutcomes, with: false) || conditions != self.conditions
      || changed.contains { MirrorPlanner.managed.contains($0.type) }
    guard isTouched || plan.observation.change != ViewChange() || facts != self.facts else {
      return kept
    }
    (self.facts, self.conditions) = (facts, conditions)
    let desired =
      MirrorPlanner.desired(
        plan.view, peers: facts, cluster: configuration.cluster, objects, outcomes: outcomes,
        conditions: conditions, now: now)
      + ClusterProfiles.desired(
        plan.view, peers: facts, configuration, objects, now: now)
    kept = ObjectDiffer.actions(
      desired.filter { objects.isServed($0.id.type) }, observed: objects,
      managed: MirrorPlanner.managed)
    kept += MirrorPlanner.releases(objects)
    return kept
  }

  /// Returns the facts of all admitted clusters, ascending.
  private func facts(of plan: ClusterPlan, leader: String) -> [MirrorPlanner.PeerFacts] {
    let admitted = Dictionary(grouping: plan.members, by: \.cluster)
    return plan.view.clusters.keys.sorted().map { cluster in
      let members = admitted[cluster] ?? []
      let best = Self.states.first { state in members.contains { $0.state == state } }
      return MirrorPlanner.PeerFacts(
        cluster: cluster, phase: Self.phase(of: best ?? .unknown),
        roundTrip: members.compactMap(\.roundTrip).min().map(Self.rounded) ?? "",
        version: plan.view.clusters[cluster]?.info?.version ?? "",
        addresses: Array(Set(members.flatMap(\.addresses)).sorted().prefix(256)),
        nodes: members.prefix(16).map {
          (
            $0.id.hex, Self.phase(of: $0.state),
            cluster == configuration.cluster && $0.id.hex == leader
          )
        }, hasAPIServer: members.contains { $0.isHeard && $0.hasAPIServer })
    }
  }

  /// The states of members, from best to worst.
  private static let states: [MemberState] = [.alive, .degraded, .suspect, .unknown, .dead, .left]

  private static func phase(of state: MemberState) -> String {
    switch state {
    case .unknown: PeerReason.unknown.rawValue
    case .alive: PeerReason.alive.rawValue
    case .degraded: PeerReason.degraded.rawValue
    case .suspect: PeerReason.suspect.rawValue
    case .dead: PeerReason.dead.rawValue
    case .left: PeerReason.left.rawValue
    }
  }

  /// Rounds to 1, 2 or 5 times a power of ten, because a figure that follows every probe would be written all the time.
  static func rounded(_ duration: Duration) -> String {
    let microseconds = max(1, duration.nanoseconds / 1000)
    var step: Int64 = 1
    while step * 10 <= microseconds { step *= 10 }
    let value =
      microseconds >= step * 7
      ? step * 10
      : microseconds >= step * 3
        ? step * 5 : microseconds * 2 >= step * 3 ? step * 2 : step
    return value >= 1000 ? "\(value / 1000)ms" : "\(value)us"
  }
}
