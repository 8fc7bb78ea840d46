internal import Base
internal import Controller
internal import Kubernetes
internal import Naming
public import Peer
internal import Replication
internal import Slices
internal import Standalone
internal import Tunnel

/// Runs a `ClusterAgent` beside every peer and checks its decisions on the peer's view.
public final class SliceInvariants: Observer {
  private unowned let invariants: Invariants
  private(set) var agents: [ClusterAgent] = []
  /// The API server of each cluster.
  private(set) var feeds: [ExportFeed] = []
  /// Of one collection, restarts of the peer included.
  private static let requestsPerMinute = 120
  /// How long names may keep the last cluster of a service after its tunnels have stopped answering.
  private static let lastWayTime: Duration = .seconds(5)
  /// Keyed by machine.
  private var deliveries: [Int: Deliveries] = [:]

  public init(_ invariants: Invariants) { self.invariants = invariants }

  /// Returns the answers of a machine's DNS server for the service of a slice.
  public func answers(of index: Int, in slice: String) -> Set<String> {
    agents[index].passes?.names?.answers(slice) ?? []
  }

  /// Addresses of one machine's cluster in a slice, as another one sees them.
  public func addresses(of index: Int, in slice: String, seenBy other: Int) -> Set<String> {
    let exports = agents[other].view.slices[slice]?.exports ?? []
    return Set(
      exports.filter { $0.cluster == agents[index].cluster && $0.service.name == slice }
        .flatMap { $0.endpoints.map { "\($0.address)" } })
  }

  public func booted(_ index: Int, _ simulation: Simulation) {
    while agents.count <= index {
      let number = agents.count
      agents.append(
        ClusterAgent(
          cluster: simulation.machines[number].configuration.cluster, number: number,
          genesis: simulation.machines[number].configuration.genesis
        ) { [unowned self] in feeds[number].endpoints($0) })
      let made = ExportFeed(simulation, simulation.streams.stream("operator \(number)"))
      for slice in ClusterAgent.slices { made.set(ClusterAgent.key(slice), endpoints: 2) }
      feeds.append(made)
    }
    deliveries[index] = Deliveries(to: index, since: simulation.now)
    feeds[index].start(SimulatedProcess(index, simulation)) { [unowned self] in
      agents[index].passes?.wake()
    }
    agents[index].start(SimulatedProcess(index, simulation)) {
      [unowned self, unowned simulation] effect in
      switch effect {
      case .observe: checkAddresses(index, simulation)
      case .serveNames(let names): checkNames(names, index, simulation)
      case .publish(let writes): checkWithdrawals(writes, index, simulation)
      default: break
      }
    }
  }

  public func handled(
    _ input: Peer.Input, _ effects: [Peer.Effect], at index: Int, _ simulation: Simulation
  ) {
    deliveries[index]?.note(input, simulation)
    agents[index].passes?.peerHandled(effects)
  }

  /// 5: nothing that is active in one view overlaps.
  private func checkAddresses(_ index: Int, _ simulation: Simulation) {
    let view = agents[index].view
    for slice in view.slices.values.sorted(by: { $0.name < $1.name }) {
      let active = slice.members.filter(\.isActive)
      for (place, one) in active.enumerated() {
        for other in active[(place + 1)...] {
          guard let a = one.block, let b = other.block, a.overlaps(b) else { continue }
          invariants.violate(
            "5: peer \(index) sees \(one.cluster) and \(other.cluster) use \(a) of \(slice.name)",
            simulation)
        }
      }
      var owners: [IPAddress: String] = [:]
      for export in slice.exports {
        let block = active.first { $0.cluster == export.cluster }?.block
        for address in export.endpoints.map(\.address) + export.vips {
          if block?.contains(address) != true {
            invariants.violate(
              "5: peer \(index) sees \(export.cluster) use \(address) outside its block",
              simulation)
          }
          if let owner = owners.updateValue(export.cluster, forKey: address) {
            invariants.violate(
              "5: peer \(index) sees \(owner) and \(export.cluster) use \(address)", simulation)
          }
        }
      }
    }
  }

