internal import Base
public import Connections
internal import Glibc
internal import NetlinkIO
public import POSIX
public import Slices

/// Reads the copies of `FlowRules` in the network namespace in which it was made. It keeps that namespace alive.
public final class ConnectionWatch {
  private let socket: NetlinkSocket
  private var tracker: ConnectionTracker
  private var buffer = [UInt8](repeating: 0, count: 2 * PacketLog.datagramBytes)

  /// The kernel doubles it. That holds the copies of about 15,000 connections.
  private static let bufferBytes: Int32 = 4 << 20

  /// Begins to read. Load the rules only after that, since another program may have the group.
  public init(_ post: ConnectionTracker.Post) throws(SystemError) {
    let socket = try NetlinkSocket(.netfilter)
    socket.enlargeBuffer(to: Self.bufferBytes)
    try socket.request(PacketLog.subscription, "cannot read nflog group \(PacketLog.group)")
    self.socket = socket
    tracker = ConnectionTracker(post)
  }

  /// Sets the slices whose packet rules are in force.
  public func follow(_ borders: [SliceBorder]) {
    read()
    tracker.follow(borders)
  }

  /// Returns the outcomes since the last call. It does not wait.
  public func take() -> ConnectionCounts {
    read()
    return tracker.take()
  }

  /// Reads little more than the socket holds, so that a flood stops no other work.
  private func read() {
    let now = SystemClock.now
    for _ in 0..<1_024 {
      do {
        let count = try socket.receive(into: &buffer)
        guard count > 0 else { return tracker.settle(now: now) }
        tracker.read(buffer, count: count, now: now)
      } catch {
        guard error.code == ENOBUFS else { return }
        tracker.noteOverflow()
      }
    }
  }
}
