public import API
public import Base
internal import Identity
internal import Membership
internal import POSIX
internal import Peer
internal import PeerIO
public import Replication
internal import Slices
internal import Wire

extension PeerHost {
  public func registers(scope: Scope?, prefix: String) async throws -> APIRegisters {
    let engine = try joinedEngine()
    let answer = try await engine.read { peer in
      let scopes = scope.map { [$0] } ?? peer.state.scopes
      return APIRegisters(
        clusterSet: peer.configuration.genesis.id,
        hlc: peer.reading(now: SystemClock.now),
        registers: scopes.flatMap { peer.state.registers(prefix: prefix, scope: $0) }
          .map(APIRegister.init))
    }
    if answer.registers.count > 256 { largeAnswers.continuation.yield() }
    return answer
  }

  public func conflicts() async throws -> [APIConflict] {
    let engine = try joinedEngine()
    var out = try await engine.read { peer in
      peer.state.conflicts().map { register in
        APIConflict(
          kind: .register, subject: register.path, scope: register.scope,
          detail: "\(register.values.count) concurrent edits; the newest is in force",
          fix: "Apply the manifest that you want; it replaces all of them.",
          values: register.values.map(APIRegisterValue.init))
      }
        + peer.state.alarms.map { alarm in
          APIConflict(
            kind: alarm.conflictKind, subject: alarm.subject.hex, scope: .clusterset,
            detail: alarm.description, fix: alarm.fix)
        }
    }
    for slice in current?.platform?.view?.slices.values.sorted(by: { $0.name < $1.name })
      ?? []
    {
      for problem in slice.problems {
        guard let kind = problem.conflictKind else { continue }
        out.append(
          APIConflict(
            kind: kind, subject: problem.path, scope: .slice(slice.name), detail: problem.message,
            fix: "See: starling describe slice \(slice.name)"))
      }
    }
    return out
  }

  // MARK: Grants

  public func grants() async throws -> APIGrants {
    let engine = try joinedEngine()
    return try await engine.read { peer in
      let grants = peer.state.grants()
      let carriers = peer.state.log(limit: .max).filter { !$0.changeset.floors.isEmpty }
      return APIGrants(
        grants: grants.filter { $0.root != nil && $0.successor == nil }.map {
          APIGrant($0, in: peer)
        } + grants.filter { $0.root == nil || $0.successor != nil }.map { APIGrant($0, in: peer) },
        floors: carriers.flatMap { entry in
          entry.changeset.floors.map { floor in
            APIFloor(
              changeset: entry.changeset.id, grant: floor.grant, author: entry.changeset.author,
              floor: floor.time, keep: floor.keep, hlc: entry.changeset.time,
              counting: entry.outcome == .accepted)
          }
        })
    }
  }

  public func grant(id: Digest) async throws -> APIGrantDetail {
    let engine = try joinedEngine()
    let detail = try await engine.read { peer -> APIGrantDetail? in
      guard let grant = peer.state.grant(id) else { return nil }
      let all = peer.state.grants()
      var below: [APIGrant] = []
      var parents: Set<Digest> = [id]
      // Chains are short: each pass goes a level down.
      for _ in 0...StateLimits.delegationDepth + 1 {
        let next = all.filter {
          $0.parent.map(parents.contains) ?? false && !parents.contains($0.id)
        }
        below += next.filter { grant in !below.contains { $0.id == grant.id } }
          .map { APIGrant($0, in: peer) }
        parents.formUnion(next.map(\.id))
      }
      let live = peer.state.log(limit: .max).filter {
        $0.changeset.under == id && $0.outcome == .accepted
      }
      return APIGrantDetail(
        grant: APIGrant(grant, in: peer),
        chain: peer.state.chain(of: id).compactMap { peer.state.grant($0) }
          .map { APIGrant($0, in: peer) },
        live: live.map { APIChangeset($0) }, subtree: below)
    }
    guard let detail else { throw APIProblem.notFound("Grant \(id.hex) not found.") }
    return detail
  }

  // MARK: Changesets

