public import Base
package import Tunnel

/// A gateway at one moment: what `starling status --tunnels`, the API and `/metrics` show.
public struct GatewayStatus: Hashable, Sendable {
  /// The name of the gateway within its cluster.
  public var replica = GatewayStatus.first
  /// The bound UDP address.
  public var listen: IPEndpoint
  public var tunnels: [TunnelStatus]
  /// Datagrams that belonged to no tunnel, by reason (`TunnelDrop` names), sorted by name.
  public var drops: [DropCount]
  /// The queues of slices with a rate, by slice and class.
  public var queues: [QueueStatus]
  /// Services that had traffic.
  public var services: [ServiceTraffic]
  /// The library that seals and opens packets, where it is known.
  public var cipherLibrary: String?
  /// The digest of the plan file that is in force; `nil` inside the daemon and in release 0.1.0.
  public var plan: String?

  package init(
    replica: String = GatewayStatus.first, listen: IPEndpoint, tunnels: [TunnelStatus],
    drops: [DropCount], queues: [QueueStatus], services: [ServiceTraffic],
    cipherLibrary: String? = nil
  ) {
    self.replica = replica
    self.listen = listen
    self.tunnels = tunnels
    self.drops = drops
    self.queues = queues
    self.services = services
    self.cipherLibrary = cipherLibrary
  }

  /// A single gateway's name.
  package static let first = "0"
}

/// Packets dropped for one reason.
public struct DropCount: Hashable, Sendable {
  /// The reason as a metric label, for example `replayed`.
  public var reason: String
  public var packets: UInt64
}

/// One tunnel: a slice's link to one remote gateway.
public struct TunnelStatus: Hashable, Sendable {
  public var slice: String
  public var cluster: String
  public var replica: String
  public var state: TunnelState
  /// The remote address in use.
  public var endpoint: IPEndpoint?
  /// The cluster whose gateway relays the tunnel, if the tunnel has no direct path.
  public var relay: String?
  /// The TLS stream that its packets travel in, where UDP is blocked.
  public var stream: TunnelStream?
  /// Our own address as the far side sees it.
  public var observed: IPEndpoint?
  /// Whether `observed` differs from our own address: address translation is in front of this gateway.
  public var isTranslated: Bool?
  /// The TLS 1.3 suite, `TLS_AES_256_GCM_SHA384`; packets are sealed with its AES-256-GCM.
  public var cipher: String?
  public var epoch: UInt64?
  public var keyAge: Duration?
  public var roundTripTime: Duration?
  public var jitter: Duration?
  /// Share of the last probes that got no answer, 0 to 1.
  public var loss: Double?
  /// The largest datagram that the path carries, without UDP and IP headers.
  public var pathSize: Int?
  public var sentPackets: UInt64
  public var sentBytes: UInt64
  public var receivedPackets: UInt64
  public var receivedBytes: UInt64
  /// The same by what inner packets asked for.
  public var classes: [ClassTraffic]
  /// Counts of dropped packets, sorted by reason; reasons with no packet are left out.
  public var drops: [DropCount]
  /// Datagrams relayed to it for other gateways.
  public var relayedPackets: UInt64 = 0
  public var relayedBytes: UInt64 = 0
  /// End of the validity of our leaf and of theirs, seconds since 1970.
  public var localCertificateExpiry: Int64?
  public var remoteCertificateExpiry: Int64?
  /// How long ago the session in use was made by a full handshake.
  public var sessionAge: Duration?
  public var handshakes: UInt64
  public var failedHandshakes: UInt64
  public var rekeys: UInt64
  /// The reason why the last handshake failed, as a sentence; `nil` once one succeeded.
  public var lastError: String?

