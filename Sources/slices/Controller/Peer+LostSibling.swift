public import Base
internal import Membership
public import Peer

extension Peer {
  /// Returns true if the Lease of this peer's sibling need not be respected.
  ///
  /// Gossip declares only those dead that some member has heard. So a sibling that is unknown long after the start counts too.
  public func hasLost(sibling node: NodeID, uptime: Duration) -> Bool {
    switch membership.state(of: node) {
    case .dead, .left: true
    case .unknown: admitted[node] != nil && uptime >= .seconds(20)
    case .alive, .degraded, .suspect: false
    }
  }
}
