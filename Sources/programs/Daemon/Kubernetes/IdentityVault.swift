internal import Base
internal import Identity
internal import Kubernetes
internal import KubernetesIO
public import Logging
internal import Membership
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import Wire

/// Keeps who this peer is in a Secret of its cluster, so that the loss of every Pod and volume costs no
/// new token: an empty data directory is filled from there before the peer starts.
///
/// Each peer has an entry of its own in the Secret, by the name of its Pod, which a StatefulSet gives again.
public struct IdentityVault: Sendable {
  let secret: SecretClient
  let entry: String
  let logger: Logger

  static let entryLimit = 64
  /// How often the identity is compared with what was written. Gateway keys appear without a change of the state.
  static let interval: Duration = .seconds(5)
  private static let rest: Duration = .milliseconds(250)

  init?(
    _ configuration: DaemonConfiguration, _ transport: APITransport, namespace: String,
    logger: Logger
  ) {
    guard let name = configuration.kubernetes.identitySecret else { return nil }
    secret = SecretClient(name, namespace: namespace, transport)
    entry = Self.entry(configuration.kubernetes.podName)
    self.logger = logger
  }

  static func isUsed(by configuration: DaemonConfiguration) -> Bool {
    configuration.platform == .kubernetes && configuration.kubernetes.identitySecret != nil
  }

  /// What a Secret takes as the name of an entry.
  static func entry(_ host: String) -> String {
    let label = host.prefix { $0 != "." }.lowercased().utf8
      .filter { (0x61...0x7a).contains($0) || (0x30...0x39).contains($0) || $0 == 0x2d }
    return String(decoding: label.prefix(63), as: UTF8.self) + ".json"
  }

  /// The entries of all peers, ascending by name. Damaged ones are left out.
  static func bundles(in content: SecretClient.Content) -> [(name: String, bundle: IdentityBundle)]
  {
    content.data.keys.filter { $0.hasSuffix(".json") }.sorted().prefix(entryLimit).compactMap {
      name in (try? IdentityBundle(json: content[name] ?? [])).map { (name, $0) }
    }
  }

  // MARK: Before the peer starts

  /// Fills a data directory that has joined nothing. Waits while the API server is away: only it knows
  /// whether this peer had an identity before. A damaged entry is an error and never skipped.
  public static func restore(
    _ configuration: DaemonConfiguration, logger: Logger
  ) async throws {
    guard isUsed(by: configuration) else { return }
    let store = try PeerStore.open(configuration, logger: logger)
    defer { store.close() }
    guard try store.value(PeerIdentity.genesisKey) == nil else { return }
    try await APITransport.with(configuration.kubernetes) { transport, namespace in
      guard
        let vault = IdentityVault(configuration, transport, namespace: namespace, logger: logger),
        let bundle = try await vault.stored(), !vault.isOther(bundle, than: configuration)
      else { return }
      let states = StateVault(configuration, transport, namespace: namespace, logger: logger)
      let copy = try await states?.load(for: bundle)
      try bundle.restore(
        to: store, now: SystemClock.now, copied: copy?.changesets ?? [],
        missing: missingState(of: bundle, with: copy))
      logger.notice(
        "identity restored from Secret",
        metadata: ["cluster": "\(bundle.cluster)", "copied": "\(copy?.changesets.count ?? 0)"])
    }
  }

  /// A copy that admits no other peer, although the identity knows of one, is too old to say who the peers are.
  private static func missingState(of bundle: IdentityBundle, with copy: StateCopy?)
    -> MissingState?
  {
    if let copy, copy.peerCount > 1 || !bundle.hasOthers { return .slices }
    return bundle.hasOthers ? .all : nil
  }

  /// `nil` if nothing is kept for this peer.
  private func stored() async throws -> IdentityBundle? {
    guard let bytes = try await secret.readPatiently(logger: logger)?[entry] else { return nil }
    do {
      return try IdentityBundle(json: bytes)
    } catch {
      throw IdentityBundle.Damaged(
        description:
          "\(entry) in \(secret.id) is damaged (\(error)): delete it to join as a new peer")
    }
  }

  /// A peer that is configured with another cluster's name is a new peer.
  private func isOther(
    _ bundle: IdentityBundle, than configuration: DaemonConfiguration
  ) -> Bool {
    guard let name = configuration.cluster, name != bundle.cluster else { return false }
    logger.warning(
      "the identity Secret belongs to another cluster; ignored",
      metadata: ["cluster": "\(bundle.cluster)"])
    return true
  }

  // MARK: While the peer runs

  private struct Snapshot: Equatable, Sendable {
    var bundle: IdentityBundle
    /// See `Peer.isBare`.
    var isBare: Bool
  }

