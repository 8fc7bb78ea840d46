package import Base
internal import Glibc
package import Host
package import NIOCore
internal import Synchronization

/// Why a listener closed a connection before its client did. The names are metric labels.
package enum ClientClosure: String, Sendable {
  /// Another connection needed its place.
  case replaced
  /// No whole request arrived in time.
  case noRequest
  /// The client sent too many requests without waiting for answers.
  case pipelined
  /// The client did not read its answer in time.
  case unread
  /// The answer did not fit into the memory for strangers.
  case memory
}

/// The open connections of one listener (or several that share their limits), on any event loop.
package final class ClientConnections: Sendable {
  private struct State: Sendable {
    var table: ConnectionTable
    var clients: [ConnectionTable.ID: ClientConnection] = [:]
    var nextID: ConnectionTable.ID = 1
  }

  let listener: String
  let budget: StrangerBudget
  /// For authenticated clients.
  fileprivate let readers = StrangerBudget(bytes: 64 << 20, perSource: 16 << 20)
  /// Whether an answer is under way that is larger than its reader's share.
  fileprivate let hasLargeAnswer = Atomic(false)
  private let isLocal: Bool
  private let registry: MetricsRegistry
  private let state: Mutex<State>

  /// - Parameters:
  ///   - listener: its name in metrics.
  ///   - isLocal: a Unix socket, whose file mode decides which processes can connect: it has no strangers.
  package init(
    listener: String, limits: ConnectionTable.Limits, isLocal: Bool = false,
    budget: StrangerBudget = .shared, registry: MetricsRegistry
  ) {
    self.listener = listener
    self.isLocal = isLocal
    self.budget = budget
    self.registry = registry
    state = Mutex(State(table: ConnectionTable(limits)))
  }

  /// Milliseconds after which the kernel gives up a client that takes nothing of what waits for it.
  private static let unreadMilliseconds = 20_000

  package var count: Int { state.withLock { $0.table.count } }

  /// Accepts a connection: called on its event loop, before other handlers are added.
  ///
  /// - Parameter certificate: SHA-256 of the certificate that the listener presents on it.
  package func accept(_ channel: any Channel, certificate: Digest? = nil) throws -> ClientConnection
  {
    let source = channel.remoteAddress.flatMap { IPEndpoint($0)?.address.sourceNetwork }
    guard isLocal || source != nil else { throw ChannelError.ioOnClosedChannel }
    let (client, replaced) = state.withLock { state in
      let client = ClientConnection(
        id: state.nextID, channel: channel, source: source, certificate: certificate, among: self)
      state.nextID += 1
      state.clients[client.id] = client
      let replaced = state.table.add(client.id, of: .stranger(source))
      return (client, replaced.flatMap { state.clients[$0] })
    }
    channel.closeFuture.whenComplete { _ in self.remove(client.id) }
    replaced?.close(.replaced)
    if !isLocal {
      try? channel.syncOptions?.setOption(
        .tcpOption(.userTimeout), value: Self.unreadMilliseconds)
    }
    try channel.pipeline.syncOperations.addHandler(ClientSocketHandler(client))
    return client
  }

  private func remove(_ id: ConnectionTable.ID) {
    state.withLock { state in
      state.table.remove(id)
      state.clients[id] = nil
    }
  }

  fileprivate func identify(_ id: ConnectionTable.ID, as member: Digest) {
    let replaced = state.withLock { state in
      state.table.identify(id, as: member).flatMap { state.clients[$0] }
    }
    replaced?.close(.replaced)
  }

  fileprivate func setBusy(_ id: ConnectionTable.ID, _ isBusy: Bool) {
    state.withLock { $0.table.setBusy(id, isBusy) }
  }

  fileprivate func count(_ closure: ClientClosure) {
    registry.counter(
      "starling_clients_closed_total",
      help:
        "Client connections closed by a limit: replaced, noRequest, pipelined, unread or memory.",
      labels: ["listener": listener, "reason": closure.rawValue]
    ).increment()
  }
}

