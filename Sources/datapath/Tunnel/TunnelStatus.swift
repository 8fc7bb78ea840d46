public import Base

/// One tunnel, a slice's link to one remote gateway, at one moment. The status file, the API and the SliceGateway
/// resource each encode this type.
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
  /// It is `nil` without a session, and from a gateway of an earlier release.
  public var keyExchange: KeyExchange?
  public var epoch: UInt64?
  public var keyAge: Duration?
  public var roundTripTime: Duration?
  public var jitter: Duration?
  /// Share of the last probes that got no answer, 0 to 1.
  public var loss: Double?
  /// The largest datagram that the path carries, without UDP and IP headers.
  public var pathSize: Int?
  public var sentPackets: UInt64 = 0
  public var sentBytes: UInt64 = 0
  public var receivedPackets: UInt64 = 0
  public var receivedBytes: UInt64 = 0
  /// The same figures, by the traffic class of the inner packets.
  public var classes: [ClassTraffic] = []
  /// Counts of dropped packets, sorted by reason; reasons with no packet are left out.
  public var drops: [DropCount] = []
  /// Datagrams relayed to it for other gateways.
  public var relayedPackets: UInt64 = 0
  public var relayedBytes: UInt64 = 0
  /// End of the validity of our leaf and of theirs, seconds since 1970.
  public var localCertificateExpiry: Int64?
  public var remoteCertificateExpiry: Int64?
  /// How long ago the session in use was made by a full handshake.
  public var sessionAge: Duration?
  public var handshakes: UInt64 = 0
  public var failedHandshakes: UInt64 = 0
  public var rekeys: UInt64 = 0
  /// The reason why the last handshake failed, as a sentence; `nil` once one succeeded.
  public var lastError: String?

  public init(_ id: LinkID, state: TunnelState) {
    (slice, cluster, replica) = (id.slice, id.cluster, id.replica)
    self.state = state
  }

  /// Takes the figures of packets from the counters of the tunnel's link.
  public mutating func count(sent: TrafficCounters, received: TrafficCounters) {
    (sentPackets, sentBytes) = (sent.packets, sent.bytes)
    (receivedPackets, receivedBytes) = (received.packets, received.bytes)
    (relayedPackets, relayedBytes) = (sent.relayedPackets, sent.relayedBytes)
    classes = TrafficClass.allCases.map { kind in
      ClassTraffic(
        name: kind.name,
        figures: TrafficFigures(
          sent: sent.classes[kind.rawValue], received: received.classes[kind.rawValue]))
    }
    drops = DropCount.list([received, sent])
  }
}

/// The costs of a tunnel's path through TCP.
public struct TunnelStream: Codable, Hashable, Sendable {
  /// Bytes since the stream opened, with the headers of datagrams, without TLS and TCP.
  public var sentBytes: UInt64 = 0
  public var receivedBytes: UInt64 = 0
  /// Datagrams that TCP had no room for.
  public var droppedPackets: UInt64 = 0

  public init() {}
}

/// Packets dropped for one reason.
public struct DropCount: Hashable, Sendable {
  /// The reason as a metric label, for example `replayed`.
  public var reason: String
  public var packets: UInt64

  public init(reason: String, packets: UInt64) {
    (self.reason, self.packets) = (reason, packets)
  }

  /// Returns the reasons that occurred, sorted by name.
  public static func list(_ counters: [TrafficCounters]) -> [DropCount] {
    TunnelDrop.allCases.compactMap { reason in
      let packets = counters.reduce(0) { $0 + $1.drops[reason.rawValue] }
      return packets == 0 ? nil : DropCount(reason: reason.name, packets: packets)
    }.sorted { $0.reason < $1.reason }
  }
}

/// Inner packets in both directions.
public struct TrafficFigures: Codable, Hashable, Sendable {
  public var sentPackets: UInt64 = 0
  public var sentBytes: UInt64 = 0
  public var receivedPackets: UInt64 = 0
  public var receivedBytes: UInt64 = 0

  public init(sent: TrafficCount, received: TrafficCount) {
    sentPackets = sent.packets
    sentBytes = sent.bytes
    receivedPackets = received.packets
    receivedBytes = received.bytes
  }
}

/// The part of a tunnel's traffic that asked for one class (`standard`, `background`, `assured`,
/// `expedited`).
public struct ClassTraffic: Hashable, Sendable {
  public var name: String
  public var figures: TrafficFigures

  public init(name: String, figures: TrafficFigures) {
    (self.name, self.figures) = (name, figures)
  }
}
