internal import Base
internal import Controller
internal import Operator
internal import Slices

/// Checks the invariants 22 to 27 against the clusters' real Pods. It does not use the arithmetic under test.
final class SpreadInvariants {
  private(set) var violations: [String] = []
  private unowned let rehearsal: SpreadRehearsal
  private var lastScale = Instant.zero
  /// When each cluster last grew.
  private var grownAt: [Int: Instant] = [:]

  private static let writeTime: Duration = .milliseconds(200)
  /// Longer than any wait of a spread and a Pod's start together.
  private static let quietTime: Duration = .seconds(45)
  private static let settlingLimit: Duration = .seconds(195)
  /// How long rollouts can excuse changes of the counts.
  private static let rolloutLimit: Duration = .seconds(900)

  init(_ rehearsal: SpreadRehearsal) { self.rehearsal = rehearsal }

  private var now: Instant { rehearsal.simulation.now }
  private var deployments: [SimulatedDeployment] { rehearsal.clusters.map(\.deployment) }

  private func violate(_ sentence: String) {
    violations.append("at \(Int((now - .zero).milliseconds)) ms: \(sentence)")
  }

  /// Returns the state on which a cluster acts.
  private func view(of index: Int) -> (spread: Spread, drained: Set<String>)? {
    let peers = rehearsal.clusters[index].site.peers.compactMap { rehearsal.processes[$0] }
    let view = (peers.first(where: \.lease.leadership.isLeader) ?? peers.first)?.passes.controller
      .view
    return view?.slices[SpreadPlan.slice]?.spreads.first.map { ($0, view?.drained ?? []) }
  }

  private func reportsAutoscalerOff(_ index: Int) -> Bool {
    let peers = rehearsal.clusters[index].site.peers.compactMap { rehearsal.processes[$0] }
    return peers.flatMap(\.passes.controller.spreadStatuses).flatMap(\.shares.members).contains {
      $0.cluster == SpreadPlan.name(index) && $0.report?.state == .autoscalerOff
    }
  }

  private func isUsed(_ index: Int, _ spread: Spread, drained: Set<String>) -> Bool {
    let name = SpreadPlan.name(index)
    return !drained.contains(name)
      && (spread.order.contains(.rest) || spread.order.contains(.cluster(name)))
  }

  /// Checks one change of a count by a peer.
  func scaled(_ index: Int, from old: Int, to count: Int) {
    let (deployment, name) = (deployments[index], SpreadPlan.name(index))
    rehearsal.note("\(name): \(old) to \(count); ready \(deployments.map(\.ready))")
    lastScale = now
    let hadConsent = deployment.ownedAt.map { now - $0 <= Self.writeTime } ?? false
    guard let cap = hadConsent ? deployment.wanted.cap : deployment.cap,
      let (spread, drained) = view(of: index)
    else {
      return violate("24: \(name) scales without consent or entry")
    }
    guard count < old else {
      grownAt[index] = now
      if count > cap { violate("24: \(name) grows to \(count), above its cap of \(cap)") }
      return
    }
    // A rollout may give up the Pods that do not run, at any time.
    if !deployment.isComplete, count >= deployment.ready, count > 0 { return }
    // A write that was on its way during an edit follows the entry before it.
    let replaced = zip(rehearsal.edits, rehearsal.edits.dropFirst())
      .filter { now - $1.at <= Self.writeTime }.map(\.0.spread)
    let entries = [spread] + replaced
    let isBelow = entries.allSatisfy {
      isUsed(index, $0, drained: drained) && count < min(cap, $0.perCluster.lowerBound)
    }
    if isBelow { violate("24: \(name) shrinks to \(count), below its minimum") }
    if let time = grownAt[index], now - time < .seconds(9) {
      violate("25: \(name) shrinks \(now - time) after it grew")
    }
    let total = deployments.reduce(0) { $0 + min($1.ready, $1.count) }
    if count < deployment.ready, entries.allSatisfy({ total < $0.replicas }),
      now >= rehearsal.untruthfulUntil
    {
      violate("23: \(name) takes the ready total to \(total) of \(spread.replicas)")
    }
  }

  /// Runs until no count has changed for a while, and compares the result with the room that there is.
  func checkSettling(without lost: Int?) {
    var start = now
    let latestStart = now + Self.rolloutLimit
    while violations.isEmpty {
      let changedAt = deployments.map(\.changedAt).reduce(lastScale, max)
      // Each rollout ends a limited number of Pods, at its own pace.
      start = min(latestStart, max(start, rehearsal.untruthfulUntil))
      if let sentence = imbalance(without: lost) {
        let waited = now - max(changedAt, rehearsal.recoveredAt)
        if waited >= rehearsal.plan.stepTime(of: rehearsal.entry) { return violate(sentence) }
      } else if now - max(start, changedAt) >= Self.quietTime {
        return
      }
      rehearsal.simulation.run(for: .seconds(1))
      if lastScale - start > Self.settlingLimit { violate("25: the counts do not settle") }
    }
  }

