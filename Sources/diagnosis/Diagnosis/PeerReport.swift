/// The findings of one peer on its own host, and on its paths to the others.
public struct PeerReport: Codable, Hashable, Sendable {
  public var findings: [Finding] = []
  /// The other clusters to which a probe failed, by the code that follows if this side or that one is at fault.
  public var failedPaths: [String: [String]] = [:]
  /// Digests of the state, by scope; empty if the peer received a change lately.
  public var digests: [String: String] = [:]
  /// Whether the site has no direct paths on purpose.
  public var usesProxy = false
  public var gossipPort: UInt16 = 0
  public var gatewayPort: UInt16 = 0
  /// The chains of other programs that filter incoming packets: family, table and name of each.
  public var inputChains: [String] = []
  /// The times of the question's arrival and of the answer by the peer's clock, in milliseconds since 1970.
  public var receivedAt = 0.0
  public var answeredAt = 0.0

  // Earlier releases do not send the rest.

  /// The name of the peer's Pod.
  public var pod: String?
  /// True if the peers' Service takes no UDP on purpose.
  public var isTCPOnly: Bool?
  /// The seconds since other peers last sent to this one, keyed by the short form of their node ID.
  public var lastHeard: [String: Int]?
  /// The remote gateways that answer no tunnel while another gateway of their cluster does, keyed by cluster.
  public var silentGateways: [String: [String]]?
  /// The addresses from which other peers last sent to this one directly, keyed like `lastHeard`.
  public var heardAt: [String: String]?
  /// The clusters through which this peer talks to others, keyed like `lastHeard`.
  public var relays: [String: String]?
  /// The clusters that answer a tunnel.
  public var answeringClusters: [String]?
  /// The addresses of this cluster's gateways as remote gateways see them.
  public var observedAt: [String]?
  /// The published addresses of a host's gateways that no interface of the host has.
  public var missingAddresses: [String]?
  /// A host's connections to exported ports, in the slices that the reader is a member of.
  public var connections: [ConnectionTest]?
  /// The connections of this cluster's workloads that keep failing.
  public var failingCalls: [FailingCalls]?
  /// See `ClusterDiagnosis.groDevices`.
  public var groDevices: [String]?

  public init() {}

  public mutating func fail(_ code: FindingCode, to cluster: String) {
    if !failedPaths[code.rawValue, default: []].contains(cluster) {
      failedPaths[code.rawValue, default: []].append(cluster)
    }
  }
}

/// The answer to `GET /v1/doctor`.
public struct DoctorReport: Codable, Hashable, Sendable {
  public var peers: Int
  public var answered: Int
  /// Errors first, then ascending by cluster, code and object.
  public var findings: [Finding]
  /// The hints; `nil` if there is none.
  public var hints: [Hint]?

  public init(peers: Int, answered: Int, findings: [Finding], hints: [Hint] = []) {
    self.hints = hints.isEmpty ? nil : hints
    self.peers = peers
    self.answered = answered
    self.findings = Set(findings).sorted {
      ($0.severity.rawValue, $0.cluster, $0.code, $0.object, $0.message)
        < ($1.severity.rawValue, $1.cluster, $1.code, $1.object, $1.message)
    }
  }
}