  public func log(_ query: APILogQuery) async throws -> [APIChangeset] {
    let engine = try joinedEngine()
    if query.rejected { return try await rejected(query, engine) }
    let entries = try await engine.read { peer in
      peer.state.log(path: query.path, limit: query.limit)
    }
    let received = try await engine.receivedMilliseconds(of: entries.map(\.changeset.id))
    return entries.map { entry in
      APIChangeset(
        entry, receivedAt: received[entry.changeset.id].map(APITime.init(milliseconds:)))
    }
  }

  private func rejected(
    _ query: APILogQuery, _ engine: PeerEngine
  ) async throws -> [APIChangeset] {
    let waiting = try await engine.read { peer in
      peer.state.log(path: query.path, limit: query.limit).filter { $0.outcome != .accepted }
    }
    let refused = try store.rejections(limit: query.limit)
    return waiting.map { APIChangeset($0) }
      + refused.map { rejection in
        let time = HybridTime(milliseconds: rejection.timeMilliseconds)
        return APIChangeset(
          id: rejection.id ?? .zero, state: .refused,
          reason: "\(rejection.reason) (from \(rejection.source))", scope: .clusterset,
          under: .zero, author: rejection.author ?? PublicKey(words: (0, 0, 0, 0)), hlc: time,
          receivedAt: APITime(time), bytes: rejection.head.count)
      }
  }

  public func changeset(id: Digest) async throws -> APIChangeset {
    let engine = try joinedEngine()
    guard let entry = try await engine.read({ $0.state.logEntry(id) }) else {
      throw APIProblem.notFound(
        "Changeset \(id.hex) not found on this peer.",
        fix: "It may have been superseded and deleted, or not have arrived yet.")
    }
    return APIChangeset(entry, raw: ChangesetCodec.encode(entry.changeset))
  }

  public func push(
    _ body: [UInt8], from source: IPAddress?
  ) async throws -> APIPushAnswer {
    let engine = try joinedEngine()
    do {
      let verdicts = try await engine.submit(body, from: source)
      let answer = APIPushAnswer(results: verdicts.map(APIPushResult.init))
      await trace(answer, engine)
      return answer
    } catch CheckError.malformed(let error) {
      throw APIProblem.badRequest(
        "The body is not a signed changeset: \(error).",
        fix: "Send what starling sign wrote, decoded from base64.")
    } catch CheckError.busy {
      throw APIProblem.unavailable(
        "The peer is busy: too many changesets are waiting for signature checks.",
        fix: "Wait a moment and try again.")
    } catch let error as StorageError {
      throw APIProblem.unavailable(
        "The change is not durable here: \(error).", fix: "Push it to another peer.")
    }
  }

  public func progress(
    of id: Digest, timeoutMilliseconds: UInt64
  ) async throws -> AsyncStream<APIProgress> {
    let engine = try joinedEngine()
    let began = SystemClock.now.instant
    let expected = try await engine.read { ProgressExpectation(id, in: $0) }
    guard let expected else {
      throw APIProblem.notFound("Changeset \(id.hex) not found on this peer.")
    }
    let timeout = Duration.milliseconds(Int64(clamping: min(timeoutMilliseconds, 600_000)))
    guard let confirmations = try await engine.progress(of: id, timeout: timeout) else {
      throw APIProblem.unavailable(
        "The change is accepted, but clients wait for too many other changes on this peer.",
        fix: "Run the command again later, or against another peer.")
    }
    let (stream, continuation) = AsyncStream<APIProgress>.makeStream(bufferingPolicy: .unbounded)
    let task = Task {
      continuation.yield(
        .expected(.init(clusters: expected.clusters, dead: expected.dead)))
      let watch = Task {
        var arrival = Arrival(expected, since: began)
        for await confirmation in confirmations {
          if let step = arrival.take(confirmation) { continuation.yield(step) }
          if arrival.isComplete { break }
        }
        return arrival.done
      }
      let limit = Task {
        try? await Task.sleep(for: timeout)
        watch.cancel()
      }
      // A client that hung up waits for nothing more.
      let done = await withTaskCancellationHandler {
        await watch.value
      } onCancel: {
        watch.cancel()
      }
      limit.cancel()
      continuation.yield(.done(done))
      continuation.finish()
    }
    continuation.onTermination = { _ in task.cancel() }
    return stream
  }

