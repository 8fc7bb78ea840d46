package import Admin
internal import Diagnosis
internal import Host
internal import InstallerIO
internal import KubernetesIO

/// `starling doctor`.
package struct Checkup: Sendable {
  private let session: AdminSession

  /// The silent clusters that are looked into, and the time for that.
  private static let clusterLimit = 8
  private static let lookLimit: Duration = .seconds(15)

  package init(_ session: AdminSession) { self.session = session }

  package func run(_ format: OutputFormat) async throws -> ExitStatus {
    var report = try await session.withPeer {
      try await $0.get("/v1/doctor", as: DoctorReport.self)
    }
    let found = report.findings
    async let stale = StaleImportSearch(session: session).findings(after: found)
    report.findings = try await lookingInto(found) + stale
    let errors = report.findings.count { $0.severity == .error }
    try session.print(
      report, format,
      text: { [report] in
        let result =
          report.findings.isEmpty
          ? "no findings. To test with traffic: starling verify"
          : "errors: \(errors), warnings: \(report.findings.count - errors). docs/reference/doctor.md and docs/reference/events.md describe the codes."
        return report.findings.map(describe).joined() + (report.hints ?? []).map(describe).joined()
          + "\(report.answered) of \(report.peers) peers answered; \(result)\n"
      })
    return errors > 0 ? .failed : report.findings.isEmpty ? .ok : .warnings
  }

  /// No peer can say why a cluster is silent. Its API server can, if this machine knows its context.
  private func lookingInto(_ findings: [Finding]) async throws -> [Finding] {
    let known = Set(
      (try? session.genesis()).map { session.knownContexts(of: $0).map(\.cluster) } ?? [])
    let silent = findings.filter {
      $0.code == FindingCode.peerUnreachable.rawValue && known.contains($0.cluster)
    }.prefix(Self.clusterLimit)
    let explained = await Array(silent).concurrentMap { [session] finding in
      let faults = try? await firstAnswer(of: [finding.cluster], limit: Self.lookLimit) {
        try await ClusterRepair(session, .init(cluster: $0)).faults()
      }
      return faults.map(finding.withFaults) ?? finding
    }
    return findings.map { finding in silent.firstIndex(of: finding).map { explained[$0] } ?? finding
    }
  }

  private func describe(_ hint: Hint) -> TerminalText {
    "hint \(session.output(.strong, hint.code)) in \(hint.cluster)\n  found: \(hint.message)\n  fix:   \(hint.advice)\n\n"
  }

  private func describe(_ finding: Finding) -> TerminalText {
    let place = finding.cluster.isEmpty ? "" : " in \(finding.cluster)"
    let style = session.output
    let severity = style(finding.severity == .error ? .bad : .warning, finding.severity.rawValue)
    var out: TerminalText =
      "\(severity) \(style(.strong, finding.code))\(place): \(finding.object)\n"
    for (index, line) in finding.lines.enumerated() {
      out += index == 0 ? "  found: \(line)\n" : "         - \(line)\n"
    }
    if !finding.advice.isEmpty { out += "  fix:   \(finding.advice)\n" }
    if !finding.command.isEmpty { out += "  run:   \(finding.command)\n" }
    return out + "\n"
  }
}
