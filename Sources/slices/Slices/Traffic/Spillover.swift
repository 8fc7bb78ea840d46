/// Decides how many endpoints of each cluster serve. The first place with ready endpoints serves with all of them, and
/// borrows from the next places as many as it lacks.
struct Spillover {
  typealias Share = EndpointSelection.Share
  private typealias Tier = (name: String, pools: [Pool])

  /// The endpoints of one cluster. `Capacity` explains `usual` and `steady`.
  struct Pool {
    let cluster: String
    let ready: Int
    let usual: Int
    let steady: Int
    /// The ready endpoints that a drain has not taken yet.
    let offered: Int
    /// False if a port has never answered a probe.
    var lends = true
    /// True if it counts endpoints that their probes speak against.
    var isLastResort = false

    init(_ cluster: String, ready: Int, _ capacity: Capacity, percent: Int) {
      self.cluster = cluster
      self.ready = ready
      usual = capacity.usual
      steady = min(ready, capacity.steady)
      offered = (ready * percent + 99) / 100
    }
  }

  let policy: TrafficPolicy
  let reachability: Reachability

  /// - Parameter areTerminating: true if the pools have only terminating endpoints, which local clients reach without Starling.
  func shares(of pools: [Pool], areTerminating: Bool) -> [Share] {
    guard pools.contains(where: { $0.offered > 0 }) else { return [] }
    let tiers = tiers(pools.sorted { $0.cluster < $1.cluster })
    // A terminating Pod exits before its kubelet reports that. So one in another cluster must not take a connection that a
    // local one would serve without Starling. This holds in any place: a ready local Pod would replace the remote ones too.
    if areTerminating,
      let local = tiers.flatMap(\.pools).first(where: { $0.cluster == reachability.local }),
      local.offered > 0
    {
      let reason = "local, terminating"
      return [Share(cluster: local.cluster, count: local.ready, ready: local.ready, reason: reason)]
    }
    guard let first = tiers.firstIndex(where: { $0.pools.sum(\.offered) > 0 }) else { return [] }
    let isFailover = tiers[..<first].contains { !$0.pools.isEmpty }
    var own = tiers[first].pools.filter { $0.offered > 0 }
    // A place that replaces another also needs that one's capacity.
    let replaced = tiers[..<first].reduce(policy.minReadyEndpoints) {
      max($0, minimum($1.pools.sum(\.usual)))
    }
    // A cluster that spills over itself replaces no other, if it can be spared.
    let healthy = own.filter { !isShort($0) }
    if isFailover, healthy.sum(\.offered) >= max(replaced, own.sum(\.offered) / 2 + 1) {
      own = healthy
    }
    let isWeighted = first == 0 && !policy.weights.isEmpty
    var out =
      isWeighted
      ? weighted(own)
      : own.map { share($0, $0.offered, (isFailover ? "failover to " : "") + tiers[first].name) }

    let needed = max(replaced, minimum((isFailover ? own : tiers[first].pools).sum(\.usual)))
    var failed = max(0, needed - own.sum(\.steady))
    var drained = own.sum(\.ready) - own.sum(\.offered)
    if isWeighted {
      // Endpoints that the weights leave idle carried no traffic, so the reserve does not replace them.
      let usual = usualUse(of: tiers[first].pools)
      let steady = zip(own, out).reduce(0) { $0 + min($1.0.steady, $1.1.count) }
      failed = min(failed, max(0, minimum(usual.capacity) - steady, replaced - steady))
      drained = min(drained, max(0, usual.selected - out.reduce(0) { $0 + $1.count }))
      for (index, pool) in own.enumerated() where pool.offered == pool.ready {
        let idle = min(drained, max(0, pool.offered - out[index].count))
        out[index].count += idle
        drained -= idle
      }
    }
    var missing = failed + drained
    for tier in lenders(tiers[(first + 1)...], to: own) where missing > 0 {
      let count = min(missing, tier.pools.sum(\.offered))
      missing -= count
      out += zip(tier.pools, Self.apportion(count, tier.pools.map(\.offered))).map {
        share($0, $1, "spillover to \(tier.name)")
      }
    }
    // A drain without a replacement would only overload the last endpoints.
    for (index, pool) in own.enumerated() where own.allSatisfy({ $0.offered < $0.ready }) {
      let count = min(missing, pool.ready - out[index].count)
      out[index].count += count
      missing -= count
    }
    if isWeighted {
      // The reserve keeps the share of its endpoints, and the weights divide the rest.
      let count = Double(out.prefix(own.count).reduce(0) { $0 + $1.count })
      for (index, fraction) in fractions(of: own).enumerated() {
        (out[index].weight, out[index].isWeighted) = (
          fraction * count / Double(out[index].count), true
        )
      }
    }
    return out.filter { $0.count > 0 }
  }

  private func minimum(_ usual: Int) -> Int { (usual * policy.minReadyPercent + 99) / 100 }

  private func isShort(_ pool: Pool) -> Bool { pool.steady < minimum(pool.usual) }

