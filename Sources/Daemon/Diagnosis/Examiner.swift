internal import API
internal import Base
internal import Diagnosis
internal import DiagnosisIO
internal import Foundation
internal import Kubernetes
internal import Membership
internal import Nodes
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
  let overviewServices = OverviewServices()

  /// The number of peers that one examination probes. Together the peers of a larger ClusterSet still probe each one.
  static let probedPeers = 64
  /// The time without changes after which digests have to be equal.
  private static let settlingTime: Duration = .seconds(15)
  /// The smallest MTU of IPv6, with the tunnel's header.
  private static let smallestPath = 1312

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
    return out
  }

  func report() async -> PeerReport {
    async let own = findings(isThorough: true)
    async let paths = gossipFailures()
    var out = PeerReport()
    out.usesProxy = configuration.proxy != nil
    out.gossipPort = configuration.listen.port
    out.inputChains = await inputChains()
    let view = await view()
    let published = view.slices(of: cluster).compactMap {
      $0.member(cluster)?.gateway?.endpoints.first?.port
    }
    out.gatewayPort =
      (platform?.hostSlices == nil ? published.first : nil) ?? configuration.gateway.listen?.port
      ?? 0
    for (code, cluster) in await paths + tunnelFailures(view) { out.fail(code, to: cluster) }
    out.findings = await own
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
    guard let platform else { return await process() }
    async let host = platform.findings(isThorough: isThorough)
    async let names = nameServer()
    let slices = SliceDiagnosis.own(
      await view(), cluster: cluster, refusals: await platform.refusals())
    let all = await process() + gateways(platform) + host + names + slices
    return all.withoutConsequences
  }

  private func inputChains() async -> [String] {
    platform?.hostSlices == nil ? [] : await HostFirewall().input.flatMap(\.path)
  }

  private func process() async -> [Finding] {
    var out: [Finding] = []
    let (peer, volume) = ("peer/\(engine.nodeID.short)", "option/dataDir")
    if let twin = try? await engine.read({ $0.membership.addressesOfTwin(now: SystemClock.instant) }
    ) {
      out.append(
        Finding(
          .duplicateIdentity, peer,
          "another process has its key, at \(twin.joined(separator: ", "))"))
    }
    let free = (try? FileManager.default.attributesOfFileSystem(forPath: configuration.dataDir))?[
      .systemFreeSize]
    if let problem = await engine.storageProblem() {
      out.append(Finding(.storageFailing, volume, "\(problem)"))
    } else if let free = (free as? NSNumber)?.uint64Value, free < 64 << 20 {
      out.append(
        Finding(.storageLow, volume, "\(configuration.dataDir) has \(free >> 20) MiB left"))
    }
    return out
  }

  /// The addresses at which this host reaches its own name server.
  var nameServers: [IPEndpoint] {
    (platform?.nameServers ?? []).filter { $0.port > 0 }.map { server in
      let loopback = server.address.family == .v4 ? IPAddress(v4: 0x7f00_0001) : IPAddress(v6: 1)
      return server.address.value == 0 ? IPEndpoint(loopback, port: server.port) : server
    }
  }

  private func nameServer() async -> [Finding] {
    await nameServers.concurrentMap { server -> Finding? in
      let result = await Prober().zone(at: [server])
      guard result.outcome == .failed else { return nil }
      if (platform as? StandalonePlatform)?.dns.isWaiting(for: server) == true {
        return Finding(.addressMissing, "address/\(server.address)", "the name server waits for it")
      }
      return Finding(
        .nameServerSilent, "port/\(server.port)", result.detail,
        arguments: await ["udp", "\(server.port)"] + inputChains())
    }.compactMap { $0 }
  }

  private func gateways(_ platform: any Platform) -> [Finding] {
    var out = platform.lostGateways.map { Finding(.gatewayDegraded, "gateway", $0) }
    if let problem = platform.gatewayProblem {
      out.append(Finding(.gatewayDown, "gateway", problem))
    }
    out += platform.failedSlices.map {
      Finding(.sliceNotServed, "slice/\($0.key)", $0.value, arguments: [$0.key])
    }
    let now = Int64(SystemClock.now.wallMilliseconds / 1000)
    for tunnel in tunnels {
      let object = "tunnel/\(tunnel.slice)/\(tunnel.cluster)"
      if let expiry = tunnel.localCertificateExpiry, expiry < now {
        out.append(Finding(.certificateInvalid, object, "this cluster's certificate has expired"))
      } else if tunnel.state != .established, let error = tunnel.lastError,
        error.contains("certificate")
      {
        out.append(Finding(.certificateInvalid, object, error))
      }
    }
    return out
  }

  /// Gateways probe their tunnels and the path MTU all the time.
  private func tunnelFailures(_ view: ClustersetView) -> [(FindingCode, String)] {
    var out: [(FindingCode, String)] = []
    for (key, all) in Dictionary(grouping: tunnels, by: { [$0.slice, $0.cluster] }) {
      let (slice, other) = (view.slices[key[0]], key[1])
      let up = all.filter { $0.state == .established }
      let isDirect =
        slice?.neighbours(of: cluster).contains { $0.cluster == other } == true

        && ![cluster, other].allSatisfy { slice?.member($0)?.gatewaySettings.type == .relay }
      if up.isEmpty {
        out.append((.tunnelDown, other))
      } else if isDirect, up.allSatisfy({ $0.stream != nil || $0.relay != nil }) {
        out.append((.tunnelDetour, other))
      } else if up.contains(where: { $0.pathSize ?? .max < Self.smallestPath }) {
        out.append((.pathMTULow, other))
      }
    }
    return out
  }

  private func gossipFailures() async -> [(FindingCode, String)] {
    // A site behind a proxy has no direct paths on purpose.
    guard configuration.proxy == nil else { return [] }
    let others = try? await engine.read { peer in
      peer.admitted.values.filter { $0.id != peer.id && peer.membership.state(of: $0.id).isPresent }
    }
    return await (others ?? []).shuffled().prefix(Self.probedPeers).concurrentMap {
      other -> [(FindingCode, String)] in
      async let echoes = engine.echoes(other.id, timeout: .seconds(2))
      let problems = await engine.resolvedEndpoints(of: other.id).concurrentMap {
        await Prober().connect($0)
      }
      var out: [FindingCode] = await echoes ? [] : [.gossipUDPBlocked]
      if !problems.contains(nil) { out.append(.gossipTCPBlocked) }
      return out.map { ($0, other.cluster) }
    }.flatMap { $0 }
  }
}
