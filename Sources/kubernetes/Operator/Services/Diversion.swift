internal import Base
internal import Slices

/// A share of the new connections to one port of a user's Service, which nodes send to other clusters before kube-proxy
/// sees them.
///
/// Kubernetes keeps every ready Pod in its Service, so borrowed endpoints alone cannot drain this cluster or give it a
/// small weight.
struct Diversion: Hashable, Sendable {
  var slice: String
  /// A ClusterIP of the Service.
  var address: IPAddress
  var transport: TransportProtocol
  /// The Service's port.
  var port: UInt16
  /// The diverted share, from 0 to 1000.
  var permille: Int
  /// The timeout of the Service's affinity `ClientIP`.
  var affinitySeconds: Int?
  /// The selected endpoints of other clusters in the family of `address`, ascending.
  var targets: [IPEndpoint]
  /// With an affinity: the endpoints of other clusters that keep their clients, ascending. They include `targets`.
  var holders: [IPEndpoint] = []
  /// The Service's own serving endpoints, ascending, for clients outside of the slice. Empty if kube-proxy sends no
  /// connection to `targets`.
  var local: [IPEndpoint] = []
  /// True if no own Pod serves, so that kube-proxy gets `targets`. Nodes then only go on with an earlier diversion, until
  /// kube-proxy has caught up.
  var isHandover = false
  /// True if kube-proxy alone would give the right shares. It outlasts a handover on nodes that keep sessions.
  var isOnlyForSessions = false

  func hasPort(of other: Diversion) -> Bool {
    (address, transport, port) == (other.address, other.transport, other.port)
  }

  /// Returns the share to divert, so that this cluster's share is the policy's after kube-proxy has split the rest
  /// evenly; 0 if kube-proxy's split is right already.
  ///
  /// - Parameters:
  ///   - selected: the numbers of endpoints that the policy selects.
  ///   - listed: the numbers of ready endpoints that kube-proxy sees.
  static func permille(selected: (local: Int, remote: Int), listed: (local: Int, remote: Int))
    -> Int
  {
    guard selected.remote > 0, listed.local > 0 else { return 0 }
    let kept = 1000 * selected.local * (listed.local + listed.remote)
    let divisor = (selected.local + selected.remote) * listed.local
    return max(0, 1000 - (kept + divisor / 2) / divisor)
  }
}
