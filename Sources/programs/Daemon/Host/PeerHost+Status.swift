public import API
public import Base
internal import Diagnosis
internal import Host
internal import Identity
internal import Membership
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import SetReconciliation
internal import Slices
internal import Tunnel
internal import Wire

extension PeerHost: PeerService {
  /// The engine, or why there is none.
  func joinedEngine() throws -> PeerEngine {
    guard let engine else {
      throw APIProblem.unavailable(
        "This peer has not joined a ClusterSet.",
        fix: "Give it a token (starling join TOKEN), or admit the first one with starling admit.")
    }
    return engine
  }

  public func status() async throws -> APIStatus {
    let (phase, detail) = currentPhase
    let storage = await storageHealth()
    var out = APIStatus(
      phase: phase, detail: detail, version: StarlingVersion.current, clusterSet: nil,
      cluster: configuration.cluster ?? "", node: key.nodeID, key: key.publicKey,
      addresses: advertised, startedAt: APITime(milliseconds: started.wallMilliseconds),
      uptimeMilliseconds: UInt64(
        max(0, (SystemClock.now.instant - started.instant).milliseconds)),
      storage: storage)
    guard let joined = current else { return out }
    out.clusterSet = .init(
      id: joined.identity.genesis.id, name: joined.identity.genesis.name)
    out.cluster = joined.identity.cluster
    let figures = try await joined.engine.read { StatusFigures($0) }
    if phase == .joined, let removal = figures.removal {
      (out.phase, out.detail) = (.removed, removal)
    }
    out.clusters = figures.clusters
    out.slices = figures.slices
    out.services =
      joined.platform?.view?.slices.values.reduce(0) { $0 + $1.services.count } ?? 0
    let tunnels = try await self.tunnels()
    out.tunnels = APITunnelCounts(
      configured: tunnels.count, established: tunnels.count { $0.state == .established })
    let classical = tunnels.filter {
      $0.state == .established && $0.keyExchange != KeyExchange.hybrid.rawValue
    }
    out.tunnels.classical = Set(classical.map { "\($0.slice)/\($0.cluster)" }).sorted()
    out.openTokens = figures.openTokens
    out.conflicts = figures.conflicts
    out.pending = figures.waiting
    out.scopes = figures.scopes
    out.rejected = figures.rejected
    let clock = ClockReport(
      figures.clockOffsets, tolerance: Int64(configuration.clockWarnOffset.milliseconds))
    out.clock = clock.health
    out.warnings += clock.warnings
    if let addresses = figures.twin {
      out.warnings.append(
        APIWarning(
          title: "Another process uses this peer's key",
          detail: "It runs at \(addresses.joined(separator: ", ")): the disk was probably copied.",
          fix:
            "Stop starlingd on the machine that is not \(out.cluster), empty its dataDir, and let it "
            + "join with a token of its own."))
    }
    if let problem = joined.platform?.gatewayProblem {
      out.warnings.append(
        APIWarning(
          title: "No gateway tunnel", detail: problem,
          fix: "The rest of the peer works. Correct this and restart starlingd."))
    }
    let failures = joined.platform?.failedSlices.sorted { $0.key < $1.key } ?? []
    out.warnings += failures.prefix(16).filter { $0.value != joined.platform?.gatewayProblem }.map {
      APIWarning(
        title: "The slice \($0.key) is not served", detail: $0.value,
        fix:
          "Until this is corrected, its changes are not in force here, and new endpoints may stay not ready."
      )
    }
    let unable = await joined.fleet?.examiner.clustersUnableToConnect() ?? []
    if !unable.isEmpty {
      out.warnings.append(
        APIWarning(
          title: "Other peers cannot connect to this one",
          detail:
            "\(unable.joined(separator: ", ")) cannot reach \(advertised.joined(separator: ", "))"
            + "; changes arrive over the connections that this peer opens.",
          fix:
            "Allow TCP and UDP to port \(configuration.listen.port), or set `advertise` to the address at which "
            + "the peer can be reached."))
    }
    out.warnings += (joined.platform?.inputProblems ?? []).map {
      APIWarning(
        title: "The services file has a mistake", detail: $0,
        fix:
          "The entry keeps its last valid state; if it is a workload, all workloads do. Correct the file."
      )
    }
    out.warnings += (await joined.platform?.refusals() ?? []).prefix(16).map {
      APIWarning(
        title: "The service \($0.service) is not exported\($0.lacksAddresses ? " in full" : "")",
        detail: $0.reason,
        fix:
          "See: starling explain \($0.service.name).\($0.service.namespace).svc.\(NameRules.clustersetZone)"
      )
    }
    out.warnings += (joined.platform?.lostGateways ?? []).map {
      APIWarning(
        title: "A gateway does not answer", detail: $0,
        fix: "The other gateways carry its traffic. Start it again.")
    }
    out.warnings += figures.silentPeers.prefix(16)
    let waits = await joined.fleet?.examiner.waits() ?? []
    out.warnings += (waits + (await joined.fleet?.examiner.redundancy() ?? [])).map {
      let finding = $0.attributed(to: joined.identity.cluster)
      return APIWarning(
        title: finding.code,
        detail: "\(finding.object): \(finding.message)\(finding.message.hasSuffix(".") ? "" : ".")",
        fix: finding.command.isEmpty ? finding.advice : "\(finding.advice) Run: \(finding.command)")
    }
    out.warnings += figures.openTokens.filter(\.isBearer).map {
      let danger = $0.enrolled.isEmpty ? "join as" : "remove"
      return APIWarning(
        title: "Open join token of release 0.1.0",
        detail: "A copy of the token \($0.grant.short) can \(danger) the cluster \($0.cluster).",
        fix: "Seal it: starling token seal --all")
    }
    out.warnings += figures.alarms.map {
      APIWarning(title: "Trust", detail: $0, fix: "See: starling conflicts")
    }
    return out
  }

