internal import Base
internal import Membership
internal import Peer

/// When the simulated network last delivered a message of each cluster to one process.
struct Deliveries {
  /// The silence after which a cluster may be demoted, and how long that may go on after it (docs/reference/routing.md).
  private static let (patience, probation) = (Duration.seconds(15), Duration.seconds(5) + notice)
  /// How long a peer may take to notice that a silence has ended.
  private static let notice: Duration = .seconds(1)

  private let machine: Int
  private let start: Instant
  private var latest: [NodeID: Instant] = [:]
  /// When each peer last ended a long silence.
  private var returns: [NodeID: Instant] = [:]

  init(to machine: Int, since start: Instant) {
    self.machine = machine
    self.start = start
  }

  /// A stream with losses can deliver long after its sender has stopped or paused. That ends no silence, and neither does a
  /// sender that cannot be asked. On a link with losses, only an ack shows that it can. The silence of a peer that
  /// leaves begins with its notice.
  mutating func note(_ input: Peer.Input, _ simulation: Simulation) {
    let now = simulation.now
    guard case .received(let sender, let messages) = input, let index = simulation.indices[sender],
      simulation.machines[index].isUp, simulation.machines[index].pausedUntil <= now,
      !simulation.network.isCut(machine, index),
      simulation.machines[machine].process?.look({ $0.membership.state(of: sender) == .left })
        != true
    else { return }
    let isAck = messages.contains { if case .membership(.ack) = $0 { true } else { false } }
    guard
      isAck
        || simulation.network.loss(machine, index) + simulation.network.loss(index, machine) == 0
    else { return }
    // A new process counts from its start, so it may notice a first message only after its deadline. A later silence
    // counts from a suspicion, which leaves time for that.
    let silence = latest[sender].map { now - $0 } ?? now - start + Self.notice
    if silence >= Self.patience { returns[sender] = now }
    latest[sender] = now
  }

  func allowsDemotion(of cluster: String, _ simulation: Simulation) -> Bool {
    simulation.machines.filter { $0.configuration.cluster == cluster }.allSatisfy { peer in
      simulation.now - latest[peer.id, default: start] >= Self.patience
        || returns[peer.id].map { simulation.now - $0 < Self.probation } == true
    }
  }

  /// Returns for how long the process has run without a direct message from any peer of a cluster.
  func silence(of cluster: String, _ simulation: Simulation) -> Duration {
    let peers = simulation.machines.filter { $0.configuration.cluster == cluster }
    return simulation.now - (peers.compactMap { latest[$0.id] }.max() ?? start)
  }
}