  public func backup() async throws -> APIBackup {
    let name = "starling-\(configuration.cluster ?? "peer").backup"
    // A daemon that is killed meanwhile leaves the file: `DataFiles` removes it at the next start.
    let path = "\(configuration.dataDir)/state.db.\(Sodium.randomBytes(6).hex).new"
    do {
      try store.backup(to: path, values: commanded.uncopiedValues)
      return APIBackup(fileName: name, chunks: try BackupReader.chunks(of: path))
    } catch {
      throw APIProblem.unavailable("The backup failed: \(error).")
    }
  }
}

/// Which clusters a changeset's scope belongs to.
struct ProgressExpectation: Sendable {
  var clusters: [String] = []
  var dead: [String] = []
  var clusterOf: [NodeID: String] = [:]

  init?(_ id: Digest, in peer: Peer) {
    guard let changeset = peer.state.changeset(id) else { return nil }
    var present: Set<String> = []
    var away: Set<String> = []
    for member in peer.admitted.values {
      if case .slice(let slice) = changeset.scope,
        !peer.state.members(of: slice).contains(member.cluster)
      {
        continue
      }
      clusterOf[member.id] = member.cluster
      let isHere =
        member.id == peer.id || peer.membership.state(of: member.id).isPresent
      if isHere { present.insert(member.cluster) } else { away.insert(member.cluster) }
    }
    // Members of a slice that changes are waited for, dead or alive.
    let paths = changeset.writes.map { $0.path.split(separator: "/", maxSplits: 2) }
    let slices = Set(paths.filter { $0.count > 1 && $0[0] == "slice" }.map { String($0[1]) })
    var members = slices.flatMap { peer.state.members(of: $0) }
    // So are the last members of a deleted slice: they may still carry its traffic.
    for case .member(let slice, let cluster)? in changeset.writes.map({ SlicePath($0.path) })
    where peer.state.value(SlicePath.slice(slice).text) == nil {
      members.append(cluster)
    }
    // A cluster that misses a root change still obeys the old root keys.
    if changeset.rootChange != nil { members += away }
    clusters = present.union(away.intersection(members)).sorted()
    dead = away.subtracting(clusters).sorted()
  }
}

/// How far a changeset is in each cluster.
struct Arrival {
  private let expected: ProgressExpectation
  private let began: Instant
  private var reached: [ChangeStage: Set<String>] = [.stored: [], .inForce: []]
  private var milliseconds: [ChangeStage: Double] = [:]

  init(_ expected: ProgressExpectation, since began: Instant) {
    self.expected = expected
    self.began = began
  }

  /// Clusters that are waited for and have not reached a stage, ascending. A change is in force where it is stored
  /// too: a peer that does not know the later stage is taken to have reached it.
  func missing(_ stage: ChangeStage) -> [String] {
    expected.clusters.filter { cluster in
      reached[.stored]?.contains(cluster) != true
        || (stage == .inForce && reached[.inForce]?.contains(cluster) != true)
    }
  }

  var isComplete: Bool { missing(.inForce).isEmpty }

  /// `nil`: nothing new.
  mutating func take(_ confirmation: PeerEngine.Confirmation) -> APIProgress? {
    let stage = confirmation.stage
    guard let cluster = expected.clusterOf[confirmation.node],
      reached[stage, default: []].insert(cluster).inserted
    else { return nil }
    let elapsed = (SystemClock.now.instant - began).milliseconds
    milliseconds[stage] = elapsed
    // Either stage may complete the other.
    milliseconds[.inForce] = elapsed
    let event = APIProgressConfirmed(
      cluster: cluster, elapsedMilliseconds: elapsed,
      confirmed: expected.clusters.count - missing(stage).count, total: expected.clusters.count)
    return stage == .stored ? .confirmed(event) : .inForce(event)
  }

  var done: APIProgressDone {
    let total = expected.clusters.count
    let elapsed = (SystemClock.now.instant - began).milliseconds
    let (unstored, unforced) = (missing(.stored), missing(.inForce))
    return APIProgressDone(
      confirmed: total - unstored.count, total: total,
      elapsedMilliseconds: unstored.isEmpty ? milliseconds[.stored] ?? elapsed : elapsed,
      missing: unstored,
      inForce: .init(
        confirmed: total - unforced.count,
        elapsedMilliseconds: unforced.isEmpty ? milliseconds[.inForce] ?? elapsed : elapsed,
        missing: unforced))
  }
}
