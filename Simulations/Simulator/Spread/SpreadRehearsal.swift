internal import Base
internal import Controller
internal import Kubernetes
internal import Peer
internal import Planning
internal import Replication
internal import Slices

/// One run of a `SpreadPlan`: `Controller` and `Operator` over real peers. It ends at the first violation.
public final class SpreadRehearsal {
  struct Cluster {
    let site: Site
    let server: SimulatedAPIServer
    let deployment: SimulatedDeployment
  }

  let plan: SpreadPlan
  let simulation: Simulation
  private(set) var clusters: [Cluster] = []
  /// The latest process of each peer, keyed by machine.
  private(set) var processes: [Int: OperatorProcess] = [:]
  /// The time until which reports may be wrong: a member lies, or Pods have just died.
  private(set) var untruthfulUntil = Instant.zero
  /// The entries that the admin has signed, oldest first.
  private(set) var edits: [(spread: Spread, at: Instant)] = []
  /// The clusters that the admin has drained.
  private(set) var drained: Set<String> = []
  /// The clusters that have published a false report.
  private(set) var liars: Set<Int> = []
  /// The time from which no step can hold up the spread any longer.
  private(set) var recoveredAt = Instant.zero
  private var faultsEnd = Instant.zero
  private var set = SimulatedClusterSet()
  private lazy var invariants = SpreadInvariants(self)
  private let log: EventLog

  /// Fills `events` only with `keepsEvents`.
  public init(_ plan: SpreadPlan, keepsEvents: Bool = false) {
    self.plan = plan
    simulation = Simulation(seed: plan.seed)
    log = EventLog(isKept: keepsEvents)
  }

  public var events: [String] {
    log.events.filter { $0.text.first == "*" }.map {
      "\(Int(($0.at - .zero).milliseconds)) ms: \($0.text)"
    }
  }

  /// The entry that the admin signed last.
  var entry: Spread { edits.last?.spread ?? plan.first }

  public func run() -> Rehearsal.Outcome {
    createClusters()
    simulation.schedule(at: .zero + .seconds(3)) { [unowned self] _ in apply(plan.first) }
    for step in plan.steps {
      simulation.schedule(at: .zero + step.at) { [unowned self] _ in
        note("step \(step)")
        recoveredAt = max(recoveredAt, simulation.now + SpreadPlan.recoveryTime(of: step.action))
        perform(step.action)
      }
    }
    simulation.run(for: (plan.steps.last?.at ?? .zero) + .seconds(4))
    simulation.run(for: max(.zero, faultsEnd - simulation.now))
    invariants.checkSettling(without: nil)
    if let flaw = plan.flaw, invariants.violations.isEmpty { rollOutAndUndo(flaw) }
    if let index = plan.last, invariants.violations.isEmpty {
      perform(.lose(index, for: .seconds(100_000)))
      recoveredAt = max(recoveredAt, simulation.now + plan.lossTime(of: entry))
      invariants.checkSettling(without: index)
    }
    return Rehearsal.Outcome(
      violations: invariants.violations, traceHash: simulation.trace.text,
      simulatedSeconds: (simulation.now - .zero).milliseconds / 1_000, events: simulation.eventCount
    )
  }

  func note(_ text: @autoclosure () -> String) { log.record("* \(text())", at: simulation.now) }

  fileprivate func booted(_ machine: Int) {
    let cluster = clusters[index(of: machine)]
    processes[machine] = OperatorProcess(
      SimulatedProcess(machine, simulation), server: cluster.server, site: cluster.site)
    processes[machine]?.reportOutages()
    processes[machine]?.passes.wake()
  }

  private func index(of machine: Int) -> Int {
    clusters.firstIndex { $0.site.peers.contains(machine) } ?? 0
  }

  private func createClusters() {
    let configurations = plan.clusters.indices.map {
      set.addCluster(UInt64($0 + 1), peers: plan.clusters[$0].peers, seed: plan.seed)
    }
    let tunnels = Tunnels(simulation)
    simulation.observers = [Listener(self)]
    for (index, wanted) in plan.clusters.enumerated() {
      let peers = configurations[index].map { given in
        var configuration = given
        configuration.hasPlatform = true
        return simulation.add(configuration, disk: set.history, region: nil, starts: false)
      }
      let site = Site(
        index, name: SpreadPlan.name(index), peers: peers, simulation, tunnels: tunnels, events: log
      )
      let server = SimulatedAPIServer(simulation)
      server.apply(
        ObjectID(.namespaces, ObjectKey(name: SpreadPlan.deployment.namespace)),
        labels: [ObjectNames.slice: SpreadPlan.slice])
      let deployment = SimulatedDeployment(wanted, server: server, site: site)
      deployment.onScale = { [unowned self] in invariants.scaled(index, from: $0, to: $1) }
      deployment.onReplace = { [unowned self] in distrust(for: .seconds(5)) }
      deployment.onStatus = { [unowned self, unowned deployment] in
        note("  \(site.name): \(deployment.summary)")
      }
      clusters.append(Cluster(site: site, server: server, deployment: deployment))
    }
    for machine in simulation.machines.indices { simulation.boot(machine) }
  }

  // MARK: Steps

