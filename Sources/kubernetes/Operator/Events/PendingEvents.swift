internal import Base
internal import Kubernetes

/// Holds the statements that still have to be recorded as Events, and the warnings that still hold.
struct PendingEvents: Sendable {
  /// The `reportingInstance` of the Events.
  private let instance: String
  private var recorder = EventRecorder()
  private(set) var lasting = LastingEvents()
  /// The current statements, keyed by their subject.
  private var pending: [String: Set<EventRecorder.Statement>] = [:]
  /// The warnings that hold, keyed by their subject. Unlike Events they have no budget and need no leader.
  private(set) var warnings: [String: Set<EventRecorder.Statement>] = [:]

  init(instance: String) { self.instance = instance }

  mutating func update(_ subject: String, _ statements: Set<EventRecorder.Statement>) {
    pending[subject] = statements
    lasting.update(subject, statements)
    let current = statements.filter(\.isWarning)
    warnings[subject] = current.isEmpty ? nil : current
  }

  /// Returns the requests for the statements that are new since the last call, or due again.
  mutating func requests(now: Now) -> [APIRequest] {
    var out: [APIRequest] = []
    for (subject, statements) in exchange(&pending, with: [:]).sorted(by: { $0.key < $1.key }) {
      out += recorder.record(statements, of: subject, instance: instance, now: now)
      lasting.postpone(recorder.lastSuppressed, of: subject)
    }
    return out + lasting.requests(instance: instance, now: now)
  }

  /// Returns the request that records the restoration of an object; none if there are too many Events.
  mutating func reverted(_ id: ObjectID, now: Now) -> [APIRequest] {
    let statement = EventRecorder.Statement(
      KubernetesObject(id.type, id.key), id.type, isWarning: true, reason: .driftReverted,
      note: "another client changed it; restored to the state that the slice defines")
    return recorder.record(once: statement, instance: instance, now: now).map { [$0] } ?? []
  }
}
