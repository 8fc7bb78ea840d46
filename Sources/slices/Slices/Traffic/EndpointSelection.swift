public import Base

/// The endpoints that serve a name now, and why.
///
/// kube-proxy and DNS give each endpoint the same load, so the numbers of selected endpoints approximate the policy's
/// weights. Starling's own packet rules use `Share.weight`, which is exact.
public struct EndpointSelection: Hashable, Sendable {
  /// The part of one cluster. A Pod with both IP families counts once.
  public struct Share: Hashable, Sendable {
    public var cluster: String
    /// The number of selected endpoints, from 1 to `ready`.
    public var count: Int
    public var ready: Int
    /// The reason, for people: `local, 1 of 4 ready`.
    public var reason: String
    /// The load of each selected endpoint, relative to the others. It is 1 unless the policy has weights.
    public var weight = 1.0
    var isWeighted = false
  }

  /// The shares, in the order of preference.
  public private(set) var shares: [Share] = []
  /// Whether no exporter can be reached and the last endpoints are kept, for some seconds or by `dns.keepLast`.
  public let keptLast: Bool
  /// The clusters that could serve, and do not because their peers are not heard, ascending.
  public private(set) var passedOver: [String] = []
  /// The worst health that serves.
  public private(set) var tolerated = EndpointHealth.answering
  /// True if the policy's order leaves out the clients' own cluster.
  public private(set) var excludesLocal = false
  private let local: String
  private let heedsOwnProbes: Bool

  /// The selected clusters, ascending.
  public var clusters: [String] { Set(shares.map(\.cluster)).sorted() }

  public init(_ service: ServiceImport, in slice: SliceView, reachability: Reachability) {
    let reachability = reachability.including(drainsOf: service.service, in: slice)
    (local, heedsOwnProbes) = (reachability.local, reachability.heedsOwnProbes)
    let serving = service.exports.filter { $0.endpoints.contains(where: \.ready) }.map(\.cluster)
    let reachable = serving.filter { reachability.canReach($0) }
    let last =
      reachable.isEmpty && slice.dns.keepLast
      ? serving : serving.filter(reachability.faltering.contains)
    keptLast = !last.isEmpty && reachable.allSatisfy(reachability.drained.contains)
    var usable = Set(keptLast ? last : reachable).subtracting(reachability.drained)
    if slice.access.mode == .enforce, usable.count > 1, usable.contains(local),
      slice.access.rules(from: local, to: service.service, ports: service.ports).isEmpty
    {
      usable = [local]
    }
    // Each cluster decides for its own clients only.
    let affinity = service.export(of: local)?.affinity
    let listsAll = service.type == .headless && affinity == nil
    let policy =
      slice.traffic.policy(for: service)
      ?? TrafficPolicy(listsAll ? .all : slice.dns.policy, affinity: affinity)
    excludesLocal = policy.excludes(local)
    // An unreachable cluster cannot replace a demoted one.
    let demoted = keptLast ? [] : usable.intersection(reachability.demoted)
    // A probe can be wrong, so it removes no endpoint.
    for health in EndpointHealth.allCases {
      tolerated = health
      select(among: usable, last: demoted, service, policy, reachability)
      if !shares.isEmpty || usable.isEmpty { break }
    }
    for index in shares.indices where tolerated > .answering {
      shares[index].reason +=
        ", last resort: " + (tolerated == .failing ? "fails probes" : "failed probes")
    }
  }

  private mutating func select(
    among usable: Set<String>, last demoted: Set<String>, _ service: ServiceImport,
    _ policy: TrafficPolicy, _ reachability: Reachability
  ) {
    select(among: usable.subtracting(demoted), service, policy, reachability)
    guard !demoted.isEmpty else { return }
    if shares.isEmpty {
      select(among: usable, service, policy, reachability)
      for index in shares.indices where demoted.contains(shares[index].cluster) {
        shares[index].reason += ", last resort: \(Self.unheard)"
      }
    } else {
      passedOver = demoted.sorted()
    }
  }

  private static let unheard = "its peers are not heard"

