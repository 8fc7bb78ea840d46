import API
import Admin
import Base
import Daemon
import Everyday

/// `starling setup`: configures and starts the peer of this host, without joining it.
struct HostSetup {
  let session: AdminSession
  var settings: HostConfiguration.Settings
  /// For the host's own programs; empty takes it away.
  var namespace: String?
  var editsResolver: Bool

  /// - Parameter peer: the socket of a peer that runs already; `nil`: that of the package.
  func run(at peer: PeerAddress?) async throws {
    let service = HostService(session: session)
    var steps = namespace.map { ["give this host's programs the namespace \"\($0)\""] } ?? []
    if editsResolver { steps.append("let \(HostResolver.file) name the peer") }
    var movesResolver = false
    if peer == nil {
      let configuration = try HostConfiguration(settings)
      try await service.checkPorts(configuration)
      movesResolver = !settings.nameServers.isEmpty && HostResolver.isWanted
      if movesResolver {
        try await HostResolver(servers: try configuration.options().standalone.dnsListen, zones: [])
          .check()
      }
      let file = configuration.isChanged ? ["write \(HostConfiguration.file)"] : []
      try session.preview(file + ["run the peer"] + steps) { [] }
      try await service.start(configuration)
    } else if !settings.isEmpty {
      throw AdminError.usage("--advertise and --dns-listen cannot change a peer that runs")
    }
    try session.preview(steps) { [] }
    try await session.withPeer(at: peer ?? .local) { client in
      let status = try await service.waitForAnswer(client)
      if let namespace { try await session.setHostNamespace(namespace, client) }
      if editsResolver || movesResolver {
        let host = try await client.host()
        let resolver = HostResolver(
          servers: host.nameServers.compactMap { IPEndpoint($0) }, zones: host.zones)
        session.print("\(try await resolver.forwardZones())\n")
      }
      session.print(
        status.phase == .unjoined
          ? """
          the peer runs. Next, on the first host: starling init --name NAME, and starling admit CLUSTER.
          On each further one: starling join TOKEN, with a token of `starling token create`.

          """ : "the peer runs, as \(status.cluster)\n")
    }
  }
}

extension AdminSession {
  func setHostNamespace(_ namespace: String, _ client: PeerClient) async throws {
    try await client.change(host: APIHostChange(hostNamespace: namespace))
    print(
      "this host's programs belong to \(namespace.isEmpty ? "no namespace" : "the namespace \(namespace)")\n"
    )
  }
}
