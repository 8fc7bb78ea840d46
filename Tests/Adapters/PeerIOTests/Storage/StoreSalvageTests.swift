import Base
import Foundation
import Glibc
import POSIX
import Testing

@testable import Fixtures
@testable import Host
@testable import Identity
@testable import PeerIO

@Suite("Damaged stores", .adapter)
struct StoreSalvageTests {
  let directory = TemporaryDirectory()
  private static let rows = (0..<1_200).map { row($0, bytes: $0.isMultiple(of: 100) ? 9_000 : 300) }

  /// A closed store with the rows; gives the bytes of its file.
  private func fill(_ rows: some Collection<StoredChangeset> = Self.rows) async throws -> [UInt8] {
    let store = try ChangesetStore(directory: directory.path)
    try await store.append(Array(rows))
    try store.setValue([1, 2, 3], for: "identity")
    store.close()
    return try bytes("state.db")
  }

  private func bytes(_ name: String) throws -> [UInt8] {
    Array(try Data(contentsOf: URL(filePath: directory.file(name))))
  }

  private func put(_ bytes: some Collection<UInt8>, _ name: String = "state.db") throws {
    try Data(bytes).write(to: URL(filePath: directory.file(name)))
  }

  /// What a start finds. Nothing may be there that was not stored.
  private func reopen() throws -> (rows: Set<StoredChangeset>, store: ChangesetStore) {
    let store = try ChangesetStore(directory: directory.path)
    let (loaded, _) = try load(store)
    #expect(Set(loaded).count == loaded.count)
    #expect(Set(loaded).isSubset(of: Set(Self.rows)))
    return (Set(loaded), store)
  }

  @Test("without its first page a store loses no row")
  func firstPage() async throws {
    let good = try await fill()
    for first in [[UInt8](repeating: 0, count: 4_096), Sodium.randomBytes(4_096)] {
      try put(first + good[4_096...])
      let (rows, store) = try reopen()
      #expect(rows == Set(Self.rows))
      #expect(store.wasSalvaged && store.findings.count == 1)
      #expect(try store.value("identity") == [1, 2, 3])
      // Its own last writes may be missing: it has to learn them from others.
      #expect(try store.restoredMilliseconds() != nil)
      store.close()
      #expect(try reopen().store.wasSalvaged == false)
    }
  }

  @Test("a store that was cut short keeps what is left of it", arguments: [0.3, 0.5, 0.97])
  func cut(share: Double) async throws {
    let good = try await fill()
    try put(good[..<Int(Double(good.count) * share)])
    let (rows, store) = try reopen()
    #expect(Double(rows.count) > Double(Self.rows.count) * (share - 0.15))
    #expect(store.wasSalvaged)
    try await store.append(Self.rows)
    store.close()
    #expect(try reopen().rows == Set(Self.rows))
  }

  @Test("an id that differs between table and index is found at the start", arguments: [0, 1])
  func indexAndTableDisagree(copy: Int) async throws {
    var damaged = try await fill(Self.rows[1...5])
    let copies = damaged.ranges(of: Self.rows[3].id.bytes)
    try #require(copies.count == 2)
    damaged[copies[copy].upperBound - 1] ^= 0xff
    try put(damaged)
    let (rows, store) = try reopen()
    #expect(store.wasSalvaged && rows.count >= 4)
    try await store.write(StoreChanges(delete: Self.rows[1...5].map(\.id)))
    store.close()
    #expect(try reopen().rows.isEmpty)
  }

  @Test("the pages above the rows are not needed")
  func innerPages() async throws {
    var good = try await fill()
    var count = 0
    for page in stride(from: 4_096, to: good.count, by: 4_096) where good[page] == 0x05 {
      good.replaceSubrange(page..<page + 4_096, with: [UInt8](repeating: 0xff, count: 4_096))
      count += 1
    }
    #expect(count > 0)
    try put(good)
    #expect(try reopen().rows == Set(Self.rows))
  }

  @Test("altered bytes cost the rows that they are in")
  func alteredBytes() async throws {
    let good = try await fill()
    for seed in 0..<12 {
      var generator = SeededGenerator(seed: UInt64(seed))
      var bytes = good
      // At first in the header, where one byte is enough to make SQLite refuse all.
      let range = seed < 8 ? 0..<110 : 4_096..<good.count
      for _ in 0..<(seed < 8 ? 1 : 40) {
        bytes[Int.random(in: range, using: &generator)] ^= 0xff
      }
      try put(bytes)
      let (rows, store) = try reopen()
      #expect(rows.count >= Self.rows.count - (seed < 8 ? 0 : 400), "seed \(seed)")
      store.close()
      try put(good)
    }
  }