  /// 11: names lead to clusters that are present and to no dead one, and always to the cluster's own services.
  /// Its exceptions come from what the network and the platform gave the peer, never from the controller's conclusions.
  private func checkNames(_ names: NamingTable, _ index: Int, _ simulation: Simulation) {
    let (agent, present) = (agents[index], agents[index].present)
    let doubt = simulation.machines[index].process?.look { $0.doubt } ?? .everything
    for slice in agent.view.slices(of: agent.cluster) where slice.isActive(agent.cluster) {
      checkOwnService(slice, names, index, simulation)
      if doubt.covers(slice.name), names.denies(slice.name, service: "unknown") {
        invariants.violate(
          "11: peer \(index) denies a name before its state is confirmed", simulation)
      }
      let exports = slice.exports.filter { $0.service.name == slice.name }
      guard exports.contains(where: { $0.cluster == agent.cluster }) else { continue }
      let answers = names.answers(slice.name)
      let isServed = exports.contains {
        present.contains($0.cluster) && $0.endpoints.contains(where: \.ready)
      }
      for export in exports {
        let addresses = Set(export.endpoints.filter(\.ready).map { "\($0.address)" })
        if present.contains(export.cluster) {
          guard !addresses.isSubset(of: answers) else { continue }
          let silence = deliveries[index]?.silence(of: export.cluster, simulation) ?? .zero
          if export.cluster != agent.cluster,
            deliveries[index]?.allowsDemotion(of: export.cluster, simulation) == true
          {
            continue
          }
          invariants.violate(
            "11: peer \(index) does not answer with \(export.cluster), which it heard "
              + "\(Int(silence.milliseconds)) ms ago", simulation)
        } else if !addresses.isDisjoint(with: answers) {
          let keptUntil = agent.lostAt[export.cluster].map { $0 + Self.lastWayTime } ?? .zero
          if !isServed, simulation.now < keptUntil { continue }
          invariants.violate(
            "11: peer \(index) answers with \(export.cluster), which is gone", simulation)
        }
      }
    }
  }

  /// 15: regardless of other exports, a cluster that has a service itself uses its own endpoints, as the slice says.
  private func checkOwnService(
    _ slice: SliceView, _ names: NamingTable, _ index: Int, _ simulation: Simulation
  ) {
    let agent = agents[index]
    let own = slice.exports.first {
      $0.cluster == agent.cluster && $0.service.name == ClusterAgent.ownService
    }
    guard let own, own.affinity == nil, !own.endpoints.isEmpty else { return }
    let answers = names.answers(slice.name, service: ClusterAgent.ownService)
    guard answers != Set(own.endpoints.map { "\($0.address)" }) else { return }
    invariants.violate(
      "15: peer \(index) answers for its own service in \(slice.name) with \(answers.sorted())",
      simulation)
  }

  /// 14: a member deletes an export only if it knows that the service is gone. A former one takes back its open writes.
  private func checkWithdrawals(
    _ writes: [LocalRegister], _ index: Int, _ simulation: Simulation
  ) {
    for write in writes where write.value == nil {
      guard case .export(let slice, _, let service) = SlicePath(write.path),
        service.name == slice,
        agents[index].view.slices[slice]?.isActive(agents[index].cluster) == true,
        feeds[index].endpoints(ObjectKey(namespace: service.namespace, name: service.name)) != 0
      else { continue }
      invariants.violate(
        "14: peer \(index) deletes its export \(service) in \(slice), which there is", simulation)
    }
  }

  /// 14: in the end every cluster of a slice has a tunnel to each other one, and no other.
  private func checkTunnels(
    _ slice: String, _ index: Int, _ members: [Int], _ simulation: Simulation
  ) {
    let agent = agents[index]
    guard let view = agent.view.slices[slice] else { return }
    let wanted = members.map { agents[$0].cluster }
      .filter { $0 != agent.cluster && view.isActive($0) }
    let tunnels = agent.plan?.gateway.tunnels.filter { $0.slice == slice } ?? []
    for cluster in wanted
    where !tunnels.contains(where: {
      $0.cluster == cluster && $0.block == view.member(cluster)?.block && !$0.endpoints.isEmpty
    }) {
      invariants.violate(
        "14: peer \(index) has no tunnel to \(cluster) in \(slice)", simulation)
    }
    for tunnel in tunnels where !view.isActive(tunnel.cluster) {
      invariants.violate(
        "14: peer \(index) has a tunnel to \(tunnel.cluster), which is not in \(slice)", simulation)
    }
  }

