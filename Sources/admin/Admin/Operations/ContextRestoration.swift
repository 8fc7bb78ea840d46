internal import API
public import Base
internal import Identity
internal import POSIX
internal import Replication
internal import Wire

/// `starling context restore`: rebuilds an admin's context on a new machine from a key and a peer.
///
/// Anyone can make a genesis that lists a public key. So the peer's genesis counts only if the key has signed a change in
/// that ClusterSet, or if the admin names its ID.
public struct ContextRestoration: Sendable {
  private let session: AdminSession
  private let contexts: [String]
  private let expected: Digest?

  /// Prepares the command.
  ///
  /// - Parameters:
  ///   - contexts: of the kubeconfig; empty: the session's peer is asked.
  ///   - expected: the ID of the ClusterSet, from a source that the admin trusts.
  public init(_ session: AdminSession, contexts: [String], expected: Digest?) {
    (self.session, self.contexts, self.expected) = (session, contexts, expected)
  }

  public func run() async throws {
    let addresses =
      contexts.isEmpty ? [try session.peerAddress()] : contexts.map(PeerAddress.kubernetes)
    let genesis = try await firstContact(addresses[0]) { try await verifiedGenesis($0) }
    if let known = try session.genesis(), known.id != genesis.id {
      throw AdminError(
        .failed,
        "\(session.context.path) names another ClusterSet, \(known.name) (\(known.id.short)); nothing was changed",
        fix: "Give a new context file, in a directory of its own, with --config.")
    }
    var clusters: [(cluster: String, context: String)] = []
    for (context, address) in zip(contexts, addresses) {
      let status = try await firstContact(address) {
        try await $0.get("/v1/status", as: APIStatus.self)
      }
      guard status.clusterSet?.id == genesis.id else {
        throw AdminError(
          .failed, "\(context): it is not a member of \(genesis.name); nothing was changed",
          fix: "Leave this context out.")
      }
      clusters.append((status.cluster, context))
    }
    try save(genesis, peer: addresses[0])
    let restored = try session.reloaded()
    let pinned = try await firstContact(addresses[0]) { try await restored.pinAuthorities($0) }
    try session.reloaded().remember(contexts: clusters)
    try await session.reloaded().rememberPeers(at: addresses[0])
    session.print(
      """
      restored the context of the ClusterSet \(genesis.name) (\(genesis.id.short)) in \(session.context.path)
      its clusters: \(pinned.joined(separator: ", "))

      """)
  }

  /// No CA is known yet, so `body` has to verify all that it receives.
  private func firstContact<T: Sendable>(
    _ address: PeerAddress, _ body: (PeerClient) async throws -> T
  ) async throws -> T {
    do {
      return try await session.withPeer(
        at: address, signer: try session.signingKey().signer, authorities: nil, isVerified: false,
        body)
    } catch let error as AdminError where error.message.hasPrefix("The key may not read") {
      throw AdminError(
        .failed,
        "\(address): its ClusterSet gives the key \(try session.keyPath()) no rights; nothing was changed",
        fix:
          "Give its present root key, or a key with a grant. The next root key has no rights before a rotation."
      )
    }
  }

  private func verifiedGenesis(_ client: PeerClient) async throws -> Genesis {
    let (genesis, key) = (try await client.genesis(), try session.signingKey().publicKey)
    if let expected {
      guard expected == genesis.id else {
        throw AdminError(
          .failed,
          "\(client.address) belongs to the ClusterSet \(genesis.name) (\(genesis.id.short)), not to \(expected.short); nothing was changed"
        )
      }
      return genesis
    }
    let grants = try await client.get("/v1/grants", as: APIGrants.self).grants
    // A root version has the signatures of its own keys too.
    for grant in grants where grant.id != genesis.id {
      let isSigned = grant.author == key || grant.rootKeys?.contains(key) == true
      let isUnderRoot = grants.contains {
        $0.id == grant.under && $0.rootKeys?.contains(key) == true
      }
      guard isSigned || isUnderRoot else { continue }
      if try await client.changeset(grant.id).0.isSigned(by: key, in: genesis.id) { return genesis }
    }
    throw AdminError(
      .failed,
      "the key \(key.short) has signed no grant in \(genesis.name) (\(genesis.id.short)), so nothing shows that this ClusterSet is yours; nothing was changed",
      fix:
        "Give its ID with --id. Another admin gets it from: starling status -o jsonpath='{.clusterSet.id}'"
    )
  }

  private func save(_ genesis: Genesis, peer: PeerAddress) throws(AdminError) {
    var context = session.context
    if try session.genesis() == nil {
      let path = AdminSession.absolute("\(context.folder)/genesis")
      if Files.exists(path) {
        guard try ClusterSetMaker.read(path).id == genesis.id else {
          throw AdminError(
            .failed, "\(path) is the genesis of another ClusterSet; nothing was changed",
            fix: "Give a new context file, in a directory of its own, with --config.")
        }
      } else {
        try TextFile.makeDirectory(context.folder)
        try TextFile.write(genesis.bytes, to: path)
      }
      context.genesis = path
    }
    context.clusterSet = genesis.name
    context.key = AdminSession.absolute(key: try session.keyPath())
    context.peer = peer.description
    try context.save()
  }
}

extension Changeset {
  /// Returns whether the key has signed this change of a ClusterSet.
  func isSigned(by key: PublicKey, in id: Digest) -> Bool {
    clusterSet == id
      && endorsements.contains {
        $0.key == key && Sodium.verify($0.signature, signedBytes, by: key)
      }
  }
}
