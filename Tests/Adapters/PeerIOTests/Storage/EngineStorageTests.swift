import Base
import Foundation
import GRDB
import NIOCore
import Peer
import Replication
import Synchronization
import Testing

@testable import Fixtures
@testable import PeerIO

@Suite("A peer and its disk", .adapter)
struct EngineStorageTests {
  let directory = TemporaryDirectory()

  private func fill(_ store: ChangesetStore, pagesLeft: Int) throws {
    let pages = try store.read { try Int.fetchOne($0, sql: "PRAGMA page_count") ?? 0 }
    try store.limitPages(to: pages + pagesLeft)
  }

  /// What a loss of power leaves: the files as they are while the store is open.
  private func copy() throws -> TemporaryDirectory {
    let other = TemporaryDirectory()
    for name in ["state.db", "state.db-wal", "store.key"] {
      try FileManager.default.copyItem(atPath: directory.file(name), toPath: other.file(name))
    }
    return other
  }

  @Test("a disk that refuses a change keeps the one that it would replace")
  func fullDiskKeepsWhatWasAcknowledged() async throws {
    let lone = try await LoneEngine(directory.path)
    let first = try lone.change("slice/blue", 1, bytes: 3_000)
    #expect(try await lone.submit([first]).first?.outcome == .accepted)
    try fill(lone.store, pagesLeft: 0)
    await #expect(throws: StorageError.diskFull) {
      try await lone.submit([try lone.change("slice/blue", 2, bytes: 40_000)])
    }
    // All that was given to the store before this is done.
    _ = try lone.store.count()
    let left = try copy()
    let state = try LoneEngine.state(in: left.path, genesis: lone.engine.identity.genesis)
    #expect(state.register("slice/blue")?.effective.changeset == first.id)
  }

  @Test("each change that comes after the store has closed gets an error")
  func closedStoreRefuses() async throws {
    let lone = try await LoneEngine(directory.path)
    lone.store.close()
    for name in ["slice/a", "slice/b"] {
      await #expect(throws: StorageError.closed) {
        try await lone.submit([try lone.change(name, 1)])
      }
    }
  }

  @Test("what a full disk refused is written once there is space, whatever was written meanwhile")
  func refusedIsWrittenLater() async throws {
    let lone = try await LoneEngine(directory.path)
    #expect(
      try await lone.submit([try lone.change("slice/a", 1)]).first?.outcome == .accepted)
    try fill(lone.store, pagesLeft: 4)
    let (large, small) = (
      try lone.change("slice/b", 1, bytes: 40_000), try lone.change("slice/c", 1)
    )
    await #expect(throws: StorageError.diskFull) { try await lone.submit([large]) }
    try await lone.relay(small)
    try lone.store.limitPages(to: 100_000)
    #expect(
      try await eventually {
        try await lone.engine.read { $0.unstoredChangesets.isEmpty }
      })
    // The client tries again, and gets an answer.
    let answer = Mutex<IngestOutcome?>(nil)
    let client = Task {
      let verdict = try await lone.submit([large]).first
      answer.withLock { $0 = verdict?.outcome }
    }
    #expect(await eventually { answer.withLock { $0 } == .duplicate })
    client.cancel()
    let left = try copy()
    let state = try LoneEngine.state(in: left.path, genesis: lone.engine.identity.genesis)
    #expect(state.contains(large.id) && state.contains(small.id))
  }

  @Test("a change that came back while the disk refused to delete it stays there")
  func whatCameBackStays() async throws {
    let lone = try await LoneEngine(directory.path)
    let change = try lone.change("slice/a", 1)
    #expect(try await lone.submit([change]).first?.outcome == .accepted)
    let disk = try lone.store.database()
    let refusals = Mutex(0)
    try await disk.write {
      $0.add(
        function: DatabaseFunction("refuse", argumentCount: 0) { _ in
          refusals.withLock { $0 += 1 }
          throw DatabaseError(resultCode: .SQLITE_IOERR)
        })
      try $0.execute(
        sql: "CREATE TRIGGER refusal BEFORE DELETE ON changeset BEGIN SELECT refuse(); END")
    }
    let engine = lone.engine
    try await engine.loop.submit { engine.forget([change.id]) }.get()
    #expect(await eventually { refusals.withLock { $0 } > 0 })
    try await disk.write { try $0.execute(sql: "DROP TRIGGER refusal") }
    // The disk refuses nothing any more; the failure is over when it takes something else.
    let next = try lone.change("slice/b", 1)
    #expect(await eventually { (try? await lone.submit([next])) != nil })
    #expect(await eventually { await engine.storageProblem() == nil })
    let left = try copy()
    let state = try LoneEngine.state(in: left.path, genesis: engine.identity.genesis)
    #expect(state.contains(change.id))
  }
}
