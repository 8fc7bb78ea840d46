internal import Base
internal import Kubernetes

/// Repeats the Events that tell a Service's owner how to get its name, because the owner can come at any time.
struct LastingEvents: Sendable {
  /// The API server keeps an Event for an hour (kube-apiserver's `--event-ttl`).
  private static let interval: Duration = .seconds(45 * 60)
  private static let reasons = ["StandIn", "Alias"]

  /// It has a budget of its own, so repeats displace no news.
  private var recorder = EventRecorder()
  /// Keyed by subject.
  private var statements: [String: EventRecorder.Statement] = [:]
  /// The subjects that remain of the current round.
  private var due: [String] = []
  private var nextRound: Instant?

  mutating func update(_ subject: String, _ current: Set<EventRecorder.Statement>) {
    statements[subject] = current.first { Self.reasons.contains($0.reason) }
  }

  /// Returns the time until `requests` has more to return.
  func delay(now: Instant) -> Duration? {
    guard !statements.isEmpty else { return nil }
    return max(.seconds(60), due.isEmpty ? nextRound.map { $0 - now } ?? Self.interval : .zero)
  }

  mutating func requests(instance: String, now: Now) -> [APIRequest] {
    if due.isEmpty, nextRound ?? now.instant <= now.instant {
      if nextRound != nil { due = statements.keys.sorted() }
      nextRound = now.instant + Self.interval
    }
    var out: [APIRequest] = []
    while let subject = due.last {
      if let statement = statements[subject] {
        guard let request = recorder.record(once: statement, instance: instance, now: now) else {
          break
        }
        out.append(request)
      }
      due.removeLast()
    }
    return out
  }
}
