internal import Base
internal import Host
internal import Membership
internal import Peer
internal import PeerIO
internal import Replication
internal import Sockets

extension PeerHost {
  /// Gauges of the peer's own statistics, read at each request for metrics.
  func collectMetrics(_ engine: PeerEngine) {
    registry.collect { registry in
      registry.gauge(
        "starling_stranger_bytes",
        help: "Memory held for unauthenticated clients."
      ).set(Double(StrangerBudget.shared.heldBytes))
    }
    registry.prepare { registry in
      _ = try? await engine.read { PeerHost.setGauges(of: $0, in: registry) }
    }
  }

  private static func setGauges(of peer: Peer, in registry: MetricsRegistry) {
    for state in [MemberState.alive, .degraded, .suspect, .dead, .left, .unknown] {
      registry.gauge(
        "starling_membership_members", help: "Other peers by state.", labels: ["state": "\(state)"]
      ).set(Double(peer.membership.count(state)))
    }
    let state = peer.state
    registry.gauge("starling_state_changesets", help: "Changesets held.").set(Double(state.count))
    let pending = Double(state.waitingCount)
    registry.gauge("starling_state_pending", help: "Pending changesets.").set(pending)
    registry.gauge("starling_state_waiting", help: "The same as starling_state_pending.").set(
      pending)
    registry.gauge("starling_state_conflicts", help: "Registers with more than one value.")
      .set(Double(state.conflictCount))
    registry.gauge(
      "starling_state_steps",
      help: "Inner steps of the replicated state, a measure of its work."
    ).set(Double(state.steps))
    registry.gauge("starling_slices", help: "Slices with members.").set(Double(state.slices.count))
  }
}
