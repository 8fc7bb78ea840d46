internal import API
internal import Base
internal import Identity
public import Replication

/// Ends join tokens, so that a copy of one is worthless.
extension AdminSession {
  /// Goes with every change that an admin signs: seals the tokens that one peer has joined with. A failure
  /// is a note, since the change itself succeeded.
  ///
  /// - Parameter ended: grants that the change itself ended.
  public func sealUsedTokens(
    _ state: SigningState, _ client: PeerClient, ended: [Floor] = []
  ) async {
    let used = Enrolments.open(in: state.grants).filter { entry in
      !entry.all.isEmpty && entry.enrolled.count < 2
        && !ended.contains { $0.grant == entry.token.id }
    }
    guard !used.isEmpty else { return }
    do {
      let seals = try seals(of: used, state)
      guard !seals.isEmpty else { return }
      _ = try await Delivery(self).send(seals, to: client)
      let sealed = Set(seals.flatMap(\.floors).map(\.grant))
      let clusters = used.filter { sealed.contains($0.token.id) }.map(\.cluster)
      note("sealed the used join tokens of: \(clusters.joined(separator: ", "))")
    } catch {
      note("warning: used join tokens are still open: \(AdminError.from(error).message)")
    }
  }

  /// Seals all tokens that were used, and ends those that expired unused.
  public func sealAllTokens(isConfirmed: Bool, _ client: PeerClient) async throws {
    let state = try await signingState(client)
    let clusters = try await client.get("/v1/status", as: APIStatus.self).clusters
    let chosen = Enrolments.open(in: state.grants).filter { entry in
      let name = "\(entry.token.id.short)  \(entry.cluster)"
      switch entry.all.count {
      case 0 where entry.token.state != .expired:
        note("\(name): unused and valid, stays open")
        return false
      case 0 where clusters.alive < clusters.admitted:
        note(
          "\(name): stays open while a cluster is unreachable, because a peer may have joined there"
        )
        return false
      case 0: note("\(name): expired")
      case _ where entry.enrolled.count < 2:
        let key = entry.enrolled.first?.subject
        note("\(name): used by \(key.map { $0.fingerprint } ?? "a revoked peer")")
      default:
        note(
          "\(name): used by \(entry.enrolled.count) peers; choose one: starling token seal "
            + "\(entry.token.id.short) --keep ID")
        return false
      }
      return true
    }
    try preview(ending: chosen.map(\.seal))
    let seals = try seals(of: chosen, state)
    let count = seals.reduce(0) { $0 + $1.floors.count }
    if count < chosen.count { note("\(chosen.count - count) tokens need another admin's key") }
    guard count > 0 else { return note("nothing to seal") }
    try confirm("Seal \(count) join tokens?", isConfirmed: isConfirmed, isOptional: true)
    _ = try await Delivery(self).send(seals, outbox: state.outbox, to: client)
    note("sealed \(count) join tokens")
  }

  /// Keeps the enrolments of each token. Leaves out tokens that this key may not end.
  private func seals(
    of tokens: [Enrolments], _ state: SigningState
  ) throws(AdminError) -> [Changeset] {
    let key = try signingKey()
    var floors: [GrantChoice: [Floor]] = [:]
    for entry in tokens {
      let above = Set(state.chain(of: entry.token.id).dropLast())
      let need = NeededRight.floor(on: entry.token.id, by: above)
      guard let choice = try? state.choice(for: key.publicKey, needs: [need], now: now),
        choice.threshold == 1
      else { continue }
      floors[choice, default: []].append(entry.seal)
    }
    var changesets: [Changeset] = []
    for (choice, floors) in floors.sorted(by: { $0.key.grant < $1.key.grant }) {
      var builder = try state.builder(choice, signer: key.signer, now: now)
      changesets.append(
        try builder.changeset(
          floors: Array(floors.prefix(Changeset.maximumWrites)), message: "seal used join tokens",
          after: state.snapshot))
    }
    return changesets
  }
}
