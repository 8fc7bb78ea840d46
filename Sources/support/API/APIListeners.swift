public import Base
public import Host
internal import Hummingbird
public import Identity
public import Logging
public import NIOCore
internal import Sockets

/// The daemon's HTTP side: which routes stand behind which listener.
public struct APIListeners: Sendable {
  package let service: any PeerService
  package let registry: MetricsRegistry
  package let group: any EventLoopGroup
  let networkGroup: any EventLoopGroup
  let healthGroup: any EventLoopGroup
  package let logger: Logger
  let scans = ScanQueue()
  var timeouts = ClientTimeouts()
  var budget = StrangerBudget.shared

  /// Prepares the listeners for the API, health and metrics.
  ///
  /// - Parameters:
  ///   - networkGroup: for the API over TCP, where anyone may begin TLS handshakes: on threads of its own they
  ///     delay nothing else.
  ///   - healthGroup: for health and metrics over TCP: who asks too often delays nothing else, and a peer that
  ///     is busy still answers.
  public init(
    service: any PeerService, registry: MetricsRegistry, group: any EventLoopGroup,
    networkGroup: (any EventLoopGroup)? = nil, healthGroup: (any EventLoopGroup)? = nil,
    logger: Logger
  ) {
    self.service = service
    self.registry = registry
    self.group = group
    self.networkGroup = networkGroup ?? group
    self.healthGroup = healthGroup ?? group
    self.logger = logger
  }

  /// Everything, for processes that can open the socket.
  public func unix(
    _ path: String, maximumConnections: Int = 256,
    onListening: @escaping @Sendable (SocketAddress?) -> Void = { _ in }
  ) -> HTTPListener {
    let clients = ClientConnections(
      listener: "unix",
      limits: .init(connections: maximumConnections, perHolder: maximumConnections), isLocal: true,
      budget: budget, registry: registry)
    return listener("api.unixSocket", .unix(path: path), clients, onListening) {
      let router = router("unix")
      HealthRoutes(service: service, metrics: MetricsText(registry, lifetime: .zero))
        .add(to: router)
      HostRoutes(service: service).add(to: router)
      APIRoutes(service: service, scans: scans).add(to: router)
      return router
    }
  }

  /// TLS 1.3; signed by a reader, except changesets.
  ///
  /// - Parameter trustsLoopback: lets clients on loopback read without a signature.
  public func network(
    _ endpoint: IPEndpoint, maximumConnections: Int = 256, pushesPerMinute: Int = 600,
    trustsLoopback: Bool = false,
    issueLeaf: @escaping @Sendable () throws -> LeafIdentity,
    onListening: @escaping @Sendable (SocketAddress?) -> Void = { _ in }
  ) -> HTTPListener {
    let place = HTTPListener.Place.tls(endpoint, RenewingTLSContext(issue: issueLeaf))
    let clients = clients("network", maximumConnections)
    return listener("api.listen", place, clients, onListening) {
      let router = router("network")
      router.add(
        middleware: NetworkAccessMiddleware(
          service: service, verifier: SignatureVerifier(),
          pushes: RateLimiter(perMinute: pushesPerMinute), trustsLoopback: trustsLoopback))
      APIRoutes(service: service, scans: scans).add(to: router)
      return router
    }
  }

  /// Health, metrics and the counts of nodes, in the clear.
  public func metrics(
    _ endpoint: IPEndpoint, maximumConnections: Int = 64,
    onListening: @escaping @Sendable (SocketAddress?) -> Void = { _ in }
  ) -> HTTPListener {
    let clients = clients("metrics", maximumConnections)
    return listener("metrics.listen", .plain(endpoint), clients, onListening) {
      let router = router("metrics")
      HealthRoutes(service: service, metrics: MetricsText(registry)).add(to: router)
      NodeRoutes(service: service).add(to: router)
      return router
    }
  }

  private func clients(_ listener: String, _ maximumConnections: Int) -> ClientConnections {
    ClientConnections(
      listener: listener, limits: .network(maximumConnections), budget: budget, registry: registry)
  }

  private func listener(
    _ option: String, _ place: HTTPListener.Place, _ clients: ClientConnections,
    _ onListening: @escaping @Sendable (SocketAddress?) -> Void,
    _ router: @escaping @Sendable () -> Router<APIContext>
  ) -> HTTPListener {
    let loops: any EventLoopGroup =
      switch place {
      case .unix: group
      case .plain: healthGroup
      case .tls: networkGroup
      }
    return HTTPListener(
      option: option, place: place, clients: clients, timeouts: timeouts, router: router,
      group: loops, logger: logger, onListening: onListening)
  }

  private func router(_ name: String) -> Router<APIContext> {
    let router = Router(context: APIContext.self)
    router.add(middleware: ProblemMiddleware(registry: registry, listener: name, logger: logger))
    return router
  }
}
