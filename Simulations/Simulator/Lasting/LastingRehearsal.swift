internal import Base
internal import Kubernetes
internal import Membership
internal import Operator
internal import Peer
internal import Replication
internal import Slices

/// One run of a `LastingPlan`, on the clusters of a `TrafficRehearsal`. It ends at the first violation.
public final class LastingRehearsal {
  private let plan: LastingPlan
  private let world: TrafficRehearsal
  private var faults = LastingFaults()
  /// The copies of all disks, in the order of the machines.
  private var copies: [LastingPlan.Volume: [Disk]] = [:]
  /// The cluster that has made and deleted many exports.
  private var churned: Int?
  /// The time at which the last step has ended.
  private var calm = Instant.zero

  private static let checkInterval: Duration = .milliseconds(500)
  private static let (lastingExports, deletedExports) = (40, 200)

  private var simulation: Simulation { world.simulation }

  /// Prepares the simulation of a plan.
  ///
  /// - Parameter keepsEvents: true to fill `events`.
  public init(_ plan: LastingPlan, keepsEvents: Bool = false) {
    self.plan = plan
    world = TrafficRehearsal(plan.traffic, keepsEvents: keepsEvents)
  }

  /// The events since the first change.
  public var events: [String] { world.events(since: .zero + .seconds(20)) }

  public func run() -> Rehearsal.Outcome {
    world.begin()
    for (volume, time) in LastingPlan.copies.sorted(by: { $0.value < $1.value }) {
      simulation.run(until: .zero + time)
      copies[volume] = simulation.machines.map(\.disk)
    }
    let rule = ProgressRule(world, moving: plan.moving)
    // Invariant 19 is not checked during faults.
    world.expectations.faultBegan(lasting: .seconds(3_600), stopsTraffic: true, now: simulation.now)
    for step in plan.steps {
      simulation.run(until: .zero + step.at)
      world.log.record("step \(step)", at: simulation.now)
      calm = max(calm, simulation.now)
      perform(step.action)
    }
    simulation.run(until: calm + LastingPlan.faultTime)
    check(rule, for: .seconds(5))
    if world.invariants.violations.isEmpty {
      world.log.record("the later changes", at: simulation.now)
      for change in plan.laterChanges { world.perform(change) }
      simulation.run(for: LastingPlan.changeTime)
      check(rule, for: .seconds(8))
    }
    if let churned, world.invariants.violations.isEmpty {
      rule.checkGrowth(of: churned, exports: Self.lastingExports)
    }
    return world.outcome
  }

  private func check(_ rule: ProgressRule, for length: Duration) {
    let end = simulation.now + length
    while world.invariants.violations.isEmpty, simulation.now < end {
      simulation.run(for: Self.checkInterval)
      rule.check(faults, havePodsGone: simulation.now >= end)
    }
  }

  // MARK: Steps

  private func perform(_ action: LastingPlan.Action) {
    switch action {
    case .change(let change): world.perform(change)
    case .churn(let index): churn(index)
    case .pass(let time):
      simulation.skipped += time
      world.tunnels.changed()
    case .cut(let index, let tunnels):
      faults.withoutGossip.insert(index)
      if tunnels {
        faults.withoutTunnels.insert(index)
        world.tunnels.sever(world.clusters[index].site.name)
      }
      partition()
    case .cutPeer(let index, let isLeader):
      let peer = world.kubernetes(index)?.peers.first { $0.lease.leadership.isLeader == isLeader }
      let machine = peer?.process.machine.index ?? world.clusters[index].site.peers[0]
      faults.cutMachines.insert(machine)
      world.clients[index].lose(machine)
      partition()
    case .restart(let index, let delay, let volume): restart(index, after: delay, with: volume)
    case .stopPeers(let index):
      faults.withoutPeers.insert(index)
      for machine in world.clusters[index].site.peers { world.crash(machine) }
    case .stopAPIServer(let index):
      faults.withoutAPIServer.insert(index)
      world.kubernetes(index)?.server.trouble = .away
    case .skew(let index, let offset):
      for machine in world.clusters[index].site.peers {
        simulation.machines[machine].clockOffset = offset
      }
    }
  }

  private func partition() {
    simulation.partition { machine in
      let index = world.cluster(of: machine)
      return faults.cutMachines.contains(machine)
        ? 100 + machine : faults.withoutGossip.contains(index) ? index + 1 : 0
    }
  }

  private func restart(_ index: Int, after delay: Duration, with volume: LastingPlan.Volume) {
    let site = world.clusters[index].site
    guard let state = simulation.peer(site.peers[0])?.state else { return }
    for machine in site.peers { world.crash(machine) }
    calm = max(calm, simulation.now + delay)
    site.after(delay) { [unowned self] in
      // A peer without a volume waits for the API server, which has its key.
      guard volume != .lost || !faults.withoutAPIServer.contains(index) else {
        faults.withoutPeers.insert(index)
        return
      }
      guard !faults.withoutPeers.contains(index) else { return }
      faults.restarts[index] = volume
      for machine in site.peers {
        var disk = copies[volume]?[machine]
        if volume == .lost {
          disk = Disk()
          disk?.bootEpoch = simulation.machines[machine].disk.bootEpoch
          disk?.apply(StateCopy(of: state).changesets, [])
          disk?.missing = .slices
        }
        if let disk { simulation.restart(machine, from: disk) } else { simulation.restart(machine) }
      }
    }
  }

  /// Each export is a change of its own, as those of different teams are.
  private func churn(_ index: Int) {
    guard let cluster = world.kubernetes(index) else { return }
    let pace = Duration.milliseconds(250)
    for number in 0..<(Self.lastingExports + Self.deletedExports) {
      let key = ObjectKey(namespace: TrafficPlan.namespace, name: "preview-\(number)")
      let (service, export) = (ObjectID(.services, key), ObjectID(.serviceExports, key))
      cluster.site.after(pace * number) {
        let spec: JSON = ["clusterIP": "None", "ports": [["name": "http", "port": 80]]]
        cluster.server.apply(service, ["spec": spec])
        cluster.server.apply(export)
      }
      guard number >= Self.lastingExports else { continue }
      cluster.site.after(pace * (number + 2) + pace / 2) {
        cluster.server.delete(export)
        cluster.server.delete(service)
      }
    }
    churned = index
    calm = simulation.now + pace * (Self.lastingExports + Self.deletedExports)
  }
}
