internal import API
public import Base
internal import Host
internal import Hummingbird
public import Logging
internal import NIOCore
internal import NIOPosix
internal import Sockets

/// `/metrics` and `/healthz` of a gateway process.
public enum GatewayMetricsServer {
  /// Serves until the task is cancelled. A problem is one line, and no reason to stop the tunnels.
  public static func run(
    _ endpoint: IPEndpoint, logger: Logger,
    status: @escaping @Sendable () -> GatewayStatus, onListening: @escaping @Sendable () -> Void
  ) async throws {
    let registry = MetricsRegistry()
    ProcessMetrics.register(in: registry)
    registry.collect { TunnelMetrics.set(all: [status()], in: $0) }
    let metrics = MetricsText(registry)
    let listener = HTTPListener(
      option: "--metrics", place: .plain(endpoint),
      clients: ClientConnections(listener: "metrics", limits: .network(64), registry: registry),
      router: {
        let router = Router(context: APIContext.self)
        router.add(
          middleware: ProblemMiddleware(registry: registry, listener: "metrics", logger: logger))
        router.get("healthz") { _, _ in Response.text("ok\n") }
        router.get("metrics") { _, _ in
          Response.text(metrics.current(), mediaType: PrometheusText.mediaType)
        }
        return router
      },
      group: MultiThreadedEventLoopGroup.singleton, logger: logger,
      onListening: { _ in onListening() })
    try await listener.run()
  }
}