  package init(
    slice: String, cluster: String, replica: String, state: TunnelState,
    endpoint: IPEndpoint? = nil,
    relay: String? = nil, stream: TunnelStream? = nil, observed: IPEndpoint? = nil,
    isTranslated: Bool? = nil, cipher: String? = nil, epoch: UInt64? = nil, keyAge: Duration? = nil,
    roundTripTime: Duration? = nil, jitter: Duration? = nil, loss: Double? = nil,
    pathSize: Int? = nil, sentPackets: UInt64, sentBytes: UInt64, receivedPackets: UInt64,
    receivedBytes: UInt64, classes: [ClassTraffic], drops: [DropCount], relayedPackets: UInt64 = 0,
    relayedBytes: UInt64 = 0, localCertificateExpiry: Int64? = nil,
    remoteCertificateExpiry: Int64? = nil, sessionAge: Duration? = nil, handshakes: UInt64,
    failedHandshakes: UInt64, rekeys: UInt64, lastError: String? = nil
  ) {
    self.slice = slice
    self.cluster = cluster
    self.replica = replica
    self.state = state
    self.endpoint = endpoint
    self.relay = relay
    self.stream = stream
    self.observed = observed
    self.isTranslated = isTranslated
    self.cipher = cipher
    self.epoch = epoch
    self.keyAge = keyAge
    self.roundTripTime = roundTripTime
    self.jitter = jitter
    self.loss = loss
    self.pathSize = pathSize
    self.sentPackets = sentPackets
    self.sentBytes = sentBytes
    self.receivedPackets = receivedPackets
    self.receivedBytes = receivedBytes
    self.classes = classes
    self.drops = drops
    self.relayedPackets = relayedPackets
    self.relayedBytes = relayedBytes
    self.localCertificateExpiry = localCertificateExpiry
    self.remoteCertificateExpiry = remoteCertificateExpiry
    self.sessionAge = sessionAge
    self.handshakes = handshakes
    self.failedHandshakes = failedHandshakes
    self.rekeys = rekeys
    self.lastError = lastError
  }
}

/// The costs of a tunnel's path through TCP.
public struct TunnelStream: Hashable, Sendable {
  /// Bytes in the stream since it is there, with the headers of datagrams, without TLS and TCP.
  public var sentBytes: UInt64
  public var receivedBytes: UInt64
  /// Datagrams that TCP had no room for.
  public var droppedPackets: UInt64
}

extension DropCount {
  /// The reasons that occurred, sorted by name.
  package static func list(_ counters: [TrafficCounters]) -> [DropCount] {
    TunnelDrop.allCases.compactMap { reason in
      let packets = counters.reduce(0) { $0 + $1.drops[reason.rawValue] }
      return packets == 0 ? nil : DropCount(reason: reason.name, packets: packets)
    }.sorted { $0.reason < $1.reason }
  }
}

extension TunnelStatus {
  package init(
    _ link: LinkStatus, received: TrafficCounters, sent: TrafficCounters, localExpiry: Int64?,
    isTranslated: Bool?, stream: StreamFigures? = nil
  ) {
    slice = link.id.slice
    cluster = link.id.cluster
    replica = link.id.replica
    state = link.state
    endpoint = stream?.remote ?? link.endpoint
    relay = link.relay?.cluster
    self.stream = stream.map {
      TunnelStream(
        sentBytes: $0.sentBytes, receivedBytes: $0.receivedBytes, droppedPackets: $0.droppedPackets)
    }
    observed = link.observed
    self.isTranslated = isTranslated
    cipher = link.peer?.cipher
    epoch = link.epoch
    keyAge = link.keyAge
    roundTripTime = link.roundTripTime
    jitter = link.jitter
    loss = link.loss
    pathSize = link.pathSize
    sentPackets = sent.packets
    sentBytes = sent.bytes
    receivedPackets = received.packets
    receivedBytes = received.bytes
    classes = ClassTraffic.list(sent: sent, received: received)
    drops = DropCount.list([received, sent])
    relayedPackets = sent.relayedPackets
    relayedBytes = sent.relayedBytes
    localCertificateExpiry = link.peer?.localExpiry ?? localExpiry
    remoteCertificateExpiry = link.peer?.remoteExpiry
    sessionAge = link.sessionAge
    handshakes = link.handshakes
    failedHandshakes = link.failedHandshakes
    rekeys = link.rekeys
    lastError = link.lastError
  }
}
