public import Base
internal import Sockets

/// Names a connection for as long as it lasts.
public typealias StreamID = UInt64

/// The identity of the remote side.
public enum StreamIdentity: Hashable, Sendable {
  /// A peer that the signed state admits, proved by TLS and its cluster's CA.
  case peer(NodeID, cluster: String)
  /// Anyone else. Its claimed identity is not proved.
  case unadmitted

  public var node: NodeID? {
    if case .peer(let id, _) = self { id } else { nil }
  }
}

public enum StreamDirection: Hashable, Sendable {
  case inbound
  case outbound
}

/// Decides who presented a certificate chain (X.509 DER, leaf first) by the state as it is now.
/// `PeerAuthenticator` is the one of the daemon.
public typealias StreamAuthenticator = @Sendable ([[UInt8]]) async -> StreamIdentity

/// An event on a stream. All events come on the transport's event loop, in order of each connection; the receiver's
/// time in the handler holds back reading.
public enum StreamEvent: Sendable {
  case opened(StreamID, StreamIdentity, StreamDirection, remote: IPEndpoint)
  /// After `trustChanged`: a connection of an unadmitted peer is one of a member now.
  case identified(StreamID, StreamIdentity)
  case frame(StreamID, StreamIdentity, [UInt8])
  /// Only after `opened`.
  case closed(StreamID, StreamIdentity, StreamClosure)
  /// No connection to it came about, or none is tried until its back-off ends; its frames are lost.
  case unreachable(NodeID, reason: String, frames: Int)
  /// The same for `contact`.
  case addressUnreachable(String, reason: String)
  /// A frame above a bound of the queue was dropped.
  case dropped(NodeID, bytes: Int)
  /// A connection that failed, or was closed for its behaviour.
  case refused(StreamRefusal, source: IPEndpoint?)
}

public enum StreamClosure: Hashable, Sendable {
  /// The far end closed it.
  case remote
  case idle
  /// The far end is not a member any more, or its certificate is no longer good.
  case untrusted
  /// A newer connection has taken its place.
  case replaced
  case refused(StreamRefusal)
  case failed(String)
  case shutdown
}

/// The reason why a connection was refused or ended.
public enum StreamRefusal: UInt8, Hashable, Sendable, CaseIterable {
  /// It was closed in favour of a newer connection while its far end was not known as a member.
  case madeRoom
  /// It connects too often.
  case tooOften
  /// No TLS, no certificate, or no end to the handshake.
  case handshakeFailed
  case handshakeTimeout
  /// Another peer answered than the one that was called.
  case wrongPeer
  /// It may not have more while it is not admitted.
  case unadmittedLimit
  case badFrame
  /// The connection is for a sibling that does not answer, or too many connections are relayed.
  case notRelayed

  /// The name for metric labels: `bad_frame`.
  public var label: String {
    switch self {
    case .madeRoom: "made_room"
    case .tooOften: "too_often"
    case .handshakeFailed: "handshake_failed"
    case .handshakeTimeout: "handshake_timeout"
    case .wrongPeer: "wrong_peer"
    case .unadmittedLimit: "unadmitted_limit"
    case .badFrame: "bad_frame"
    case .notRelayed: "not_relayed"
    }
  }
}

/// Bounds of the stream transport.
public struct StreamLimits: Sendable {
  /// Of one peer there are two where both sides connect at once. Strangers are callers that are not admitted,
  /// or not known yet.
  var connections = ConnectionTable.Limits(
    strangers: 64, perStranger: 16, members: 960, perMember: 2)
  /// New inbound connections of one source: many peers may share an address behind one gateway.
  public var accepts = TokenBucket.Limit(32, burst: 128)
  /// The number of bytes that a far end that is not admitted may send in all, in either direction of the call. Its
  /// token, grants and record fit several times.
  public var unadmittedBytes = 256 << 10
  public var unadmittedFrames = 32
  public var unadmittedLifetime: Duration = .seconds(60)
  public var handshakeTimeout: Duration = .seconds(5)
  /// How often `handshakeTimeout` begins again if its timer is at least `starvedFrom` late.
  var handshakeRenewals = 5
  var starvedFrom: Duration = .milliseconds(20)
  public var connectTimeout: Duration = .seconds(3)
  /// The time to connect to a sibling. The caller's `handshakeTimeout` runs meanwhile.
  var siblingTimeout: Duration = .seconds(2)
  /// The number of connections that are relayed to siblings.
  var splicedConnections = 256
  /// The delay until the next address of a peer is tried as well (RFC 8305 calls it the connection attempt delay).
  /// Longer than a handshake takes, so that mostly one connection comes of it.
  public var attemptInterval: Duration = .seconds(1)
  public var idleTimeout: Duration = .seconds(60)
  /// How often idle connections are looked for.
  public var sweepInterval: Duration = .seconds(5)
  /// Bytes that wait for one peer, connected or not, and for all together.
  public var queuedBytes = 8 << 20
  public var queuedBytesInAll = 64 << 20
  /// Full jitter: after the n-th failure, anything up to `min(firstDelay · 2^n, lastDelay)`.
  public var firstDelay: Duration = .milliseconds(250)
  public var lastDelay: Duration = .seconds(5)

  public init() {}
}
