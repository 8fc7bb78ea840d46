internal import Base
public import Slices
public import Tunnel

/// Judges what a cluster's gateways report.
public struct GatewayDiagnosis: Sendable {
  /// The namespace of their Pods; `nil` outside of Kubernetes.
  public var namespace: String?
  /// The reason why no gateway runs.
  public var problem: String?
  /// The reasons why some of several gateways carry nothing.
  public var lost: [String] = []
  /// The reasons why slices are not served, keyed by slice.
  public var failedSlices: [String: String] = [:]

  private let tunnels: [TunnelStatus]

  /// The smallest MTU of IPv6, with the tunnel's header.
  private static let smallestPath = 1312

  public init(tunnels: [TunnelStatus]) { self.tunnels = tunnels }

  /// Returns the findings at a time in milliseconds since 1970.
  public func findings(now: UInt64) -> [Finding] {
    let home = Facts(namespace: namespace)
    var out = lost.map { Finding(.gatewayDegraded, "gateway", $0, facts: home) }
    if let problem { out.append(Finding(.gatewayDown, "gateway", problem, facts: home)) }
    out += failedSlices.map {
      Finding(.sliceNotServed, "slice/\($0.key)", $0.value, facts: Facts(slice: $0.key))
    }
    for tunnel in tunnels {
      let object = "tunnel/\(tunnel.slice)/\(tunnel.cluster)"
      if let expiry = tunnel.localCertificateExpiry, expiry < now / 1000 {
        out.append(Finding(.certificateInvalid, object, "this cluster's certificate has expired"))
      } else if let error = tunnel.certificateError {
        out.append(Finding(.certificateInvalid, object, error))
      }
    }
    return out
  }

  /// Returns the failed paths to other clusters. Gateways probe their tunnels and the path MTU all the time.
  public func failures(of cluster: String, in view: ClustersetView) -> [(
    code: FindingCode, cluster: String
  )] {
    var out: [(FindingCode, String)] = []
    for (key, all) in Dictionary(grouping: tunnels, by: { [$0.slice, $0.cluster] }) {
      let (slice, other) = (view.slices[key[0]], key[1])
      let up = all.filter { $0.state == .established }
      let isDirect =
        slice?.neighbours(of: cluster).contains { $0.cluster == other } == true
        && ![cluster, other].allSatisfy { slice?.member($0)?.gatewaySettings.type == .relay }
      if up.isEmpty {
        out.append((.tunnelDown, other))
      } else if isDirect, up.allSatisfy({ $0.stream != nil || $0.relay != nil }) {
        out.append((.tunnelDetour, other))
      } else if up.contains(where: { $0.pathSize ?? .max < Self.smallestPath }) {
        out.append((.pathMTULow, other))
      }
    }
    return out
  }

  /// The remote gateways that answer no tunnel while another gateway of their cluster does, keyed by cluster.
  public var silentGateways: [String: [String]] {
    Dictionary(grouping: tunnels, by: \.cluster).compactMapValues { all in
      let answering = Set(all.filter { $0.state == .established }.map(\.replica))
      let silent = Set(all.map(\.replica)).subtracting(answering)
      return answering.isEmpty || silent.isEmpty ? nil : silent.sorted()
    }
  }

}

extension TunnelStatus {
  /// The last error, if a certificate keeps the tunnel down.
  ///
  /// The tunnel's protocol carries the remote gateway's refusal as a sentence, without a code. Only the whole word counts,
  /// because sentences also have the names of slices and hosts in them.
  var certificateError: String? {
    state != .established
      && lastError?.split(whereSeparator: " ,;:".contains).contains("certificate") == true
      ? lastError : nil
  }
}
