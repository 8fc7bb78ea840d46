internal import Base
internal import Diagnosis
internal import Host
internal import Membership
internal import POSIX
internal import Peer
internal import PeerIO
internal import Slices
internal import Synchronization

/// Gauges by cluster, service, quota and finding. A scrape does not wait for findings and access rules: the first one
/// starts their updates.
final class FleetMetrics: Sendable {
  private let examiner: Examiner
  private let registry: MetricsRegistry
  private let tasks = Mutex<[Task<Void, Never>]>([])
  /// When each cluster was last heard, or first seen.
  private let heardAt = Mutex<[String: Instant]>([:])

  init(_ examiner: Examiner, _ registry: MetricsRegistry) {
    (self.examiner, self.registry) = (examiner, registry)
    registry.collect { [weak self] _ in self?.collect() }
    registry.prepare { [weak self] _ in
      await self?.updateClusters()
      await self?.updateQuotas()
    }
  }

  deinit { for task in tasks.withLock({ $0 }) { task.cancel() } }

  private func collect() {
    tasks.withLock { tasks in
      guard tasks.isEmpty else { return }
      tasks = [
        every(.seconds(1)) { await $0.updateClusters() },
        every(.seconds(15)) { await $0.updateFindings() },
        every(.seconds(15)) { await $0.updateAccess() },
      ]
    }
    var rows: [([String], Double)] = []
    var failing: [([String], Double)] = []
    var failedOver: [([String], Double)] = []
    for slice in examiner.platform?.view?.slices(of: examiner.cluster) ?? [] {
      if let reachability = examiner.platform?.reachability?[slice.name] {
        failedOver += slice.services.filter { $0.exports.count > 1 }.map {
          let value = $0.hasFailedOver(in: slice, reachability: reachability) ? 1.0 : 0
          return ([slice.name, $0.service.namespace, $0.service.name], value)
        }
      }
      for export in slice.exports {
        let names = [slice.name, export.service.namespace, export.service.name, export.cluster]
        rows.append((names, Double(export.endpoints.count(where: \.ready))))
        let count = export.endpoints.count { $0.health == .failing }
        if count > 0 { failing.append((names, Double(count))) }
      }
    }
    registry.replace(
      "starling_import_endpoints", help: "Ready endpoints of a service in an exporting cluster.",
      labels: ["slice", "namespace", "service", "cluster"], rows)
    registry.replace(
      "starling_import_endpoints_failing",
      help: "Endpoints that fail their probes. Absent if none does.",
      labels: ["slice", "namespace", "service", "cluster"], failing)
    registry.replace(
      "starling_service_failed_over",
      help: "1 while new connections go to a cluster that the policy selects only after a failure.",
      labels: ["slice", "namespace", "service"], failedOver)
    SpreadMetrics.set(examiner.platform?.spreads ?? [], in: registry)
  }

  private func every(
    _ interval: Duration, _ update: @escaping @Sendable (FleetMetrics) async -> Void
  ) -> Task<Void, Never> {
    Task { [weak self] in
      repeat {
        if let self { await update(self) }
      } while (try? await Task.sleep(for: interval)) != nil
    }
  }

  private func updateClusters() async {
    let now = SystemClock.now
    let peers = await examiner.peerCounts()
    guard let offsets = try? await examiner.engine.read({ $0.clusterClockOffsets }) else { return }
    let (clusters, heard) = (peers.keys, Set(peers.filter { $0.value.heard > 0 }.keys))
    let times = heardAt.withLock { times in
      times = Dictionary(
        uniqueKeysWithValues: clusters.map {
          ($0, heard.contains($0) ? now.instant : times[$0] ?? now.instant)
        })
      return times
    }
    registry.replace(
      "starling_cluster_up", help: "1 if a peer of the cluster is reachable.", labels: ["cluster"],
      clusters.map { ([$0], heard.contains($0) ? 1 : 0) })
    registry.replace(
      "starling_cluster_peers", help: "Admitted peers by cluster.", labels: ["cluster"],
      peers.map { ([$0.key], Double($0.value.admitted)) })
    registry.replace(
      "starling_cluster_peers_up", help: "Reachable peers by cluster.", labels: ["cluster"],
      peers.map { ([$0.key], Double($0.value.heard)) })
    registry.replace(
      "starling_cluster_staleness_seconds",
      help: "Time since the cluster was reachable. Its exports can be that old.",
      labels: ["cluster"],
      times.map { ([$0.key], (now.instant - $0.value).milliseconds / 1000) })
    registry.replace(
      "starling_cluster_clock_offset_seconds",
      help: "How far the cluster's clock is ahead of this one, measured once a minute.",
      labels: ["cluster"],
      offsets.map { ([$0.key], Double($0.value) / 1000) })
    let oldest = await examiner.engine.recentChanges().list.first { $0.inForceAt == nil }
    registry.gauge(
      "starling_change_pending_seconds",
      help: "Age of the oldest change of an admin that has not taken effect here."
    )
    .set(oldest.map { max(0, Double(now.wallMilliseconds) - Double($0.receivedAt)) / 1000 } ?? 0)
  }

  private func updateQuotas() async {
    let levels = await examiner.quotas() + examiner.quotasOfGrants()
    registry.replace(
      "starling_quota_used", help: "The part of a quota that is in use.",
      labels: ["quota", "holder"], levels.map { ([$0.kind.rawValue, $0.holder], Double($0.used)) })
    registry.replace(
      "starling_quota_limit", help: "The size of a quota.",
      labels: ["quota", "holder"], levels.map { ([$0.kind.rawValue, $0.holder], Double($0.limit)) })
  }

  private func updateAccess() async {
    registry.replace(
      "starling_access_connections",
      help: "Connections that an access rule has allowed on the present nodes; _none: no rule did.",
      labels: ["slice", "rule", "direction"],
      await examiner.access().rules.flatMap {
        [
          ([$0.slice, $0.name, "outbound"], Double($0.outbound)),
          ([$0.slice, $0.name, "inbound"], Double($0.inbound)),
        ]
      })
  }

  private func updateFindings() async {
    let findings = Dictionary(grouping: await examiner.findings(isThorough: false)) {
      [examiner.cluster, $0.code, $0.severity.rawValue]
    }
    registry.replace(
      "starling_findings", help: "Findings of starling doctor that need no other peer.",
      labels: ["cluster", "code", "severity"],
      findings.map { ($0.key, Double($0.value.count)) })
  }
}
