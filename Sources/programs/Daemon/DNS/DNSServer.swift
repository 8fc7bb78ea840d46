public import Base
public import Host
public import Logging
public import NIOCore
internal import NIOPosix
internal import Naming
internal import PeerIO
internal import Slices
public import Sockets
internal import Synchronization

/// The authoritative server of slice names: UDP and TCP on each address, all on one event loop.
///
/// Pushed, not polled: `serve` swaps the table, the next query is answered from it.
public final class DNSServer: Sendable {
  /// TCP connections at a time. One address may be a resolver with many clients (RFC 7766 section 6.2.2), so it may
  /// use all places. When they are taken, the address with the most connections loses one.
  static let maximumConnections = 256

  private let loop: any EventLoop
  private let clients: ClientConnections
  private let queryTimeout: TimeAmount
  private let setting: String
  private let logger: Logger?
  private let state: NIOLoopBoundBox<State>
  public let counters = DNSCounters()

  final class State {
    var resolver: Naming.Resolver?
    /// `nil` unless the server is a host's.
    var forwarder: DNSForwarder?
    var channels: [any Channel] = []
    /// Listened at for datagrams, where all addresses of the host are asked for.
    var each: Set<IPEndpoint> = []
    /// The sockets of those that are bound.
    var sockets: [IPEndpoint: any Channel] = [:]
    var isStopped = false
  }

  private let wildcards = Mutex<[IPEndpoint]>([])
  /// Addresses that the host did not have at the start, with the last reason why they are not bound.
  private let missing = Mutex<[IPEndpoint: NetworkError]>([:])
  private let retrying = Mutex<Task<Void, Never>?>(nil)
  private static let retryInterval = Duration.seconds(1)

  /// Creates a server that does not listen yet.
  ///
  /// - Parameters:
  ///   - setting: the name of the one that has the addresses, for errors.
  ///   - queryTimeout: for each query over TCP.
  public init(
    on loop: any EventLoop, registry: MetricsRegistry, setting: String,
    queryTimeout: TimeAmount = .seconds(10), logger: Logger? = nil
  ) {
    self.logger = logger
    self.loop = loop
    self.setting = setting
    self.queryTimeout = queryTimeout
    clients = ClientConnections(
      listener: "dns",
      limits: .init(connections: Self.maximumConnections, perHolder: Self.maximumConnections),
      registry: registry)
    state = NIOLoopBoundBox.makeBoxSendingValue(State(), eventLoop: loop)
  }

  /// Binds both transports on each address. An address that the host does not have yet, such as that of a bridge
  /// during a boot, is bound when it comes. Throws with the address that could not be had for another reason.
  ///
  /// - Parameter zones: of slice names. Before `serve` no name in them is known, and none is denied.
  public func start(_ addresses: [IPEndpoint], zones: [String] = []) async throws {
    let (state, unknown) = (state, Naming.Resolver(NamingTable(zones: zones, isComplete: false)))
    loop.execute { state.value.resolver = state.value.resolver ?? unknown }
    for endpoint in Self.distinct(addresses) {
      do {
        if endpoint.address.value == 0 {
          wildcards.withLock { $0.append(endpoint) }
          // Otherwise :: takes the port of IPv4 too (ipv6(7), IPV6_V6ONLY).
          let isV6Only =
            endpoint.address.family == .v6
            && addresses.contains { $0.address.family == .v4 && $0.port == endpoint.port }
          try await bindStreams(endpoint.socketAddress(), isV6Only: isV6Only)
        } else {
          try await bindBoth(endpoint)
        }
      } catch {
        let cause = NetworkError(error, at: "tcp \(endpoint)")
        guard case .addressNotAvailable = cause else {
          throw DNSServerError(setting: setting, address: endpoint, cause: cause)
        }
        postpone(endpoint, because: cause)
      }
    }
    // One task for all: the code that Swift 6.3.1 made of a task that captures an endpoint crashed.
    let task = Task { await bindMissing() }
    retrying.withLock { $0 = task }
    await followAddresses()
    guard let wildcard = wildcards.withLock({ $0.first }) else { return }
    let bound = state
    if try await loop.submit({ bound.value.each.isEmpty }).get() {
      throw DNSServerError(
        setting: setting, address: wildcard, cause: .portInUse("udp \(wildcard)"))
    }
  }

  /// Leaves out repetitions, and addresses that a wildcard includes: their port would be in use.
  private static func distinct(_ addresses: [IPEndpoint]) -> [IPEndpoint] {
    var seen: Set<IPEndpoint> = []
    return addresses.filter { endpoint in
      let isIncluded = addresses.contains {
        $0 != endpoint && $0.address.value == 0 && $0.port == endpoint.port
          && $0.address.family == endpoint.address.family
      }
      return !isIncluded && seen.insert(endpoint).inserted
    }
  }

  /// Whether the host lacks an address that the server is to listen at.
  func isWaiting(for endpoint: IPEndpoint) -> Bool {
    if case .addressNotAvailable = missing.withLock({ $0[endpoint] }) { true } else { false }
  }

  /// The first address that the server still waits for.
  var missingAddress: DNSServerError? {
    missing.withLock { $0.min { $0.key < $1.key } }.map {
      DNSServerError(setting: setting, address: $0.key, cause: $0.value)
    }
  }

