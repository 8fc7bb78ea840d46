internal import Base
internal import Peer

/// When the simulated network last delivered a message of each cluster to one process.
struct Deliveries {
  private let start: Instant
  private var latest: [NodeID: Instant] = [:]

  init(since start: Instant) { self.start = start }

  mutating func note(_ input: Peer.Input, now: Instant) {
    if case .received(let sender, _) = input { latest[sender] = now }
  }

  /// Returns for how long the process has run without a direct message from any peer of a cluster.
  func silence(of cluster: String, _ simulation: Simulation) -> Duration {
    let peers = simulation.machines.filter { $0.configuration.cluster == cluster }
    return simulation.now - (peers.compactMap { latest[$0.id] }.max() ?? start)
  }
}
