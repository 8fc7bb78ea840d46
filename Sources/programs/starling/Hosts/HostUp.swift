import API
import Admin
import Base
import Daemon
import Everyday
import Foundation
import Identity
import Installer
import POSIX
import Replication
import Wire

/// `starling up`. Each step looks at what is there, so a second run changes only what its flags name.
struct HostUp {
  var session: AdminSession
  var settings: HostConfiguration.Settings
  var invitation: String?
  /// The first host's name; `nil` takes the host name.
  var name: String?
  var namespace: String?
  /// `nil`: yes for a new host, and else as it is.
  var editsResolver: Bool?
  var cidr: IPPrefix?
  var isEncrypted = true
  var limit: Duration = .seconds(60)

  private static let slice = "default"
  private var service: HostService { HostService(session: session) }

  mutating func run() async throws {
    let text = try invitation.map { try JoinWork.token($0) }
    let token = try text.map { try JoinWork.first(of: $0) }
    let configuration = try HostConfiguration(settings)
    let options = try configuration.options()
    guard geteuid() == 0 || session.options.preview != nil else {
      throw AdminError(
        .failed, "`starling up` changes this host; nothing was changed", fix: "Use sudo.")
    }
    let running = await service.status()
    let hasJoined =
      running.map { $0.clusterSet != nil && $0.phase != .unjoined }
      ?? Files.exists("\(options.dataDir)/identity.json")
    let hasOwnToken = !(options.joinToken ?? options.joinTokenFile ?? "").isEmpty
    let isFirst = token == nil && !hasJoined && !hasOwnToken
    if cidr != nil, !isFirst { try await checkCIDR() }
    if let running { try check(running, token) }
    if isFirst { try checkNoOtherPeers() }
    let cluster = try isFirst ? firstName() : token?.cluster
    try await service.checkPorts(configuration)
    let usesResolver = editsResolver ?? (!hasJoined || HostResolver.isWanted)
    let zones = try (token?.genesis ?? session.genesis())?.zones ?? []
    if usesResolver {
      try await HostResolver(servers: options.standalone.dnsListen, zones: zones).check()
    }
    var steps = configuration.isChanged ? ["write \(HostConfiguration.file)"] : []
    if running.map(configuration.needsRestart) ?? true {
      steps.append("\(running == nil ? "start" : "restart") the peer")
    }
    steps += try joinSteps(as: hasJoined ? nil : cluster, token) + resolverSteps(usesResolver)
    steps += namespace.map { ["give this host's programs the namespace \"\($0)\""] } ?? []
    try session.preview(steps) { [configuration.document] }

    if isFirst { try makeKeys() }
    session = try session.with { $0.peer = PeerAddress.local.description }
    try await service.start(configuration)
    try await session.withPeer { [self] client in
      try await join(client, token: token, text: text, as: cluster, usesResolver: usesResolver)
    }
  }

  // MARK: Before anything changes

  private func check(_ status: APIStatus, _ token: JoinToken?) throws(AdminError) {
    guard let clusterSet = status.clusterSet, [.joined, .removed].contains(status.phase) else {
      return
    }
    let leave: TerminalText = "Run `starling down`, and then `starling up` with a new invitation."
    guard status.phase == .joined else {
      throw AdminError(
        .failed, "an admin has removed this host from \(clusterSet.name)", fix: leave)
    }
    let isOther =
      token.map { $0.genesis.id != clusterSet.id || $0.cluster != status.cluster } ?? false
    guard !isOther, name ?? status.cluster == status.cluster else {
      throw AdminError(
        .failed,
        "this host is \(status.cluster) in the ClusterSet \(clusterSet.name) (\(clusterSet.id.short)) already; nothing was changed",
        fix: "To leave that first, run: starling down")
    }
  }

  /// A run that was interrupted may have to create the slice yet.
  private func checkCIDR() async throws {
    let slices = try? await session.withPeer(at: .local) {
      try await $0.get("/v1/slices", as: [APISlice].self)
    }
    guard slices?.isEmpty != true,
      slices?.contains(where: { $0.spec["cidr"]?.string == cidr?.description }) != true
    else { return }
    throw AdminError.usage(
      "--cidr is only for the first slice; nothing was changed",
      fix: "Change it with `starling slice edit`.")
  }

  /// A second first host would begin a second state of the same ClusterSet.
  private func checkNoOtherPeers() throws {
    guard let genesis = try session.genesis() else { return }
    let others = Set(KnownPeers(session.context, of: genesis.id).entries.map(\.cluster)).sorted()
    guard !others.isEmpty else { return }
    throw AdminError(
      .failed,
      "\(session.context.path) names the ClusterSet \(genesis.name), which has other clusters (\(others.prefix(8).joined(separator: ", "))); nothing was changed",
      fix:
        "To join it, give `starling up` the output of `starling invite NAME --peer https://HOST:7443`, with one of its hosts. For a new ClusterSet, use --config with a file in another directory."
    )
  }

  private func firstName() throws -> String {
    var buffer = [CChar](repeating: 0, count: 256)
    gethostname(&buffer, buffer.count - 1)
    let host = String(
      decoding: buffer.prefix { $0 != 0 && $0 != 0x2e }.map { UInt8(bitPattern: $0) }, as: UTF8.self
    )
    let chosen = name ?? ClusterName.suggested(for: host)
    guard ClusterName.isAllowed(chosen) else {
      throw AdminError.usage(
        "\"\(name ?? host)\" cannot name a cluster", fix: "Give a DNS label with --name.")
    }
    return chosen
  }

