internal import Base
internal import NIOCore
internal import Sockets

/// One connection, from the moment its socket is there. Confined to the transport's event loop.
final class StreamConnection {
  enum Phase {
    case handshaking
    case open
    case closed
  }

  let id: StreamID
  let direction: StreamDirection
  let remote: IPEndpoint
  /// Whose share of the places for strangers it takes.
  let source: IPAddress
  let channel: any Channel
  let gate = StreamGate()
  /// The peer that we called; `nil` inbound and if any peer may answer.
  let expected: NodeID?
  /// Succeeds when the connection is open, fails when it will not be.
  let opened: EventLoopPromise<Void>

  var phase = Phase.handshaking
  var chain: [[UInt8]] = []
  var identity: StreamIdentity?
  var closure: StreamClosure?
  var deadline: Scheduled<Void>?
  var lastUsed: NIODeadline = .now()
  /// The far end seems to have left its address, and has sent no frame since.
  var isDoubted = false
  var waitingBytes = 0
  var receivedBytes = 0
  var receivedFrames = 0
  /// Of a frame that is not complete, or of frames that came while reading was paused.
  var bufferedBytes = 0
  /// Sent to a stranger, which may leave it unread.
  var sentBytes = 0
  /// Of the budget for strangers.
  var reservedBytes = 0

  init(
    id: StreamID, direction: StreamDirection, remote: IPEndpoint, channel: any Channel,
    expected: NodeID?
  ) {
    self.id = id
    self.direction = direction
    self.remote = remote
    source = remote.address.sourceNetwork
    self.channel = channel
    self.expected = expected
    opened = channel.eventLoop.makePromise()
  }

  var node: NodeID? { identity?.node }

  /// The far end has not proved that it is a member, on calls in both directions: a certificate
  /// alone proves nothing before the handshake ends.
  var isStranger: Bool { phase != .open || node == nil }
}

/// The state of the link to one peer. Confined to the transport's event loop.
struct StreamLink {
  /// Open connections, the oldest first.
  var connections: [StreamID] = []
  var isDialing = false
  /// Its last connection of ours went through the proxy.
  var isProxied = false
  var queue: [[UInt8]] = []
  var queuedBytes = 0
  var failures = 0
  var retryAt: NIODeadline = .distantPast
  var lastReason = ""
}
