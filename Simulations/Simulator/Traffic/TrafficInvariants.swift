internal import Base
internal import Controller
internal import Peer
internal import Replication
internal import Slices
internal import Tunnel

/// Starts the platform of each peer in a `TrafficRehearsal`, and checks invariants 18 to 21 of `Simulations/README.md`.
final class TrafficInvariants: Observer {
  private(set) var violations: [String] = []
  /// The first sight of each reported loss.
  private(set) var losses: [ReportedLoss: String] = [:]
  private unowned let rehearsal: TrafficRehearsal
  /// The last changeset that each peer's process has reported in force, keyed by machine.
  private var inForce: [Int: Digest] = [:]
  /// When clients last had each address while its Pod terminated.
  private var ended: [IPAddress: Instant] = [:]

  init(_ rehearsal: TrafficRehearsal) { self.rehearsal = rehearsal }

  private var now: Instant { rehearsal.simulation.now }

  func violate(_ sentence: String) {
    violations.append("at \(Int((now - .zero).milliseconds)) ms: \(sentence)")
  }

  func meet(_ fault: ReportedLoss, _ sentence: @autoclosure () -> String) {
    guard losses[fault] == nil else { return }
    losses[fault] = "at \(Int((now - .zero).milliseconds)) ms: \(sentence())"
  }

  func booted(_ machine: Int, _ simulation: Simulation) {
    let index = rehearsal.cluster(of: machine)
    let cluster = rehearsal.clusters[index]
    inForce[machine] = nil
    cluster.site.violate = { [unowned self] in violate($0) }
    cluster.start(SimulatedProcess(machine, simulation))
    cluster.passes(of: machine)?.inspect = { [unowned self] effect in
      guard case .serveNames(let table) = effect else { return }
      rehearsal.clients[index].namesChanged(table, at: machine)
    }
    cluster.passes(of: machine)?.wake()
  }

  func handled(
    _ input: Peer.Input, _ effects: [Peer.Effect], at machine: Int, _ simulation: Simulation
  ) {
    let index = rehearsal.cluster(of: machine)
    rehearsal.clusters[index].passes(of: machine)?.peerHandled(effects)
    // A change is in force once it is enforced and stored, in either order.
    switch input {
    case .enforced, .stored: break
    case .publish: return checkPublished(by: machine, of: rehearsal.clusters[index])
    default: return
    }
    guard let id = rehearsal.changeset, inForce[machine] != id,
      let peer = simulation.peer(machine), peer.isInForce(id)
    else { return }
    inForce[machine] = id
    let site = rehearsal.clusters[index].site
    site.log("peer \(machine): revision \(rehearsal.revision.number) is in force")
    if let gap = nodeGap(index) ?? gatewayGap(index, machine, peer)
      ?? exportGap(index, machine, peer)
    {
      violate("19: \(site.name) reports revision \(rehearsal.revision.number) in force, but \(gap)")
    }
  }

  /// 18: every request reaches a Pod that is ready or still serving. 37: no fault makes a filter refuse it, or another team get it.
  func checkRequests() {
    // A Pod can be gone before the invariant applies to its cluster's clients.
    for cluster in rehearsal.clusters {
      for pod in cluster.workloads.pods where pod.isTerminating { ended[pod.address] = now }
    }
    for (index, clients) in rehearsal.clients.enumerated() {
      clients.measureLag()
      if let address = clients.refused(.api) {
        violate("37: a node of c\(index + 1) refuses a call to \(address) that the rules allow")
      }
      if let address = clients.misrouted(.api, among: rehearsal.clusters) {
        violate("37: a call of c\(index + 1) to \(address) reaches another team's Pod")
      }
      for service in TrafficPlan.Service.allCases
      where rehearsal.expectations.mustSucceed(service, from: index, now: now) {
        let reason = clients.failure(calling: service, among: rehearsal.clusters) { address in
          address.map { isLastResort($0) } ?? false
        }
        guard let reason else { continue }
        violate("18: a request of c\(index + 1) for \(service) fails: \(reason)")
      }
    }
  }

  /// A terminating Pod comes before an endpoint that fails its probes, and it exits before its kubelet reports that.
  private func isLastResort(_ address: IPAddress) -> Bool {
    let clusters = rehearsal.clusters
    guard clusters.contains(where: { $0.workloads.wrongProbes != nil }) else { return false }
    if let server = clusters.first(where: { $0.server(of: address) != nil }) {
      let target = server.server(of: address)?.target ?? address
      if let pod = server.workloads.pod(at: target), pod.isTerminating { ended[address] = now }
    }
    return ended[address].map { now < $0 + rehearsal.plan.grace } ?? false
  }

  /// 21: a cluster without peers draws no request that another cluster could serve, and keeps all other requests.
  func checkRequests(for services: [TrafficPlan.Service], from clusters: [Int], without gone: Int) {
    for index in clusters {
      for service in services {
        guard
          let reason = rehearsal.clients[index].failure(calling: service, among: rehearsal.clusters)
        else { continue }
        violate(
          "21: c\(gone + 1) has no peers, and a request of c\(index + 1) for \(service) fails: \(reason)"
        )
      }
    }
  }

