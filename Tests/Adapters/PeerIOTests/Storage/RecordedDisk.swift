import Base
import GRDBSQLite
import Glibc
import Synchronization

@testable import Fixtures

/// Notes what SQLite does to the files of one directory, so that a test can have them as a loss of power
/// would leave them at any moment.
///
/// It is a VFS on top of SQLite's own: every write still reaches the real file. Files of other directories
/// pass through.
final class RecordedDisk: Sendable {
  enum Event: Sendable {
    case write(file: String, offset: Int, bytes: [UInt8])
    case truncate(file: String, size: Int)
    case sync(file: String)
    case delete(file: String)
    /// A client got the answer that a write to a register is accepted.
    case acknowledged(path: String, version: UInt64)
  }

  private struct OpenFile {
    var directory: String
    var name: String
    /// The address of the table of functions that the file had.
    var methods: UInt
  }

  private struct State {
    var events: [String: [Event]] = [:]
    var files: [UInt: OpenFile] = [:]
    /// Tables of functions that record, by the address of the one that each stands for.
    var tables: [UInt: UInt] = [:]
  }

  private static let state = Mutex(State())
  private static let original = UInt(bitPattern: sqlite3_vfs_find(nil))
  private let directory: String

  /// `nil` where SQLite has no VFS to stand on.
  init?(_ directory: String) {
    guard Self.isInstalled else { return nil }
    self.directory = directory
    Self.state.withLock { $0.events[directory] = [] }
  }

  deinit {
    _ = Self.state.withLock { [directory] in $0.events.removeValue(forKey: directory) }
  }

  var events: [Event] { Self.state.withLock { [directory] in $0.events[directory] ?? [] } }

  func record(_ event: Event) { Self.record(event, in: directory) }

  private static func record(_ event: Event, in directory: String) {
    state.withLock { $0.events[directory]?.append(event) }
  }

  // MARK: The VFS

  private static let isInstalled: Bool = {
    guard let below = UnsafeMutablePointer<sqlite3_vfs>(bitPattern: original) else { return false }
    let vfs = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
    vfs.initialize(to: below.pointee)
    vfs.pointee.pNext = nil
    vfs.pointee.zName = UnsafePointer(strdup("recorded"))
    vfs.pointee.xOpen = { _, path, file, flags, given in
      RecordedDisk.open(path, file, flags, given)
    }
    vfs.pointee.xDelete = { _, path, isSynced in RecordedDisk.delete(path, isSynced) }
    return sqlite3_vfs_register(vfs, 1) == SQLITE_OK
  }()

  private static func open(
    _ path: UnsafePointer<CChar>?, _ file: UnsafeMutablePointer<sqlite3_file>?, _ flags: Int32,
    _ given: UnsafeMutablePointer<Int32>?
  ) -> Int32 {
    guard let below = UnsafeMutablePointer<sqlite3_vfs>(bitPattern: original) else {
      return SQLITE_CANTOPEN
    }
    let result = below.pointee.xOpen(below, path, file, flags, given)
    guard result == SQLITE_OK, let path, let file, let methods = file.pointee.pMethods else {
      return result
    }
    let (directory, name) = parts(path)
    let key = UInt(bitPattern: file)
    let address = UInt(bitPattern: methods)
    let table: UInt? = state.withLock { state in
      guard state.events[directory] != nil else { return nil }
      state.files[key] = OpenFile(directory: directory, name: name, methods: address)
      if let known = state.tables[address] { return known }
      let made = recordingTable(address)
      state.tables[address] = made
      return made
    }
    if let table { file.pointee.pMethods = UnsafePointer(bitPattern: table) }
    return result
  }

  private static func delete(_ path: UnsafePointer<CChar>?, _ isSynced: Int32) -> Int32 {
    guard let below = UnsafeMutablePointer<sqlite3_vfs>(bitPattern: original), let path else {
      return SQLITE_IOERR
    }
    let result = below.pointee.xDelete(below, path, isSynced)
    let (directory, name) = parts(path)
    if result == SQLITE_OK { record(.delete(file: name), in: directory) }
    return result
  }

