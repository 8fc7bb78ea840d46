internal import Base
internal import Operator
internal import Tunnel

/// A running gateway, as its tunnels see it.
final class TunnelEnd {
  let cluster: String
  let replica: String
  fileprivate(set) var plan = GatewayPlan()
  fileprivate var publicKey: [UInt8] = []
  /// The end of the plan's certificates, in milliseconds since 1970.
  fileprivate var expiry = UInt64.max
  /// Called when the state of any tunnel may have changed.
  var onChange: () -> Void = {}

  init(cluster: String, replica: String) {
    self.cluster = cluster
    self.replica = replica
  }

  fileprivate func accepts(_ other: TunnelEnd, at now: UInt64) -> Bool {
    !plan.slices.isEmpty && now < other.expiry
      && plan.peers.contains { $0.staticKey == other.publicKey }
  }
}

/// The tunnels between all gateways. A tunnel answers while the plans of both ends have the other end's key, and
/// neither certificate has expired. `TunnelRehearsal` simulates the protocol.
final class Tunnels {
  let codec = ToyGatewayCodec().codec
  private unowned let simulation: Simulation
  private var ends: [TunnelEnd] = []
  /// The clusters that no packet reaches.
  private var severed: Set<String> = []
  /// When a gateway of one cluster last ended its tunnel to another by a new plan, keyed by both in that order.
  private var endedAt: [[String]: Instant] = [:]

  init(_ simulation: Simulation) { self.simulation = simulation }

  /// Lets all gateways look at their tunnels.
  func changed() { for end in ends { end.onChange() } }

  func sever(_ cluster: String) {
    severed.insert(cluster)
    changed()
  }

  func ends(of cluster: String) -> [TunnelEnd] { ends.filter { $0.cluster == cluster } }

  func add(_ end: TunnelEnd) { ends.append(end) }

  func remove(_ end: TunnelEnd) {
    ends.removeAll { $0 === end }
    changed()
  }

  /// Makes a gateway run a plan with a private static key.
  func run(_ plan: GatewayPlan, key: [UInt8], at end: TunnelEnd) {
    let before = end.plan.peers.filter { answers($0, at: end) }
    (end.plan, end.publicKey) = (plan, ToyGatewayCodec.publicKey(key))
    end.expiry = plan.slices.compactMap { ToyGatewayCodec.expiry(of: $0.identity) }.min() ?? .max
    for tunnel in before where !answers(tunnel, at: end) {
      endedAt[[end.cluster, tunnel.cluster]] = simulation.now
    }
    changed()
  }

  func answers(_ tunnel: TunnelPeerConfig, at end: TunnelEnd) -> Bool {
    let now = simulation.wallMilliseconds
    return !severed.contains(end.cluster) && !severed.contains(tunnel.cluster)
      && ends.contains {
        $0.publicKey == tunnel.staticKey && $0.accepts(end, at: now) && end.accepts($0, at: now)
      }
  }

  /// Returns true if `other` has ended its tunnel to a cluster so lately that the cluster cannot know it yet.
  func hasJustAnswered(_ other: String, to cluster: String) -> Bool {
    endedAt[[other, cluster]].map { simulation.now - $0 < .seconds(1) } ?? false
  }

  /// Returns the tunnels of a cluster's gateways that answer.
  func answering(from cluster: String) -> [TunnelPeerConfig] {
    ends(of: cluster).flatMap { end in end.plan.peers.filter { answers($0, at: end) } }
  }
}
