import API
import Daemon
import Foundation
import Host
import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle
import UnixSignals

/// The process's parts, put together.
struct Daemon {
  let configuration: DaemonConfiguration
  let logger: Logger

  /// Event loops, shared by all sockets.
  static let eventLoops = 2
  /// For the API over the network.
  static let networkGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  /// For health and metrics over the network.
  static let healthGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  /// Threads for calls that block (name resolution).
  static let blockingThreads = 2
  /// What a graceful stop may take before it is cut short.
  static let stopSeconds: Int64 = 10

  func run() async throws {
    FreeMemory.shareHeaps()
    NIOSingletons.groupLoopCountSuggestion = Self.eventLoops
    NIOSingletons.blockingPoolThreadCountSuggestion = Self.blockingThreads
    // A far side that closes is an error of one write, never a signal.
    signal(SIGPIPE, SIG_IGN)
    raiseFileLimit()
    // What this process writes is for its own user, unless the code says otherwise.
    umask(0o077)
    warnAboutClock()
    try DataDirectory.prepare(configuration.dataDir)
    try await IdentityVault.restore(configuration, logger: logger)
    try await FoundingKey.install(configuration, logger: logger)

    let group = MultiThreadedEventLoopGroup.singleton
    let registry = MetricsRegistry()
    ProcessMetrics.register(in: registry)
    let host = try PeerHost(
      configuration: configuration, group: group, registry: registry, logger: logger)
    let listeners = APIListeners(
      service: host, registry: registry, group: group, networkGroup: Self.networkGroup,
      healthGroup: Self.healthGroup, logger: logger
    ).all(configuration, issueLeaf: { try host.apiLeaf() })

    // The group stops them in reverse order, so the listeners are closed during `kubernetes.stopDelay`.
    var services = ServiceGroupConfiguration(
      services: ([host] as [any Service] + listeners).map { .init(service: $0) },
      gracefulShutdownSignals: [.sigterm, .sigint], logger: quietLogger)
    services.maximumGracefulShutdownDuration =
      .seconds(Self.stopSeconds) + configuration.kubernetes.stopDelay
    logger.notice(
      "starting",
      metadata: [
        "version": "\(StarlingVersion.current)", "dataDir": "\(configuration.dataDir)",
        "pid": "\(ProcessInfo.processInfo.processIdentifier)",
      ])
    let releases = [
      Task { await CodePages.keepReleased() }, Task { await FreeMemory.keepReleased() },
      Task { await FreeMemory.release(after: host.largeAnswers.stream) },
    ]
    defer { for release in releases { release.cancel() } }
    try await ServiceGroup(configuration: services).run()
    logger.notice("stopped")
  }

  /// The group's own lines about signals and services are for who works on it.
  private var quietLogger: Logger {
    var quiet = logger
    quiet.logLevel = max(logger.logLevel, .warning)
    return quiet
  }

  /// The usual soft limit is lower than the number of connections that the listeners may have.
  private func raiseFileLimit() {
    let files = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
    var limit = rlimit()
    guard getrlimit(files, &limit) == 0 else { return }
    // Programs that it starts may go through all descriptors.
    limit.rlim_cur = max(limit.rlim_cur, min(limit.rlim_max, 65_536))
    _ = setrlimit(files, &limit)
  }

  /// Differences from other peers are found once there are some; a clock that was never set shows at
  /// once.
  private func warnAboutClock() {
    let now = APITime.now
    guard let earliest = APITime("2025-01-01T00:00:00Z"),
      let latest = APITime("2100-01-01T00:00:00Z"),
      now < earliest || now > latest
    else { return }
    logger.warning(
      "the clock is wrong; other peers will refuse changes made here until it is set",
      metadata: ["now": "\(now)"])
  }
}
