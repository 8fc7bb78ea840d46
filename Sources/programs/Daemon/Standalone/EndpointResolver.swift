internal import Base
internal import Dispatch
internal import Logging
internal import POSIX
internal import PeerIO
internal import Sockets
internal import Standalone
internal import Synchronization

/// Carries out the `EndpointLookups` of a host beside the passes, and keeps their answers for the next start.
final class EndpointResolver: Sendable {
  private struct State {
    var lookups: EndpointLookups
    var onChange: (@Sendable ([String: [IPAddress]]) -> Void)?
  }

  private static let storeName = "endpoint-names"
  private static let addressLimit = 64

  private let store: ChangesetStore
  private let logger: Logger
  private let state: Mutex<State>

  init(store: ChangesetStore, logger: Logger) {
    (self.store, self.logger) = (store, logger)
    let saved = try? JSON(parsing: store.value(Self.storeName) ?? [], limits: .page)
    state = Mutex(State(lookups: EndpointLookups(saved: saved ?? .null)))
  }

  /// The errors of the last lookups, keyed by name.
  var errors: [String: String] { state.withLock { $0.lookups.errors } }

  /// Calls `onChange` with the answers, now and after each change. `nil` ends that.
  func observe(_ onChange: (@Sendable ([String: [IPAddress]]) -> Void)?) {
    state.withLock { state in
      state.onChange = onChange
      onChange?(state.lookups.answers)
    }
  }

  /// Sets the names that are needed, and looks the new ones up.
  ///
  /// - Parameter names: is read under the lock, so that the later of two calls has the later names.
  func want(_ names: @autoclosure () -> Set<String>) {
    change { $0.want(names()) }
    refresh()
  }

  /// Starts the lookups that are due.
  func refresh() {
    let due = state.withLock {
      $0.onChange == nil ? [] : $0.lookups.begin(now: SystemClock.instant)
    }
    for name in due {
      // A queue of its own has a thread of its own, and the lookup blocks it.
      DispatchQueue(label: "starling.resolver").async { self.lookUp(name) }
    }
  }

  private func lookUp(_ name: String) {
    let found = AddressResolver.addresses(of: name, limit: Self.addressLimit)
    let outcome: EndpointLookups.Outcome =
      !found.addresses.isEmpty
      ? .found(found.addresses) : found.isDenied ? .denied(found.error) : .failed(found.error)
    if found.addresses.isEmpty, errors[name] == nil {
      logger.warning(
        "cannot resolve the name of an endpoint",
        metadata: ["name": "\(name)", "error": "\(found.error)"])
    }
    change { $0.finish(name, outcome, now: SystemClock.instant) }
    refresh()
  }

  private func change(_ body: (inout EndpointLookups) -> Void) {
    state.withLock { state in
      let old = state.lookups.answers
      body(&state.lookups)
      guard state.lookups.answers != old, let onChange = state.onChange else { return }
      onChange(state.lookups.answers)
      do throws(StorageError) {
        try store.setValue(state.lookups.saved.bytes, for: Self.storeName)
      } catch {
        logger.error(
          "cannot save the addresses of endpoints for a restart", metadata: ["error": "\(error)"])
      }
    }
  }
}