  private func storageHealth() async -> APIHealthItem {
    if let problem = await engine?.storageProblem() {
      return APIHealthItem(ok: false, detail: "\(problem)")
    }
    return APIHealthItem(ok: true)
  }

  public func readiness() async -> APIReadiness {
    var (phase, detail) = currentPhase
    if phase == .joined, let removal = try? await engine?.read({ $0.removal }) {
      (phase, detail) = (.removed, removal)
    }
    let joined = APIHealthItem(ok: phase == .joined, detail: phase == .joined ? "" : detail)
    // A peer that is alone acts on its own state, so it stays ready.
    let problem = phase == .joined ? current?.platform?.namingProblem : detail
    return APIReadiness(
      joined: joined, storage: await storageHealth(),
      synced: APIHealthItem(ok: problem == nil, detail: problem ?? ""))
  }

  public func genesis() async throws -> APIGenesis {
    let engine = try joinedEngine()
    let genesis = engine.identity.genesis
    let (root, version) = try await engine.read { ($0.state.root, $0.state.rootVersion) }
    return APIGenesis(
      id: genesis.id, name: genesis.name, rootKeys: root.keys, rootThreshold: root.threshold,
      rootGrant: version, zones: genesis.zones,
      createdAt: APITime(milliseconds: genesis.createdMilliseconds), body: genesis.bytes.hex,
      seeds: advertised)
  }

  // MARK: Members

  public func members() async throws -> [APIMember] {
    let engine = try joinedEngine()
    let sources = await engine.datagramSources()
    return try await engine.read { peer in
      peer.admitted.values
        .sorted { ($0.cluster, $0.id) < ($1.cluster, $1.id) }
        .map { APIMember($0, in: peer, heardAt: sources[$0.id]) }
    }
  }

  public func memberEvents() async throws -> AsyncStream<APIMemberEvent> {
    let engine = try joinedEngine()
    let transitions = try await engine.memberTransitions()
    let (stream, continuation) = AsyncStream<APIMemberEvent>.makeStream(
      bufferingPolicy: .bufferingNewest(256))
    let task = Task {
      for await transition in transitions {
        let member = try? await engine.read { peer in
          peer.admitted[transition.node].map { APIMember($0, in: peer) }
        }
        guard let member = member ?? nil else { continue }
        continuation.yield(
          APIMemberEvent(
            at: APITime(milliseconds: SystemClock.now.wallMilliseconds), member: member,
            previous: APIMember.State(transition.previous)))
      }
      continuation.finish()
    }
    continuation.onTermination = { _ in task.cancel() }
    return stream
  }

  public func mayRead(_ key: PublicKey) async -> Bool {
    let now = SystemClock.now.wallMilliseconds
    let may = try? await engine?.read { peer in
      peer.state.root.keys.contains(key)
        || peer.state.grants(of: key).contains {
          $0.isLive && !$0.isClosed && !$0.isExpired(at: now)
            && $0.grant.capabilities.contains(.read)
        }
    }
    return may ?? false
  }
}

/// What `status` needs of the core, in one look.
private struct StatusFigures: Sendable {
  var clusters = APIClusterCounts()
  var slices = 0
  var conflicts = 0
  var waiting = 0
  var rejected: UInt64 = 0
  var scopes: [APIScopeState] = []
  var alarms: [String] = []
  var clockOffsets: [String: Int64] = [:]
  var openTokens: [APIOpenToken] = []
  /// Why this peer was removed.
  var removal: String?
  var twin: [String]?
  /// One warning for each cluster with a peer that has died or left, ascending.
  var silentPeers: [APIWarning] = []

