internal import API
internal import Base
internal import Identity
internal import Replication
internal import Wire

/// `starling replace`.
extension AdminSession {
  /// Ends a cluster's peers and makes a token for the new one, in one signed change.
  ///
  /// - Parameter isConfirmed: even if one of them answers now, or the token of an earlier run is still open.
  public func replacePeers(
    _ request: TokenRequest, isConfirmed: Bool
  ) async throws -> MadeToken {
    try request.check()
    return try await withPeer(at: try await peer(outside: request.cluster)) { client in
      let members = try await client.get("/v1/members", as: [APIMember].self)
      let old = members.filter { $0.cluster == request.cluster }
      var tokens: [APIGrant] = []
      if old.isEmpty { tokens = try await tokensOfEarlierRun(request.cluster, client) }
      if old.isEmpty, tokens.isEmpty {
        throw AdminError.usage(
          "the cluster \(request.cluster) has no peers",
          fix: "To add it: starling token create --cluster \(request.cluster)")
      }
      guard let answering = members.first(where: \.isSelf), answering.cluster != request.cluster,
        members.contains(where: { $0.cluster != request.cluster })
      else {
        throw AdminError.usage(
          "\(client.address) is a peer of \(request.cluster) and cannot admit its own replacement",
          fix: "Name a peer of another cluster with --peer.")
      }
      for peer in old {
        let addresses = peer.addresses.joined(separator: ", ")
        note("ends: \(peer.key.fingerprint), \(peer.state.rawValue), \(addresses)")
      }
      for token in tokens {
        note("ends: the token \(token.id.short), made \(Age.text(token.at, now: now)) ago")
      }
      try preview(request)
      if !tokens.isEmpty {
        try confirm(
          "\(request.cluster) has a token from an earlier replacement. End its tokens?",
          isConfirmed: isConfirmed)
      }
      let present: [APIMember.State] = [.alive, .degraded, .suspect]
      if old.contains(where: { present.contains($0.state) }) {
        try confirm(
          "A peer of \(request.cluster) is alive. Remove it?", isConfirmed: isConfirmed)
      }
      let made = try await makeToken(request, with: client)
      if let state = try? await signingState(client) {
        await endSigning(of: request.cluster, state, client)
      } else {
        let name = KeyNames.signer(of: request.cluster)
        note("warning: cannot read the grants. If \(name) has one, run: starling revoke \(name)")
      }
      let known = KnownPeers(context, of: made.token.genesis.id)
      known.save(known.entries.filter { $0.cluster != request.cluster })
      if !knownContexts(of: made.token.genesis).isEmpty {
        note("`starling install --context CONTEXT --cluster \(request.cluster)` needs no token")
      }
      return made
    }
  }

  /// Returns a cluster's open tokens if one is from an earlier run and unused, and else none. That token may be lost.
  private func tokensOfEarlierRun(
    _ cluster: String, _ client: PeerClient
  ) async throws -> [APIGrant] {
    let grants = try await client.get("/v1/grants", as: APIGrants.self).grants
    let tokens = Enrolments.open(in: grants).filter { $0.cluster == cluster }
    let prefix = MadeToken.replacementPrefix(cluster)
    let isAwaited = tokens.contains { $0.all.isEmpty && $0.token.message.hasPrefix(prefix) }
    return isAwaited ? tokens.map(\.token) : []
  }

  /// The usual peer may be the one that is replaced. Unless a flag names it, another remembered one then stands in.
  private func peer(outside cluster: String) async throws -> PeerAddress {
    guard try namedByFlag() == nil, let genesis = try genesis(), !knownContexts(of: genesis).isEmpty
    else { return try peerAddress() }
    _ = try signingKey()
    for address in memberAddresses(of: genesis) {
      let status = try? await withPeer(at: address) { client in
        try await client.get("/v1/status", as: APIStatus.self)
      }
      if let status, status.phase == .joined, status.cluster != cluster { return address }
    }
    return try peerAddress()
  }
}