  /// 19: in the end the last change is in force at every peer of a member, and no operator has anything left to write.
  func checkEnd() {
    for site in rehearsal.revision.members.map({ rehearsal.clusters[$0].site })
    where site.peers.contains(where: { inForce[$0] != rehearsal.changeset }) {
      violate("19: the last change does not come into force in \(site.name)")
    }
    let clusters = rehearsal.clusters
    let isIdle = rehearsal.simulation.run(within: .seconds(5), every: .milliseconds(100)) { _ in
      clusters.allSatisfy(\.isIdle)
    }
    if !isIdle { violate("19: a peer does not stop writing to its platform") }
  }

  /// 20: a cluster publishes an endpoint as ready only after a node serves it.
  private func checkPublished(by machine: Int, of cluster: any TrafficCluster) {
    func addresses(_ view: ClustersetView?) -> Set<IPAddress> {
      let exports = view?.slices[TrafficPlan.slice]?.exports ?? []
      return Set(
        exports.filter { $0.cluster == cluster.site.name }.flatMap(\.endpoints).filter(\.ready)
          .map(\.address))
    }
    let state = rehearsal.simulation.peer(machine)?.state
    let ready = addresses(state.map { ClustersetView(StateRegisters(state: $0)) })
    let previous = addresses(cluster.passes(of: machine)?.controller.view)
    if ready != previous {
      cluster.site.log("peer \(machine) publishes \(ready.sorted()) as ready")
    }
    for address in ready.subtracting(previous).sorted() where cluster.server(of: address) == nil {
      violate("20: \(cluster.site.name) publishes \(address) as ready, and no node serves it")
    }
  }

  // MARK: In force

  /// Returns the first difference between the latest revision and a cluster's packet rules.
  private func nodeGap(_ index: Int) -> String? {
    let revision = rehearsal.revision
    let access = revision.settings.access
    for (node, rules) in rehearsal.clusters[index].rules.enumerated() {
      guard (rules != nil) == revision.members.contains(index) else {
        return "node-\(node) \(rules == nil ? "lacks" : "still has") the slice"
      }
      guard let rules else { continue }
      let permits = rules.filter.map { $0.outbound + $0.inbound } ?? []
      guard rules.filter?.isEnforced == (access == .off ? nil : access == .enforce),
        permits.allSatisfy({ $0.rule == revision.ruleName })
      else { return "node-\(node) has earlier access rules" }
    }
    return nil
  }

  /// The same for the gateways. A member needs a tunnel to each member that it hears and whose gateway it knows.
  private func gatewayGap(_ index: Int, _ machine: Int, _ peer: Peer) -> String? {
    let (revision, site) = (rehearsal.revision, rehearsal.clusters[index].site)
    guard revision.members.contains(index) else { return nil }
    let members = revision.members.map { rehearsal.clusters[$0].site.name }
    for end in site.tunnels.ends(of: site.name) {
      if end.plan.slices.contains(where: { $0.qos?.ceilingKbps != revision.ceilingKbps })
        || end.plan.peers.contains(where: { !members.contains($0.cluster) })
      {
        return "gateway \(end.replica) runs an earlier plan"
      }
    }
    let slice = rehearsal.clusters[index].passes(of: machine)?.controller.view.slices[
      TrafficPlan.slice]
    let connected = site.tunnels.answering(from: site.name).map(\.cluster)
    // Only a fault or a recent start excuses a peer that does not hear a member.
    let started = rehearsal.simulation.machines.map(\.started).filter { $0 > .zero }.max()
    let mustHear =
      now >= max(rehearsal.expectations.calm, started.map { $0 + Expectations.recovery } ?? .zero)
    return members.first { other in
      other != site.name && !connected.contains(other)
        && !site.tunnels.hasJustAnswered(other, to: site.name)
        && (mustHear || peer.hears(cluster: other, now: now))
        && slice?.member(other)?.gateway != nil
        && !rehearsal.expectations.isTrafficStopped(now: now)
    }.map { "no tunnel to \($0) answers" }
  }

  /// The same for the names that a member serves and the exports that it publishes.
  private func exportGap(_ index: Int, _ machine: Int, _ peer: Peer) -> String? {
    let revision = rehearsal.revision
    guard revision.members.contains(index) else { return nil }
    if rehearsal.clients[index].ttls(of: machine).contains(where: {
      $0 != .seconds(revision.settings.ttl)
    }) {
      return "its names have an earlier TTL"
    }
    let slice = ClustersetView(StateRegisters(state: peer.state)).slices[TrafficPlan.slice]
    return TrafficPlan.Service.allCases.first { service in
      let export = slice?.service(service.name)?.export(of: rehearsal.clusters[index].site.name)
      return rehearsal.expectations.isKnown(service, in: index, now: now)
        && export?.endpoints.contains(where: \.ready) != true
    }.map { "it publishes no ready endpoint of \($0)" }
  }
}
