internal import API
public import Base
internal import Replication
internal import Slices

/// The grants with which Kubernetes clusters sign their Slice objects.
extension AdminSession {
  /// Returns the signing key that a cluster has published. It waits a moment for a peer that has just started.
  public func signingKey(ofCluster cluster: String, _ client: PeerClient) async throws -> PublicKey
  {
    for _ in 0..<30 {
      let state = try await signingState(client)
      let table = state.snapshot.table
      guard table.value(SlicePath.cluster(cluster).text) != nil else {
        throw AdminError.usage(
          "cluster \"\(cluster)\" not found", fix: "See `starling get clusters`.")
      }
      guard let key = ClusterSigner.key(in: table.value(ClusterSigner.path(of: cluster))) else {
        try await Task.sleep(for: .milliseconds(500))
        continue
      }
      // Else a revocation of the cluster's key would hit its true holder.
      let isForeign = state.grants.contains { grant in
        grant.rootKeys?.contains(key) ?? (grant.subject == key && !grant.isSigner(of: cluster))
      }
      guard !isForeign else {
        throw AdminError(
          .failed,
          "cluster \(cluster) publishes the key \(key.short), which has other grants; nothing was sent",
          fix:
            "See `starling get grants`, and give the cluster a new key: docs/examples/slices-with-kubectl.md#replace-the-key"
        )
      }
      return key
    }
    throw AdminError(
      .failed, "cluster \(cluster) has published no signing key; nothing was sent",
      fix:
        "Only a Kubernetes cluster has one. Check that its peer runs this release: starling members"
    )
  }

  /// Revokes the signing grants of a cluster that leaves, also expired ones: the cluster could sign under them with an
  /// earlier date.
  func endSigning(of cluster: String, _ state: SigningState, _ client: PeerClient) async {
    await end(state.grants.signers(of: cluster), of: cluster, state, client)
  }

  /// Revokes the signing grants that a new one replaces: those of the cluster's earlier keys, and expired ones.
  ///
  /// - Parameters:
  ///   - state: from before the new grant.
  ///   - isSent: false if the new grant went into a file. Then only the commands are printed.
  public func endSigning(
    of cluster: String, replacedBy key: PublicKey, isSent: Bool, _ state: SigningState,
    _ client: PeerClient
  ) async {
    let replaced = state.grants.signers(of: cluster).filter {
      $0.subject != key || $0.state == .expired
    }
    guard !isSent else { return await end(replaced, of: cluster, state, client) }
    for grant in replaced {
      note("after the push, end the grant that it replaces: \(grant.revocationCommand)")
    }
  }

  /// Keeps the grants' changes. A failure is a warning, because the command's own change needs other rights.
  private func end(
    _ grants: [APIGrant], of cluster: String, _ state: SigningState, _ client: PeerClient
  ) async {
    for grant in grants {
      do {
        let ended = try await revocations(of: grant.id.hex, state, client)
        let (changeset, choice) = try sign(
          try ended.floors(keeping: .all), needs: ended.map(\.need), state, under: nil,
          message: "revoke \(KeyNames.signer(of: cluster))")
        try Delivery.check(choice)
        _ = try await Delivery(self, showsProgress: false).send([changeset], to: client)
        note("revoked the grant \(grant.id.short) of \(cluster); the slices that it signed stay")
      } catch {
        note(
          "warning: \(cluster) may still sign slices (\("\(error)")). Run: \(grant.revocationCommand)"
        )
      }
    }
  }
}

extension APIGrant {
  /// The admin signs the message, whereas the cluster could publish another key at any time.
  func isSigner(of cluster: String) -> Bool {
    message.hasPrefix("@\(KeyNames.signer(of: cluster)) ")
  }

  fileprivate var revocationCommand: String { "starling revoke \(id.short) --keep all" }
}

extension [APIGrant] {
  /// Returns the signing grants of a cluster that are not revoked, of all its keys.
  func signers(of cluster: String) -> [APIGrant] {
    filter { $0.isUnrevoked && $0.isSigner(of: cluster) }
  }
}