  private func joinSteps(as cluster: String?, _ token: JoinToken?) throws -> [String] {
    guard let cluster else { return [] }
    if let token { return ["join \(token.genesis.name) as \(cluster)"] }
    let keys =
      try session.genesis() == nil
      ? ["create a ClusterSet, with its keys in \(session.directoryForKeys)"] : []
    return keys + ["admit this host as \(cluster)", "create the slice \(Self.slice)"]
  }

  private func resolverSteps(_ usesResolver: Bool) -> [String] {
    let changed = HostResolver.changedFiles
    guard usesResolver else { return changed.map { "restore \($0)" } }
    return changed.isEmpty || !settings.nameServers.isEmpty
      ? ["let \(HostResolver.file) name the peer"] : []
  }

  // MARK: Changes

  private mutating func makeKeys() throws {
    if try session.genesis() == nil {
      if isEncrypted { session = try session.withNewPassphrase() }
      let made = try session.makeClusterSet(
        ClusterSetRequest(name: "fleet", folder: session.directoryForKeys, isEncrypted: isEncrypted)
      )
      session = try session.reloaded()
      session.print(
        "created the ClusterSet \(made.name). Its root key is \(made.keyFile); keep a copy of it.\n"
      )
      session.print("\(made.nextKeyAdvice)\n")
    }
    _ = try session.signingKey()
  }

  private func join(
    _ client: PeerClient, token: JoinToken?, text: String?, as cluster: String?, usesResolver: Bool
  ) async throws {
    let status = try await service.waitForAnswer(client)
    try check(status, token)
    let host = try await client.host()
    let zones =
      try host.zones.isEmpty ? (token?.genesis ?? session.genesis())?.zones ?? [] : host.zones
    let resolver = HostResolver(
      servers: host.nameServers.compactMap { IPEndpoint($0) }, zones: zones)
    // Before the join, so that a run that is interrupted later leaves nothing that the next one would skip.
    let wasChanged = !HostResolver.changedFiles.isEmpty
    if !usesResolver {
      try await HostResolver.restore()
    } else if !wasChanged || editsResolver == true || !settings.nameServers.isEmpty
      || status.phase != .joined
    {
      session.print("\(try await resolver.forwardZones())\n")
    }
    if let namespace { try await session.setHostNamespace(namespace, client) }
    do {
      if status.phase != .joined { try await becomeMember(client, status, text: text, as: cluster) }
    } catch let error as AdminError where error.status != .timedOut && !wasChanged {
      try? await HostResolver.restore()
      throw error
    }
    try await createSlice(client)
    try await finish(client, resolver, usesResolver: usesResolver)
  }

  private func becomeMember(
    _ client: PeerClient, _ status: APIStatus, text: String?, as cluster: String?
  )
    async throws
  {
    let isOwn = try status.clusterSet == nil || status.clusterSet?.id == session.genesis()?.id
    if let text {
      let answer = try await session.join(text, client, wait: limit)
      session.print(JoinWork.text(answer, style: session.output))
      guard answer.phase == .joined else {
        throw AdminError(.timedOut, "the peer waits for an admin")
      }
      return
    }
    if status.phase == .unjoined || (status.phase == .waiting && isOwn) {
      let request = AdmissionRequest(
        cluster: status.phase == .waiting ? status.cluster : try cluster ?? firstName(),
        isConfirmed: true)
      try await session.admit(request, .table)
    }
    let end = ContinuousClock.now + limit
    while case let now = try await client.get("/v1/status", as: APIStatus.self),
      now.phase != .joined
    {
      guard ContinuousClock.now < end, now.phase != .unjoined else {
        throw AdminError(.timedOut, "the peer has not joined: \(now.detail)")
      }
      try await Task.sleep(for: .milliseconds(100))
    }
  }

  /// Only for the first host, while it is alone.
  private func createSlice(_ client: PeerClient) async throws {
    let status = try await client.get("/v1/status", as: APIStatus.self)
    let slices = try await client.get("/v1/slices", as: [APISlice].self)
    guard invitation == nil, slices.isEmpty, status.clusterSet?.id == (try session.genesis())?.id,
      try await client.get("/v1/members", as: [APIMember].self).count == 1
    else { return }
    var creation = SliceCreation(Self.slice, session)
    creation.cidr = cidr
    try await session.quietly {
      try await creation.run(ChangeRequest(wait: limit, isConfirmed: true))
    }
  }

  private func finish(_ client: PeerClient, _ resolver: HostResolver, usesResolver: Bool)
    async throws
  {
    let state = try await HostReadiness(client).wait(limit)
    if let advice = state.joinAdvice {
      throw AdminError(.failed, "\(state.cluster) has joined, but is in no slice", fix: advice)
    }
    if let obstacle = state.obstacle {
      throw AdminError(
        .timedOut, "\(state.cluster) has joined, but \(obstacle)",
        fix:
          "The peer keeps trying. Hosts need UDP 7900 between them; `starling doctor` finds the cause."
      )
    }
    if usesResolver || resolver.server != nil,
      let problem = try await HostReadiness.lookUp(
        at: usesResolver ? nil : resolver.server, within: .seconds(10))
    {
      throw problem
    }
    let slices = state.slices.joined(separator: ", ")
    session.print("\(state.cluster) is \(session.output(.good, "up")), in slice \(slices)\n")
    if !usesResolver, try await HostReadiness.lookUp(at: nil, within: .zero) != nil {
      session.note(
        "note: this host's programs do not find the names of slices; --resolver changes that")
    }
    let invite: TerminalText =
      (try? session.keyPath()) == nil ? "" : "Add a host:      starling invite NAME\n"
    session.print("\(invite)Share a server:  starling export NAMESPACE/NAME --port PORT\n")
  }
}
