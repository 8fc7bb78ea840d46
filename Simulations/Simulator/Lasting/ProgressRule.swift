internal import Base
internal import Kubernetes
internal import Peer
internal import Replication
internal import Slices
internal import Tunnel

/// Checks invariants 31 to 34 and 36 of `Simulations/README.md`: what is still connected works, and follows changes.
///
/// The right result follows from the Pods and from `LastingFaults`. No core is asked for it.
struct ProgressRule {
  private let world: TrafficRehearsal
  private let moving: TrafficPlan.Service
  /// An address in the block of each member, keyed by cluster.
  private let blocks: [Int: IPAddress]

  /// A block is a sixteenth of a /16.
  private static let blockBits = 12

  /// Call it once the nodes have the slice.
  init(_ world: TrafficRehearsal, moving: TrafficPlan.Service) {
    self.world = world
    self.moving = moving
    blocks = world.revision.members.reduce(into: [:]) {
      $0[$1] = world.clusters[$1].rules[0]?.nodeAddress
    }
  }

  private var members: [Int] { world.revision.members }

  /// - Parameter havePodsGone: true if no terminating Pod is left. Those get requests while no cluster has a ready one.
  func check(_ faults: LastingFaults, havePodsGone: Bool) {
    for client in members {
      checkTunnels(of: client, faults)
      for service in TrafficPlan.Service.allCases where service != moving {
        checkUnchanged(service, from: client, faults)
      }
      if faults.canAct(client) { checkChanged(from: client, faults, havePodsGone: havePodsGone) }
      if havePodsGone { checkLagging(client, faults) }
    }
  }

  /// Whether packets can pass between two members. A host's gateway is part of its peer.
  private func canCarry(_ a: Int, _ b: Int, _ faults: LastingFaults) -> Bool {
    a == b
      || [a, b].allSatisfy {
        !faults.withoutTunnels.contains($0)
          && !(world.plan.clusters[$0].isHost && faults.withoutPeers.contains($0))
      }
  }

  /// False if the cluster's peers have started from before the slice, and reach no cluster that has it.
  private func knowsSlice(_ cluster: Int, _ faults: LastingFaults) -> Bool {
    faults.restarts[cluster] != .oldest
      || world.clusters.indices.contains { $0 != cluster && faults.areLinked($0, cluster) }
  }

  private func offers(_ service: TrafficPlan.Service) -> [Int] {
    members.filter { world.clusters[$0].workloads.offers(service) }
  }

  /// 31: a cluster follows the changes of its own Pods, and those of each cluster that it is linked to.
  private func checkChanged(from client: Int, _ faults: LastingFaults, havePodsGone: Bool) {
    let followed = members.filter {
      $0 == client || (faults.canAct($0) && faults.areLinked(client, $0))
    }
    let hasChoice = knowsSlice(client, faults) && offers(moving).contains(where: followed.contains)
    let others = world.clusters.indices.filter { $0 != client }
    let silent = others.filter { !faults.areLinked(client, $0) }
    let failure = world.clients[client].failure(calling: moving, among: world.clusters) { address in
      guard let address else { return !hasChoice }
      let owner = owner(of: address) ?? client
      if followed.contains(owner) { return !hasChoice && !havePodsGone }
      let isAvoidable = !canCarry(client, owner, faults) || silent.contains(owner)
      return !(hasChoice && isAvoidable)
    }
    guard let failure else { return }
    world.invariants.violate("31: c\(client + 1) does not follow a change of \(moving): \(failure)")
  }

  /// 36: a cluster that cannot follow another one still reaches its service, at the addresses that it knows.
  private func checkLagging(_ client: Int, _ faults: LastingFaults) {
    // Without the API server, the names of a new process or a new import have addresses which the nodes' access filters lack.
    let key = ObjectKey(namespace: moving.name.namespace, name: moving.name.name)
    let isImported = world.kubernetes(client)?.server[ObjectID(.serviceImports, key)] != nil
    let isAhead =
      faults.withoutAPIServer.contains(client) && (faults.restarts[client] != nil || !isImported)
      && world.revision.settings.access == .enforce
    guard !moving.isHeadless, !isAhead else { return }
    let serving = offers(moving).filter { other in
      other != client && faults.canAct(other) && canCarry(client, other, faults)
        && !(faults.canAct(client) && faults.areLinked(client, other))
        // A peer that starts does not know the addresses that have ended.
        && faults.restarts[other] == nil
    }
    let failure = world.clients[client].failure(
      calling: moving, among: world.clusters, hasStandby: true
    ) { address in
      address.flatMap(owner(of:)).map(serving.contains) != true
    }
    guard let failure else { return }
    world.invariants.violate("36: c\(client + 1) lags, and loses \(moving): \(failure)")
  }

  private func owner(of address: IPAddress) -> Int? {
    members.first {
      blocks[$0].map { $0.value >> Self.blockBits == address.value >> Self.blockBits } == true
    }
  }

  /// 32: a service whose Pods stay works wherever a way to them stays.
  private func checkUnchanged(
    _ service: TrafficPlan.Service, from client: Int, _ faults: LastingFaults
  ) {
    let all = offers(service)
    var reached = all.filter { canCarry(client, $0, faults) }
    // Only a cluster that acts can leave a way that has broken.
    guard reached == all || (faults.canAct(client) && knowsSlice(client, faults)) else { return }
    if faults.withoutAPIServer.contains(client), let volume = faults.restarts[client] {
      // Such a peer knows only what its volume has, and its own Pods are not there.
      guard volume == .kept || volume == .older else { return }
      reached.removeAll { $0 == client }
    }
    guard !reached.isEmpty,
      let failure = world.clients[client].failure(calling: service, among: world.clusters)
    else { return }
    world.invariants.violate("32: a request of c\(client + 1) for \(service) fails: \(failure)")
  }

  /// 33: tunnels need neither a peer nor an API server, for a week.
  private func checkTunnels(of client: Int, _ faults: LastingFaults) {
    let site = world.clusters[client].site
    let answering = site.tunnels.answering(from: site.name).map(\.cluster)
    for other in members where other != client && canCarry(client, other, faults) {
      let name = world.clusters[other].site.name
      guard !answering.contains(name) else { continue }
      world.invariants.violate("33: \(site.name) has no tunnel to \(name)")
    }
  }

  /// 34: within five minutes, the changesets of a slice are in proportion to the exports that exist.
  ///
  /// - Parameter exports: the number of the cluster's exports beside those of the plan.
  func checkGrowth(of cluster: Int, exports: Int) {
    // Each member has up to two gateways, and two services with their shards.
    let limit = 3 * (exports + 6 * members.count)
    func held() -> Int {
      let counts = world.clusters[cluster].site.peers.map {
        world.simulation.peer($0)?.state.comparedCount(.slice(TrafficPlan.slice)) ?? 0
      }
      return counts.max() ?? 0
    }
    let hasShrunk = world.simulation.run(within: .seconds(300), every: .seconds(5)) { _ in
      held() <= limit
    }
    guard !hasShrunk else { return }
    world.invariants.violate(
      "34: c\(cluster + 1) holds \(held()) changesets for \(exports) exports")
  }
}
