internal import API
internal import Base
internal import Identity
public import Replication
internal import Slices

extension AdminSession {
  /// The grants that a key or an ID names, with what lives under them; void ones are left out.
  public func revocations(
    of subject: String, _ state: SigningState, _ client: PeerClient
  ) async throws -> [Revocation] {
    let found = try GrantLookup.find(subject, in: state.grants)
    guard !found.contains(where: { $0.rootKeys != nil }) else {
      throw AdminError(
        .failed, "a root version cannot be revoked, only replaced",
        fix: "Run `starling root rotate`.")
    }
    let live = found.filter(\.isUnrevoked)
    guard !live.isEmpty else {
      throw AdminError(
        .failed, "\(subject) is void already: \(found.map(\.detail).joined(separator: "; "))")
    }
    let registers = try await client.get("/v1/registers?scope=clusterset", as: APIRegisters.self)
      .registers
    var out: [Revocation] = []
    for grant in live {
      var detail = try await client.get("/v1/grants/\(grant.id.hex)", as: APIGrantDetail.self)
      // A floor has no room for every write that others have covered since.
      detail.live = detail.lasting(registers.standing)
      try await LogCheck.require(detail.live, with: client)
      out.append(Revocation(detail))
    }
    return out
  }

  public func show(_ revocations: [Revocation], keeping choice: KeepChoice?) {
    for revocation in revocations {
      let grant = revocation.detail.grant
      let capabilities = ChangesetSummary.capabilities(grant.capabilities)
      let table = revocation.table(
        keeping: choice.flatMap { try? revocations.part(of: $0, for: revocation) }, now: now)
      print(
        """
        \(output(.strong, "grant \(grant.id.short)")) of \(grant.subject?.short ?? "the root"): \
        \(capabilities)
        \(table.text(wide: false, style: output))

        """)
    }
  }

  /// Warns of valid and expired grants that stay with the keys of these revocations. That happens if a grant's ID was named.
  public func warnOfOtherGrants(besides revocations: [Revocation], _ state: SigningState) {
    let ended = revocations.filter { !$0.isToken }.map(\.detail.grant)
    for grant in state.grants
    where grant.isUnrevoked && grant.tokenCluster == nil
      && ended.contains(where: { $0.subject == grant.subject })
      && !ended.contains(where: { $0.id == grant.id })
    {
      note(
        "warning: the key also has the \(grant.state.rawValue) grant \(grant.id.short), which is not revoked. "
          + "Run: starling revoke \(grant.id.short)")
    }
  }

  /// Reports that a revocation has nothing to do.
  public func reportRevoked(_ subject: String, _ format: OutputFormat) throws(AdminError) {
    note("\(subject) is void already; nothing was sent")
    guard format.isStructured else { return }
    let document = try format.text(DeliveryReport())
    print("\(lines: document)")
  }

  /// Returns `choice`, or else asks at the terminal which changes to keep.
  ///
  /// - Throws: `AdminError` if a choice is needed and the terminal or the answer is missing.
  public func choose(
    _ choice: KeepChoice?, for revocations: [Revocation]
  ) throws(AdminError) -> KeepChoice {
    if let choice { return choice }
    if revocations.allSatisfy(\.candidates.isEmpty) { return .none }
    guard Terminal.isTerminal(.error), Terminal.isTerminal(.output) else {
      throw .usage(
        "this grant has changes under it; nothing was sent",
        fix: "Choose what to keep: --keep all, --keep none or --keep ID.")
    }
    let answer = Terminal.ask(
      "Keep [a]ll, [n]othing, or the IDs (separated by spaces)? ", echo: true)
    let words = (answer ?? "").split(separator: " ").map { String($0) }
    switch words.first?.lowercased() {
    case nil: throw AdminError(.failed, "nothing was chosen; nothing was sent")
    case "a", "all": return .all
    case "n", "none", "nothing": return .none
    default: return .these(words)
    }
  }

  /// Sends a changeset about trust, or writes it for others to sign.
  ///
  /// - Parameter how: the command that made it, for the hint where one signature is not enough.
  public func finish(
    _ changeset: Changeset, _ choice: GrantChoice, _ state: SigningState, to file: String?,
    _ client: PeerClient, _ format: OutputFormat, how: String
  ) async throws {
    if let file {
      try write([changeset], name: "trust", comments: [changeset.message], to: file)
      note(signingHint(choice, file))
      return
    }
    try Delivery.check(choice, how: how)
    let sent = try await original(of: changeset, state, client)
    let report = try await Delivery(self).send([sent], outbox: state.outbox, to: client)
    let done = TrustReport(sent, results: report.results)
    try print(done, format) {
      sent.grant == nil ? "changeset \(sent.id.short) accepted\n" : "grant \(sent.id.hex)\n"
    }
    await sealUsedTokens(state, client, ended: sent.floors)
  }

