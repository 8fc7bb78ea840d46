public import Base
public import Identity
package import NIOCore
internal import NIOPosix
internal import POSIX
public import Sockets
internal import Synchronization

/// TLS 1.3 streams between peers: one cached connection a peer, frames in order, bounds on everything
/// that waits. Both ends present their leaf; who they are is decided by the signed state.
///
/// Calls may come from any thread and return at once. All happens on one event loop, where `onEvent` is
/// called too.
public final class StreamTransport: Sendable {
  private let hub: StreamHub
  private let listener = Mutex<(any Channel)?>(nil)

  /// - Parameters:
  ///   - proxy: leads to peers that are not reached directly.
  ///   - strangers: bytes that may be held for far sides that are not admitted.
  package init(
    me: NodeID, leaf: LeafIdentity, on loop: any EventLoop, resolver: AddressResolver,
    proxy: HTTPProxy? = nil, limits: StreamLimits = StreamLimits(), strangers: StrangerBudget,
    authenticator: @escaping StreamAuthenticator,
    onEvent: @escaping @Sendable (StreamEvent) -> Void
  ) throws(NetworkError) {
    do {
      hub = StreamHub(
        me: me, tls: try StreamTLS(leaf), loop: loop, resolver: resolver, proxy: proxy,
        limits: limits, strangers: strangers, authenticator: authenticator, onEvent: onEvent)
    } catch {
      throw .failed("TLS", "the certificate cannot be used: \(error)")
    }
  }

  /// Starts to accept connections.
  ///
  /// - Returns: where it listens; port 0 was a request.
  /// - Throws: `NetworkError` if the address cannot be bound.
  public func listen(on address: IPEndpoint) async throws(NetworkError) -> IPEndpoint {
    let hub = hub
    let bootstrap = ServerBootstrap(group: hub.loop, childGroup: hub.loop)
      .serverChannelOption(.backlog, value: 128)
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      .serverChannelOption(.maxMessagesPerRead, value: 16)
      .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
      .childChannelOption(.tcpOption(.userTimeout), value: StreamHub.deadAfterMilliseconds)
      .childChannelOption(.recvAllocator, value: StreamHub.receiveAllocator)
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture { try hub.accept(channel) }
      }
    do {
      let channel = try await bootstrap.bind(to: try address.socketAddress()).get()
      listener.withLock { $0 = channel }
      let local = channel.localAddress.flatMap { IPEndpoint($0) } ?? address
      return IPEndpoint(address.address, port: local.port)
    } catch {
      throw NetworkError(error, at: "tcp \(address)")
    }
  }

  /// Sends a frame to a peer over its connection, or makes one through the addresses (`host:port`).
  ///
  /// - Parameter cluster: whose share of the name resolver the addresses use; see `AddressResolver`.
  /// - Precondition: at most `StreamFrame.maximumBytes`; longer frames are dropped.
  public func send(
    _ frame: [UInt8], to peer: NodeID, addresses: [String], of cluster: String = ""
  ) {
    hub.loop.execute { self.hub.send(frame, to: peer, addresses: addresses, of: cluster) }
  }

  /// Opens a connection to a peer, although the peer may have opened one itself: `opened` or `unreachable` follows.
  func connect(to peer: NodeID, addresses: [String], of cluster: String) {
    hub.loop.execute { self.hub.connect(to: peer, addresses: addresses, of: cluster) }
  }

  /// Sends a frame on one connection, such as the answer to an unadmitted peer.
  public func send(_ frame: [UInt8], on stream: StreamID) {
    hub.loop.execute { self.hub.send(frame, on: stream) }
  }

  /// Connects to the peer that listens there: a seed.
  ///
  /// - Parameter joining: also to a peer that the signed state does not admit (yet): a peer that
  ///   joins has no state to check with. Otherwise such a connection is closed.
  public func contact(_ address: String, of cluster: String = "", joining: Bool = false) {
    hub.loop.execute { self.hub.contact(address, of: cluster, joining: joining) }
  }

  public func close(_ stream: StreamID) {
    hub.loop.execute { self.hub.close(stream) }
  }

  /// Pauses or resumes reading from a connection, for a receiver that cannot keep up. On the event loop it
  /// works at once: no other frame comes after a pause.
  public func setReading(_ isReading: Bool, on stream: StreamID) {
    if hub.loop.inEventLoop {
      hub.setReading(isReading, on: stream)
    } else {
      hub.loop.execute { self.hub.setReading(isReading, on: stream) }
    }
  }

  /// Checks again the remote identity of one connection: what came on it may prove that.
  public func identify(_ stream: StreamID) {
    hub.loop.execute { self.hub.identify(stream) }
  }

  /// The signed state may admit others now: strangers are looked at again, and a peer that is not a member any
  /// more is dropped.
  public func trustChanged() {
    hub.loop.execute { self.hub.trustChanged() }
  }

  /// Prefers the peer's other connections until a frame comes on this one.
  func doubt(_ stream: StreamID) {
    hub.loop.execute { self.hub.connections[stream]?.isDoubted = true }
  }

  /// Ends the connections of addresses that the host has lost.
  func addressesChanged() {
    hub.loop.execute {
      guard let present = InterfaceAddress.all() else { return }
      self.hub.closeConnections(notFrom: Set(present.map(\.address)))
    }
  }

  /// Sets how inbound connections are shared with siblings; `nil`: all end at this peer.
  func setRouter(_ router: StreamRouter?) {
    hub.loop.execute { self.hub.router = router }
  }

  /// Sets the peers that calls ask for by name. Other calls have no server name, which a filtering proxy might refuse.
  func setNamedPeers(_ peers: Set<NodeID>) {
    hub.loop.execute { self.hub.namedPeers = peers }
  }

  /// The leaf of connections from now on.
  public func setLeaf(_ leaf: LeafIdentity) throws(NetworkError) {
    let tls: StreamTLS
    do { tls = try StreamTLS(leaf) } catch {
      throw .failed("TLS", "the certificate cannot be used: \(error)")
    }
    hub.loop.execute { self.hub.tls = tls }
  }

  /// Stops listening, sends what waits and closes all.
  public func shutdown() async {
    let channel = listener.withLock { listener in
      defer { listener = nil }
      return listener
    }
    try? await channel?.close().get()
    try? await hub.loop.flatSubmit { self.hub.shutdown() }.get()
  }
}
