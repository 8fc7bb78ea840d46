internal import API
internal import Base
internal import Diagnosis
internal import Identity
internal import Kubernetes
internal import KubernetesIO
internal import Logging
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import Synchronization
internal import Wire

/// Keeps a `StateCopy` in a Secret, so that a ClusterSet without volumes survives the restart of all peers.
///
/// The key is the ClusterSet's ID. A peer never replaces the copy: it merges its own state into it, and writes the result
/// only if the Secret has not changed meanwhile. So all peers of a cluster can write, whatever the age of their states.
final class StateVault: Sendable {
  /// The limit on all values of a Secret (kubernetes.io, Secrets, "Size limit").
  static let sizeLimit = 1 << 20
  /// The least time between two writes.
  private static let rest: Duration = .milliseconds(500)
  /// How often an idle peer checks that the copy is still there.
  private static let checkInterval: Duration = .seconds(600)
  private static let slowestRetry: Duration = .seconds(30)

  private let secret: SecretClient
  private let logger: Logger
  private let lastProblem = Mutex<APIWarning?>(nil)
  /// The bytes that the Secret needs for the last state that was compared with it.
  private let lastSize = Mutex<Int?>(nil)
  private let task = Mutex<Task<Void, Never>?>(nil)

  /// Why the copy cannot be used or written.
  struct Failure: Error, CustomStringConvertible {
    var detail: String
    var fix: String

    var description: String { "\(detail) \(fix)" }
  }

  init?(
    _ configuration: DaemonConfiguration, _ transport: APITransport, namespace: String,
    logger: Logger
  ) {
    // A peer without its identity cannot use the copy.
    guard IdentityVault.isUsed(by: configuration), let name = configuration.kubernetes.stateSecret
    else { return nil }
    secret = SecretClient(name, namespace: namespace, transport)
    self.logger = logger
  }

  /// Why the copy is not current; `nil` if the last attempt to write it succeeded.
  var problem: APIWarning? { lastProblem.withLock { $0 } }

  var level: QuotaLevel? {
    lastSize.withLock { $0 }.map {
      QuotaLevel(.stateSecret, of: "secret/\(secret.id.key.name)", used: $0, limit: Self.sizeLimit)
    }
  }

  // MARK: Before the peer starts

  /// Returns the verified copy for a peer that has lost its data directory; `nil` if there is none to use.
  ///
  /// - Throws: `Failure` if the copy is damaged and no other peer has the state. The peer would take an empty state for
  ///   that of the ClusterSet.
  func load(for bundle: IdentityBundle) async throws -> StateCopy? {
    let genesis = try GenesisCodec.decode(bundle.genesis, crypto: .sodium)
    guard let bytes = try await secret.readPatiently(logger: logger)?[genesis.id.hex] else {
      return nil
    }
    let grants = try bundle.verified(SystemClock.now)
    do throws(Failure) {
      return try merge(grants, bytes, genesis).copy
    } catch {
      guard bundle.hasOthers else { throw error }
      logger.error("waiting for the state of other peers", metadata: ["error": "\(error)"])
      return nil
    }
  }

  /// - Returns: the merged copy, and the IDs of the changesets in `bytes`.
  private func merge(
    _ trusted: [Changeset], _ bytes: [UInt8]?, _ genesis: Genesis
  ) throws(Failure) -> (copy: StateCopy, stored: Set<Digest>) {
    do {
      let found = try bytes.map { try StateCopyCodec.decode($0) } ?? []
      let copy = try StateCopy(
        merging: trusted, found, genesis: genesis, crypto: .sodium, now: SystemClock.now)
      return (copy, Set(found.map(\.id)))
    } catch {
      throw Failure(
        detail: "The copy of the state in the Secret \(secret.id.key) is damaged (\(error)).",
        fix: "Restore the Secret from a backup, or discard the copy: "
          + secret.removalCommand(genesis.id.hex))
    }
  }

  // MARK: While the peer runs

  func start(_ engine: PeerEngine) {
    task.withLock { $0 = Task { await self.keep(engine) } }
  }

  func stop() async {
    let running = task.withLock { $0.take() }
    running?.cancel()
    await running?.value
  }

  private func keep(_ engine: PeerEngine) async {
    var saved: (ids: [Digest], until: Instant)?
    var retry = Self.rest
    await ClustersetChanges(of: engine).run(rest: Self.rest) {
      let own = try? await engine.read { peer -> StateCopy? in
        peer.isBare || peer.isRemoved ? nil : StateCopy(of: peer.state)
      }
      guard let own else { return Self.checkInterval }
      let (ids, now) = (own.changesets.map(\.id), SystemClock.now.instant)
      if let saved, saved.ids == ids, now < saved.until { return saved.until - now }
      do {
        try await save(own, of: engine)
        saved = (ids, now + Self.checkInterval)
        retry = Self.rest
        lastProblem.withLock { $0 = nil }
        return Self.checkInterval
      } catch let error as RequestFailure where error.isConflict {
        return .zero
      } catch {
        if !Task.isCancelled { report(error) }
        saved = nil
        retry = min(retry * 2, Self.slowestRetry)
        return retry
      }
    }
  }

  private func save(_ own: StateCopy, of engine: PeerEngine) async throws {
    let genesis = engine.identity.genesis
    let key = genesis.id.hex
    let content = try await secret.read()
    let (copy, stored) = try merge(own.changesets, content[key], genesis)
    // Otherwise a slice that only the copy has could not be deleted, and would return with the next restore.
    let known = Set(own.changesets.map(\.id))
    let news = copy.changesets.filter { !known.contains($0.id) }
    if !news.isEmpty { engine.ingest(copied: news) }
    let bytes = StateCopyCodec.encode(StateCopy.inOrder(copy.changesets))
    let others = content.data.keys.filter { $0 != key }.sorted()
    let size = others.reduce(bytes.count) { $0 + (content[$1]?.count ?? 0) }
    lastSize.withLock { $0 = size }
    guard Set(copy.changesets.map(\.id)) != stored else { return }
    guard size <= Self.sizeLimit else {
      let other = others.first.map { "Or delete another copy: \(secret.removalCommand($0))" }
      throw Failure(
        detail: "The Secret \(secret.id.key) would have \(size >> 10) KiB, and holds 1 MiB.",
        fix: "Give the peers of a cluster volumes, and set kubernetes.stateSecret to \"\". "
          + (other ?? "Or delete unused slices."))
    }
    try await secret.write([key: bytes], over: content)
  }

  private func report(_ error: any Error) {
    let failure =
      error as? Failure
      ?? Failure(
        detail: "The Secret \(secret.id.key) cannot be read or written: \(error).",
        fix: (error as? RequestFailure)?.isUnavailable == true
          ? "Install the Secret and its Role: run `starling upgrade`, or apply this release's chart or manifests."
          : "Check the cluster's API server. The peer keeps trying.")
    let warning = APIWarning(
      title: "The copy of the state is not current", detail: failure.detail, fix: failure.fix)
    guard lastProblem.withLock({ exchange(&$0, with: warning) }) != warning else { return }
    logger.warning(
      "cannot save the copy of the state; without volumes a restart of all peers loses changes",
      metadata: ["error": "\(failure)"])
  }
}
