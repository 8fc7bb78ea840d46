internal import Base

/// A way to make a working cluster faster. Unlike a `Finding`, it does not change the exit status of `starling doctor`.
public struct Hint: Codable, Hashable, Sendable {
  public var code: String
  public var cluster: String
  public var message: String
  public var advice: String

  /// Returns a hint for each cluster whose gateways get single datagrams, ascending by cluster.
  public static func all(_ members: [FleetDiagnosis.Member]) -> [Hint] {
    Dictionary(grouping: members, by: \.cluster).sorted { $0.key < $1.key }.compactMap {
      cluster, peers in
      let places = Set(peers.flatMap { ($0.report?.groDevices ?? []).prefix(16) }).sorted()
      guard !places.isEmpty else { return nil }
      let list = places.joined(separator: ", ").printable(limit: 512)
      return Hint(
        code: "GROForwardingOff", cluster: cluster,
        message: "rx-udp-gro-forwarding is off on the nodes of its gateways: \(list)",
        advice:
          "For faster bulk transfers, run `starling install --udp-gro-forwarding` for the cluster (Helm: nodeAgent.udpGROForwarding). See docs/reference/platforms.md#faster-bulk-transfers."
      )
    }
  }
}
