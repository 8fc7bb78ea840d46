internal import Base
internal import Diagnosis
internal import DiagnosisIO
internal import Host
internal import Kubernetes
internal import Operator
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import Slices
internal import Standalone
internal import Synchronization
internal import Tunnel
internal import TunnelIO

extension Examiner {
  /// Tests the paths through this cluster's tunnels. A peer in a Pod is not in any slice, so there the gateways' own probes
  /// are all that counts.
  func verify() async -> [ProbeResult] {
    let (view, tunnels) = (await view(), tunnels)
    let paths = view.slices(of: cluster).flatMap { slice in
      (slice.neighbours(of: cluster) + slice.relayedNeighbours(of: cluster)).compactMap { member in
        member.block.flatMap { AddressAllocator.gateway(0, in: $0) }.map {
          (slice.name, member.cluster, $0)
        }
      }
    }
    async let names = nameServers.prefix(1).concurrentMap {
      await Prober().zone(at: [$0]).between(cluster, cluster)
    }
    // By index: with the path as its parameter, the code that Swift 6.3.1 made of this closure crashed.
    let results = await paths.indices.prefix(256).concurrentMap { index -> [ProbeResult] in
      let (slice, other, gateway) = paths[index]
      let isUp = tunnels.contains {
        $0.slice == slice && $0.cluster == other && $0.state == .established
      }
      var out = [
        ProbeResult(
          "tunnel", isUp ? .passed : .failed,
          isUp ? "its probes are answered" : "its probes get no answer")
      ]
      if platform?.hostSlices == nil {
        out.append(
          ProbeResult("tcp", .skipped, "name two clusters with --context to test from Pods"))
      } else if isUp {
        // The gossip port is open on that host, and has to be closed to the slice.
        out += await Prober(timeout: .seconds(3)).closedPort(
          IPEndpoint(gateway, port: configuration.listen.port),
          datagramPort: ClosedAddresses.discardPort)
      }
      return out.map { $0.between(cluster, "\(slice)/\(other)") }
    }
    // Packets between gateways pass no forward chain.
    var rest =
      await platform?.findings(isThorough: false).filter {
        FindingCode(rawValue: $0.code)?.stopsForwarding == true
      }.map {
        ProbeResult("forwarding", .failed, "\($0.object): \($0.message)")
      } ?? []
    if paths.count > results.count {
      rest.append(ProbeResult("tunnel", .skipped, "\(paths.count - results.count) more paths"))
    }
    return await names + results.joined() + rest.map { $0.between(cluster, cluster) }
  }

  /// Resolves a service's name and connects to it from the peer's host.
  ///
  /// - Parameter wanted: one of the service's ports; `nil` for the first.
  func probe(_ name: String, port wanted: UInt16?) async -> [ProbeResult] {
    guard platform?.hostSlices != nil, let found = ResolvedService(name, in: await condition())
    else { return [] }
    let named = found.service.ports.filter { $0.port == wanted }
    guard wanted == nil || !named.isEmpty else {
      return [ProbeResult("tcp", .skipped, "the peer tests only the ports of the service")]
    }
    let chosen = named.first { $0.transport == .tcp } ?? named.first ?? found.port
    let (port, isUDP) = (chosen?.port ?? 0, chosen?.transport == .udp)
    let rules = found.slice.access.rules(
      from: cluster, to: found.service.service, ports: found.service.ports)
    let own = platform?.hostSlices?.first { $0.slice == found.slice.name }?.hostNamespace
    if found.slice.access.mode != .off,
      !rules.contains(where: { [nil, own].contains($0.source.group) })
    {
      return [
        ProbeResult(
          "tcp", .skipped, "no access rule allows the host itself; run this in a workload")
      ]
    }
    if configuration.standalone.dnsClients == "all" {
      return await Prober().request(name, port: port, isUDP: isUDP, at: nameServers)
    }
    // The name server shows the name to workloads only.
    let lookup =
      found.isStandard
      ? await Prober().zone(at: nameServers)
      : ProbeResult("dns", .skipped, "only a workload can look up this name")
    return await [lookup]
      + Prober().contact(found.addresses, port: port, isUDP: isUDP)
  }

