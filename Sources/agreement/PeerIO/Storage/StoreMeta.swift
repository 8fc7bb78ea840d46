internal import Foundation
package import GRDB
internal import POSIX
package import Peer

// MARK: - Named values

extension ChangesetStore {
  public func value(_ key: String) throws(StorageError) -> [UInt8]? {
    try read { try StoreMeta.get(key, $0) }
  }

  /// Sets or removes a metadata entry. The change is durable when the call returns.
  public func setValue(_ value: [UInt8]?, for key: String) throws(StorageError) {
    try read { database in
      try StoreMeta.set(key, value, database)
    }
  }

  /// A boot epoch above every earlier one of this directory. It starts at the wall clock in seconds, so that a
  /// directory restored from an old backup comes out above too. It is durable before it is returned, unless the
  /// disk is full: then the clock alone keeps the next one above it.
  ///
  /// - Parameter least: the epoch is at least this: others have seen one below it.
  public func nextBootEpoch(wallMilliseconds: UInt64, least: UInt64 = 0) throws(StorageError)
    -> UInt64
  {
    let last = try read { try StoreMeta.integer(StoreMeta.bootEpoch, $0) ?? 0 }
    let next = max(last &+ 1, wallMilliseconds / 1_000, least)
    try whereThereIsRoom { () throws(StorageError) in
      try read { try StoreMeta.set(StoreMeta.bootEpoch, integer: next, $0) }
    }
    return next
  }

  /// Writes what the peer can do without: on a full disk it goes on.
  package func whereThereIsRoom(_ write: () throws(StorageError) -> Void) throws(StorageError) {
    do { try write() } catch {
      guard error == .diskFull else { throw error }
    }
  }

  /// Records a higher epoch of ours that other peers know: the next start will be above it.
  public func raiseBootEpoch(to epoch: UInt64) throws(StorageError) {
    try read { database in
      let last = try StoreMeta.integer(StoreMeta.bootEpoch, database) ?? 0
      guard epoch > last else { return }
      try StoreMeta.set(StoreMeta.bootEpoch, integer: epoch, database)
    }
  }

  /// Returns the time at which this directory was restored from a backup, in milliseconds since 1970; `nil` if it was
  /// not restored or the mark is cleared. A restored peer has to learn its own counters from other peers before it
  /// writes.
  ///
  /// - Throws: `StorageError` if the store cannot be read.
  public func restoredMilliseconds() throws(StorageError) -> UInt64? {
    try read { try StoreMeta.integer(StoreMeta.restored, $0) }
  }

  /// This directory starts empty for a peer that existed before.
  package func markRestored(wallMilliseconds: UInt64) throws(StorageError) {
    try read { try StoreMeta.set(StoreMeta.restored, integer: max(wallMilliseconds, 1), $0) }
  }

  /// Call it before damaged rows go, so that a start that is interrupted does not forget them.
  package func markDamaged() throws(StorageError) { try setValue([1], for: StoreMeta.salvaged) }

  public func clearRestored() throws(StorageError) {
    try setValue(nil, for: StoreMeta.restored)
    try setValue(nil, for: StoreMeta.missing)
  }

  /// The part of the state that this directory lacks until `clearRestored` is called.
  package var missingState: MissingState? {
    let bytes = try? value(StoreMeta.missing)
    return bytes.flatMap { MissingState(rawValue: String(decoding: $0, as: UTF8.self)) }
  }
}

package enum StoreMeta {
  package static let bootEpoch = "boot-epoch"
  static let restored = "restored"
  /// The token of a peer that is not admitted yet.
  package static let joinToken = "join-token"
  /// Tokens for the cluster's other peers, one a line, until they are in the identity Secret.
  package static let spareTokens = "spare-tokens"
  /// A `MissingState`.
  package static let missing = "missing-state"
  /// Set when a store loses damaged rows, until the peer has judged what is left.
  package static let salvaged = "salvaged"
  /// The static X25519 keys of the cluster's gateways; a missing one is made.
  package static func gatewayKey(_ index: Int) -> String {
    index == 0 ? "gateway-key" : "gateway-key-\(index)"
  }
  /// Gateways of one cluster.
  package static let gatewayLimit = 16
  /// Names of files in the data directory. Release 0.1.0 had these keys in the store.
  package static let secrets = (0..<gatewayLimit).map(gatewayKey)

  /// Gives each key that is in the store a file of its own.
  ///
  /// - Parameter isPublic: every user could read the keys, so they are dropped. The gateways get new ones.
  /// - Returns: whether a key was dropped.
  static func moveSecrets(
    to directory: String, isPublic: Bool, _ database: Database
  ) throws -> Bool {
    var isDropped = false
    for name in secrets {
      guard let key = try get(name, database) else { continue }
      let path = "\(directory)/\(name)"
      if !isPublic, (try? SecretKey.read(path)) == nil {
        // On a full disk it stays where it is.
        guard (try? Files.replace(path, with: key)) != nil else { return isDropped }
      }
      try database.execute(sql: "PRAGMA secure_delete = ON")
      try set(name, nil, database)
      isDropped = isDropped || isPublic
    }
    return isDropped
  }

  package static func get(_ key: String, _ database: Database) throws -> [UInt8]? {
    try Data.fetchOne(database, sql: "SELECT value FROM meta WHERE key = ?", arguments: [key])
      .map { [UInt8]($0) }
  }

  package static func set(_ key: String, _ value: [UInt8]?, _ database: Database) throws {
    guard let value else {
      return try database.execute(sql: "DELETE FROM meta WHERE key = ?", arguments: [key])
    }
    try database.execute(
      sql: """
        INSERT INTO meta (key, value) VALUES (?, ?)
        ON CONFLICT (key) DO UPDATE SET value = excluded.value
        """, arguments: [key, Data(value)])
  }

  package static func integer(_ key: String, _ database: Database) throws -> UInt64? {
    try get(key, database).map { $0.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }
  }

  package static func set(_ key: String, integer: UInt64, _ database: Database) throws {
    let bytes = (0..<8).map { UInt8(truncatingIfNeeded: integer >> UInt64(56 - 8 * $0)) }
    try set(key, bytes, database)
  }
}