  @Test("a new store begins where nothing can be read, and one damaged file is kept")
  func nothingLeft() async throws {
    _ = try await fill()
    for content in ["", "no database at all", String(repeating: "x", count: 50_000)] {
      try put(Array(content.utf8))
      let (rows, store) = try reopen()
      #expect(rows.isEmpty)
      #expect(store.wasSalvaged == !content.isEmpty)
      store.close()
    }
    #expect(directory.names.filter { $0.contains("damaged") } == ["state.db.damaged"])
    #expect(try bytes("state.db.damaged").count == 50_000)
    #expect(!directory.names.contains { $0.hasSuffix("salvage") || $0.hasSuffix("next") })
  }

  // MARK: The write-ahead log

  /// The files of a store whose process was killed: part of the rows is in the log alone.
  private func killed(_ rows: some Collection<StoredChangeset>) async throws -> [String: [UInt8]] {
    let store = try ChangesetStore(directory: directory.path)
    try await store.append(Array(rows))
    let files = ["state.db": try bytes("state.db"), "state.db-wal": try bytes("state.db-wal")]
    store.close()
    return files
  }

  @Test("a log of another time does not undo what the file has")
  func staleLog() async throws {
    let old = try await killed(Self.rows[..<100])
    _ = try await fill()
    try put(old["state.db-wal"] ?? [], "state.db-wal")
    let (rows, store) = try reopen()
    #expect(rows == Set(Self.rows))
    #expect(store.wasSalvaged)
  }

  @Test("without its log a store has what the file has")
  func missingLog() async throws {
    _ = try await fill(Self.rows[..<600])
    let files = try await killed(Self.rows[600...])
    try put(files["state.db"] ?? [])
    let (rows, store) = try reopen()
    #expect(rows.isSuperset(of: Self.rows[..<600]))
    #expect(!store.wasSalvaged)
  }

  @Test("a log beside an empty file is read")
  func emptyFile() async throws {
    let files = try await killed(Self.rows[..<200])
    try put([])
    try put(files["state.db-wal"] ?? [], "state.db-wal")
    #expect(try reopen().rows == Set(Self.rows[..<200]))
  }

  @Test("damage in the middle of a log costs the rows that it is in, not all that follow")
  func damagedLog() async throws {
    let store = try ChangesetStore(directory: directory.path)
    for row in Self.rows[..<200] { try await store.append([row]) }
    let file = try bytes("state.db")
    var log = try bytes("state.db-wal")
    store.close()
    try put(file)
    try put(log, "state.db-wal")
    let whole = try reopen()
    #expect(whole.rows == Set(Self.rows[..<200]) && !whole.store.wasSalvaged)
    whole.store.close()
    for offset in [20, log.count / 3] {
      log[offset] ^= 0xff
      try put(file)
      try put(log, "state.db-wal")
      let (rows, store) = try reopen()
      #expect(rows.count > 180 && store.wasSalvaged)
      store.close()
    }
  }

  // MARK: Modes

  @Test("files of the store are for their owner alone, also those that were there before")
  func modes() async throws {
    _ = try await fill()
    for name in directory.names { chmod(directory.file(name), 0o644) }
    try put([1], "ca.pem.0123456789ab.new")
    try put([1], "peer.key.0123456789abcdef.new")
    try put([1], "my.new")
    let store = try ChangesetStore(directory: directory.path)
    try await store.append([row(5_000)])
    for name in directory.names where name != "my.new" {
      #expect(try Files.read(directory.file(name), limit: 1 << 22).mode == 0o600, "\(name)")
    }
    #expect(directory.names.filter { $0.hasSuffix(".new") } == ["my.new"])
    #expect(!directory.names.contains("ca.pem.0123456789ab.new"))
    #expect(store.findings.first?.contains("state.db (0644)") == true)
    store.close()
    #expect(try ChangesetStore(directory: directory.path).findings.isEmpty)
  }

  @Test("a data directory of release 0.1.0, whose process was killed", arguments: [0o700, 0o755])
  func release010(mode: mode_t) throws {
    let recorded = try #require(
      Bundle.module.url(forResource: "Release-0.1.0", withExtension: nil))
    for file in try FileManager.default.contentsOfDirectory(
      at: recorded, includingPropertiesForKeys: nil)
    {
      try put(try Data(contentsOf: file), file.lastPathComponent)
      chmod(directory.file(file.lastPathComponent), 0o644)
    }
    chmod(directory.path, mode)
    let store = try ChangesetStore(directory: directory.path)
    #expect(!store.wasSalvaged)
    let (rows, report) = try load(store)
    #expect(rows.count == 25 && report.unverified.isEmpty)
    // The gateway's key was in the store. Where every user could read it, it is replaced.
    #expect(try store.value("gateway-key") == nil)
    #expect(directory.names.contains("gateway-key") == (mode == 0o700))
    #expect(try PeerIdentity.gatewayKey(0, in: store).count == 32)
  }
}
