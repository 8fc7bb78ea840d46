internal import Base
internal import Controller
internal import Kubernetes
internal import Operator
internal import Peer
internal import Replication
internal import Slices

/// One run of a `PrimaryPlan`, on the clusters of a `TrafficRehearsal`. It checks invariants 39 and 40 of
/// `Simulations/README.md`, and ends at the first violation.
public final class PrimaryRehearsal {
  /// The clusters that have served at once, after each change since the first declaration.
  public private(set) var servers: [[String]] = []
  /// False if invariant 39 goes on after a forced switch, which tests use to violate it.
  var excusesForce = true
  /// Called once the clusters exist.
  var tweak: (TrafficRehearsal) -> Void = { _ in }

  private let plan: PrimaryPlan
  private let world: TrafficRehearsal
  private let admins: PrimaryAdmins
  private var rule: PrimaryRule
  /// The disks before the first switch of a name that had a primary, in the order of the machines.
  private var backups: [Disk]?
  /// The clusters that have yet to export the service.
  private var exporting: Set<Int> = []
  /// The time at which the last step has ended.
  private var calm = Instant.zero

  /// How long the clusters have to follow the field without interruption.
  private static let steadyTime: Duration = .seconds(3)

  private var simulation: Simulation { world.simulation }
  private var isSound: Bool { world.invariants.violations.isEmpty }

  /// Prepares the simulation of a plan.
  ///
  /// - Parameter keepsEvents: true to fill `events`.
  public init(_ plan: PrimaryPlan, keepsEvents: Bool = false) {
    self.plan = plan
    let world = TrafficRehearsal(plan.traffic, keepsEvents: keepsEvents)
    self.world = world
    admins = PrimaryAdmins(world)
    rule = PrimaryRule(world)
  }

  /// The events since the creation of the slice.
  public var events: [String] { world.events(since: .zero + TrafficPlan.sliceCreation) }

  public func run() -> Rehearsal.Outcome {
    world.begin()
    tweak(world)
    // Invariant 19 is not checked during faults.
    world.expectations.faultBegan(lasting: .seconds(3_600), stopsTraffic: true, now: simulation.now)
    for cluster in world.clusters { cluster.site.onRulesChange = { [unowned self] in check() } }
    for step in plan.steps {
      calm = max(calm, .zero + step.at)
      simulation.schedule(at: .zero + step.at) { [unowned self] _ in
        world.log.record("step \(step)", at: simulation.now)
        perform(step.action)
      }
    }
    while isSound, simulation.now <= max(calm, world.lastReturn) || admins.waiting > 0 { advance() }
    var entry = converge()
    if isSound, entry?.isPaused != false {
      let named = world.clusters.firstIndex { $0.site.name == entry?.cluster }
      admins.move(by: 0, to: named ?? 1, .direct)
      entry = converge()
    }
    if isSound, entry?.isPaused != false {
      world.invariants.violate("40: the admin cannot name a primary")
    }
    return world.outcome
  }

  // MARK: Checks

  /// Leases of diversions and DNS answers also change between two loads of rules.
  private func advance() {
    simulation.run(for: TrafficRehearsal.requestInterval)
    exportWhereDeclared()
    check()
  }

  /// 39: without a forced switch, two clusters never serve at once.
  private func check() {
    let found = rule.servers()
    let names = found.map(\.cluster)
    if simulation.now >= .zero + PrimaryPlan.start, names != servers.last {
      servers.append(names)
      world.log.record("served by \(names)", at: simulation.now)
    }
    let counts = rule.hasFirstPrimary || (plan.isDeclaredFirst && !admins.hasRemovedField)
    guard found.count > 1, counts, !(admins.hasForced && excusesForce), isSound else { return }
    let ways = found.map { "in \($0.cluster), \($0.way)" }.joined(separator: "; ")
    world.invariants.violate("39: several clusters serve \(PrimaryPlan.service): \(ways)")
  }

