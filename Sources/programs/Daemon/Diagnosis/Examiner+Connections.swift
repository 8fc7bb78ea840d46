internal import Base
internal import Connections
internal import Diagnosis
internal import DiagnosisIO
internal import POSIX
internal import Slices
internal import Standalone
internal import Tunnel

/// The tests of exported ports, which only a standalone host can run.
extension Examiner {
  /// `nil` if the peer's host is not in the data path.
  func trafficExamination() async -> TrafficExamination? {
    guard let platform, let slices = platform.hostSlices else { return nil }
    let failed = platform.failedSlices
    return await TrafficExamination(
      trafficPlan(), slices: slices.filter { failed[$0.slice] == nil })
  }

  private func trafficPlan() async -> TrafficPlan {
    let view = await view()
    let hosts = view.clusters.filter { $0.value.namespaces == nil }.keys
    return TrafficPlan(
      view.slices(of: cluster), cluster: cluster, hosts: Set(hosts), drained: view.drained)
  }

  /// Connects to other clusters' ports. A result counts only if its endpoint and its tunnel were there before and after.
  func connections(_ examination: TrafficExamination, attempts: Int) async -> [ConnectionTest] {
    let before = soundTunnels
    let tests = await examination.connections(attempts: attempts) {
      before.contains([$0.slice, $0.exporter])
    }
    guard tests.contains(where: { $0.error != nil }) else { return tests }
    let (after, present) = (
      soundTunnels, Set(await trafficPlan().probes.map { [$0.slice, "\($0.endpoint)"] })
    )
    return tests.filter {
      after.contains([$0.slice, $0.exporter]) && present.contains([$0.slice, $0.endpoint])
    }
  }

  /// The slices and clusters whose tunnels are good enough that a lost handshake means something.
  private var soundTunnels: Set<[String]> {
    Set(
      tunnels.filter {
        $0.state == .established && $0.loss ?? 0 < 0.2
          && $0.roundTripTime ?? .zero < .milliseconds(600)
      }.map { [$0.slice, $0.cluster] })
  }

  /// Returns the connections of workloads that keep failing. The answers of the last moment may show that they work again.
  func failingCalls() async -> [FailingCalls] {
    guard let platform, !platform.connections.ledger.failing(now: SystemClock.instant).isEmpty
    else { return [] }
    try? await Task.sleep(for: .milliseconds(2 * PacketLog.delayMilliseconds))
    await platform.collectConnections()
    return platform.connections.ledger.failing(now: SystemClock.instant)
  }

  /// Repeats this host's connections, and examines its own servers.
  func trafficReport() async -> TrafficReport {
    guard let examination = await trafficExamination() else { return TrafficReport() }
    async let served = examination.served()
    let failures = await connections(examination, attempts: 2).filter { $0.error != nil }
    return await TrafficReport(failures: failures, served: served)
  }

  /// Adds the evidence about the tunnels and the addresses of this cluster's gateways.
  func describeGateways(in report: inout PeerReport, _ view: ClustersetView) {
    let up = tunnels.filter { $0.state == .established }
    report.answeringClusters = Set(up.map(\.cluster)).sorted()
    guard platform?.hostSlices != nil else { return }
    let observed = up.filter { $0.relay == nil && $0.stream == nil }.compactMap(\.observed)
    report.observedAt = Set(observed).sorted().prefix(16).map(\.description)
    let own = Prober.localAddresses
    let published = view.slices(of: cluster).flatMap { $0.member(cluster)?.gateways ?? [] }
    report.missingAddresses = Set(published.flatMap(\.endpoints))
      .filter { !own.contains($0.address) }.sorted().map(\.description)
  }
}
