package import Base
internal import Logging
internal import NIOCore
internal import POSIX
internal import Peer
internal import Replication

/// Between the core and the disk.
///
/// A change that is not on disk is neither acknowledged nor confirmed to others. A changeset is deleted only after
/// the one that replaced it is durable. While the disk refuses writes the peer goes on with its state and
/// refuses what clients push; every two seconds it tries to bring the disk up to its state at once.
extension PeerEngine {
  /// Arrival times kept for `starling log`.
  private static let receivedLimit = 16_384
  /// How long what the state has dropped may stay on the disk. Mostly it goes with the next write and costs no
  /// transaction of its own.
  private static let deletionDelay: TimeAmount = .seconds(1)
  /// How often a disk that refused is asked again.
  private static let storageRetry: TimeAmount = .seconds(2)

  /// What the state has dropped and the disk still has.
  struct Dropped {
    /// The last write that was begun before.
    var write: UInt64
    var ids: [Digest]
  }

  func makeDurable(_ changesets: [Changeset]) {
    let now = SystemClock.now
    for changeset in changesets { bound.value.received[changeset.id] = now.wallMilliseconds }
    if bound.value.received.count > Self.receivedLimit { bound.value.received.removeAll() }
    keep(changesets)
    // The next attempt includes them.
    guard bound.value.storageProblem == nil else { return }
    write(StoreChanges(put: changesets.map { StoredChangeset($0, now: now) }))
  }

  package func forget(_ ids: [Digest]) {
    bound.value.dropped.append(Dropped(write: bound.value.lastWrite, ids: ids))
    scheduleDeletion()
  }

  /// What comes back before it was deleted stays.
  private func keep(_ changesets: [Changeset]) {
    guard !bound.value.dropped.isEmpty else { return }
    let kept = Set(changesets.map(\.id))
    for index in bound.value.dropped.indices {
      bound.value.dropped[index].ids.removeAll { kept.contains($0) }
    }
  }

  private func write(_ changes: StoreChanges) {
    var changes = changes
    changes.delete = takeDeletable()
    bound.value.lastWrite += 1
    let (number, began) = (bound.value.lastWrite, SystemClock.now.instant)
    store.write(changes) { [changes] result in
      self.loop.execute { self.written(changes, number, result, began: began) }
    }
  }

  private func written(
    _ changes: StoreChanges, _ number: UInt64, _ result: Result<Void, StorageError>, began: Instant
  ) {
    let ids = changes.put.map(\.id)
    switch result {
    case .success:
      metrics.stored(ids.count, took: SystemClock.now.instant - began)
      confirm(ids)
      bound.value.durableWrite = number
    case .failure(let error):
      notDeleted(changes.delete)
      for id in ids { for promise in take(id) { promise.fail(error) } }
      failed(error)
    }
  }

  private func confirm(_ ids: [Digest]) {
    handle(.stored(ids))
    for id in ids { for promise in take(id) { promise.succeed() } }
  }

  private func take(_ id: Digest) -> [EventLoopPromise<Void>] {
    bound.value.durable.removeValue(forKey: id) ?? []
  }

  private func scheduleDeletion() {
    guard !bound.value.isDeletionScheduled, !bound.value.dropped.isEmpty else { return }
    bound.value.isDeletionScheduled = true
    loop.scheduleTask(in: Self.deletionDelay) {
      self.bound.value.isDeletionScheduled = false
      self.deleteDropped()
    }
  }

  /// What was dropped before the newest durable write began. Writes end in the order in which they began.
  private func takeDeletable() -> [Digest] {
    let durable = bound.value.durableWrite
    let due = bound.value.dropped.prefix { $0.write <= durable }
    bound.value.dropped.removeFirst(due.count)
    return due.flatMap(\.ids)
  }

  private func deleteDropped() {
    guard bound.value.storageProblem == nil else { return }
    let ids = takeDeletable()
    scheduleDeletion()
    guard !ids.isEmpty else { return }
    store.write(StoreChanges(delete: ids)) { result in
      guard case .failure(let error) = result else { return }
      self.loop.execute {
        self.notDeleted(ids)
        self.failed(error)
      }
    }
  }

  // MARK: A disk that refuses

  /// To be deleted later, but for what came back meanwhile.
  private func notDeleted(_ ids: [Digest]) {
    let gone = ids.filter { !bound.value.peer.state.contains($0) }
    if !gone.isEmpty { bound.value.dropped.append(Dropped(write: 0, ids: gone)) }
  }

  private func failed(_ error: StorageError) {
    guard bound.value.storageProblem == nil else { return }
    bound.value.storageProblem = error
    // The store closes when the process ends. A write that comes too late is not a fault of the disk.
    guard error != .closed else { return }
    logger.error("changes are not durable", metadata: ["error": "\(error)"])
    retryStorage()
  }

  private func retryStorage() {
    loop.scheduleTask(in: Self.storageRetry) { self.catchUp() }
  }

  /// Writes and deletes in one transaction all that the disk lacks: it has the old state or the present one.
  private func catchUp() {
    let now = SystemClock.now
    let missing = bound.value.peer.unstoredChangesets
    let count = bound.value.dropped.count
    let dropped = bound.value.dropped.flatMap(\.ids)
    let changes = StoreChanges(
      put: missing.map { StoredChangeset($0, now: now) }, delete: dropped)
    store.write(changes) { result in
      self.loop.execute {
        if case .failure(let error) = result {
          if error != .closed { self.retryStorage() }
          return
        }
        self.bound.value.dropped.removeFirst(count)
        self.bound.value.durableWrite = self.bound.value.lastWrite
        self.bound.value.storageProblem = nil
        self.logger.notice("disk writes recovered")
        // The disk lacks nothing of what was dropped, unless it came back meanwhile.
        let state = self.bound.value.peer.state
        self.confirm(missing.map(\.id) + dropped.filter { !state.contains($0) })
        let newer = self.bound.value.peer.unstoredChangesets
        if !newer.isEmpty { self.makeDurable(newer) }
        self.scheduleDeletion()
      }
    }
  }

  // MARK: Clients that wait

  /// Waits until none of these waits for the disk.
  func durable(_ ids: [Digest]) async throws {
    let waiting = try await loop.submit { () -> [EventLoopFuture<Void>] in
      try ids.filter { self.bound.value.peer.isUnstored($0) }.map { id in
        if let problem = self.bound.value.storageProblem { throw problem }
        let promise = self.loop.makePromise(of: Void.self)
        self.bound.value.durable[id, default: []].append(promise)
        return promise.futureResult
      }
    }.get()
    for future in waiting { try await future.get() }
  }

  /// What keeps changes from the disk, where something does.
  package func storageProblem() async -> StorageError? {
    (try? await loop.submit { self.bound.value.storageProblem }.get()) ?? nil
  }
}
