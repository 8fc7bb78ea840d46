internal import API
internal import Base
internal import Diagnosis
internal import DiagnosisIO
internal import Foundation
internal import Host
internal import Kubernetes
internal import Membership
internal import Nodes
internal import Operator
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import SetReconciliation
internal import Slices
internal import Tunnel
internal import TunnelIO

/// Examines this peer, its host and its paths to other peers.
struct Examiner: Sendable {
  let configuration: DaemonConfiguration
  let engine: PeerEngine
  let platform: (any Platform)?
  /// The peer's start, in milliseconds since 1970.
  let startedAt: UInt64
  /// Returns the reason why the copy of the state is out of date.
  let stateCopyProblem: @Sendable () -> String?
  /// Returns how full the Secret with that copy is.
  let stateCopyLevel: @Sendable () -> QuotaLevel?
  let overviewServices = OverviewServices()

  /// The number of clusters that one examination probes. Together the peers of a larger ClusterSet still probe each one.
  static let probedClusters = 64
  /// The number of peers whose last contact a report lists.
  private static let listedContacts = 256
  /// The time without changes after which digests have to be equal.
  private static let settlingTime: Duration = .seconds(15)
  /// The time in which a peer that starts hears the others.
  private static let startMilliseconds: UInt64 = 5_000

  var cluster: String { engine.identity.cluster }
  var tunnels: [TunnelStatus] { platform?.gatewayStatuses.flatMap(\.tunnels) ?? [] }

  func view() async -> ClustersetView {
    if let view = platform?.view { return view }
    return (try? await engine.read { ClustersetView(StateRegisters(state: $0.state)) })
      ?? ClustersetView()
  }

  /// Returns the state and the reachable clusters, which decide how a name resolves.
  func condition() async -> ClusterCondition {
    var out = ClusterCondition(
      cluster: cluster, zones: engine.identity.genesis.zones, view: await view())
    out.reachability = platform?.reachability ?? [:]
    out.routesSliceAddresses = configuration.kubernetes.dataPath != "gateways"
    return out
  }

  func report() async -> PeerReport {
    async let own = findings(isThorough: true)
    async let paths = gossipFailures()
    var out = PeerReport()
    let traffic = await trafficExamination()
    if let traffic { out.connections = await connections(traffic, attempts: 1) }
    out.usesProxy = configuration.proxy != nil
    out.isTCPOnly = engine.isTCPOnly ? true : nil
    out.gossipPort = configuration.listen.port
    out.inputChains = await inputChains()
    let view = await view()
    let published = view.slices(of: cluster).compactMap {
      $0.member(cluster)?.gateway?.endpoints.first?.port
    }
    out.gatewayPort =
      (platform?.hostSlices == nil ? published.first : nil) ?? configuration.gateway.listen?.port
      ?? 0
    for (code, cluster) in await paths + gateways.failures(of: cluster, in: view) {
      out.fail(code, to: cluster)
    }
    let found = await own
    out.findings =
      found + (traffic?.obstacles() ?? []).filter { !found.contains(where: $0.isAlike) }
    out.failingCalls = await failingCalls()
    describeGateways(in: &out, view)
    out.groDevices = await platform?.objects().flatMap(ClusterDiagnosis.groDevices)
    out.silentGateways = gateways.silentGateways
    await describeContacts(in: &out)
    out.pod = platform?.peerPods?.own.name
    let digests = try? await engine.read { peer in
      Dictionary(peer.state.scopes.map { ("\($0)", peer.state.digest($0).description) }) { $1 }
    }
    if await engine.recentChanges().lastArrival + Self.settlingTime < SystemClock.instant {
      out.digests = digests ?? [:]
    }
    return out
  }

  /// The findings that need no other peer. See `Platform.findings` for the parameter.
  func findings(isThorough: Bool) async -> [Finding] {
    guard let platform else {
      let isIdle = configuration.platform == .none
      return await process()
        + (isIdle ? SliceDiagnosis.withoutDataPath(view(), cluster: cluster) : [])
    }
    async let host = platform.findings(isThorough: isThorough)
    async let own = process()
    let slices = SliceDiagnosis.own(
      await view(), cluster: cluster, refusals: await platform.refusals(),
      services: await platform.objects().map { ClusterServices($0) })
    var all = await own + gateways.findings(now: SystemClock.now.wallMilliseconds) + host + slices
    all += await redundancy()
    // An admin can route an address to the peers' Service without a load balancer.
    if let index = all.firstIndex(where: \.isAboutPeersBalancer), await isReachedByOtherClusters() {
      all.remove(at: index)
    }
    return all.withoutConsequences
  }

  /// Returns the findings about this cluster's redundancy. It sends no request.
  func redundancy() async -> [Finding] {
    guard let admitted = await peerCounts()[cluster]?.admitted,
      var diagnosis = await platform?.redundancy(admitted: admitted)
    else { return [] }
    diagnosis.stateCopyProblem = stateCopyProblem()
    return diagnosis.findings
  }

  /// Returns the numbers of peers, keyed by cluster.
  func peerCounts() async -> [String: (heard: Int, admitted: Int)] {
    let counts = try? await engine.read { peer in
      let now = SystemClock.instant
      return Dictionary(grouping: peer.admitted.values, by: \.cluster).mapValues { peers in
        (heard: peers.count { peer.hears($0.id, now: now) }, admitted: peers.count)
      }
    }
    return counts ?? [:]
  }

  /// Returns the other clusters whose peers cannot connect to this one, ascending.
  func clustersUnableToConnect() async -> [String] {
    await engine.clustersUnableToConnect().filter { $0 != cluster }
  }

  private func isReachedByOtherClusters() async -> Bool {
    guard !configuration.advertise.isEmpty, await clustersUnableToConnect().isEmpty else {
      return false
    }
    return await peerCounts().contains { $0.key != cluster && $0.value.heard > 0 }
  }