  /// Returns the valid grant that a changeset only repeats, or else that changeset. A second grant would outlast the
  /// revocation of the first.
  func original(
    of changeset: Changeset, _ state: SigningState, _ client: PeerClient
  ) async throws -> Changeset {
    guard let grant = changeset.grant, changeset.writes.isEmpty, changeset.floors.isEmpty else {
      return changeset
    }
    let revoked = KnownRevocations(context, of: state.clusterSet)
    for known in state.grants where known.state == .valid && known.subject == grant.subject {
      guard known.under == changeset.under, known.message == changeset.message else { continue }
      // This peer may not have the revocation yet.
      if revoked.ends([state.clusterSet] + state.chain(of: known.id)) { continue }
      let earlier = try await client.changeset(known.id).0
      guard earlier.grant == grant else { continue }
      note("the key has this grant already")
      return earlier
    }
    return changeset
  }

  /// Takes a cluster out: its admission, and the grants of its peers and tokens.
  public func remove(
    cluster: String, force: Bool, ignoresAbsent: Bool = false, _ request: ChangeRequest
  ) async throws {
    try await withPeer { client in
      let state = try await signingState(client)
      if ignoresAbsent, !ClusterRemoval.exists(cluster, in: state.snapshot, grants: state.grants) {
        note("cluster \(cluster) not found; nothing was sent")
        return try await followRemoval(of: cluster, state, request, client)
      }
      let removal = try ClusterRemoval(
        cluster, from: state.snapshot, grants: state.grants, force: force)
      let loss = await client.trafficLoss(
        in: removal.slices, by: removal.writes, on: state.snapshot)
      if !request.format.isStructured {
        // No rollback gives a cluster its grants back.
        let warnings = loss.map { $0.text(style: output, canRollBack: false) }
        print(removal.text(style: output) + warnings.joined())
      }
      warnOfPrimaries(in: cluster, state.snapshot)
      try preview(["remove cluster \(cluster)"], writes: removal.writes)
      _ = try keyPath()
      try confirm("Remove cluster \(cluster)?", isConfirmed: request.isConfirmed)
      let key = try signingKey()
      let needs = removal.needs { id in Set(state.chain(of: id)).union([state.clusterSet]) }
      let choice = try state.choice(
        for: key.publicKey, needs: needs, under: request.under, now: now)
      try Delivery.check(choice)
      await endSigning(of: cluster, state, client)
      var builder = try state.builder(choice, signer: key.signer, now: now)
      let changeset = try builder.changeset(
        writes: removal.writes, floors: removal.floors,
        message: request.message.isEmpty ? "remove cluster \(cluster)" : request.message,
        after: state.snapshot)
      let delivery = Delivery(
        self, wait: request.wait, showsProgress: !request.format.isStructured)
      var report = try await delivery.send([changeset], outbox: state.outbox, to: client)
      report.trafficLoss = loss
      // The last cluster leaves none to wait for.
      if report.total == 0 { (report.confirmed, report.total, report.inForce) = (nil, nil, nil) }
      try print(report, request.format) {
        "\(report.progressLine ?? "changeset \(changeset.id.short) accepted")\n"
      }
      await sealUsedTokens(state, client, ended: changeset.floors)
      try report.checkArrival()
    }
  }

  /// A removed cluster cannot hand a name over, so only a forced switch moves it afterwards.
  private func warnOfPrimaries(in cluster: String, _ snapshot: RegisterSnapshot) {
    for slice in ClustersetView(snapshot.table).slices(of: cluster) {
      for primary in slice.traffic.primaries where primary.cluster == cluster {
        note(
          "warning: \(cluster) is the primary of \(primary.service), so no cluster will serve it. Run `starling switch \(primary.service) --to CLUSTER` first. Afterwards that needs --force, and does not reset open connections"
        )
      }
    }
  }

  /// Reports a cluster that is gone already. With `--wait` it first waits for the change that removed it.
  private func followRemoval(
    of cluster: String, _ state: SigningState, _ request: ChangeRequest, _ client: PeerClient
  ) async throws {
    var done = DeliveryReport()
    if let wait = request.wait {
      let removals = state.changesets(of: [SlicePath.cluster(cluster).text])
      try await Delivery(self, wait: wait, showsProgress: !request.format.isStructured)
        .follow(removals, for: wait, client, &done)
    }
    // The last cluster leaves none to wait for.
    if done.total == 0 { done = DeliveryReport() }
    try report(done, request)
    try done.checkArrival()
  }
}
