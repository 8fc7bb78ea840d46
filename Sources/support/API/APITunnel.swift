public import Base

/// One tunnel of `GET /v1/tunnels`, ascending by slice, cluster, replica, gateway.
public struct APITunnel: Codable, Hashable, Sendable {
  public var slice: String
  public var cluster: String
  public var replica: String
  public var state: TunnelState
  /// The gateway of this cluster that has the tunnel.
  public var gateway: String?
  /// The local and the remote UDP address.
  public var listen: String?
  public var endpoint: String?
  /// The cluster whose gateway relays the tunnel, if the tunnel has no direct path.
  public var relay: String?
  /// Bytes in the TLS stream that its packets travel in, both directions, where UDP is blocked; and
  /// datagrams that it had no room for.
  public var streamBytes: UInt64?
  public var streamDroppedPackets: UInt64?
  /// Our own address as the far side sees it.
  public var observed: String?
  /// Whether `observed` differs from our own address: address translation is in front of this gateway.
  public var isTranslated: Bool?
  /// The largest datagram that the path carries, without UDP and IP headers.
  public var pathSize: Int?
  /// Handshake and data cipher.
  public var cipher: String?
  /// `X25519+ML-KEM-768`, or `X25519` if the other gateway is of an earlier release.
  public var keyExchange: String?
  public var epoch: UInt64?
  public var keyAgeMilliseconds: UInt64?
  public var sessionAgeMilliseconds: UInt64?
  public var roundTripMilliseconds: Double?
  public var jitterMilliseconds: Double?
  /// Share of unanswered probes, 0 to 1.
  public var loss: Double?
  public var sentPackets: UInt64
  public var sentBytes: UInt64
  public var receivedPackets: UInt64
  public var receivedBytes: UInt64
  /// Packets dropped, by reason.
  public var drops: [String: UInt64]
  /// Datagrams relayed to it for other gateways.
  public var relayedPackets: UInt64?
  public var handshakes: UInt64
  public var failedHandshakes: UInt64
  public var rekeys: UInt64
  public var localCertificateExpiresAt: APITime?
  public var remoteCertificateExpiresAt: APITime?
  public var lastError: String?

  public init(
    slice: String, cluster: String, replica: String, state: TunnelState, gateway: String? = nil,
    listen: String? = nil,
    endpoint: String? = nil, relay: String? = nil, streamBytes: UInt64? = nil,
    streamDroppedPackets: UInt64? = nil, observed: String? = nil,
    isTranslated: Bool? = nil, pathSize: Int? = nil,
    cipher: String? = nil, keyExchange: String? = nil, epoch: UInt64? = nil,
    keyAgeMilliseconds: UInt64? = nil, sessionAgeMilliseconds: UInt64? = nil,
    roundTripMilliseconds: Double? = nil, jitterMilliseconds: Double? = nil, loss: Double? = nil,
    sentPackets: UInt64 = 0, sentBytes: UInt64 = 0, receivedPackets: UInt64 = 0,
    receivedBytes: UInt64 = 0, drops: [String: UInt64] = [:],
    relayedPackets: UInt64? = nil, handshakes: UInt64 = 0,
    failedHandshakes: UInt64 = 0, rekeys: UInt64 = 0, localCertificateExpiresAt: APITime? = nil,
    remoteCertificateExpiresAt: APITime? = nil, lastError: String? = nil
  ) {
    self.slice = slice
    self.cluster = cluster
    self.replica = replica
    self.state = state
    self.gateway = gateway
    self.listen = listen
    self.endpoint = endpoint
    self.relay = relay
    self.streamBytes = streamBytes
    self.streamDroppedPackets = streamDroppedPackets
    self.observed = observed
    self.isTranslated = isTranslated
    self.pathSize = pathSize
    self.cipher = cipher
    self.keyExchange = keyExchange
    self.epoch = epoch
    self.keyAgeMilliseconds = keyAgeMilliseconds
    self.sessionAgeMilliseconds = sessionAgeMilliseconds
    self.roundTripMilliseconds = roundTripMilliseconds
    self.jitterMilliseconds = jitterMilliseconds
    self.loss = loss
    self.sentPackets = sentPackets
    self.sentBytes = sentBytes
    self.receivedPackets = receivedPackets
    self.receivedBytes = receivedBytes
    self.drops = drops
    self.relayedPackets = relayedPackets
    self.handshakes = handshakes
    self.failedHandshakes = failedHandshakes
    self.rekeys = rekeys
    self.localCertificateExpiresAt = localCertificateExpiresAt
    self.remoteCertificateExpiresAt = remoteCertificateExpiresAt
    self.lastError = lastError
  }
}

