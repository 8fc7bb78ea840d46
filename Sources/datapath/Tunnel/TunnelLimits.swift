internal import Base

/// Every bound of the tunnel, in one place.
public enum TunnelLimits {
  /// Links of one gateway: remote gateways times slices.
  public static let links = 6_000
  /// Session slots of one gateway. A link has one, and for a short while a second one during a full
  /// handshake and a third that drains.
  public static let sessions = 1 << Int(SessionID.slotBits)
  public static let sessionsPerLink = 4
  /// Relays that are asked at once.
  public static let relays = 3
  /// Gateways that are asked at once whether they could relay: for a link that is down, and at other times.
  static let urgentSeeks = 16
  static let seeks = 4
  /// The questions of all links on which no packet depends. Above this rate each asks only `leastSeeks` at once.
  static let quietSeeks = TokenBucket.Limit(32, burst: 512)
  static let leastSeeks = 2
  /// Outer addresses that a gateway names for hole punching.
  static let outerAddresses = 4
  /// UDP ports beside the listening one, for flows that a router mishandles.
  public static let sparePorts = 3
  /// The inner MTU below which packets go in parts instead (RFC 8200 section 5).
  static let leastMTU = 1_280
  /// Addresses of one remote gateway.
  public static let endpoints = 8
  /// Addresses of one remote gateway that take TLS streams.
  public static let streamEndpoints = 4
  /// Streams of one gateway, dialled and accepted.
  public static let streams = 256
  /// Blocks of one cluster in one slice.
  public static let blocks = 16
  /// Data lanes of one session; the control lane comes on top.
  public static let lanes = 16
  /// Data lanes of a gateway that has fewer sending threads than that.
  public static let leastLanes = 8
  /// Lane number of session messages: probes, rekeys, closes.
  public static let controlLane: UInt8 = 255
  /// A handshake datagram, with everything: fits any path that carries IPv6.
  public static let handshakeDatagram = 1_200
  /// Bytes of TLS flights in one datagram.
  public static let fragment = 1_024
  /// Bytes of TLS flights of one side in one handshake.
  public static let flightBytes = 32_768
  /// Fragments that wait for an earlier one.
  public static let pendingFragments = 32
  /// A session message, without header, tag and padding.
  public static let sessionMessage = 1_024
  /// Slices of one gateway, each with a device.
  public static let devices = 1_024
  /// Inner MTU where nothing else is said.
  public static let innerMTU = 1_420
  /// Inner MTU on a path that carries frames of 9,000 bytes.
  public static let largeMTU = 8_920
  /// Text of a refusal.
  public static let reason = 200
  /// Names of slices, clusters and replicas.
  public static let name = 253
  /// Counts behind the lane number: 56 bits.
  public static let counter: UInt64 = (1 << 56) - 1
  /// Packets may arrive 16,320 behind the newest one: in words of 64.
  static let replayWords = 256
  /// Handshake datagrams of one site cost cryptography, so they have a rate; answers to inner packets have one for each
  /// pair of addresses.
  static let unverified = TokenBucket.Limit(200, burst: 400)
  /// Authentic handshake datagrams of one link that pass although their site is above its rate.
  static let authentic = TokenBucket.Limit(20, burst: 64)
  /// Session messages of one link, and those above that of all links of a cluster. A busy link with all its lanes
  /// needs about 120 a second.
  static let linkMessages = TokenBucket.Limit(150, burst: 150)
  static let clusterMessages = TokenBucket.Limit(1_000, burst: 2_000)
  /// Changes of a link's packet size. Each makes the gateway look at all links of the slice.
  static let resizes = TokenBucket.Limit(10, burst: 32)
  /// Payload of the segments that packets are cut into or merged from: below this a 64 KiB packet
  /// would be thousands of them.
  public static let leastSegment = 32
  /// Packets under one key: the soft limit asks for the next epoch. At the hard one, twice as high to
  /// leave time for the rekey, packets are dropped rather than sealed with that key.
  public static let softPackets: UInt64 = 1 << 27
  public static let hardPackets: UInt64 = 1 << 28
  /// AES blocks under one key. 2^34.5 blocks keep the advantage of a distinguisher below 2^-57
  /// (RFC 9147 appendix B derives its 2^24.5 records of 2^14 bytes from the same bound).
  public static let softBlocks: UInt64 = 1 << 33
  public static let hardBlocks: UInt64 = 1 << 34
  /// A full handshake comes long before the 16 epoch bits of the header could repeat.
  public static let epochs: UInt64 = 60_000
}