  private mutating func select(
    among usable: Set<String>, _ service: ServiceImport, _ policy: TrafficPolicy,
    _ reachability: Reachability
  ) {
    let capacities = reachability.capacities[service.service] ?? [:]
    // Terminating endpoints serve only while no cluster has others, as in KEP-1669.
    var attempts = [(false, tolerated), (true, tolerated)]
    // A recovering endpoint comes before them. A failing one does not: such a Pod would serve without Starling too.
    let hasTerminating = service.exports.contains {
      usable.contains($0.cluster) && $0.endpoints.contains { $0.ready && $0.isTerminating }
    }
    if tolerated == .answering, hasTerminating { attempts.insert((false, .recovering), at: 1) }
    for (takesTerminating, health) in attempts where shares.isEmpty {
      tolerated = health
      let pools = service.exports.map { export in
        let worst = worstHealth(in: export.cluster)
        let ready = export.podCount {
          $0.ready && $0.health <= worst && (takesTerminating || !$0.isTerminating)
        }
        var pool = Spillover.Pool(
          export.cluster, ready: usable.contains(export.cluster) ? ready : 0,
          capacities[export.cluster] ?? Capacity(usual: ready, steady: ready),
          percent: reachability.draining[export.cluster] ?? 100)
        pool.lends = export.silentPorts.isEmpty || !heedsProbes(of: export.cluster)
        pool.isLastResort = tolerated > .answering
        return pool
      }
      // A headless name lists no local terminating Pod: see `DeliveredSplit`.
      shares = Spillover(policy: policy, reachability: reachability)
        .shares(of: pools, areTerminating: takesTerminating && service.type != .headless)
    }
  }

  private func heedsProbes(of cluster: String) -> Bool { heedsOwnProbes || cluster != local }

  private func worstHealth(in cluster: String) -> EndpointHealth {
    heedsProbes(of: cluster) ? tolerated : .failing
  }

  /// Returns the selected ones of a cluster's endpoints, in their order.
  ///
  /// Rendezvous hashing chooses a part: it stays while others come and go, and differs between importing clusters.
  ///
  /// - Parameter keeping: the addresses that come first, so that a new endpoint does not take their place.
  public func endpoints(
    of cluster: String, among all: [ServiceEndpoint], keeping: Set<IPAddress> = []
  ) -> [ServiceEndpoint] {
    guard let share = shares.first(where: { $0.cluster == cluster }) else { return [] }
    let ready = holders(in: cluster, among: all)
    guard share.count < share.ready else { return ready }
    let seed = StableHash.of(local)
    let best = Set(
      Dictionary(grouping: ready.map(\.address), by: \.family).values.flatMap { addresses in
        addresses.map { address -> (Int, UInt64, IPAddress) in
          let hash = StableHash.mix(seed ^ UInt64(truncatingIfNeeded: address.value))
          return (keeping.contains(address) ? 0 : 1, hash, address)
        }.sorted(by: <).prefix(share.count).map(\.2)
      })
    return ready.filter { best.contains($0.address) }
  }

  /// Returns the endpoints of a cluster that keep their sessions: all that are ready and healthy enough, while the cluster
  /// has a share. An IP family without such an endpoint keeps its ready ones.
  public func holders(in cluster: String, among all: [ServiceEndpoint]) -> [ServiceEndpoint] {
    guard shares.contains(where: { $0.cluster == cluster }) else { return [] }
    let (ready, worst) = (all.filter(\.ready), worstHealth(in: cluster))
    guard ready.contains(where: { $0.health > worst }) else { return ready }
    let served = Set(ready.filter { $0.health <= worst }.map(\.address.family))
    return ready.filter { $0.health <= worst || !served.contains($0.address.family) }
  }

  /// The shares that the policy asks for.
  public var wantedSplit: TrafficSplit { split { Double($0.count) * $0.weight } }

  /// The shares where kube-proxy or DNS chooses among the selected endpoints.
  public var evenSplit: TrafficSplit { split { Double($0.count) } }

  /// Returns the split that gives each selected cluster a load, in any unit.
  public func split(by load: (Share) -> Double) -> TrafficSplit {
    TrafficSplit(
      shares.map { .init(cluster: $0.cluster, fraction: load($0), reason: $0.reason) }
        + passedOver.map { .init(cluster: $0, fraction: 0, reason: Self.unheard) })
  }

  /// True if the policy's weights decide the shares.
  public var isWeighted: Bool { shares.contains { $0.isWeighted } }
}

extension ServiceExport {
  /// Counts matching endpoints in the IP family that has more of them, so that a dual-stack Pod counts once.
  public func podCount(where matches: (ServiceEndpoint) -> Bool) -> Int {
    max(
      endpoints.count { $0.address.family == .v4 && matches($0) },
      endpoints.count { $0.address.family == .v6 && matches($0) })
  }
}
