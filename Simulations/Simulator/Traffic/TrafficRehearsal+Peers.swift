internal import Base
internal import Kubernetes
internal import Membership
internal import Operator
internal import Peer
internal import Replication

/// The loss of one peer of a Kubernetes cluster, or of all.
extension TrafficRehearsal {
  /// How long a peer has run at least before its sibling stops. A peer that is to stop goes on for this long.
  private static let overlap: Duration = .seconds(6)
  /// How long a cluster without peers may draw traffic, in addition to the grace period: 15 s of patience, and 3 s
  /// until gossip suspects the peers.
  private static let demotionTime: Duration = .seconds(18)

  func crash(_ machine: Int) {
    let index = cluster(of: machine)
    simulation.crash(machine)
    clusters[index].crashed()
    clients[index].namesChanged(nil, at: machine)
  }

  /// Runs an action as soon as the cluster has a leader and a follower, as a PodDisruptionBudget would allow it.
  func withBothPeers(
    of index: Int, _ action: @escaping (OperatorProcess, _ follower: OperatorProcess) -> Void
  ) {
    let peers = ((clusters[index] as? KubernetesCluster)?.peers ?? []).filter {
      simulation.now - $0.process.machine.started >= Self.overlap
        && $0.process.machine.peer?.isConfirmed == true
    }
    if let leader = peers.first(where: \.lease.leadership.isLeader),
      let follower = peers.first(where: { !$0.lease.leadership.isLeader }),
      peers.allSatisfy({ !$0.isStopping })
    {
      return action(leader, follower)
    }
    lastReturn = max(lastReturn, simulation.now)
    clusters[index].site.after(.milliseconds(250)) { [unowned self] in
      // A cluster that never gets there violates invariant 19.
      if simulation.now < .zero + .seconds(200) { withBothPeers(of: index, action) }
    }
  }

  func lose(
    _ lost: OperatorProcess, leaving sibling: OperatorProcess, _ loss: TrafficPlan.Loss,
    keepsVolume: Bool, for length: Duration
  ) {
    let machine = lost.process.machine.index
    let site = clusters[cluster(of: machine)].site
    site.log("peer \(machine) \(loss.rawValue)")
    lastReturn = max(lastReturn, simulation.now + length)
    sibling.passesVerdicts = loss != .unnoticed
    let end = { [unowned self] in
      crash(machine)
      site.after(length) { [unowned self] in
        site.log("peer \(machine) returns")
        sibling.passesVerdicts = true
        if keepsVolume { simulation.restart(machine) } else { restartWithoutVolume(machine) }
      }
    }
    guard loss == .stops else {
      // The Lease expires after 15 s, which the follower notices within 10 s more.
      expectations.faultBegan(lasting: .seconds(10), stopsTraffic: false, now: simulation.now)
      outages.record(.peers, of: site.index, from: simulation.now, for: .seconds(10))
      return end()
    }
    lost.isStopping = true
    lost.lease.onRelease = { [unowned self] in
      simulation.leave(machine)
      end()
    }
    lost.lease.handle(.release)
  }

  /// The peer gets its key and its grant from the cluster's Secret, and the state from its seeds.
  private func restartWithoutVolume(_ index: Int) {
    let machine = simulation.machines[index]
    var disk = Disk()
    disk.bootEpoch = machine.disk.bootEpoch
    disk.apply(
      set.history.filter { $0.grant?.subject == machine.configuration.signer.publicKey }, [])
    machine.configuration.membership.seeds = simulation.machines.filter { $0 !== machine }
      .flatMap(\.configuration.addresses)
    simulation.restart(index, from: disk)
  }

  /// Stops all peers of a cluster, and kills those of its Pods that have a substitute in another cluster. Its tunnels go on.
  /// In the end the peers of the other Kubernetes clusters restart.
  func abandon(_ index: Int) {
    let others = revision.members.filter { $0 != index }
    guard others.count < revision.members.count else { return }
    let offered = TrafficPlan.Service.allCases.filter(clusters[index].workloads.offers)
    let dying = offered.filter { service in
      others.contains { clusters[$0].workloads.offers(service) }
    }
    clusters[index].site.log("loses all peers, and the Pods of \(dying)")
    for machine in clusters[index].site.peers { crash(machine) }
    for service in dying { clusters[index].workloads.kill(service) }
    func check(_ services: [TrafficPlan.Service], for length: Duration) {
      let end = simulation.now + length
      while invariants.violations.isEmpty, simulation.now < end {
        simulation.run(for: Self.requestInterval)
        invariants.checkRequests(for: services, from: others, without: index)
      }
    }
    check(offered.filter { !dying.contains($0) }, for: Self.demotionTime + plan.grace)
    check(offered, for: .seconds(1))
    for other in others where !plan.clusters[other].isHost {
      for machine in clusters[other].site.peers {
        crash(machine)
        simulation.restart(machine)
      }
    }
    check(offered, for: .seconds(4))
  }
}
