internal import API
package import Admin
internal import Base
internal import Diagnosis
internal import Host
internal import InstallerIO
internal import Kubernetes

/// `starling verify` and `starling benchmark`.
package struct TrafficTest: Sendable {
  private let session: AdminSession
  private let contexts: [String]
  private let slice: String?
  private let namespace: String?
  private let format: OutputFormat

  package init(
    _ session: AdminSession, contexts: [String], slice: String?, namespace: String?,
    format: OutputFormat
  ) {
    self.session = session
    self.contexts = contexts
    self.slice = slice
    self.namespace = namespace
    self.format = format
  }

  package func verify() async throws -> ExitStatus {
    guard contexts.count > 1 else {
      var results = try await session.withPeer {
        try await $0.get("/v1/verify", as: [ProbeResult].self)
      }
      if let slice { results.removeAll { $0.to.contains("/") && !$0.to.hasPrefix("\(slice)/") } }
      if !results.contains(where: { $0.check == "tunnel" }) {
        results.append(ProbeResult("tunnel", .skipped, "no slice has a tunnel to test"))
      }
      return try show(results)
    }
    let bed = try await TestBed(session, contexts: contexts, slice: slice, namespace: namespace)
    return try show(
      try await bed.run {
        try await bed.pairs.concurrentMap { from, to -> [ProbeResult] in
          var out = try await bed.echo(from, to)
          // A path that is broken would pass every test for refusal.
          if out.allSatisfy({ $0.outcome == .passed }) {
            out += try await policies(from, to, bed.slice)
          }
          session.note("tested \(from.cluster) → \(to.cluster)")
          return out.map { $0.between(from.cluster, to.cluster) }
        }.flatMap { $0 }
      })
  }

  private func policies(_ from: TestBed.Site, _ to: TestBed.Site, _ slice: APISlice) async throws
    -> [ProbeResult]
  {
    let overlay = slice.spec["overlay"]?.string ?? "service"
    let services = try await session.withPeer(at: from.address) {
      try await $0.get("/v1/services", as: [APIService].self)
    }
    guard overlay != "none",
      let address = services.first(where: { $0.name == to.member.name })?.answers.first
    else {
      return [ProbeResult("policy", .skipped, "the slice has no overlay that filters packets")]
    }
    var tests = [("a Pod outside the slice", from.outsider, ProbePods.port)]
    if overlay == "service" {
      tests.append(("a port that is not exported", from.member, ProbePods.port + 1))
    }
    return try await tests.concurrentMap { title, pod, port in
      try await from.pods.probe(in: pod, ["closed", "\(address):\(port)"]).map {
        ProbeResult($0.check, $0.outcome, "\(title): \($0.detail)")
      }
    }.flatMap { $0 }
  }

  /// - Parameter target: an echo server to measure from this host; `nil`: between the contexts' clusters.
  package func benchmark(_ kind: ProbeKind, rounds: Int, target: String?) async throws -> ExitStatus
  {
    if let target {
      return try show([
        try await median(of: rounds, "this host", target) { try await kind.results(target) }
      ])
    }
    let bed = try await TestBed(session, contexts: contexts, slice: slice, namespace: namespace)
    return try show(
      try await bed.run {
        var out: [ProbeResult] = []
        // One pair at a time: they share gateways.
        for (from, to) in bed.pairs {
          let failures = try await bed.echo(from, to).filter { $0.outcome != .passed }
          out += failures.map { $0.between(from.cluster, to.cluster) }
          guard failures.isEmpty else { continue }
          out.append(
            try await median(of: rounds, from.cluster, to.cluster) {
              try await from.pods.probe(in: from.member, [kind.rawValue, to.target])
            })
        }
        return out
      })
  }

  private func median(
    of rounds: Int, _ from: String, _ to: String, _ measure: () async throws -> [ProbeResult]
  ) async throws -> ProbeResult {
    var all: [ProbeResult] = []
    for round in 1...rounds {
      all.append(try await measure().first ?? ProbeResult("benchmark", .failed, "no result"))
      session.note("\(from) → \(to), round \(round) of \(rounds): \(all[round - 1].detail)")
    }
    all.sort { $0.figures?.values.min() ?? 0 < $1.figures?.values.min() ?? 0 }
    return all[rounds / 2].between(from, to)
  }

  private func show(_ results: [ProbeResult]) throws -> ExitStatus {
    var table = Table(
      ["FROM", "TO", "CHECK", "RESULT", "DETAIL"].map { .init($0) }, ifEmpty: "Nothing was tested.")
    table.rows = results.map { result in
      let tone: TextStyle.Tone =
        result.outcome == .passed ? .good : result.outcome == .failed ? .bad : .warning
      return [
        "\(result.from)", "\(result.to)", "\(result.check)",
        Table.Cell(result.outcome.rawValue, tone), "\(result.detail)",
      ]
    }
    try session.print(results, format, table: { table })
    let failed = results.count { $0.outcome == .failed }
    if failed > 0 {
      session.note(
        "\(failed) of \(results.count) checks failed; `starling doctor` looks for the cause")
    }
    return failed > 0 ? .failed : results.allSatisfy { $0.outcome == .passed } ? .ok : .warnings
  }
}
