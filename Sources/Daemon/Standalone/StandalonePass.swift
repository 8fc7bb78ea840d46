internal import Base
internal import Controller
internal import Membership
internal import Peer
internal import Slices
internal import Standalone

/// What passes of the standalone platform remember, and what each comes to.
struct StandalonePass: Sendable {
  var controller: Controller
  /// The clients that can resolve names.
  var clients = LocalCluster.Clients.workloads
  /// Of the services file.
  var services = LocalServices()
  /// Registers that changed since the last pass; `nil`: all are new.
  var changed: [String]?
  /// See `LocalCluster.withheld`.
  var withheld: Set<String> = []

  struct Outcome: Sendable {
    var decision: Controller.Decision
    var rules: [NodeSlice]
    /// Follows from the rules and the host as it is.
    var needs = HostNeeds()
    var view: ClustersetView
    var reachability: [String: Reachability]
    /// The version of the state that the pass has read.
    var version: UInt64
    /// Another peer has confirmed the state since the start.
    var isConfirmed: Bool
    /// A member is suspect, or a gateway is waited for: time alone may change what follows.
    var isUnsure: Bool
  }

  /// On the peer's loop.
  ///
  /// - Parameter tunnels: clusters whose tunnel answers, by slice.
  /// - Returns: `nil` while the peer has not synced: then nothing may change.
  mutating func run(
    _ peer: Peer, gateways: [LocalGateway], tunnels: [String: Set<String>], now: Now
  ) -> Outcome? {
    guard !peer.isBare else {
      changed = nil
      return nil
    }
    let registers = StateRegisters(state: peer.state)
    controller.follow(changed, from: registers)
    changed = []
    controller.isConfirmed = peer.isConfirmed
    let slices = controller.view.slices(of: controller.configuration.cluster).map(\.name)
    controller.reach(
      heard: peer.heardClusters(now: now.instant),
      tunnels: Dictionary(uniqueKeysWithValues: slices.map { ($0, tunnels[$0] ?? []) }),
      roundTrips: peer.clusterRoundTrips, now: now.wallMilliseconds)
    var local = LocalCluster(services: services)
    local.gateways = gateways
    local.clients = clients
    local.withheld = withheld
    if !gateways.isEmpty { local.replicas = Set(gateways.map(\.replica)) }
    let decision = controller.reconcile(local, from: registers, now: now.wallMilliseconds)
    return Outcome(
      decision: decision, rules: controller.rules(for: services, decision.endpoints),
      view: controller.view, reachability: controller.reachability, version: peer.stateVersion,
      isConfirmed: peer.isConfirmed,
      isUnsure: peer.membership.count(.suspect) > 0 || decision.isPatient)
  }
}

extension LocalRegister {
  init(_ write: RegisterWrite) {
    self.init(scope: write.scope, path: write.path, value: write.value)
  }
}
