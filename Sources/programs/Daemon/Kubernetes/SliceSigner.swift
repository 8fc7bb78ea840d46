internal import Base
internal import Identity
internal import Kubernetes
internal import KubernetesIO
internal import Logging
internal import Operator
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import Slices
internal import Synchronization
internal import Wire

/// Runs `SliceSigning` while this peer leads, and carries out its decisions.
actor SliceSigner {
  /// How often the Secret is read while nothing changes. An admin may have removed the key.
  private static let interval: Duration = .seconds(60)
  private static let followTime: Duration = .seconds(30)

  private nonisolated let changes: ClustersetChanges
  private nonisolated let latest = Mutex<[String: SliceOutcome]>([:])
  private nonisolated let lasting = Mutex<[EventRecorder.Statement]>([])
  private let connection: ClusterConnection
  private let engine: PeerEngine
  private let vault: SignerVault
  private let logger: Logger
  private let onChange: @Sendable () -> Void
  private var core: SliceSigning
  private var events = EventRecorder()
  /// The Secret as it was last read; `nil` if it cannot be used.
  private var content: SignerVault.Content?
  private var nextRead = Instant.zero
  /// The UIDs of the objects that existed when the CRD was last read.
  private var known: Set<String> = []
  private var followers: [Digest: Task<Void, Never>] = [:]
  private var complaint = ""

  /// - Parameter onChange: called when `outcomes` has changed.
  init(
    _ connection: ClusterConnection, namespace: String, engine: PeerEngine, logger: Logger,
    onChange: @escaping @Sendable () -> Void
  ) {
    self.connection = connection
    self.engine = engine
    self.logger = logger
    self.onChange = onChange
    changes = ClustersetChanges(of: engine)
    vault = SignerVault(namespace: namespace, connection.transport)
    core = SliceSigning(cluster: engine.identity.cluster)
  }

  nonisolated var outcomes: [String: SliceOutcome] { latest.withLock { $0 } }
  nonisolated var warnings: [EventRecorder.Statement] { lasting.withLock { $0 } }

  /// Call it when Slice objects or the leadership have changed.
  nonisolated func wake() { changes.wake() }

  /// Runs until the task is cancelled.
  nonisolated func run() async {
    await changes.run(rest: .milliseconds(100)) { await self.step() }
    await follow([])
  }

  /// - Returns: the time after which to run again.
  private func step() async -> Duration {
    guard await connection.lease.mayWrite, let objects = await connection.watch.objects else {
      (core, nextRead, known) = (SliceSigning(cluster: engine.identity.cluster), .zero, [])
      show([:])
      lasting.withLock { $0 = [] }
      follow([])
      return .seconds(5)
    }
    do {
      if SystemClock.instant >= nextRead { try await readSecret() }
      let delay = try await reconcile(objects.all(.slices).compactMap { SliceObject($0) })
      complaint = ""
      return min(delay ?? Self.interval, Self.interval)
    } catch {
      nextRead = .zero
      if (error as? RequestFailure)?.isConflict == true { return .zero }
      if complaint != "\(error)", !Task.isCancelled {
        logger.warning("cannot sign Slice objects", metadata: ["error": "\(error)"])
      }
      complaint = "\(error)"
      return .seconds(5)
    }
  }

  private func readSecret() async throws {
    do throws(RequestFailure) {
      content = try await vault.open()
    } catch {
      guard error.isUnavailable else { throw error }
      if content != nil || nextRead == .zero {
        logger.notice(
          "Secret not in use", metadata: ["secret": "\(vault.secret.id.key)", "error": "\(error)"])
      }
      content = nil
    }
    nextRead = SystemClock.instant + Self.interval
    guard let key = content?.key.publicKey else { return }
    let (path, value) = (ClusterSigner.path(of: engine.identity.cluster), ClusterSigner.value(key))
    if try await engine.read({ $0.state.value(path) != value }) {
      engine.publish([LocalRegister(scope: .clusterset, path: path, value: value)])
    }
  }

  private func reconcile(_ watched: [SliceObject]) async throws -> Duration? {
    var objects = watched
    var definition = content?.ledger.definition ?? ""
    var decision = try await decide(objects, definition)
    // A new object may belong to a new CRD.
    let uids = Set(watched.map(\.object.uid))
    if !decision.critical.isEmpty || (content != nil && !uids.isSubset(of: known)) {
      try await readSecret()
      let before = try await currentDefinition()
      var fresh: Set<String> = []
      repeat {
        for name in decision.critical.subtracting(fresh) {
          let found = try await current(ObjectID(.slices, ObjectKey(name: name)))
          objects.removeAll { $0.name == name }
          if let object = found.flatMap({ SliceObject($0) }) { objects.append(object) }
          fresh.insert(name)
        }
        objects.sort { $0.name < $1.name }
        // Read after the objects, so that it shows a deletion of the CRD that took them away.
        definition = try await currentDefinition()
        guard definition == before else { return .zero }
        decision = try await decide(objects, definition)
      } while !decision.critical.isSubset(of: fresh)
      if let content, decision.ledger != content.ledger {
        try await vault.save(decision.ledger, over: content)
        self.content?.ledger = decision.ledger
      }
      if decision.ledger.definition == definition { known = uids }
    }
    if !decision.declarations.isEmpty {
      engine.publish(
        decision.declarations.map { LocalRegister(scope: $0.scope, path: $0.path, value: $0.value) }
      )
    }
    record(
      events.record(
        decision.statements, of: "slices", instance: engine.nodeID.short, now: SystemClock.now))
    if let change = decision.change, let key = content?.key {
      await submit(change, by: key)
      return .zero
    }
    show(decision.outcomes)
    lasting.withLock { $0 = decision.warnings }
    follow(decision.followed)
    return decision.recheckAfter
  }

  private func decide(_ objects: [SliceObject], _ definition: String) async throws
    -> SliceSigning.Decision
  {
    let (key, ledger) = (content?.key.publicKey, content?.ledger ?? SigningLedger())
    let names = Set(objects.map(\.name)).union(ledger.owned.keys)
    let facts = try await engine.read { peer -> SliceSigning.Facts in
      var facts = SliceSigning.Facts(
        objects: objects,
        state: SignedSlices(
          peer.state, slices: names, cluster: peer.configuration.cluster, key: key),
        isConfirmed: !peer.isRemoved && peer.doubt.clusterSet == nil, key: key, ledger: ledger,
        definition: definition,
        heard: peer.heardClusters(now: SystemClock.instant), isSynced: peer.isSynced(.clusterset))
      facts.agreed = peer.isRemoved ? [] : peer.doubt.clusterSet?.agreed ?? []
      return facts
    }
    return core.decide(facts, now: SystemClock.now)
  }

  // MARK: The API server

  /// Reads an object past the watch; `nil` if the API server says that it does not exist.
  private func current(_ id: ObjectID) async throws -> KubernetesObject? {
    let answer = try await connection.transport.send(.get(id), timeout: .seconds(10))
    let json = try? JSON(parsing: answer.body)
    if answer.isSuccess, let object = json.flatMap({ KubernetesObject($0) }) { return object }
    // A proxy, or a server that does not serve the type yet, answers 404 without naming the object.
    if answer.status == 404, json?.at("details", "name")?.string == id.key.name { return nil }
    if answer.status == 404, id.type == .slices, try await currentDefinition().isEmpty {
      return nil
    }
    throw RequestFailure(status: answer.status, description: "read \(id): \(answer.failure)")
  }

  private func currentDefinition() async throws -> String {
    try await current(SliceSigning.definition).flatMap { $0.isTerminating ? nil : $0.uid } ?? ""
  }

  private func record(_ requests: [APIRequest]) {
    guard !requests.isEmpty else { return }
    Task { [transport = connection.transport] in
      for request in requests { _ = try? await transport.send(request) }
    }
  }

  private func show(_ outcomes: [String: SliceOutcome]) {
    if latest.withLock({ exchange(&$0, with: outcomes) }) != outcomes { onChange() }
  }

  // MARK: The peer

  private func submit(_ change: SliceChange, by key: SigningKey) async {
    let changesets = change.changesets(in: engine.identity.genesis.id, by: key.signer)
    for changeset in changesets {
      var failure: String?
      do {
        let outcome = try await engine.submit(ChangesetCodec.encode(changeset), from: nil)
          .first?.outcome
        if outcome != .accepted { failure = outcome?.sentence ?? "the peer gave no result" }
      } catch {
        failure = "\(error)"
      }
      guard let failure else { continue }
      logger.warning(
        "cannot sign a slice", metadata: ["slice": "\(change.slice)", "error": "\(failure)"])
      return core.failed(change, failure, now: SystemClock.instant)
    }
    guard let last = changesets.last?.id else { return }
    logger.notice(
      "slice signed", metadata: ["changeset": "\(last)", "change": "\(change.message)"])
    let statement = core.signed(change, as: last, now: SystemClock.instant)
    let event = events.record(once: statement, instance: engine.nodeID.short, now: SystemClock.now)
    record(event.map { [$0] } ?? [])
  }

  private func follow(_ changesets: Set<Digest>) {
    for id in followers.keys where !changesets.contains(id) {
      followers.removeValue(forKey: id)?.cancel()
    }
    for id in changesets where followers[id] == nil {
      followers[id] = Task {
        // Each round looks again at which clusters are reachable.
        repeat { await followOnce(id) } while (try? await Task.sleep(for: .seconds(1))) != nil
      }
    }
  }

  private func followOnce(_ id: Digest) async {
    guard let expected = try? await engine.read({ ProgressExpectation(id, in: $0) }),
      let confirmations = try? await engine.progress(of: id, timeout: Self.followTime)
    else { return }
    await withTaskGroup(of: Void.self) { group in
      group.addTask {
        var arrival = Arrival(expected, since: SystemClock.instant)
        for await confirmation in confirmations where arrival.take(confirmation) != nil {
          await self.confirm(
            id, by: expected.clusterOf[confirmation.node], missing: arrival.missing(.inForce))
        }
      }
      group.addTask { try? await Task.sleep(for: Self.followTime) }
      await group.next()
      group.cancelAll()
    }
  }

  private func confirm(_ id: Digest, by cluster: String?, missing: [String]) {
    if let cluster { core.answered(by: cluster) }
    core.confirm(id, missing: missing)
    wake()
  }
}
