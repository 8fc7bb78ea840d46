internal import Base
internal import Kubernetes

/// Records the statements that found the budget used up, if they still hold. Also repeats the Events that
/// tell a Service's owner how to get its name, because the owner can come at any time.
struct LastingEvents: Sendable {
  /// The API server keeps an Event for an hour (kube-apiserver's `--event-ttl`).
  private static let interval: Duration = .seconds(45 * 60)
  private static let reasons = [EventReason.standIn.rawValue, EventReason.alias.rawValue]

  /// It has a budget of its own, so repeats displace no news.
  private var recorder = EventRecorder()
  /// Keyed by subject.
  private var statements: [String: EventRecorder.Statement] = [:]
  /// The statements that wait, keyed by subject.
  private var due: [String: Set<EventRecorder.Statement>] = [:]
  private var nextRound: Instant?

  mutating func update(_ subject: String, _ current: Set<EventRecorder.Statement>) {
    statements[subject] = current.first { Self.reasons.contains($0.reason) }
    postpone(due.removeValue(forKey: subject)?.intersection(current) ?? [], of: subject)
  }

  mutating func postpone(_ more: Set<EventRecorder.Statement>, of subject: String) {
    if !more.isEmpty { due[subject, default: []].formUnion(more) }
  }

  /// Returns the time until `requests` has more to return.
  func delay(now: Instant) -> Duration? {
    guard !statements.isEmpty || !due.isEmpty else { return nil }
    return max(.seconds(60), due.isEmpty ? nextRound.map { $0 - now } ?? Self.interval : .zero)
  }

  mutating func requests(instance: String, now: Now) -> [APIRequest] {
    if nextRound.map({ due.isEmpty && $0 <= now.instant }) ?? true {
      if nextRound != nil { due = statements.mapValues { [$0] } }
      nextRound = now.instant + Self.interval
    }
    var out: [APIRequest] = []
    while let subject = due.keys.min(), let statement = due[subject]?.min(),
      let request = recorder.record(once: statement, instance: instance, now: now)
    {
      out.append(request)
      due[subject]?.remove(statement)
      if due[subject]?.isEmpty == true { due[subject] = nil }
    }
    return out
  }
}