  /// Adds when and by which way other peers were last heard. Those that are not heard come first, because the
  /// reader needs them most.
  private func describeContacts(in report: inout PeerReport) async {
    let sources = await engine.datagramSources()
    let contacts = try? await engine.read { peer in
      let now = SystemClock.instant
      let ids = peer.admitted.values.map(\.id)
      let ordered =
        ids.filter { !peer.hears($0, now: now) } + ids.filter { peer.hears($0, now: now) }
      var (ages, heardAt, relays) = ([String: Int](), [String: String](), [String: String]())
      for id in ordered.prefix(Self.listedContacts) {
        ages[id.short] = peer.membership.lastHeard(id).map { Int((now - $0).components.seconds) }
        heardAt[id.short] = sources[id]
        relays[id.short] = peer.relayCluster(of: id)
      }
      return (ages, heardAt, relays)
    }
    (report.lastHeard, report.heardAt, report.relays) = (contacts?.0, contacts?.1, contacts?.2)
  }

  private func inputChains() async -> [String] {
    platform?.hostSlices == nil ? [] : await HostFirewall().input.flatMap(\.path)
  }

  private func process() async -> [Finding] {
    var out = PeerDiagnosis(node: engine.nodeID.short, dataDirectory: configuration.dataDir)
    out.twin = try? await engine.read { $0.membership.addressesOfTwin(now: SystemClock.instant) }
    out.storageProblem = await engine.storageProblem().map { "\($0)" }
    let volume = try? FileManager.default.attributesOfFileSystem(forPath: configuration.dataDir)
    out.freeBytes = (volume?[.systemFreeSize] as? NSNumber)?.uint64Value
    let servers = nameServers
    let results = await servers.indices.concurrentMap { await Prober().zone(at: [servers[$0]]) }
    out.silentNameServers = zip(servers, results).filter { $1.outcome == .failed }.map {
      (
        $0, $1.detail,
        configuration.platform == .standalone && platform?.dns.isWaiting(for: $0) == true
      )
    }
    if !out.silentNameServers.isEmpty { out.inputChains = await inputChains() }
    let (waiting, full) = await (waits(), quotas().compactMap(\.finding))
    return out.findings + waiting + full
  }

  /// Returns what waits for a confirmation of the state. A peer that has just started has not heard anyone yet.
  func waits() async -> [Finding] {
    if let lost = await lostState() { return [lost] }
    guard SystemClock.now.wallMilliseconds >= startedAt + Self.startMilliseconds else { return [] }
    let found = try? await engine.read { peer -> [Finding] in
      let now = SystemClock.instant
      return (peer.awaitsSibling(now: now) ? [PeerDiagnosis.awaitedSibling] : [])
        + PeerDiagnosis.waits(peer.doubt, heard: peer.heardClusters(now: now))
    }
    return found ?? []
  }

  func lostState() async -> Finding? {
    let isLost = try? await engine.read { $0.hasLostState }
    return isLost == true ? PeerDiagnosis.lostState(seeds: engine.seeds) : nil
  }

  /// The addresses at which this host reaches its own name server.
  var nameServers: [IPEndpoint] {
    (platform?.nameServers ?? []).filter { $0.port > 0 }.map { server in
      let loopback = server.address.family == .v4 ? IPAddress(v4: 0x7f00_0001) : IPAddress(v6: 1)
      return server.address.value == 0 ? IPEndpoint(loopback, port: server.port) : server
    }
  }

  private var gateways: GatewayDiagnosis {
    var out = GatewayDiagnosis(tunnels: tunnels)
    guard let platform else { return out }
    (out.namespace, out.failedSlices) = (platform.home?.namespace, platform.failedSlices)
    (out.problem, out.lost) = (platform.gatewayProblem, platform.lostGateways)
    return out
  }

  /// An echo and a connection take one round trip each. With one limit, a slow path does not pass for one without TCP.
  private static let probeTimeout: Duration = .seconds(2)

  private func gossipFailures() async -> [(FindingCode, String)] {
    // A site behind a proxy has no direct paths on purpose.
    guard configuration.proxy == nil else { return [] }
    // Siblings do not use the cluster's address, so a probe of one says nothing about it.
    let others = try? await engine.read { [cluster] peer in
      peer.admitted.values.filter {
        $0.cluster != cluster && peer.membership.state(of: $0.id).isPresent
      }
    }
    let clusters = Dictionary(grouping: others ?? [], by: \.cluster).map(\.value)
    return await clusters.shuffled().prefix(Self.probedClusters).concurrentMap {
      peers -> [(FindingCode, String)] in
      let ids = peers.map(\.id)
      async let echoes = ids.concurrentMap { await engine.echoes($0, timeout: Self.probeTimeout) }
      let outcome = await contact(ids)
      var out: [FindingCode] = await echoes.contains(true) ? [] : [.gossipUDPBlocked]
      if outcome != .accepted { out.append(.gossipTCPBlocked) }
      return out.map { ($0, peers[0].cluster) }
    }.flatMap { $0 }
  }

  /// Connects once to each address of these peers, and returns the best outcome.
  func contact(_ nodes: [NodeID]) async -> Silence.Contact {
    guard configuration.proxy == nil else { return .notTried }
    let endpoints = await nodes.concurrentMap { await engine.resolvedEndpoints(of: $0) }
    let outcomes = await Set(endpoints.joined()).concurrentMap { endpoint -> Silence.Contact in
      guard let problem = await Prober(timeout: Self.probeTimeout).connect(endpoint) else {
        return .accepted
      }
      return problem == .refused ? .refused : .noAnswer
    }
    return outcomes.min() ?? .notTried
  }
}