  /// 16: packet rules lead to every published endpoint, and admit the workloads of the slice's namespace alone.
  private func checkRules(
    _ slice: String, _ namespace: String, _ index: Int, _ simulation: Simulation
  ) {
    let agent = agents[index]
    let rules = agent.plan?.rules.first { $0.slice == slice }
    let served = (rules?.endpoints ?? []).map { "\($0.address)" }
    if !addresses(of: index, in: slice, seenBy: index).isSubset(of: served) {
      invariants.violate("16: peer \(index) has no rule for an endpoint in \(slice)", simulation)
    }
    if Set(rules?.sources ?? []) != agent.workloads(in: namespace) {
      invariants.violate("16: peer \(index) admits the wrong workloads to \(slice)", simulation)
    }
  }

  /// 17: each gateway shows a valid certificate with the identity that the other side expects, now and two lifetimes later.
  private func checkCertificates(_ members: [Int], _ simulation: Simulation) {
    let later = 2 * UInt64(SliceRotation().lifetimeMilliseconds)
    for now in [simulation.wallMilliseconds, simulation.wallMilliseconds + later] {
      let plans = members.map {
        (cluster: agents[$0].cluster, plan: agents[$0].gatewayPlan(now: now))
      }
      for index in members
      where agents[index].leaves.values.contains(where: { $0.expiresMilliseconds <= now }) {
        invariants.violate("17: peer \(index) keeps an expired certificate", simulation)
      }
      for tunnel in plans.flatMap(\.plan.peers) {
        guard let far = plans.first(where: { $0.cluster == tunnel.cluster })?.plan,
          far.slices.first(where: { $0.slice == tunnel.slice })?.identity.certificate
            != Array(tunnel.spiffeURI.utf8)
        else { continue }
        invariants.violate(
          "17: \(tunnel.cluster) does not show the expected certificate in \(tunnel.slice)",
          simulation)
      }
    }
  }

  /// At the end all services are answered everywhere in their slices; what a peer sees of
  /// them is what there is.
  func checkEnd(_ members: [Int], _ simulation: Simulation) {
    for (index, made) in feeds.enumerated() where made.mostRequests > Self.requestsPerMinute {
      invariants.violate(
        "7: the operator of peer \(index) asks its API server \(made.mostRequests) times a minute",
        simulation)
    }
    for index in members {
      guard let peer = simulation.machines[index].process?.peer else { continue }
      if !agents[index].hasFollowed(peer.state) {
        invariants.violate("11: peer \(index) did not follow a change of the state", simulation)
      }
    }
    for (slice, namespace) in ClusterAgent.slices {
      var answers: [Set<String>: Int] = [:]
      for index in members {
        guard simulation.machines[index].isUp,
          agents[index].view.slices[slice]?.isActive(agents[index].cluster) == true
        else { continue }
        if let names = agents[index].passes?.names { checkNames(names, index, simulation) }
        checkTunnels(slice, index, members, simulation)
        checkRules(slice, namespace, index, simulation)
        answers[self.answers(of: index, in: slice)] = index
        let exported = addresses(of: index, in: slice, seenBy: index).count
        let served = feeds[index].storedEndpoints(
          ObjectKey(namespace: namespace, name: slice))
        if exported != served {
          invariants.violate(
            "11: peer \(index) exports \(exported) endpoints into \(slice), not \(served)",
            simulation)
        }
      }
      if answers.count > 1 {
        invariants.violate(
          "11: peers \(answers.values.sorted()) answer differently in \(slice)", simulation)
      }
    }
    checkCertificates(members, simulation)
  }
}
