internal import Slices

/// Finds the names of a slice whose writes may go to two clusters, or to none.
struct PrimaryDiagnosis {
  struct Problem {
    var code: FindingCode
    var message: String
    var fix: String
  }

  let slice: SliceView
  let drained: Set<String>
  /// That of the asked peer; `nil` if it is no member.
  let reachability: Reachability?

  var findings: [Finding] {
    Set(slice.primaries.keys).union(slice.services.filter(slice.maySplit).map(\.service)).sorted()
      .flatMap { service in
        problems(of: service).map {
          var finding = Finding($0.code, "service/\(service)", $0.message).attributed(to: "")
          finding.advice = $0.fix
          return finding
        }
      }
  }

  func problems(of name: ServiceName) -> [Problem] {
    let exports = (slice.service(name)?.exports ?? []).sorted { $0.cluster < $1.cluster }
    guard let state = slice.primaries[name] else {
      guard slice.service(name).map(slice.maySplit) == true else { return [] }
      let clusters = exports.filter(\.hasVolumes).map(\.cluster).joined(separator: ", ")
      return [
        Problem(
          code: .databaseSplit,
          message:
            "Pods with persistent volumes serve it in \(clusters), so a failover can split its writes",
          fix:
            "Run `starling export \(name) --primary CLUSTER`. If all of them may take writes, use --active-active instead."
        )
      ]
    }
    var out = exports.filter { $0.cluster != state.serving }.compactMap { export in
      slice.obstacleToClosing(export).map {
        Problem(
          code: .primaryNotEnforced,
          message:
            "\(export.cluster) is not its primary, and cannot keep its own clients from it, because \($0)",
          fix: "Remove the cause, or stop the Service's Pods in \(export.cluster).")
      }
    }
    let target = state.wanted?.cluster ?? state.token?.holder ?? "CLUSTER"
    if state.wanted == nil {
      out.append(
        Problem(
          code: .primaryNotDeclared,
          message: "it has one primary, and traffic.primaries no longer lists it",
          fix:
            "Run `starling switch \(name) --to \(target)`, and add the entry to your manifest. To let all clusters serve, run `starling export \(name) --active-active`."
        ))
    }
    let unaware = exports.map(\.cluster).filter { state.wanted == nil && state.records[$0] == nil }
    if let first = unaware.first {
      out.append(
        Problem(
          code: .primaryNotEnforced, message: "\(first) does not know that it has one primary",
          fix: "Run `starling switch \(name) --to \(target)`."))
    }
    for export in exports {
      guard let token = state.token, export.cluster != token.holder,
        let record = state.records[export.cluster], record.isServing, record.epoch < token.epoch
      else { continue }
      out.append(
        Problem(
          code: .primaryNotEnforced,
          message:
            "\(export.cluster) has not closed it since the forced switch, and its clients may still write there",
          fix: "Stop the database in \(export.cluster), or let the cluster return."))
    }
    if let primary = state.serving, let (reason, fix) = obstacle(to: name, in: primary) {
      let other = exports.first { $0.cluster != primary }?.cluster
      out.append(
        Problem(
          code: .noPrimary, message: "no cluster serves it: its primary \(primary) \(reason)",
          fix: fix + (other.map { ", or see `starling switch --help` to move it to \($0)." } ?? ".")
        ))
    }
    let awaited = state.awaited.prefix(8).joined(separator: ", ")
    if state.serving == nil, let problem = removedPrimary(of: name, state, exports) {
      out.append(problem)
    } else if state.serving == nil {
      let reason =
        !awaited.isEmpty
        ? "the switch to \(target) waits for \(awaited), whose own clients may still write there"
        : state.wanted?.isPaused == false
          ? "\(target) has not opened it yet" : "the switch to \(target) is paused"
      out.append(
        Problem(
          code: .noPrimary, message: "no cluster serves it: \(reason)",
          fix: "Run `starling switch \(name) --to \(target)`."))
    } else if state.token == nil {
      out.append(
        Problem(
          code: .primaryNotEnforced,
          message: "\(awaited) has not confirmed that \(target) is its primary",
          fix: "Check that the peers and node agents there run."))
    }
    return out
  }

  /// Returns the problem of a name that waits for a cluster that is no longer a member.
  private func removedPrimary(
    of name: ServiceName, _ state: PrimaryState, _ exports: [ServiceExport]
  ) -> Problem? {
    // A peer outside the slice has no records, so its token can be that of an old takeover.
    let holders = state.records.isEmpty ? [] : state.token.map { [$0.holder] } ?? state.awaited
    let named = holders + [state.wanted?.cluster].compactMap { $0 }
    guard let gone = named.first(where: { slice.member($0) == nil }) else { return nil }
    let next = (named + exports.map(\.cluster)).first {
      slice.member($0) != nil && !drained.contains($0) && slice.drains[name]?[$0] == nil
    }
    let command = "starling switch \(name) --to \(next ?? "CLUSTER")"
    return Problem(
      code: .noPrimary, message: "no cluster serves it: its primary \(gone) has left the slice",
      fix: holders.contains(gone)
        ? "Stop the database in \(gone), promote a standby, and switch to its cluster, as in `\(command) --force`."
        : "Switch to the cluster that has the writable database, as in `\(command)`.")
  }

  /// Returns why the clients do not reach a primary that has opened the Service.
  private func obstacle(to name: ServiceName, in primary: String) -> (String, fix: String)? {
    if let service = slice.service(name), service.export(of: primary) == nil {
      return ("does not export it", "Export it there")
    }
    if drained.contains(primary) || slice.drains[name]?[primary] != nil {
      return ("is drained", "Undrain it")
    }
    guard let reachability, !reachability.mayReach(primary), reachability.stale.contains(primary)
    else { return nil }
    return ("does not answer", "Let it return")
  }
}
