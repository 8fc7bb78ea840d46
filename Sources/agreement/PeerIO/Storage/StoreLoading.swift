internal import Base
internal import Foundation
package import GRDB
internal import Glibc

// MARK: - Reading

extension ChangesetStore {
  public func count() throws(StorageError) -> Int {
    try read { try Int.fetchOne($0, sql: "SELECT count(*) FROM changeset") ?? 0 }
  }

  /// Hands out all changesets with a true mark, in the order of their arrival, `chunk` at a time, so
  /// that the caller can decode one chunk on other threads while the next is read.
  public func loadAll(
    chunk: Int = 4_096, _ body: ([StoredChangeset]) -> Void
  ) throws(StorageError) -> LoadReport {
    var found = LoadReport()
    let unreadable: [Int64] = try read { database in
      var unreadable: [Int64] = []
      var rows: [StoredChangeset] = []
      rows.reserveCapacity(chunk)
      let cursor = try Row.fetchCursor(database, sql: Self.selection)
      while let row = try cursor.next() {
        guard let (changeset, mark) = Self.changeset(row) else {
          unreadable.append(row[0])
          continue
        }
        guard self.mark.isTrue(mark, of: changeset) else {
          found.unverified.append(changeset)
          continue
        }
        rows.append(changeset)
        found.loaded += 1
        if rows.count == chunk {
          body(rows)
          rows.removeAll(keepingCapacity: true)
        }
      }
      if !rows.isEmpty { body(rows) }
      return unreadable
    }
    found.unreadable = unreadable.count
    guard !unreadable.isEmpty else { return found }
    try whereThereIsRoom { () throws(StorageError) in
      try markDamaged()
      try read { database in
        for position in unreadable {
          try database.execute(
            sql: "DELETE FROM changeset WHERE position = ?", arguments: [position])
        }
      }
    }
    return found
  }

  static let selection =
    "SELECT position, id, scope, body, endorsements, ingested, mark FROM changeset ORDER BY position"

  /// `nil` if a column has not even the right type or size.
  package static func changeset(_ row: Row) -> (StoredChangeset, mark: [UInt8])? {
    guard let rawID = bytes(row, 1), let id = Digest(rawID),
      let scope = String.fromDatabaseValue(row[2]), let body = bytes(row, 3),
      let endorsements = bytes(row, 4), let ingested = Int64.fromDatabaseValue(row[5]),
      let mark = bytes(row, 6), mark.count == StoreMark.bytes
    else { return nil }
    let changeset = StoredChangeset(
      id: id, scope: scope, body: body, endorsements: endorsements,
      ingestedMilliseconds: UInt64(clamping: ingested))
    return (changeset, mark)
  }

  private static func bytes(_ row: Row, _ index: Int) -> [UInt8]? {
    // `try`: a column of another type.
    (try? row.withUnsafeData(atIndex: index) { $0.map { $0.withUnsafeBytes { [UInt8]($0) } } })
      ?? nil
  }

  /// Runs on the database's own queue; errors come out typed.
  package func read<T>(_ body: (Database) throws -> T) throws(StorageError) -> T {
    let queue = try database()
    do {
      return try queue.inDatabase(body)
    } catch {
      throw StoreSchema.storageError(error, path: path)
    }
  }
}