/// `GET /v1/explain`: the chain from the signed change to the packet, in that order. Steps after the
/// first that failed are `skipped` where they could not be looked at.
public struct APIExplanation: Codable, Hashable, Sendable {
  public enum Verdict: String, Codable, Sendable {
    case ok
    case failed
    /// It works, and something is not as it should be.
    case degraded
  }

  /// The subject of the question: `name web.shop.svc.slice.local`.
  public var subject: String
  /// The name of `result` in release 0.1.0.
  public var verdict: Verdict
  /// Peers of release 0.1.0 do not send it.
  public var result: Verdict?
  /// One sentence.
  public var summary: String
  public var steps: [APIExplainStep]
  /// The destination for a test with packets, if the subject is the name of a service.
  public var target: Target?

  public struct Target: Codable, Hashable, Sendable {
    /// The asked peer's cluster, then those that export the service.
    public var clusters: [String] = []
    public var slice = ""
    /// The service as `namespace/name`.
    public var service = ""
    /// The service's first TCP port, else its first UDP port, else 0.
    public var port: UInt16 = 0
    public var isUDP = false
    /// The addresses of a standalone cluster that may enter the slice; `nil` on Kubernetes.
    public var sources: [String]?
    /// The prefixes that may do so too.
    public var sourceRanges: [String]?
    /// The namespace of the programs on the peer's host; empty if they have none in the slice. Earlier releases do not send it.
    public var hostNamespace: String?
    /// Those of `sources` that are exported endpoints on the peer's own host.
    public var hostEndpoints: [String]?

    public init() {}
  }

  /// Draws the conclusion from the steps.
  ///
  /// - Parameter proof: the packets that came back. Without any, the result is `degraded` at best.
  public init(subject: String, steps: [APIExplainStep], proof: String?) {
    if let broken = steps.first(where: { $0.outcome == .failed }) {
      self.init(
        subject: subject, verdict: .failed,
        summary: "\(subject): it breaks at \"\(broken.title)\": \(broken.detail)", steps: steps)
    } else {
      let isProven = proof != nil && steps.allSatisfy { $0.outcome == .ok }
      self.init(
        subject: subject, verdict: isProven ? .ok : .degraded,
        summary: "\(subject): \(proof ?? "no step failed, but no request has tested it")",
        steps: steps)
    }
  }

  public init(subject: String, verdict: Verdict, summary: String, steps: [APIExplainStep]) {
    self.subject = subject
    self.verdict = verdict
    result = verdict
    self.summary = summary
    self.steps = steps
  }
}

public struct APIExplainStep: Codable, Hashable, Sendable {
  public enum Outcome: String, Codable, Sendable {
    case ok
    case warning
    case failed
    case skipped
  }

  public var title: String
  public var outcome: Outcome
  public var detail: String
  /// Advice on how to fix the problem; empty if all is well.
  public var fix: String

  public init(title: String, outcome: Outcome, detail: String, fix: String = "") {
    self.title = title
    self.outcome = outcome
    self.detail = detail
    self.fix = fix
  }
}

/// The subject of `GET /v1/explain?name=|slice=|tunnel=|spread=`.
public enum APIExplainSubject: Hashable, Sendable {
  case name(String)
  case slice(String)
  /// A cluster, or `slice/cluster`.
  case tunnel(String)
  /// `namespace/name` of a Deployment.
  case spread(String)
}
