internal import API
package import Admin
internal import Base
internal import Host
internal import POSIX

/// `starling setup`: configures and starts the peer of this host.
package struct HostSetup: Sendable {
  /// For the host's own programs; empty takes it away.
  package var namespace: String?
  /// The options `advertise` and `standalone.dns.listen`.
  package var advertise: [String] = []
  package var nameServers: [String] = []
  package var editsResolver = false
  private let session: AdminSession

  private static let folder = "/etc/starling"
  private static let file = "\(folder)/starlingd.yaml"

  package init(_ session: AdminSession) { self.session = session }

  private var configuration: String {
    let listen = nameServers.isEmpty ? ["127.0.0.1:53"] : nameServers
    let dns: JSON = ["listen": .array(listen.map(JSON.string)), "clients": "all"]
    return JSON.object([
      "advertise": advertise.isEmpty ? nil : .array(advertise.map(JSON.string)),
      "platform": "standalone",
      "standalone": ["services": .string("\(Self.folder)/services.yaml"), "dns": dns],
    ]).yaml
  }

  package func print() { session.print("\(lines: configuration)") }

  /// - Parameter peer: the socket of a peer that runs already; `nil`: that of the package.
  package func run(at peer: PeerAddress?) async throws {
    if peer == nil {
      try await start()
    } else if !(advertise + nameServers).isEmpty {
      throw AdminError.usage("--advertise and --dns-listen cannot change a peer that runs")
    }
    try await session.withPeer(at: peer ?? .local) { client in
      let status = try await waitForAnswer(client)
      if let namespace {
        try await client.change(host: APIHostChange(hostNamespace: namespace))
        session.print(
          "this host's programs belong to \(namespace.isEmpty ? "no namespace" : "the namespace \(namespace)")\n"
        )
      }
      if editsResolver {
        session.print("\(try await HostResolver(try await client.host()).forwardZones())\n")
      }
      session.print(
        status.phase == .unjoined
          ? """
          the peer runs. Next, on the first host: starling init --name NAME, and starling admit CLUSTER.
          On each further one: starling join TOKEN, with a token of `starling token create`.

          """ : "the peer runs, as \(status.cluster)\n")
    }
  }

  /// A configuration that is there stays.
  private func start() async throws {
    if !Files.exists(Self.file) {
      do throws(SystemError) {
        try Files.makeDirectory(Self.folder)
        // The peer's user has to reach the services file, whatever the umask is.
        if try Files.names(in: Self.folder).isEmpty { try Files.share(Self.folder) }
        try Files.replace(Self.file, with: Array(configuration.utf8), mode: 0o644)
      } catch {
        throw AdminError(.failed, "\(error)", fix: "Use sudo.")
      }
      session.print("wrote \(Self.file)\n")
    } else if !(advertise + nameServers).isEmpty, (try? TextFile.read(Self.file)) != configuration {
      throw AdminError(
        .failed, "\(Self.file) exists, and has other settings; nothing was changed",
        fix: "Edit it, or delete it and run this again. Then: systemctl restart starlingd")
    }
    if (try? await session.withPeer(at: .local) {
      try await $0.get("/v1/status", as: APIStatus.self)
    }) != nil {
      return
    }
    do throws(CommandError) {
      try await CommandRunner.run("systemctl", ["start", "starlingd"])
    } catch {
      throw AdminError(
        .failed, "cannot start the peer: \(lines: error.description)",
        fix:
          "Use sudo, and see `journalctl -u starlingd`. Without the package or systemd, run `starlingd` yourself, and then this command again."
      )
    }
  }

  private func waitForAnswer(_ client: PeerClient) async throws -> APIStatus {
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