  /// 40: all peers agree on the field, and the clusters follow it. Returns its entry.
  private func converge() -> SlicePrimary? {
    let end = simulation.now + PrimaryPlan.progressTime
    var lastGap = simulation.now
    while isSound {
      advance()
      let fields = simulation.machines.indices.map(field(at:))
      let entry: SlicePrimary? = fields[0]?.first
      var gap: String?
      if fields.contains(where: { $0 == nil || $0 != fields[0] }) {
        gap = "the peers do not agree on the field"
      } else if let entry, let reason = rule.gap(to: entry) {
        gap = "the field names \(entry.cluster)\(entry.isPaused ? ", paused" : ""), but \(reason)"
      }
      if let gap {
        lastGap = simulation.now
        if lastGap >= end { world.invariants.violate("40: \(gap)") }
      } else if simulation.now >= lastGap + Self.steadyTime {
        return entry
      }
    }
    return nil
  }

  /// Returns `traffic.primaries` at a peer; `nil` if it does not run, or lacks the slice.
  private func field(at machine: Int) -> [SlicePrimary]? {
    guard simulation.machines[machine].isUp else { return nil }
    let passes = world.clusters[world.cluster(of: machine)].passes(of: machine)
    return passes?.controller.view.slices[TrafficPlan.slice]?.traffic.primaries
  }

  // MARK: Steps

  private func perform(_ action: PrimaryPlan.Action) {
    switch action {
    case .move(let admin, let target, let kind):
      if backups == nil, rule.hasFirstPrimary { backups = simulation.machines.map(\.disk) }
      admins.move(by: admin, to: target, kind)
    case .rollBack(let admin): admins.rollBack(by: admin)
    case .applyOld(let admin, let number): admins.applyOld(number, by: admin)
    case .export(let index): exporting.insert(index)
    case .loseVolumes(let index, let delay, let hasBackup, let keepsFile):
      loseVolumes(of: index, for: delay, hasBackup: hasBackup, keepsFile: keepsFile)
    case .isolatePeer(let index, let isLeader, let length):
      guard let peer = peer(of: index, isLeader: isLeader) else { return }
      world.isolate(peer: peer.process.machine.index, for: length)
      calm = max(calm, simulation.now + length)
    case .delayTables(let index, let length):
      world.kubernetes(index)?.nodes.first?.delayTables(for: length)
      calm = max(calm, simulation.now + length)
    case .delayNetworks(let index, let isLeader, let length):
      peer(of: index, isLeader: isLeader)?.delayWatch(of: .nodeNetworks, for: length)
      calm = max(calm, simulation.now + length)
    case .other(let action):
      world.perform(action)
      switch action {
      case .restart(_, let length), .isolate(_, let length), .apiServer(_, _, let length),
        .stallAgent(_, let length), .stopGateways(_, let length):
        calm = max(calm, simulation.now + length)
      default: break
      }
    }
  }

  private func peer(of index: Int, isLeader: Bool) -> OperatorProcess? {
    world.kubernetes(index)?.peers.first { $0.lease.leadership.isLeader == isLeader }
  }

  private func exportWhereDeclared() {
    for index in exporting.sorted()
    where world.clusters[index].site.peers.allSatisfy({ field(at: $0)?.isEmpty == false }) {
      exporting.remove(index)
      world.clusters[index].site.log("exports \(PrimaryPlan.service)")
      world.perform(.toggleExport(index, PrimaryPlan.service))
    }
  }

  private func loseVolumes(of index: Int, for delay: Duration, hasBackup: Bool, keepsFile: Bool) {
    let site = world.clusters[index].site
    guard site.peers.allSatisfy({ simulation.peer($0)?.isBare == false }),
      let state = simulation.peer(site.peers[0])?.state, backups != nil || !hasBackup
    else { return }
    for machine in site.peers { world.crash(machine) }
    if !keepsFile { (world.clusters[index] as? HostCluster)?.primaries = [:] }
    calm = max(calm, simulation.now + delay)
    site.after(delay) { [unowned self] in
      for number in site.peers {
        let machine = simulation.machines[number]
        if hasBackup, let disk = backups?[number] {
          simulation.restart(number, from: disk)
          continue
        }
        var disk = Disk()
        disk.bootEpoch = machine.disk.bootEpoch
        disk.apply(StateCopy(of: state).changesets, [])
        disk.missing = .slices
        simulation.restart(number, from: disk)
      }
    }
  }
}