  init(_ peer: Peer) {
    let state = peer.state
    var best: [String: Int] = [:]
    for member in peer.admitted.values {
      best[member.cluster] = max(best[member.cluster] ?? 0, Self.rank(member, in: peer))
    }
    clusters = APIClusterCounts(
      admitted: best.count, alive: best.values.count { $0 == 3 },
      suspect: best.values.count { $0 == 2 }, dead: best.values.count { $0 == 1 })
    slices = state.slices.count
    conflicts = state.conflictCount
    waiting = state.waitingCount
    rejected = peer.rejectedCount
    scopes = state.scopes.map { scope in
      let isDoubted =
        switch scope {
        case .clusterset: peer.doubt.clusterSet != nil
        case .slice(let name): peer.doubt.slices[name] != nil
        }
      return APIScopeState(
        scope: scope, changesets: state.comparedCount(scope),
        digest: state.digest(scope).description, synced: peer.isSynced(scope) && !isDoubted)
    }
    alarms = state.alarms.map(\.description)
    clockOffsets = peer.clusterClockOffsets
    openTokens = state.openTokens.compactMap { APIOpenToken($0, in: peer) }
    removal = peer.removal
    twin = peer.membership.addressesOfTwin(now: SystemClock.now.instant)
    silentPeers = Dictionary(grouping: peer.admitted.values, by: \.cluster)
      .sorted { $0.key < $1.key }.compactMap { cluster, members in
        Self.warning(cluster, ranks: members.map { Self.rank($0, in: peer) })
      }
  }

  private static func warning(_ cluster: String, ranks: [Int]) -> APIWarning? {
    guard ranks.contains(1) else { return nil }
    let running = ranks.count { $0 > 1 }
    return APIWarning(
      title: running == 0 ? "No peer of \(cluster) is heard" : "A peer of \(cluster) is not heard",
      detail: running == 0
        ? "Its endpoints and gateways are those of its last report."
        : "\(running) of \(ranks.count) peers run. Traffic is not affected.",
      fix: "See: starling doctor")
  }

  /// 3 alive, 2 suspect, 1 dead or gone, 0 unknown.
  private static func rank(_ member: AdmittedPeer, in peer: Peer) -> Int {
    if member.id == peer.id { return 3 }
    return switch peer.membership.state(of: member.id) {
    case .alive, .degraded: 3
    case .suspect: 2
    case .dead, .left: 1
    case .unknown: 0
    }
  }
}

extension Peer {
  /// Whether it was a member, knows neither the slices nor another cluster any more, and has seen no end of its grant.
  var hasLostState: Bool {
    isBare && !isJoining && !hasDefinitions && configuration.isRestored
      && admitted.values.allSatisfy { $0.cluster == configuration.cluster }
      && state.grants(of: configuration.signer.publicKey).contains {
        $0.cluster != nil && $0.isLive && !$0.isClosed
      }
  }

  /// Why others do not take this peer for a member any more; `nil`: they do.
  fileprivate var removal: String? {
    guard admitted[id] == nil else { return nil }
    if hasLostState { return "This peer has lost its state, and with it its cluster's admission" }
    // The tokens that it sponsors name its key too, and are closed after their use.
    let grants = state.grants(of: configuration.signer.publicKey).filter { $0.cluster != nil }
    let why =
      grants.lazy.compactMap { $0.void.map { "\($0)" } }.first
      ?? (grants.contains(where: \.isClosed)
        ? "it was revoked. To join again as a new peer, empty its dataDir and give it a new token"
        : "its cluster is not admitted")
    return "This peer's grant is void: \(why)"
  }
}

extension APIMember.State {
  init(_ state: MemberState) {
    self =
      switch state {
      case .unknown: .unknown
      case .alive: .alive
      case .degraded: .degraded
      case .suspect: .suspect
      case .dead: .dead
      case .left: .left
      }
  }
}

extension APIMember {
  init(_ admitted: AdmittedPeer, in peer: Peer, heardAt: String? = nil) {
    let isSelf = admitted.id == peer.id
    let member = peer.membership.member(admitted.id)
    let record = isSelf ? peer.membership.record : member?.record
    let info = peer.state.value("cluster/\(admitted.cluster)/info")
    let admission = peer.state.value("cluster/\(admitted.cluster)")
    let now = SystemClock.now
    func time(_ instant: Instant) -> APITime {
      let age = UInt64(max(0, (now.instant - instant).milliseconds))
      return APITime(milliseconds: now.wallMilliseconds - min(age, now.wallMilliseconds))
    }
    let since = member.map { time($0.since) }
    var labels: [String: String] = [:]
    for field in admission?["labels"]?.fields ?? [] { labels[field.name] = field.value.string }
    self.init(
      cluster: admitted.cluster, node: admitted.id, key: admitted.key, isSelf: isSelf,
      state: isSelf ? .alive : member.map { State($0.state) } ?? .unknown, since: since,
      addresses: isSelf
        ? peer.configuration.addresses : member?.addresses ?? admitted.addresses,
      roundTripMilliseconds: peer.membership.rtt(to: admitted.id)?.milliseconds,
      bootEpoch: record?.incarnation.bootEpoch ?? 0,
      incarnation: record?.incarnation.counter ?? 0, version: info?["version"]?.string,
      labels: labels, latitude: admission?["location"]?["latitude"]?.string.flatMap(Double.init),
      longitude: admission?["location"]?["longitude"]?.string.flatMap(Double.init))
    lastHeard = peer.membership.lastHeard(admitted.id).map(time)
    abilities = ClusterAbilities(record: info)?.names
    self.heardAt = heardAt
    relay = peer.relayCluster(of: admitted.id)
  }
}