  /// - Parameter slices: those whose services the reader may see.
  func activity(in slices: Set<String>) async -> Activity {
    var out = Activity()
    var down = Set((platform?.waiting ?? []).map(\.cluster))
    for (key, all) in Dictionary(grouping: tunnels, by: { [$0.slice, $0.cluster] }) {
      let times = all.filter { $0.state == .established }.map {
        $0.roundTripTime?.milliseconds ?? 0
      }
      if let best = times.min() {
        out.tunnels[key[1]] = (best * 100).rounded() / 100
      } else {
        down.insert(key[1])
      }
    }
    out.down = down.sorted()
    out.deadTunnels = Dictionary(
      grouping: tunnels.filter { $0.state != .established }, by: \.cluster
    )
    .mapValues(\.count)
    out.startedAt = startedAt
    let sums = ServiceBytes.sums(platform?.serviceBytes ?? []).filter { slices.contains($0.slice) }
    for bytes in sums.prefix(Activity.serviceLimit) {
      out.sent["\(bytes.slice)/\(bytes.service)"] = bytes.sent
      out.received["\(bytes.slice)/\(bytes.service)"] = bytes.received
    }
    let calls =
      platform?.connections.ledger.recentCalls(now: SystemClock.instant) {
        slices.contains($0.slice)
      }
      ?? []
    (out.calls, out.callsLeftOut) = ([], max(0, calls.count - RecentCalls.limit))
    if !calls.isEmpty {
      var local = await condition()
      local.services = await platform?.services()
      out.calls = local.explaining(calls.prefix(RecentCalls.limit))
    }
    // Nodes repeat their figures for a peer that has just started.
    if platform?.hostSlices != nil || startedAt + 20_000 <= SystemClock.now.wallMilliseconds,
      platform?.connections.ledger.knowsOpenConnections(now: SystemClock.instant) != false
    {
      let open = platform?.connections.ledger.openCalls(now: SystemClock.instant) {
        slices.contains($0.slice)
      }
      out.open = (open ?? []).count <= OpenCalls.limit ? open ?? [] : nil
    }
    if platform?.hostSlices == nil {
      out.refreshSeconds = TunnelReports.interval.milliseconds / 1000
    }
    for change in await shownChanges() {
      out.inForce[change.id.short] = change.inForceAt
    }
    return out
  }

  func access() async -> AccessReport {
    let slices = await view().slices(of: cluster).filter { $0.access.mode != .off }
    let seen = slices.isEmpty ? nil : await platform?.access()
    return AccessReport(
      seen?.counts ?? AccessCounts(), callers: seen?.callers ?? [:], slices: slices,
      cluster: cluster)
  }

  /// The last changes that admins signed since the start. A peer that catches up also receives older changes, and
  /// the time of their arrival is not that of their push.
  private func shownChanges() async -> [PeerEngine.TimedChange] {
    let all = await engine.recentChanges().list
    let shown = try? await engine.read { [startedAt] peer in
      all.filter { (peer.state.changeset($0.id)?.time.milliseconds ?? $0.pushedAt) >= startedAt }
    }
    return (shown ?? []).suffix(10)
  }

  func overview(unless revision: String) async -> Overview {
    var out = Overview()
    let view = await view()
    let peers = await peerCounts()
    out.peers = peers.mapValues { [$0.heard, $0.admitted] }
    out.clusters = view.clusters.mapValues {
      (peers[$0.name]?.heard ?? 0) == 0
        ? "unreachable" : $0.admission.isDrained ? "drained" : "alive"
    }
    var local = await condition()
    local.services = await platform?.services()
    let services = overviewServices.of(local)
    out.changes = await shownChanges().map {
      Overview.Change(id: $0.id.short, message: $0.message, pushedAt: $0.pushedAt)
    }
    let current = "\((out.hashValue ^ services.hash).magnitude)"
    out.services = services.list
    if current == revision { out = Overview() }
    out.revision = current
    return out
  }
}

/// The dashboard asks twice a second, and the services seldom change. Routes can change by themselves, so the list has a
/// lifetime.
final class OverviewServices: Sendable {
  private static let lifetime: Duration = .seconds(2)
  private let last = Mutex<
    (slices: [String: SliceView], list: [Overview.Service], hash: Int, end: Instant)
  >(
    ([:], [], 0, .zero))

  func of(_ local: ClusterCondition) -> (list: [Overview.Service], hash: Int) {
    let (slices, now) = (local.view.slices, SystemClock.instant)
    return last.withLock { last in
      if exchange(&last.slices, with: slices) != slices || last.end <= now {
        (last.list, last.end) = (Overview.services(local), now + Self.lifetime)
        last.hash = last.list.hashValue
      }
      return (last.list, last.hash)
    }
  }
}