  /// Writes who the peer is, at once and when something of it changes, until it is cancelled. Starts the second peer
  /// if this one has a token for it.
  func keep(_ engine: PeerEngine, _ store: ChangesetStore, seeds: [String]) async {
    var written: Snapshot?
    var complaint = ""
    await ClustersetChanges(of: engine).run(rest: Self.rest) {
      guard let snapshot = await current(engine, store, seeds), snapshot != written else {
        return Self.interval
      }
      var warning: Logger.Message =
        "cannot save the peer's identity; if its volume is lost it will need a new token"
      do throws(RequestFailure) {
        let isScalingDue = try await save(snapshot, store)
        warning = "cannot start the second peer"
        if isScalingDue { try await scaleUp() }
        (written, complaint) = (snapshot, "")
      } catch {
        if error.isConflict { return .zero }
        if error.description != complaint, !Task.isCancelled {
          logger.warning(warning, metadata: ["error": "\(error)"])
        }
        complaint = error.description
      }
      return Self.interval
    }
  }

  private func current(
    _ engine: PeerEngine, _ store: ChangesetStore, _ seeds: [String]
  ) async -> Snapshot? {
    let identity = engine.identity
    guard let secrets = try? IdentityBundle.Secrets(store) else { return nil }
    // Without a grant the peer could not come back. A joining one has none yet, and a damaged store may have lost it.
    return try? await engine.read { peer -> Snapshot? in
      guard !peer.isJoining, identity.hasGrant(in: peer.state) else {
        return nil
      }
      var bundle = IdentityBundle(identity, peer, secrets, seeds: seeds)
      // A bare peer does not know the others yet.
      if peer.isBare, peer.configuration.missing == .all { bundle.hasOthers = true }
      return Snapshot(bundle: bundle, isBare: peer.isBare)
    }
  }

  /// Writes this peer's entry and the spare tokens in one request, so that a new Pod finds both or neither.
  ///
  /// - Returns: whether the StatefulSet still has to be scaled up.
  private func save(
    _ snapshot: Snapshot, _ store: ChangesetStore
  ) async throws(RequestFailure) -> Bool {
    let content = try await secret.read()
    var bundle = snapshot.bundle
    if snapshot.isBare, let stored = content[entry] { bundle = bundle.keepingOthers(of: stored) }
    let json = bundle.json
    guard json.count <= IdentityBundle.limit else {
      throw RequestFailure(description: "the identity is too large")
    }
    guard content[entry] != nil || content.data.count < Self.entryLimit else {
      throw RequestFailure(
        description:
          "\(secret.id) has \(content.data.count) entries: delete those of removed peers")
    }
    let given = Self.tokens(try? store.value(StoreMeta.spareTokens))
    let bundles = [bundle] + Self.bundles(in: content).map(\.bundle)
    let spares = Self.unused(Self.tokens(content[Self.spareKey]) + given, of: bundle, by: bundles)
    var values = [entry: json]
    if !spares.isEmpty { values[Self.spareKey] = spares.lines }
    if !given.isEmpty { values[Self.scalingKey] = Array("\(Self.replicas)".utf8) }
    values = values.filter { content[$0.key] != $0.value }
    let removed = spares.isEmpty && content[Self.spareKey] != nil ? [Self.spareKey] : []
    if !values.isEmpty || !removed.isEmpty {
      try await secret.write(values, removing: removed, over: content)
    }
    if !given.isEmpty { try? store.setValue(nil, for: StoreMeta.spareTokens) }
    return !given.isEmpty || content[Self.scalingKey] != nil
  }

  // MARK: Other peers of the cluster

  /// Whether the Secret has an identity for a Pod that the ClusterSet still admits.
  func canRestore(_ pod: String, _ engine: PeerEngine) async -> Bool {
    guard let bytes = (try? await secret.read())?[Self.entry(pod)],
      let bundle = try? IdentityBundle(json: bytes), bundle.cluster == engine.identity.cluster,
      let key = (try? bundle.verified(SystemClock.now))?.last?.grant?.subject
    else { return false }
    let isAdmitted = try? await engine.read { peer in
      peer.admitted.values.contains { $0.key == key && $0.id != peer.id }
    }
    return isAdmitted == true
  }

  /// The CAs of all peers of this cluster. Peers that joined with release 0.2.0 have one each, and one of these is
  /// published.
  func authorities(of cluster: String) async -> [ClusterCA] {
    guard let content = try? await secret.read() else { return [] }
    return Self.bundles(in: content).filter { $0.bundle.cluster == cluster }.compactMap {
      let pem = String(decoding: $0.bundle.authority, as: UTF8.self)
      return try? ClusterCA(pem: pem, path: "\(secret.id), \($0.name)")
    }
  }
}