  /// Watches a version that runs nowhere. It may cost the Pods that its strategy gives up, and one more Pod may try it.
  func checkBadVersion(_ flaw: SimulatedDeployment.Flaw) {
    var before = deployments.map { (replicas: $0.replicas, ready: $0.ready) }
    // A write that is on its way was decided for the version before.
    rehearsal.simulation.run(for: Self.writeTime)
    before = zip(before, deployments).map { (max($0.replicas, $1.count), $0.ready) }
    let missing = rehearsal.entry.replicas - before.map(\.ready).reduce(0, +)
    for _ in 0..<60 where violations.isEmpty {
      rehearsal.simulation.run(for: .seconds(1))
      for (index, (replicas, ready)) in before.enumerated() {
        let (deployment, name) = (deployments[index], SpreadPlan.name(index))
        // Only ready Pods show that a cluster had room. Replicas that ran nowhere look for it, as a new Deployment's do.
        let most = max(replicas + 1, flaw == .unschedulable ? ready + missing : 0)
        if deployment.replicas > most {
          violate("27: \(name) grows from \(replicas) to \(deployment.replicas) for a bad version")
        }
        if deployment.ready < ready - deployment.wanted.strategy.unavailable(of: replicas) {
          violate("27: a bad version leaves \(name) \(deployment.ready) of \(ready) ready Pods")
        }
      }
    }
  }

  /// Returns whether a rollout of a good version has the room to go on: by its strategy, or if one replica runs elsewhere.
  private func canRoll(_ deployment: SimulatedDeployment, hasSpare: Bool) -> Bool {
    guard deployment.cap != nil, !deployment.isBroken, deployment.room >= max(1, deployment.ready)
    else { return false }
    // A small loss of room stops a rollout as it does without a spread ("Limits" in docs/reference/spread.md).
    let (missing, strategy) = (deployment.replicas - deployment.room, deployment.wanted.strategy)
    if deployment.hasLostRoom || deployment.hasBegunUnseen,
      (1...strategy.unavailable(of: deployment.replicas) + 1).contains(missing)
    {
      return false
    }
    return deployment.room > deployment.ready
      || deployment.wanted.strategy.unavailable(of: deployment.room) > 0
      || (hasSpare && !deployment.hasFreedLostPlace
        && deployment.room > max(1, rehearsal.entry.perCluster.lowerBound))
  }

  /// Returns the violation that the present counts are if they stay.
  private func imbalance(without lost: Int?) -> String? {
    let living = deployments.indices.filter { $0 != lost }
    let (spread, drained) = (rehearsal.entry, rehearsal.drained)
    // A peer reads from its own report whether a person has set 0 replicas to turn an HPA off, so a lie can misinform it.
    let off = rehearsal.liars.filter(reportsAutoscalerOff)
    let used = living.filter { isUsed($0, spread, drained: drained) && !off.contains($0) }
      .map { deployments[$0] }
    func allowed(_ deployment: SimulatedDeployment) -> Int {
      deployment.cap.map { min($0, spread.perCluster.upperBound) } ?? deployment.count
    }
    // Caps that are too low, and a cluster that is alone, may keep the counts.
    let isHeld = living.count == 1 && spread.whenAlone == .hold
    guard !isHeld, used.map(allowed).reduce(0, +) >= spread.replicas else { return nil }
    func usable(_ deployment: SimulatedDeployment) -> Int {
      let canGrow = !deployment.isBroken && !deployment.hasOldPods
      return min(allowed(deployment), max(canGrow ? deployment.room : 0, deployment.ready))
    }
    let room = used.map(usable).reduce(0, +)
    let hasSpare = room - spread.replicas >= used.count(where: \.hasOldPods)
    if let stuck = used.first(where: { $0.hasOldPods && canRoll($0, hasSpare: hasSpare) }) {
      return "26: a rollout stands still with room for \(stuck.room): \(stuck.summary)"
    }
    let ready = used.map(\.ready).reduce(0, +)
    if ready < min(room, spread.replicas) {
      return "22: \(ready) of \(spread.replicas) replicas are ready, with room for \(room)"
    }
    guard room >= spread.replicas, !deployments.contains(where: \.hasOldPods) else { return nil }
    // Minimums and counts without consent can exceed the total, and an HPA keeps one replica.
    let least = used.reduce(0) {
      $0 + ($1.cap == nil ? $1.count : spread.perCluster.lowerBound)
    }
    let unused = living.filter { !isUsed($0, spread, drained: drained) }.map { deployments[$0] }
    let all = ready + unused.reduce(0) { $0 + ($1.cap == nil ? 0 : $1.ready) }
    if all > max(spread.replicas, least) + deployments.count(where: { $0.autoscaler != .absent }) {
      return "22: \(all) replicas stay, for a total of \(spread.replicas)"
    }
    return nil
  }
}