  private static func parts(_ path: UnsafePointer<CChar>) -> (directory: String, name: String) {
    let text = String(cString: path)
    guard let slash = text.lastIndex(of: "/") else { return ("", text) }
    return (String(text[..<slash]), String(text[text.index(after: slash)...]))
  }

  private static func recordingTable(_ address: UInt) -> UInt {
    guard let methods = UnsafePointer<sqlite3_io_methods>(bitPattern: address) else { return 0 }
    let table = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
    table.initialize(to: methods.pointee)
    table.pointee.xWrite = { file, bytes, count, offset in
      RecordedDisk.pass(file) {
        $0.xWrite(file, bytes, count, offset)
      } event: { name in
        let raw = UnsafeRawBufferPointer(start: bytes, count: Int(count))
        return .write(file: name, offset: Int(offset), bytes: Array(raw))
      }
    }
    table.pointee.xTruncate = { file, size in
      RecordedDisk.pass(file) {
        $0.xTruncate(file, size)
      } event: {
        .truncate(file: $0, size: Int(size))
      }
    }
    table.pointee.xSync = { file, flags in
      RecordedDisk.pass(file) {
        $0.xSync(file, flags)
      } event: {
        .sync(file: $0)
      }
    }
    table.pointee.xClose = { file in
      let result = RecordedDisk.pass(file) {
        $0.xClose(file)
      } event: { _ in
        nil
      }
      let key = UInt(bitPattern: file)
      RecordedDisk.state.withLock { $0.files[key] = nil }
      return result
    }
    return UInt(bitPattern: table)
  }

  private static func pass(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ call: (sqlite3_io_methods) -> Int32,
    event: (String) -> Event?
  ) -> Int32 {
    let key = UInt(bitPattern: file)
    guard let open = state.withLock({ $0.files[key] }),
      let methods = UnsafePointer<sqlite3_io_methods>(bitPattern: open.methods)
    else { return SQLITE_IOERR }
    let result = call(methods.pointee)
    if result == SQLITE_OK, let event = event(open.name) { record(event, in: open.directory) }
    return result
  }
}

/// The files of a recording at one of its moments.
struct DiskImage {
  private struct File {
    /// What no loss of power takes away.
    var durable: [UInt8] = []
    /// Since the last sync.
    var pending: [RecordedDisk.Event] = []
  }

  static let sector = 512
  private var files: [String: File] = [:]

  mutating func apply(_ event: RecordedDisk.Event) {
    switch event {
    case .write(let file, _, _), .truncate(let file, _):
      files[file, default: File()].pending.append(event)
    case .sync(let file):
      guard var synced = files[file] else { return }
      for event in synced.pending { Self.perform(event, on: &synced.durable) { _ in true } }
      synced.pending = []
      files[file] = synced
    case .delete(let file): files[file] = nil
    case .acknowledged: break
    }
  }

  /// - Parameter share: of what was not synced, as much is there, sector by sector: 1 after the process
  ///   alone was killed.
  func contents(share: Double, _ rng: inout SeededGenerator) -> [String: [UInt8]] {
    files.mapValues { file in
      var bytes = file.durable
      for event in file.pending {
        Self.perform(event, on: &bytes) { _ in Double.random(in: 0..<1, using: &rng) < share }
      }
      return bytes
    }
  }

  private static func perform(
    _ event: RecordedDisk.Event, on bytes: inout [UInt8], isThere: (Int) -> Bool
  ) {
    switch event {
    case .write(_, let offset, let written):
      var start = 0
      while start < written.count {
        // Sectors of the file, not of the write.
        let end = min(written.count, start + sector - (offset + start) % sector)
        if isThere(start) {
          let missing = offset + end - bytes.count
          if missing > 0 { bytes += [UInt8](repeating: 0, count: missing) }
          bytes.replaceSubrange(offset + start..<offset + end, with: written[start..<end])
        }
        start = end
      }
    case .truncate(_, let size):
      if isThere(0), size < bytes.count { bytes.removeLast(bytes.count - size) }
    default: break
    }
  }
}
