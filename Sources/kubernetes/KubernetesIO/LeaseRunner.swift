internal import Base
internal import Identity
package import Kubernetes
package import Logging
internal import POSIX

/// Runs a `LeaseElector` against the API server.
package actor LeaseRunner {
  private var elector: LeaseElector
  private let transport: APITransport
  private let logger: Logger
  /// Called after the role has changed, and when the holder may write again.
  private let changed: @Sendable (LeaseElector.Role) -> Void
  private var timer: Task<Void, Never>?
  private var couldWrite = false
  private var released: CheckedContinuation<Void, Never>?

  package init(
    _ configuration: LeaseElector.Configuration, _ transport: APITransport, logger: Logger,
    changed: @escaping @Sendable (LeaseElector.Role) -> Void
  ) {
    elector = LeaseElector(configuration, seed: Sodium.randomSeed())
    self.transport = transport
    self.logger = logger
    self.changed = changed
  }

  package var isHolder: Bool { elector.role == .holder }
  package var mayWrite: Bool { elector.mayWrite(now: SystemClock.now.instant) }
  package var holder: String { elector.holder }

  package func start() { handle(.start) }
  /// Leaves the lease to others until `start`.
  package func resign() { handle(.release) }
  package func died(_ identity: String) { handle(.died(identity)) }
  package func setConnected(_ isConnected: Bool) { handle(.connected(isConnected)) }
  package func lives(_ identity: String) { handle(.lives(identity)) }

  /// Gives the lease back, within a bounded time.
  package func stop() async {
    await withCheckedContinuation { continuation in
      released = continuation
      handle(.release)
    }
    timer?.cancel()
  }

  private func handle(_ input: LeaseElector.Input) {
    var effects: [LeaseElector.Effect] = []
    elector.handle(input, now: SystemClock.now, effects: &effects)
    for effect in effects { perform(effect) }
    // A server that was away is back: what was planned meanwhile is to be written.
    if mayWrite, !couldWrite { changed(.holder) }
    couldWrite = mayWrite
    schedule()
  }

  private func perform(_ effect: LeaseElector.Effect) {
    switch effect {
    case .send(let call, let request):
      let timeout = elector.configuration.callTimeout
      Task {
        do throws(TransportFailure) {
          let response = try await transport.send(request, timeout: timeout)
          self.handle(.answered(call, response))
        } catch {
          self.handle(.failed(call, error))
        }
      }
    case .became(let role):
      logger.notice(
        role == .holder ? "leading" : "following", metadata: ["holder": "\(holder)"])
      changed(role)
    case .observed(let holder):
      logger.info("lease holder changed", metadata: ["holder": "\(holder)"])
    case .refused(let failure):
      logger.warning("lease refused", metadata: ["error": "\(failure)"])
    case .failed(let failure):
      logger.warning("lease not renewed", metadata: ["error": "\(failure)"])
    case .released:
      released?.resume()
      released = nil
    }
  }

  private func schedule() {
    timer?.cancel()
    let due = elector.nextDeadline
    guard due < .distantFuture else { return }
    timer = Task {
      try? await Task.sleep(for: max(.milliseconds(1), due - SystemClock.now.instant))
      guard !Task.isCancelled else { return }
      self.handle(.tick)
    }
  }
}