  private func perform(_ action: SpreadPlan.Action) {
    switch action {
    case .change(let spread): apply(spread)
    case .room(let index, let room): clusters[index].deployment.room = room
    case .drain(let index, let isDrained):
      let value = ClusterAdmission(isDrained: isDrained).value
      sign { _ in
        let name = SpreadPlan.name(index)
        if isDrained { drained.insert(name) } else { drained.remove(name) }
        return [RegisterWrite(path: SlicePath.cluster(name).text, value: value)]
      }
    case .isolate(let index, let length):
      simulation.partition { self.index(of: $0) == index ? 1 : 0 }
      fault(lasting: length) { $0.heal() }
    case .lose(let index, let length):
      clusters[index].deployment.kill(for: length)
      distrust(for: .seconds(5))
      perform(.restart(index, after: length))
    case .restart(let index, let length):
      let peers = clusters[index].site.peers.filter { simulation.machines[$0].isUp }
      for machine in peers { simulation.crash(machine) }
      fault(lasting: length) { for machine in peers { $0.restart(machine) } }
    case .apiServer(let index, let trouble, let length):
      let server = clusters[index].server
      server.trouble = trouble
      fault(lasting: length) { _ in server.trouble = nil }
    case .badImage(let index, let length):
      let deployment = clusters[index].deployment
      deployment.brokenUntil = max(deployment.brokenUntil, simulation.now + length)
      fault(lasting: length) { _ in }
    case .lie(let index, let length):
      distrust(for: length + .seconds(5))
      fault(lasting: length) { _ in }
      liars.insert(index)
      lie(clusters[index].site, until: simulation.now + length)
    case .rollOut(let index):
      for cluster in index.map({ [clusters[$0]] }) ?? clusters {
        cluster.deployment.roll(to: cluster.deployment.rollout.version + 1)
      }
    case .pause(let index, let length):
      let deployment = clusters[index].deployment
      deployment.pause(true)
      fault(lasting: length) { _ in deployment.pause(false) }
    case .autoscaler(let index, let kind): clusters[index].deployment.replaceAutoscaler(by: kind)
    case .broken(let index, let isBroken):
      clusters[index].deployment.isBroken = isBroken
      guard isBroken else { return }
      clusters[index].deployment.kill(for: .zero)
      distrust(for: .seconds(5))
    }
  }

  private func rollOutAndUndo(_ flaw: SimulatedDeployment.Flaw) {
    let deployments = clusters.map(\.deployment)
    guard !deployments.contains(where: \.hasOldPods) else { return }
    note("a bad version in all clusters: \(flaw)")
    for one in deployments { one.roll(to: one.rollout.version + 1, flaw: flaw) }
    invariants.checkBadVersion(flaw)
    note("undo")
    for one in deployments { one.roll(to: one.rollout.version - 1) }
    recoveredAt = max(recoveredAt, simulation.now)
    invariants.checkSettling(without: nil)
  }

  private func distrust(for length: Duration) {
    untruthfulUntil = max(untruthfulUntil, simulation.now + length)
  }

  private func fault(lasting length: Duration, end: @escaping (Simulation) -> Void) {
    faultsEnd = max(faultsEnd, simulation.now + length)
    simulation.schedule(at: simulation.now + length, end)
  }

  /// Replaces the cluster's reports by one lie, which stands long enough to move others.
  private func lie(_ site: Site, until end: Instant) {
    func count() -> Int { site.rng.pick([0, 3, Spread.replicaLimit, Spread.replicaLimit]) ?? 0 }
    var report = ReplicaReport(site.rng.happens(0.5) ? .scaling : .noConsent)
    (report.cap, report.replicas, report.ready, report.share) = (count(), count(), count(), count())
    report.ceiling = site.rng.happens(0.3) ? count() : nil
    let path = SlicePath.replicas(
      slice: SpreadPlan.slice, cluster: site.name, deployment: SpreadPlan.deployment)
    let lie = LocalRegister(
      scope: .slice(SpreadPlan.slice), path: path.text, value: report.register)
    for process in site.peers.compactMap({ processes[$0] }) where process.process.isRunning {
      process.passes.forge = { [unowned simulation] in
        simulation.now < end && $0.path == lie.path ? lie : $0
      }
      process.process.informPeer(.publish([lie]))
      process.process.schedule(after: end - simulation.now + .seconds(1)) { process.passes.wake() }
    }
  }

  private func apply(_ spread: Spread) {
    var manifest = SliceManifest(
      name: SpreadPlan.slice, network: SliceNetwork(cidr: IPPrefix("10.251.0.0/16")),
      members: clusters.map {
        SliceMember(cluster: $0.site.name, namespaces: [SpreadPlan.deployment.namespace])
      })
    manifest.spreads = [spread]
    sign { state in
      edits.append((spread, simulation.now))
      return (try? SlicePlan(applying: manifest, to: state).writes) ?? []
    }
  }

  /// The admin signs a change at the first peer, if that peer runs.
  private func sign(_ plan: (StateRegisters) -> [RegisterWrite]) {
    guard let state = simulation.peer(0)?.state else { return }
    let writes = plan(StateRegisters(state: state)).compactMap {
      state.write($0.path, $0.value, scope: $0.scope, author: set.root.publicKey)
    }
    guard !writes.isEmpty else { return }
    let signed = set.byRoot(writes: writes, at: simulation.wallMilliseconds)
    simulation.handle(.submitted([signed], ticket: 0), at: 0)
  }
}

/// Passes the simulation's events on, without a cycle of references.
private final class Listener: Observer {
  private unowned let rehearsal: SpreadRehearsal

  init(_ rehearsal: SpreadRehearsal) { self.rehearsal = rehearsal }

  func booted(_ machine: Int, _ simulation: Simulation) { rehearsal.booted(machine) }

  func handled(
    _ input: Peer.Input, _ effects: [Peer.Effect], at machine: Int, _ simulation: Simulation
  ) {
    rehearsal.processes[machine]?.passes.peerHandled(effects)
  }
}
