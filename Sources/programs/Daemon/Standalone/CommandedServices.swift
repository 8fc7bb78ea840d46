internal import API
internal import Base
internal import FoundationEssentials
internal import PeerIO
internal import Slices
internal import Standalone
internal import Synchronization

/// The services and the namespace that commands have given a host. The store keeps them as a services file in JSON.
final class CommandedServices: Sendable {
  private struct State {
    var services: LocalServices
    var onChange: (@Sendable (LocalServices) -> Void)?
  }

  private static let storeName = "commanded-services"

  private let store: ChangesetStore
  private let state: Mutex<State>

  init(store: ChangesetStore) throws(StorageError) {
    self.store = store
    let text = try store.value(Self.storeName)
    state = Mutex(State(services: text.map(ServicesFile.restore) ?? LocalServices()))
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
      try store.setValue([UInt8](try JSONEncoder().encode(new.document)), for: Self.storeName)
      state.services = new
      state.onChange?(new)
    }
  }
}
