internal import API
internal import Base
internal import FoundationEssentials
internal import Logging
internal import POSIX
internal import PeerIO
internal import Slices
internal import Standalone
internal import Synchronization

/// The services and the namespace that commands have given a host, kept as a services file in JSON.
///
/// No other peer has them, so they are on disk twice: in the store, for backups, and in a file beside it. The file decides,
/// because a salvaged store can have an earlier row, which would export a service again.
final class CommandedServices: Sendable {
  private struct State {
    var services: LocalServices
    /// The text of the file, while the store lacks it.
    var uncopied: [UInt8]?
    var onChange: (@Sendable (LocalServices) -> Void)?
  }

  private static let storeName = "commanded-services"
  private static let fileLimit: Int = 64 << 20

  private let store: ChangesetStore
  private let path: String
  private let logger: Logger
  private let state: Mutex<State>

  init(store: ChangesetStore, logger: Logger) throws(StorageError) {
    self.store = store
    self.logger = logger
    path = "\(store.directory)/\(DataFiles.commandedServices)"
    let (filed, stored) = (Self.read(path, logger), try store.value(Self.storeName))
    let services = (filed ?? stored).map(ServicesFile.restore) ?? LocalServices()
    state = Mutex(State(services: services, uncopied: filed == stored ? nil : filed))
    if filed == nil, let stored {
      makeSecondCopy { try write(stored) }
    } else if filed != stored {
      logger.notice("exports restored from file", metadata: ["path": "\(path)"])
      makeSecondCopy(copyToStore)
    }
  }

  var services: LocalServices { state.withLock { $0.services } }

  /// Calls `onChange` with the services, now and after each change. `nil` ends that.
  func observe(_ onChange: (@Sendable (LocalServices) -> Void)?) {
    state.withLock { state in
      state.onChange = onChange
      onChange?(state.services)
    }
  }

  /// Returns when the change is on disk.
  func apply(_ edit: HostEdit, file: LocalServices) throws {
    try state.withLock { state in
      let new = try edit.applied(to: state.services, file: file)
      guard new != state.services else { return }
      let text = [UInt8](try JSONEncoder().encode(new.document))
      try write(text)
      state.services = new
      state.uncopied = text
      state.onChange?(new)
    }
    makeSecondCopy(copyToStore)
  }

  /// What a backup needs, and the store has refused so far.
  var uncopiedValues: [String: [UInt8]] {
    state.withLock { $0.uncopied.map { [Self.storeName: $0] } ?? [:] }
  }

  /// Brings the store's copy up to date, if an earlier attempt has not.
  private func copyToStore() throws {
    try state.withLock { state in
      guard let text = state.uncopied else { return }
      try store.setValue(text, for: Self.storeName)
      state.uncopied = nil
    }
  }

  /// Returns `nil` if the file is missing or damaged. A damaged one can be the only copy, so it is set aside.
  private static func read(_ path: String, _ logger: Logger) -> [UInt8]? {
    guard Files.exists(path) else { return nil }
    do {
      let text = try Files.read(path, limit: fileLimit).bytes
      _ = try LocalServices(JSONDecoder().decode(Value.self, from: Data(text)))
      return text
    } catch {
      let kept = try? DataFiles.setAside(path, as: "damaged")
      logger.warning(
        "file of exports not usable; check those of the store with `starling get host`",
        metadata: ["path": "\(kept ?? path)", "error": "\(error)"])
      return nil
    }
  }

  private func write(_ text: [UInt8]) throws(SystemError) {
    try Files.replace(path, with: text)
    store.handOverFiles()
  }

  /// One copy is enough to go on with, as on a full disk.
  private func makeSecondCopy(_ copy: () throws -> Void) {
    do {
      try copy()
    } catch {
      logger.warning("the host's exports have only one copy", metadata: ["error": "\(error)"])
    }
  }
}
