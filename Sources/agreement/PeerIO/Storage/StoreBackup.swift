internal import Base
internal import GRDB
internal import Glibc
internal import Identity
internal import POSIX

// MARK: - Backup and restore

extension ChangesetStore {
  /// A consistent copy of the store in one file of mode 0600, made while the daemon runs. It holds no
  /// private key.
  ///
  /// - Parameter values: set in the copy alone, because a full store may have refused them.
  public func backup(to target: String, values: [String: [UInt8]] = [:]) throws(StorageError) {
    let temporary = "\(target).\(Sodium.randomBytes(6).hex).new"
    do {
      try makeCopy(at: temporary, values: values)
      guard rename(temporary, target) == 0 else {
        throw StorageError.unusable(path: target, reason: SystemError.last.reason)
      }
    } catch {
      for suffix in ["", "-journal", "-wal"] { unlink(temporary + suffix) }
      throw StoreSchema.storageError(error, path: target)
    }
  }

  private func makeCopy(at path: String, values: [String: [UInt8]]) throws {
    // SQLite would make it with the umask's mode.
    let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard file >= 0 else {
      throw StorageError.unusable(path: path, reason: SystemError.last.reason)
    }
    defer { Glibc.close(file) }
    let copy = try DatabaseQueue(path: path)
    try database().backup(to: copy)
    try copy.inDatabase { database in
      try database.execute(sql: "PRAGMA journal_mode = DELETE; PRAGMA secure_delete = ON")
      for key in StoreMeta.secrets + [StoreMeta.joinToken, StoreMeta.spareTokens] {
        try StoreMeta.set(key, nil, database)
      }
      for (key, value) in values { try StoreMeta.set(key, value, database) }
    }
    try Self.checkIntegrity(copy, path: path)
    try copy.close()
    guard fsync(file) == 0 else {
      throw StorageError.unusable(path: path, reason: SystemError.last.reason)
    }
  }

  /// Puts a backup in the place of a directory's store. No daemon may have the directory open. Rows of
  /// another directory's backup come out of `loadAll` as unverified. The new files belong to the directory's owner.
  ///
  /// - Returns: the path of a file with the exports that commands had set until now, if there is one.
  @discardableResult
  public static func restore(
    from backup: String, to directory: String, wallMilliseconds: UInt64
  ) throws(StorageError) -> String? {
    if mkdir(directory, 0o700) != 0, errno != EEXIST {
      throw .unusable(path: directory, reason: SystemError.last.reason)
    }
    let lock = try DirectoryLock(directory: directory)
    defer { withExtendedLifetime(lock) {} }
    let path = "\(directory)/\(StoreSchema.fileName)"
    guard access(backup, R_OK) == 0 else {
      throw .unusable(path: backup, reason: SystemError.last.reason)
    }
    let fresh = "\(path).restored"
    do {
      if let owner = DirectoryOwner(directory) {
        try makeStore(for: owner, from: backup, wallMilliseconds: wallMilliseconds)
      } else {
        try makeStore(beside: path, from: backup, wallMilliseconds: wallMilliseconds)
      }
      // The peer would prefer this file to what the backup has.
      let exports = "\(directory)/\(DataFiles.commandedServices)"
      let kept = try DataFiles.setAside(exports, as: "replaced")
      do {
        try StoreReplacement.replace(path, with: fresh)
      } catch {
        // Once the new store has lost this name, the next start finishes the replacement.
        if let kept, Files.exists(fresh) { rename(kept, exports) }
        throw error
      }
      DataFiles.handOver(directory, to: DataFiles.otherUser(of: directory))
      return kept
    } catch {
      unlink(fresh)
      throw StoreSchema.storageError(error, path: backup)
    }
  }

  /// Makes `PATH.restored`, which is to replace the store at `path`.
  private static func makeStore(
    beside path: String, from backup: String, wallMilliseconds: UInt64
  ) throws {
    let epoch = previousBootEpoch(path)
    var readOnly = Configuration()
    readOnly.readonly = true
    let source = try DatabaseQueue(path: backup, configuration: readOnly)
    try source.inDatabase { try StoreSchema.check($0, path: backup) }
    try checkIntegrity(source, path: backup)
    let target = try StoreSchema.make("\(path).restored")
    try source.backup(to: target)
    try target.inDatabase { database in
      let known = try StoreMeta.integer(StoreMeta.bootEpoch, database) ?? 0
      try StoreMeta.set(StoreMeta.bootEpoch, integer: max(known, epoch), database)
      try StoreMeta.set(StoreMeta.restored, integer: max(wallMilliseconds, 1), database)
    }
    try target.close()
    try source.close()
  }

  /// The same in another user's directory. SQLite follows links, so it works on copies in a folder of root.
  private static func makeStore(
    for owner: DirectoryOwner, from backup: String, wallMilliseconds: UInt64
  ) throws {
    let parent = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
    var template = Array("\(parent)/starling-restore-XXXXXX".utf8CString)
    let made = template.withUnsafeMutableBufferPointer { buffer in
      buffer.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
    }
    guard let folder = made else {
      throw StorageError.unusable(
        path: parent, reason: "\(SystemError.last.reason); name another directory in TMPDIR")
    }
    defer {
      for name in (try? Files.names(in: folder)) ?? [] { unlink("\(folder)/\(name)") }
      rmdir(folder)
    }
    let name = StoreSchema.fileName
    // Only for its boot epoch: a store that cannot be read is the usual reason for a restore.
    for file in [name, "\(name)-wal"] { try? owner.copy(file, to: "\(folder)/\(file)") }
    try makeStore(beside: "\(folder)/\(name)", from: backup, wallMilliseconds: wallMilliseconds)
    do throws(SystemError) {
      try owner.receive("\(folder)/\(name).restored", as: "\(name).restored")
    } catch {
      throw error.isDiskFull ? StorageError.diskFull : StorageError.failed(error.description)
    }
  }

  /// Of the store that is about to be replaced, if it can be read.
  private static func previousBootEpoch(_ path: String) -> UInt64 {
    guard access(path, F_OK) == 0, let queue = try? StoreSchema.open(path) else { return 0 }
    defer { try? queue.close() }
    return (try? queue.inDatabase { try StoreMeta.integer(StoreMeta.bootEpoch, $0) }) ?? 0
  }

  private static func checkIntegrity(_ queue: DatabaseQueue, path: String) throws {
    let answer = try queue.inDatabase { try String.fetchOne($0, sql: "PRAGMA integrity_check(1)") }
    guard answer == "ok" else {
      throw StorageError.damaged(path: path, reason: answer ?? "no answer")
    }
  }
}