  /// Notes why an address is not bound yet, and logs each new reason.
  private func postpone(_ endpoint: IPEndpoint, because cause: NetworkError) {
    guard missing.withLock({ $0.updateValue(cause, forKey: endpoint) }) != cause else { return }
    logger?.warning(
      "no DNS at this address yet; trying again every second",
      metadata: ["address": "\(endpoint)", "option": "\(setting)", "error": "\(cause)"])
  }

  /// Tries until it has all addresses, or the task is cancelled.
  private func bindMissing() async {
    while !missing.withLock({ $0.isEmpty }) {
      guard (try? await Task.sleep(for: Self.retryInterval)) != nil else { return }
      for endpoint in missing.withLock({ Array($0.keys) }) {
        do {
          try await bindBoth(endpoint)
          missing.withLock { $0[endpoint] = nil }
          logger?.notice("serving DNS", metadata: ["address": "\(endpoint)"])
        } catch {
          postpone(endpoint, because: NetworkError(error, at: "tcp \(endpoint)"))
        }
      }
    }
  }

  /// Binds both transports or neither.
  private func bindBoth(_ endpoint: IPEndpoint) async throws {
    let datagrams = try await bindDatagrams(endpoint)
    do {
      try await bindStreams(endpoint.socketAddress())
    } catch {
      let bound = state
      try await loop.submit { bound.value.channels.removeAll { $0 === datagrams } }.get()
      try? await datagrams.close()
      throw error
    }
  }

  /// Listens at each address that the host has now, and at no former one, for 0.0.0.0 and ::. An answer leaves from the
  /// address that was asked only if its socket has that address.
  public func followAddresses() async {
    let present = wildcards.withLock { $0 }.flatMap { wildcard in
      HostNetworks.addresses(wildcard.address.family).map { IPEndpoint($0, port: wildcard.port) }
    }
    let bound = state
    loop.execute {
      for (endpoint, socket) in bound.value.sockets where !present.contains(endpoint) {
        bound.value.sockets[endpoint] = nil
        bound.value.each.remove(endpoint)
        bound.value.channels.removeAll { $0 === socket }
        socket.close(promise: nil)
      }
    }
    for endpoint in present {
      let isNew = try? await loop.submit { bound.value.each.insert(endpoint).inserted }.get()
      guard isNew == true else { continue }
      do {
        let socket = try await bindDatagrams(endpoint)
        try await loop.submit { bound.value.sockets[endpoint] = socket }.get()
      } catch {
        // Tentative, or another server's. It is tried again.
        _ = try? await loop.submit { bound.value.each.remove(endpoint) }.get()
      }
    }
  }

  @discardableResult
  private func bindDatagrams(_ address: IPEndpoint) async throws -> any Channel {
    let bound = state
    let counters = counters
    let channel = try await DatagramBootstrap.bind(
      address, on: loop, lost: { counters.failed() }
    ) { channel, writer in
      try channel.syncOptions?.setOption(
        .recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 4096))
      let handlers: [any ChannelHandler] = [
        writer, DNSDatagramHandler(state: bound.value, counters: counters),
      ]
      try channel.pipeline.syncOperations.addHandlers(handlers)
    }
    try await keep(channel)
    return channel
  }

  private func bindStreams(_ address: SocketAddress, isV6Only: Bool = false) async throws {
    let (bound, counters, clients, timeout) = (state, counters, clients, queryTimeout)
    var bootstrap = ServerBootstrap(group: loop)
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      .serverChannelOption(.backlog, value: Int32(Self.maximumConnections))
      .childChannelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 4096))
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          let client = try clients.accept(channel)
          try channel.pipeline.syncOperations.addHandler(
            DNSStreamHandler(
              state: bound.value, counters: counters, client: client, timeout: timeout))
        }
      }
    if isV6Only {
      bootstrap = bootstrap.serverChannelOption(
        ChannelOptions.Types.SocketOption(level: .ipv6, name: .ipv6_v6only), value: 1)
    }
    let channel = try await bootstrap.bind(to: address).get()
    try await keep(channel)
  }

  /// Notes a socket for `stop` to close. Closes it and throws if the server has stopped while it was being bound.
  private func keep(_ channel: any Channel) async throws {
    let bound = state
    let isKept = try await loop.submit {
      if bound.value.isStopped { return false }
      bound.value.channels.append(channel)
      return true
    }.get()
    guard !isKept else { return }
    try? await channel.close()
    throw CancellationError()
  }

  /// Forwards the other names of the host's own programs from now on.
  ///
  /// - Parameter addresses: those at which this server listens.
  func forwardOtherNames(besides addresses: [IPEndpoint]) {
    let (bound, forwarder) = (state, DNSForwarder(own: addresses))
    loop.execute { bound.value.forwarder = forwarder }
  }

  /// Answers from this table from now on.
  func serve(_ table: NamingTable) {
    let resolver = Naming.Resolver(table)
    let bound = state
    loop.execute { bound.value.resolver = resolver }
  }

  public func stop() async {
    if let task = retrying.withLock({ $0 }) {
      task.cancel()
      await task.value
    }
    let bound = state
    let channels = try? await loop.submit {
      bound.value.isStopped = true
      defer { bound.value.channels = [] }
      return bound.value.channels
    }.get()
    for channel in channels ?? [] { try? await channel.close() }
  }
}

public struct DNSServerError: Error, CustomStringConvertible {
  public var setting: String
  public var address: IPEndpoint
  public var cause: NetworkError

  public var description: String {
    "cannot serve DNS on \(address): \(cause); choose another address in \(setting)"
  }
}
