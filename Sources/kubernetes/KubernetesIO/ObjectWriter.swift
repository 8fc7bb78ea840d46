internal import Base
internal import Identity
package import Kubernetes
package import Logging
internal import POSIX

/// Carries an `ActionQueue`'s requests out.
package actor ObjectWriter {
  private var queue = ActionQueue(seed: Sodium.randomSeed())
  private let transport: APITransport
  private let logger: Logger
  /// Whether this replica still holds the lease: looked at before every request.
  private let mayWrite: @Sendable () async -> Bool
  /// Asks for another comparison.
  private let compare: @Sendable () -> Void
  /// Receives the objects that another client changed and this one restored.
  private let reverted: @Sendable (ObjectID) -> Void
  private var timer: Task<Void, Never>?
  /// Requests by kind and outcome, for metrics.
  private(set) var counts: [String: UInt64] = [:]

  /// The reasons why the API server refuses objects that are still to be written; at most 64.
  package private(set) var refusals: [ObjectID: String] = [:]
  /// The objects that are still to be written, and are refused as invalid or too large.
  package private(set) var refused: Set<ObjectID> = []

  package init(
    _ transport: APITransport, logger: Logger, mayWrite: @escaping @Sendable () async -> Bool,
    compare: @escaping @Sendable () -> Void,
    reverted: @escaping @Sendable (ObjectID) -> Void = { _ in }
  ) {
    self.mayWrite = mayWrite
    self.transport = transport
    self.logger = logger
    self.compare = compare
    self.reverted = reverted
  }

  package func replace(_ actions: [ObjectDiffer.Action]) {
    if !refusals.isEmpty || !refused.isEmpty {
      let wanted = Set(actions.map(\.id))
      refused.formIntersection(wanted)
      refusals = refusals.filter { wanted.contains($0.key) }
    }
    run { $0.replace(actions, now: $1, effects: &$2) }
  }

  package func clear() {
    queue.clear()
    (refusals, refused) = ([:], [])
    timer?.cancel()
  }

  private func run(
    _ body: (inout ActionQueue, Instant, inout [ActionQueue.Effect]) -> Void
  ) {
    var effects: [ActionQueue.Effect] = []
    body(&queue, SystemClock.now.instant, &effects)
    for effect in effects { perform(effect) }
    schedule()
  }

  private func perform(_ effect: ActionQueue.Effect) {
    switch effect {
    case .send(let call, let action):
      Task {
        do throws(TransportFailure) {
          guard await mayWrite() else { throw .unreachable("the lease has expired") }
          let response = try await transport.send(
            action.request, timeout: APITransport.writeTimeout)
          self.run { $0.answered(call, response, now: $1, effects: &$2) }
        } catch {
          self.run { $0.failed(call, error, now: $1, effects: &$2) }
        }
      }
    case .done(let action):
      count(action, "done")
      refusals[action.id] = nil
      refused.remove(action.id)
      logger.debug(
        "object written", metadata: ["object": "\(action.id)", "how": "\(action.kind.rawValue)"])
      if action.kind == .revert { reverted(action.id) }
    case .refused(let action, let failure):
      count(action, "refused")
      let isExpected =
        failure.isConflict || failure.isNotFound || failure.isNamespaceTerminating
      if !isExpected, refusals.count < 64 { refusals[action.id] = "\(failure)" }
      // etcd's limit arrives as a message with the status 500 or 413 (`ErrGRPCRequestTooLarge` in go.etcd.io/etcd/api).
      let isUnfit = [413, 422].contains(failure.code) || failure.message.contains("too large")
      if isUnfit, refused.insert(action.id).inserted { compare() }
      let level: Logger.Level = isExpected ? .debug : .warning
      logger.log(
        level: level, "object refused",
        metadata: ["object": "\(action.id)", "error": "\(failure)"])
    case .failed(let action, let failure):
      count(action, "failed")
      logger.info(
        "object not written", metadata: ["object": "\(action.id)", "error": "\(failure)"])
    case .compare: compare()
    }
  }

  private func count(_ action: ObjectDiffer.Action, _ outcome: String) {
    counts["\(action.kind.rawValue) \(outcome)", default: 0] += 1
  }

  private func schedule() {
    timer?.cancel()
    let due = queue.nextDeadline
    guard due < .distantFuture else { return }
    timer = Task {
      try? await Task.sleep(for: max(.milliseconds(1), due - SystemClock.now.instant))
      guard !Task.isCancelled else { return }
      self.run { $0.tick(now: $1, effects: &$2) }
    }
  }
}
