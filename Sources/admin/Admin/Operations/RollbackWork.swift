internal import API
internal import Base
internal import Replication
internal import Slices

extension AdminSession {
  /// Signs the version that a slice had before its last change, as a new change.
  public func rollBack(slice name: String, _ request: ChangeRequest) async throws {
    let (last, seen) = try await lastChange(of: name)
    var request = request
    if request.message.isEmpty {
      request.message = "slice \(name): rollback of \(last.changeset.id.short)"
    }
    try await change(request) { snapshot throws(AdminError) in
      // Otherwise the change to take back would be another one.
      guard snapshot.base(ofSlice: name) == seen.base(ofSlice: name) else {
        throw AdminError(
          .moved, "slice \(name) changed meanwhile; nothing was sent",
          fix: "Run the command again and check the new plan.")
      }
      return try last.plan(snapshot, now: now)
    }
  }

  /// Returns the version that a slice had before its last change, as the text of a manifest.
  public func previousVersion(ofSlice name: String) async throws -> String {
    let (last, snapshot) = try await lastChange(of: name)
    return ManifestFile.text(
      try last.previousVersion(in: snapshot), base: snapshot.base(ofSlice: name).hex)
  }

  private func lastChange(of slice: String) async throws -> (LastChange, RegisterSnapshot) {
    try await withPeer { client in
      let state = try await signingState(client)
      let known = KnownRevocations(context, of: state.clusterSet)
      var proof = ChangesetProof(genesis: try await genesis(client), now: now) {
        try await client.changeset($0).0
      }
      proof.heed(try await revocations(shownIn: state, client))
      proof.heed(known.floors, from: known.path)
      let last = try await LastChange(of: slice, registers: state.registers) {
        try await proof.verified($0)
      }
      return (last, state.snapshot)
    }
  }

  /// Returns the revocations and root changes that a peer shows. They need no proof: a false one only stops the rollback.
  private func revocations(shownIn state: SigningState, _ client: PeerClient) async throws
    -> [Floor]
  {
    // Any member can sign a floor on any grant. It revokes only if the grant has ended.
    let standing = Set(state.grants.filter { $0.state != .void }.map(\.id))
    var out = state.floors.filter {
      $0.counting && $0.floor == .max && !standing.contains($0.grant)
    }.map {
      Floor(grant: $0.grant, time: .max, keep: $0.keep)
    }
    for version in state.grants
    where version.rootKeys != nil && version.id != state.clusterSet
      && (version.state == .valid || version.state == .superseded)
    {
      out += KnownRevocations.floors(of: try await client.changeset(version.id).0)
    }
    return out
  }
}