  private func share(_ pool: Pool, _ count: Int, _ place: String) -> Share {
    var reason = place
    if pool.ready < pool.usual { reason += ", \(pool.ready) ready, usually \(pool.usual)" }
    if pool.steady < pool.ready, !pool.isLastResort { reason += ", recovering" }
    if reachability.draining[pool.cluster] != nil { reason += ", draining" }
    return Share(
      cluster: pool.cluster, count: count, ready: pool.ready, reason: reason)
  }

  // MARK: Places

  private func tiers(_ pools: [Pool]) -> [Tier] {
    var left = pools
    func take(_ belongs: (String) -> Bool) -> [Pool] {
      defer { left.removeAll { belongs($0.cluster) } }
      return left.filter { belongs($0.cluster) }
    }
    guard policy.weights.isEmpty else {
      return [("weights", take { policy.weights[$0] ?? 0 > 0 }), ("reserve", take { _ in true })]
    }
    return policy.order.flatMap { place -> [Tier] in
      let found = take { place.contains($0, reachability) }
      guard place == .nearest else {
        return [(policy.order == [.rest] ? "all" : "\(place)", found)]
      }
      let times = reachability.rttMicroseconds
      return found.sorted { times[$0.cluster] ?? .max < times[$1.cluster] ?? .max }.map {
        ("nearest", [$0])
      }
    }
  }

  /// A cluster that lacks endpoints itself lends last, and only to a place that is worse off.
  private func lenders(_ tiers: ArraySlice<Tier>, to own: [Pool]) -> [Tier] {
    let (steady, usual) = (own.sum { min($0.steady, $0.offered) }, own.sum(\.usual))
    let open: [Tier] = tiers.map { ($0.name, $0.pools.filter(\.lends)) }
    return open.map { ($0.name, $0.pools.filter { !isShort($0) }) }
      + open.map {
        ($0.name, $0.pools.filter { isShort($0) && $0.steady * usual > steady * $0.usual })
      }
  }

  /// Divides `count` in proportion to `sizes`, by the largest remainder.
  private static func apportion(_ count: Int, _ sizes: [Int]) -> [Int] {
    let total = max(1, sizes.reduce(0, +))
    var out = sizes.map { count * $0 / total }
    let order = sizes.indices.sorted { count * sizes[$0] % total > count * sizes[$1] % total }
    for index in order.prefix(count - out.reduce(0, +)) { out[index] += 1 }
    return out
  }

  // MARK: Weights

  /// Returns the shares that the weights give, from 0 to 1. A cluster below its minimum loses weight in proportion.
  private func fractions(of pools: [Pool]) -> [Double] {
    let weights = pools.map { pool in
      let health = min(1, Double(max(1, pool.steady)) / Double(max(1, minimum(pool.usual))))
      return Double(policy.weights[pool.cluster] ?? 0) * health * Double(pool.offered)
        / Double(pool.ready)
    }
    let sum = weights.reduce(0, +)
    return weights.map { $0 / sum }
  }

  /// Selects as many endpoints as the weights allow.
  private func weighted(_ pools: [Pool]) -> [Share] {
    let wanted = fractions(of: pools)
    let most = zip(pools, wanted).map { Double($0.offered) / $1 }.min() ?? 0
    // Fewer endpoints may fit better. But no endpoint gets more load than if its cluster served alone: otherwise a cluster
    // with one endpoint would reduce all others to one.
    let candidates = stride(from: 1, through: 0.5, by: -0.0625).map { scale in
      zip(pools, wanted).map {
        max(1, Int((most * scale * $1).rounded()), Int(Double($0.offered) * $1))
      }
    }
    func excess(_ counts: [Int]) -> Double {
      let total = Double(counts.reduce(0, +))
      return zip(counts, wanted).map { Double($0) / total / $1 }.reduce(Self.tolerance, max)
    }
    return zip(pools, candidates.min { excess($0) < excess($1) } ?? []).map {
      share($0, $1, "weight \(policy.weights[$0.cluster] ?? 0)")
    }
  }

  /// While all clusters are whole: the number of endpoints that the weights select, and the number that they can keep busy.
  private func usualUse(of pools: [Pool]) -> (selected: Int, capacity: Int) {
    let whole = pools.filter { $0.usual > 0 }.map {
      Pool($0.cluster, ready: $0.usual, Capacity(usual: $0.usual, steady: $0.usual), percent: 100)
    }
    let selected = weighted(whole).reduce(0) { $0 + $1.count }
    let weights = whole.map { Double(policy.weights[$0.cluster] ?? 0) }
    let sum = weights.reduce(0, +)
    let most = zip(whole, weights).map { Double($0.usual) * sum / $1 }.min() ?? 0
    return (selected, max(selected, Int(most)))
  }

  /// A share that exceeds its weight by this factor is as good as an exact one.
  private static let tolerance = 1.05
}

extension [Spillover.Pool] {
  fileprivate func sum(_ count: (Element) -> Int) -> Int { reduce(0) { $0 + count($1) } }
}
