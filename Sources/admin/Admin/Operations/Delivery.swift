public import API
internal import Base
public import Replication

/// Sends signed changesets and reports their outcome.
public struct Delivery: Sendable {
  public let session: AdminSession
  /// How long to wait for the clusters; `nil` does not wait.
  public var wait: Duration?
  /// Draws a bar on standard error where that is a terminal.
  public var showsProgress: Bool

  public init(_ session: AdminSession, wait: Duration? = nil, showsProgress: Bool = true) {
    self.session = session
    self.wait = wait
    self.showsProgress = showsProgress && Terminal.isTerminal(.error)
  }

  /// Throws `AdminError` if there are fewer signatures than the root's threshold.
  public static func check(
    _ choice: GrantChoice, signatures: Int = 1, how: String = "starling sign"
  ) throws(AdminError) {
    guard choice.threshold > signatures else { return }
    throw AdminError(
      .failed,
      "changes by the root need \(choice.threshold) of \(choice.root?.keys.count ?? 0) signatures; "
        + "nothing was sent",
      fix:
        "Write it to a file with `\(how) --out FILE`, have it signed with `starling cosign FILE` "
        + "by the others, then `starling push FILE`.")
  }

  /// Sends changesets to the peer, and waits for the clusters if `wait` is set.
  ///
  /// - Parameter outbox: signed before; goes first, and leaves the outbox once the peer has it.
  public func send(
    _ changesets: [Changeset], outbox: [Changeset] = [], to client: PeerClient,
    plan: ChangePlan? = nil
  ) async throws -> DeliveryReport {
    try session.preview(changesets)
    try await flush(outbox, to: client)
    var report = DeliveryReport(plan: plan)
    guard !changesets.isEmpty else { return report }
    report.results = try await client.push(changesets).results
    try judge(report.results)
    for changeset in changesets {
      KnownRevocations(session.context, of: changeset.clusterSet).add(changeset)
    }
    guard let wait else { return report }
    try await follow(changesets.map(\.id), for: wait, client, &report)
    return report
  }

  public func flush(_ outbox: [Changeset], to client: PeerClient) async throws {
    guard !outbox.isEmpty, session.options.preview == nil else { return }
    let results = try await client.push(outbox).results
    for (changeset, result) in zip(outbox, results) {
      switch result.outcome {
      case .accepted, .duplicate: Outbox(session.context).remove(changeset)
      // The peer has it in memory alone.
      case .pending, .held: continue
      case .refused:
        let name = "\(changeset.message) (signed before)"
        if result.mayRetry == true {
          session.note(
            "warning: \(name) was refused and is sent again with the next command: \(result.reason)"
          )
        } else {
          session.note("warning: \(name) was refused and is dropped: \(result.reason)")
          Outbox(session.context).remove(changeset)
        }
      }
    }
  }

  private func judge(_ results: [APIPushResult]) throws(AdminError) {
    for result in results {
      let name = result.id.map { "changeset \($0.short)" } ?? "the changeset"
      switch result.outcome {
      case .accepted, .duplicate: continue
      case .pending:
        session.note("\(name) waits in the peer's memory for the grant that it acts under")
      case .held: session.note("\(name) waits in the peer's memory: \(result.reason)")
      case .refused:
        throw AdminError(.failed, "\(name) was refused: \(result.reason)", fix: "\(result.fix)")
      }
    }
  }

  func follow(
    _ changesets: [Digest], for limit: Duration, _ client: PeerClient,
    _ report: inout DeliveryReport
  ) async throws {
    var absent: Set<String> = []
    for changeset in changesets {
      var bar = ProgressBar(total: 0)
      let done: APIProgressDone
      defer { if showsProgress { Terminal.write(ProgressBar.clear, to: .error) } }
      done = try await client.progress(of: changeset, timeout: limit) { step in
        bar.follow(step)
        if case .expected(let event) = step { absent.formUnion(event.dead) }
        if showsProgress {
          Terminal.write(bar.redraw(columns: Terminal.columns), to: .error)
        }
      }
      report.confirmed = min(report.confirmed ?? .max, done.confirmed)
      report.total = done.total
      report.elapsedMilliseconds = max(report.elapsedMilliseconds ?? 0, done.elapsedMilliseconds)
      report.missing = Set(report.missing ?? []).union(done.missing).sorted()
      report.inForce = done.inForce.map { new in
        guard let old = report.inForce else { return new }
        return .init(
          confirmed: min(old.confirmed, new.confirmed),
          elapsedMilliseconds: max(old.elapsedMilliseconds, new.elapsedMilliseconds),
          missing: Set(old.missing).union(new.missing).sorted())
      }
    }
    if !absent.isEmpty {
      let names = absent.sorted().joined(separator: ", ")
      session.note("warning: did not wait for clusters that are down: \(names)")
    }
    if report.confirmed != nil, report.inForce == nil {
      session.note(
        "warning: this peer runs release 0.1.0, which cannot tell whether a change is in force")
    }
  }
}

extension ProgressBar {
  public mutating func follow(_ step: APIProgress) {
    switch step {
    case .expected(let event):
      total = event.clusters.count
      waiting = event.clusters
    case .confirmed(let event), .inForce(let event):
      (done, total, elapsedMilliseconds) = (event.confirmed, event.total, event.elapsedMilliseconds)
      waiting.removeAll { $0 == event.cluster }
    case .done(let event):
      (done, total, elapsedMilliseconds) = (event.confirmed, event.total, event.elapsedMilliseconds)
      waiting = event.missing
    }
  }
}

extension DeliveryReport {
  /// `stored in 3/3 clusters after 41 ms, in force in 3/3 after 183 ms`; `nil` without `--wait`.
  public var progressLine: String? {
    guard let confirmed, let total, let elapsedMilliseconds else { return nil }
    let stored =
      "stored in \(confirmed)/\(total) clusters after "
      + ProgressBar.milliseconds(elapsedMilliseconds)
    guard let inForce else { return stored }
    return stored + ", in force in \(inForce.confirmed)/\(total) after "
      + ProgressBar.milliseconds(inForce.elapsedMilliseconds)
  }

  /// Fails if it was waited for and did not arrive everywhere.
  public func checkArrival() throws(AdminError) {
    guard total != 0 else {
      throw AdminError(
        .timedOut, "the change is in force nowhere: no cluster has an admitted peer",
        fix: "The peer keeps the change. `starling status` shows how to admit the peer.")
    }
    if let missing, !missing.isEmpty {
      throw AdminError(
        .timedOut, "timed out; not stored yet in: \(missing.joined(separator: ", "))",
        fix:
          "The change is signed and keeps spreading; those clusters get it when they are reachable. "
          + "See `starling members`.")
    }
    if let missing = inForce?.missing, !missing.isEmpty {
      throw AdminError(
        .timedOut,
        "timed out; stored everywhere, but not in force yet in: \(missing.joined(separator: ", "))",
        fix: "See `starling get tunnels` and `starling log` there.")
    }
  }
}