/// One connection to a listener.
package final class ClientConnection: Sendable {
  /// The connection whose request this task answers.
  @TaskLocal package static var current: ClientConnection?

  package let id: ConnectionTable.ID
  /// `nil` on a Unix socket.
  package let source: IPAddress?
  /// SHA-256 of the certificate that the listener presented on it.
  package let certificate: Digest?
  private let channel: any Channel
  private let all: ClientConnections
  private let identity = Mutex<Digest?>(nil)
  /// Bytes held without the budget.
  private let ownBytes = Mutex(0)

  /// What every connection may hold beside the budgets: a TLS handshake, a short request and
  /// its answer. So a source that has used up its share can still be answered.
  package static let allowance = 32 << 10

  fileprivate init(
    id: ConnectionTable.ID, channel: any Channel, source: IPAddress?, certificate: Digest?,
    among all: ClientConnections
  ) {
    self.id = id
    self.channel = channel
    self.source = source
    self.certificate = certificate
    self.all = all
  }

  /// Where the client reached this listener.
  package var localAddress: IPEndpoint? { channel.localAddress.flatMap { IPEndpoint($0) } }
  package var remoteAddress: IPEndpoint? { channel.remoteAddress.flatMap { IPEndpoint($0) } }

  /// Returns true for a process of root or of this process's user, on a Unix socket (`SO_PEERCRED` in unix(7)).
  package func isOwner() async -> Bool {
    typealias Credentials = (process: Int32, user: UInt32, group: UInt32)
    guard source == nil, let socket = channel as? any SocketOptionProvider else { return false }
    let found: EventLoopFuture<Credentials> = socket.unsafeGetSocketOption(
      level: NIOBSDSocket.OptionLevel.socket, name: NIOBSDSocket.Option(rawValue: SO_PEERCRED))
    guard let user = try? await found.get().user else { return false }
    return user == 0 || user == geteuid()
  }

  /// Who signed the last request, as the hash of the key.
  package var member: Digest? { identity.withLock { $0 } }

  /// Neither authenticated nor local.
  package var isStranger: Bool { source != nil && member == nil }

  /// Takes memory for this client.
  ///
  /// - Returns: gives it back, to be called once; `nil` if the client may hold no more.
  package func hold(_ bytes: Int) -> (@Sendable () -> Void)? {
    guard let source else { return {} }
    let isOwn = ownBytes.withLock { own in
      guard own + bytes <= Self.allowance else { return false }
      own += bytes
      return true
    }
    if isOwn { return { self.ownBytes.withLock { $0 -= bytes } } }
    let member = member
    let budget = member == nil ? all.budget : all.readers
    let holder = member.map { ConnectionTable.Holder.member($0) } ?? .stranger(source)
    guard budget.reserve(bytes, for: holder) else { return nil }
    return { budget.release(bytes, for: holder) }
  }

  /// The same for a whole answer. There is place for one that is larger than its reader's share.
  package func holdAnswer(_ bytes: Int) -> (@Sendable () -> Void)? {
    if let release = hold(bytes) { return release }
    let all = all
    guard !isStranger, !all.hasLargeAnswer.exchange(true, ordering: .relaxed) else { return nil }
    return { all.hasLargeAnswer.store(false, ordering: .relaxed) }
  }

  package func identify(as member: Digest) {
    identity.withLock { $0 = member }
    all.identify(id, as: member)
  }

  /// - Parameter isBusy: an answer is due; otherwise a request is.
  package func setBusy(_ isBusy: Bool) {
    all.setBusy(id, isBusy)
  }

  package func count(_ closure: ClientClosure) {
    all.count(closure)
  }

  /// Closes the socket at once.
  ///
  /// - Parameter reason: `nil` if no limit was exceeded.
  package func close(_ reason: ClientClosure?) {
    if let reason { count(reason) }
    channel.triggerUserOutboundEvent(ClientSocketHandler.Close(), promise: nil)
  }
}

/// The handler next to the socket: counts what a stranger has not read yet, and closes without waiting
/// for the far end of TLS.
private final class ClientSocketHandler: ChannelOutboundHandler {
  typealias OutboundIn = IOData
  typealias OutboundOut = IOData

  struct Close: Sendable {}

  private let client: ClientConnection
  private var isOverBudget = false

  init(_ client: ClientConnection) {
    self.client = client
  }

  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    guard client.isStranger else { return context.write(data, promise: promise) }
    guard !isOverBudget, let release = client.hold(unwrapOutboundIn(data).readableBytes) else {
      if !isOverBudget { client.close(.memory) }
      isOverBudget = true
      promise?.fail(ChannelError.ioOnClosedChannel)
      return
    }
    let written = promise ?? context.eventLoop.makePromise(of: Void.self)
    written.futureResult.whenComplete { _ in release() }
    context.write(data, promise: written)
  }

  func triggerUserOutboundEvent(
    context: ChannelHandlerContext, event: Any, promise: EventLoopPromise<Void>?
  ) {
    guard event is Close else {
      return context.triggerUserOutboundEvent(event, promise: promise)
    }
    context.close(promise: promise)
  }
}
