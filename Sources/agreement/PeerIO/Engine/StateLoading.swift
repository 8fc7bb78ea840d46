package import Base
internal import Dispatch
internal import Identity
package import Peer
package import Replication
internal import Synchronization
internal import Wire

/// Rebuilds the state from the store: rows are read in order, decoded on all cores, taken in order.
package enum StateLoading {
  package struct Loaded {
    package var state: ReplicatedState
    package var report: LoadReport
    /// Changesets that the store had and that are damaged; anti-entropy brings them again.
    package var lost = 0
    /// Whether this start has found damage, or an earlier one that was interrupted.
    package var isDamaged = false
    package var missing: MissingState?
  }

  package static func load(
    from store: ChangesetStore, genesis: Genesis, cluster: String, now: Now
  ) throws -> Loaded {
    var chunks: [[StoredChangeset]] = []
    let report = try store.loadAll(chunk: 4_096) { chunks.append($0) }
    let decoded = Mutex<[[Changeset]]>(Array(repeating: [], count: chunks.count))
    let rows = chunks
    DispatchQueue.concurrentPerform(iterations: rows.count) { index in
      let changesets = rows[index].compactMap { row in
        try? ChangesetCodec.decode(body: row.body, endorsements: row.endorsements, id: row.id)
      }
      decoded.withLock { $0[index] = changesets }
    }
    // Not copied into one array: at 100,000 changesets that would be 30 MB at the worst moment.
    let changesets = decoded.withLock { $0 }.joined()
    var state = ReplicatedState(genesis: genesis, crypto: .sodium, cluster: cluster)
    var changes = StateChanges()
    state.load(changesets, now: now, changes: &changes)
    var lost = report.unreadable + report.loaded - changesets.count
    var repair = StoreChanges()
    lost += ingest(report.unverified, into: &state, now: now, &repair)
    let isDamaged = try lost > 0 || store.value(StoreMeta.salvaged) != nil
    // What the state drops at once was not deleted in time. With a part missing it may be wrong about that.
    if !isDamaged, try store.restoredMilliseconds() == nil { repair.delete += changes.toForget }
    try store.whereThereIsRoom { () throws(StorageError) in
      if isDamaged {
        try store.markDamaged()
        // This peer may have written lost changes: it learns from others before it writes again.
        try store.markRestored(wallMilliseconds: now.wallMilliseconds)
      }
      if !repair.isEmpty { try store.writeNow(repair) }
    }
    return Loaded(
      state: state, report: report, lost: lost, isDamaged: isDamaged, missing: store.missingState)
  }

  /// Rows without a true mark (another directory's backup, an edited row) are verified like news. Those that
  /// the state accepts get a mark, damaged ones are deleted.
  ///
  /// - Returns: how many are damaged.
  private static func ingest(
    _ rows: [StoredChangeset], into state: inout ReplicatedState, now: Now,
    _ repair: inout StoreChanges
  ) -> Int {
    var (accepted, damaged): ([Changeset], Int) = ([], 0)
    for row in rows {
      var changes = StateChanges()
      var outcome = IngestOutcome.refused(.badSignature)
      if var changeset = try? ChangesetCodec.decode(
        body: row.body, endorsements: row.endorsements, id: row.id)
      {
        changeset.id = Sodium.sha256(changeset.signedBytes)
        outcome = state.ingest(changeset, now: now, changes: &changes)
        if changeset.id != row.id { repair.delete.append(row.id) }
      }
      accepted += changes.toStore
      repair.delete += changes.toForget
      switch outcome {
      case .refused(.badSignature), .refused(.malformed):
        damaged += 1
        repair.delete.append(row.id)
      default: break
      }
    }
    repair.put += accepted.filter { state.contains($0.id) }.map { StoredChangeset($0, now: now) }
    return damaged
  }
}
