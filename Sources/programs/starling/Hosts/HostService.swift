import API
import Admin
import Base
import Daemon
import Glibc
import Host
import POSIX
import Sockets

/// Starts and stops the package's peer through systemd.
struct HostService {
  let session: AdminSession

  /// Returns the status of the local peer; `nil` if none answers.
  func status() async -> APIStatus? {
    try? await session.withPeer(at: .local) { try await $0.get("/v1/status", as: APIStatus.self) }
  }

  /// Throws if another program has a port that the peer is about to open.
  func checkPorts(_ configuration: HostConfiguration) async throws {
    let options = try configuration.options()
    let running = await status()
    let host = try? await session.withPeer(at: .local) { try await $0.host() }
    let present = (host?.nameServers ?? []).compactMap { IPEndpoint($0) }
    // A peer that an admin has started may have another file.
    let isKept = running.map(configuration.needsRestart) == false
    for server in isKept ? present : options.standalone.dnsListen {
      let isOwn = present.contains {
        $0.port == server.port
          && ($0.address == server.address || $0.address.value == 0 || server.address.value == 0)
      }
      guard !isOwn else { continue }
      try check(
        server, [SOCK_DGRAM, SOCK_STREAM],
        fix:
          "Stop the program that has it, or run the same command with another address: --dns-listen 127.0.0.2:53, or --dns-listen 127.0.0.1:5353 with --no-resolver."
      )
    }
    guard running == nil else { return }
    let others: [(String, IPEndpoint?, [__socket_type])] = [
      ("listen", options.listen, [SOCK_DGRAM, SOCK_STREAM]),
      ("api.listen", options.api.listen, [SOCK_STREAM]),
      (
        "gateway.listen", options.gateway.planFiles.isEmpty ? options.gateway.listen : nil,
        [SOCK_DGRAM]
      ),
      ("metrics.listen", options.metricsListen, [SOCK_STREAM]),
    ]
    for case (let option, let endpoint?, let kinds) in others {
      try check(
        endpoint, kinds,
        fix:
          "Stop the program that has it, or set the option \(option) in \(HostConfiguration.file).")
    }
  }

  private func check(_ endpoint: IPEndpoint, _ kinds: [__socket_type], fix: TerminalText) throws {
    for kind in kinds where PortCheck.error(binding: endpoint, kind) == EADDRINUSE {
      let name = kind == SOCK_DGRAM ? "UDP" : "TCP"
      throw AdminError(
        .failed,
        "another program uses \(name) port \(endpoint.port) at \(endpoint.address); nothing was changed",
        fix: fix)
    }
  }

  /// Writes the configuration if it has changed, and returns when a peer runs with it.
  func start(_ configuration: HostConfiguration) async throws {
    let needsRestart = await status().map(configuration.needsRestart)
    if configuration.isChanged {
      let copy = try configuration.save()
      session.print(
        "wrote \(HostConfiguration.file)\(copy.map { "; its comments are in \($0)" } ?? "")\n")
    }
    if needsRestart == nil {
      try await control("start")
    } else if needsRestart == true {
      do {
        try await control("restart")
        _ = try await session.withPeer(at: .local) { try await waitForAnswer($0) }
      } catch {
        guard configuration.isChanged, configuration.old != nil else { throw error }
        try configuration.revert()
        session.note("restored the earlier \(HostConfiguration.file)")
        try? await control("restart")
        throw error
      }
    }
  }

  func control(_ verb: String) async throws(AdminError) {
    do throws(CommandError) {
      try await CommandRunner.run("systemctl", [verb, "starlingd"])
    } catch {
      let manual = verb == "stop" ? "stop" : "run"
      throw AdminError(
        .failed, "cannot \(verb) the peer: \(lines: error.description)",
        fix:
          "Use sudo, and see `journalctl -u starlingd`. Without the package or systemd, \(manual) `starlingd` yourself, and then run this command again."
      )
    }
  }

  func waitForAnswer(_ client: PeerClient) async throws -> APIStatus {
    let end = ContinuousClock.now + max(.seconds(30), session.options.timeout)
    while true {
      do {
        let status = try await client.get("/v1/status", as: APIStatus.self)
        if status.phase != .starting || ContinuousClock.now > end { return status }
      } catch let error as AdminError where error.status == .unreachable {
        guard ContinuousClock.now < end, !error.message.hasPrefix("permission denied") else {
          throw error
        }
      }
      try await Task.sleep(for: .milliseconds(100))
    }
  }
}