/// Times of the tunnel. With the defaults, a dead gateway is noticed within a second, and a rekey has
/// about a minute to succeed before its keys stop.
public struct TunnelTiming: Sendable {
  /// The time between probes while data is sent and none comes back.
  public var probeInterval: Duration = .milliseconds(300)
  /// How often the traffic of a session is looked at while it sends.
  public var trafficInterval: Duration = .milliseconds(100)
  /// Received data of this age no longer shows that the far side is there.
  public var evidenceAge: Duration = .milliseconds(150)
  /// The time between probes of a quiet pair of gateways, for each pair that this gateway has.
  public var keepAlivePerPair: Duration = .seconds(1)
  public var keepAliveLeast: Duration = .seconds(2)
  /// It stays, with its jitter, below the 30 s after which Linux forgets a UDP flow (`nf_conntrack_udp_timeout`).
  public var keepAliveMost: Duration = .seconds(20)
  /// How long a probe on which no packet depends may be unanswered, before the question becomes urgent.
  public var patience: Duration = .milliseconds(1_500)
  /// A link that has sent no data for so long takes turns with the others of its pair in the search for ways.
  public var quietAfter: Duration = .seconds(30)
  /// The time between probes while an answer is missing. These probes come faster, so that one lost packet in ten does
  /// not look like a dead gateway.
  public var fastProbeInterval: Duration = .milliseconds(60)
  public var missedProbes = 3
  /// The delays of the gateway's own timers that stretch its waits, and for how long.
  public var latenessLeast: Duration = .milliseconds(20)
  public var latenessMost: Duration = .seconds(1)
  public var quietLatenessMost: Duration = .seconds(2)
  public var latenessMemory: Duration = .seconds(5)
  /// The silence after which the last way to a destination is given up. Other ways are preferred much earlier.
  public var giveUpAfter: Duration = .seconds(6)
  public var rekeyAfter: Duration = .seconds(120)
  public var rekeyJitter: Duration = .seconds(12)
  public var hardStopAfter: Duration = .seconds(180)
  /// The time after which a full handshake replaces a rekey that has not succeeded.
  public var handshakeAfterStalledRekey: Duration = .seconds(150)
  /// Least time between two epochs: packets sealed before a switch leave the machine within it.
  public var epochSpacing: Duration = .milliseconds(100)
  public var previousEpochLeast: Duration = .seconds(10)
  public var previousEpochMost: Duration = .seconds(60)
  public var sessionLifetime: Duration = .seconds(3_600)
  /// How long the session before stays open for receiving once the next one carries traffic.
  public var sessionOverlap: Duration = .seconds(10)
  /// The side that is not to initiate waits this long for the other.
  public var initiativeDelay: Duration = .milliseconds(300)
  /// How long a handshake may go without progress, and how long it may take in all.
  public var handshakeTimeout: Duration = .seconds(8)
  public var handshakeMost: Duration = .seconds(120)
  /// How long an initiator waits after the responder has said that it has no place yet.
  public var queuedTimeout: Duration = .seconds(30)
  /// The first wait, then twice as long each time: the far side may learn of the link a moment later.
  public var helloInterval: Duration = .milliseconds(20)
  public var helloIntervalMost: Duration = .seconds(2)
  public var retransmitAfter: Duration = .milliseconds(200)
  public var retransmitMost: Duration = .milliseconds(1_600)
  public var retryAfter: Duration = .milliseconds(250)
  public var retryMost: Duration = .seconds(5)
  /// The same for a link that has never had a session, after `patientAttempts`: a member may name addresses of others.
  public var strangerRetryMost: Duration = .seconds(30)
  public var patientAttempts = 16
  /// How long the far side's own addresses are tried alone before relays are.
  public var relayAfter: Duration = .seconds(1)
  /// How long an attempt goes on before hellos leave from a spare port too, and how long it is the same one.
  public var sparePortAfter: Duration = .milliseconds(300)
  public var sparePortLife: Duration = .seconds(4)
  /// The pause between two tries of a better way, and their length.
  public var directEvery: Duration = .seconds(3)
  public var directFor: Duration = .seconds(3)
  /// The pause for a link on a spare port. Linux forgets a flow without answers after 30 s (`nf_conntrack_udp_timeout`).
  public var listeningPortEvery: Duration = .seconds(60)
  /// How often a relayed link asks for a shorter way, and how often a quiet pair does.
  public var seekEvery: Duration = .seconds(10)
  public var quietSeekEvery: Duration = .seconds(60)
  /// The pause after the first round of hole punching. The second is twice as long, and later ones are `punchMost`.
  public var punchEvery: Duration = .seconds(5)
  public var punchMost: Duration = .seconds(50)
  /// Least time for a challenge of a path to be answered.
  public var challengeLeast: Duration = .milliseconds(300)
  /// How often a larger size is tried on a path that is in use (RFC 8899 section 5.1.1: PMTU_RAISE_TIMER).
  public var pathRaise: Duration = .seconds(600)
  /// How long an attempt without any answer over UDP goes on before a stream is dialled.
  public var streamAfter: Duration = .milliseconds(500)
  /// How long the side that does not initiate waits for the other's stream.
  public var streamTurn: Duration = .milliseconds(600)
  /// How long an open stream may bring no answer.
  public var streamTrial: Duration = .seconds(3)
  /// How long the far side may leave a session unanswered through a new stream before a handshake goes
  /// that way.
  public var streamHello: Duration = .seconds(1)
  /// How long an unused stream stays open.
  public var streamLinger: Duration = .seconds(30)
  /// The pause after a stream that failed or brought no answer. It grows up to `streamRetryMost`.
  public var streamRetry: Duration = .seconds(1)
  public var streamRetryMost: Duration = .seconds(60)
  /// How often UDP is tested while a stream is in use; less often, up to `udpTestMost`, where it worked
  /// for less than `udpTrust`.
  public var udpTest: Duration = .seconds(3)
  public var udpTestMost: Duration = .seconds(60)
  public var udpTrust: Duration = .seconds(30)

  public init() {}
}
