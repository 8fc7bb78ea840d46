internal import Base
internal import Connections
internal import Slices

/// The connections from this cluster to one service in one other cluster.
struct CallHistory: Sendable {
  typealias Outcome = ConnectionCounts.Outcome

  /// The failures of one caller at one endpoint, since it last worked for a while.
  private struct Trouble: Sendable {
    var counts: [Outcome: Int64] = [:]
    /// The starts of the first and the last failed connection.
    var first: Instant
    var last: Instant
    /// The arrival of the last failure, and the time by which the next is overdue.
    var heardAt: Instant
    var staleAt = Instant.zero
    var caller: String
    var node: String?
    var cause: FailingCalls.Cause?
    /// The answers since the last failure, and the arrival of the first.
    var run: (since: Instant, count: Int64)?
    /// The most answers that a further failure has followed.
    var longestRun: Int64 = 0

    /// One answer ends a total outage. One that lets some connections through needs more than it has let through before.
    var seemsOver: Bool { run?.count ?? 0 > 3 * longestRun }
  }

  /// A caller's address and an endpoint.
  struct Way: Hashable, Sendable {
    var source: IPAddress?
    var destination: IPEndpoint
    var transport: TransportProtocol
  }

  static let window: Duration = .seconds(60)
  private static let step: Duration = .seconds(5)
  /// Failures are a finding once they span this time, and until none has come for `recency`, or for two of their pauses.
  private static let span: Duration = .seconds(10)
  private static let recency: Duration = .seconds(20)
  private static let troubleLimit = 64

  private(set) var totals: [Outcome: Int64] = [:]
  /// The failures among them that Starling has caused on purpose.
  var denied: Int64 = 0
  private(set) var lastAt = Instant.zero
  private var steps: [(start: Instant, counts: [Outcome: Int64])] = []
  private var troubles: [Way: Trouble] = [:]

  mutating func count(_ count: Int64, as outcome: Outcome, now: Instant) {
    totals[outcome] = min(1 << 53, totals[outcome, default: 0] + count)
    lastAt = now
    if steps.last.map({ $0.start + Self.step <= now }) ?? true {
      steps = steps.filter { now < $0.start + Self.window } + [(now, [:])]
      troubles = troubles.filter { now < $0.value.heardAt + Self.window }
    }
    let sum = steps[steps.count - 1].counts[outcome, default: 0] + count
    steps[steps.count - 1].counts[outcome] = min(1 << 48, sum)
  }

  mutating func fail(
    _ way: Way, _ count: Int64, as outcome: Outcome, during time: ClosedRange<Instant>,
    flow: Flow, cause: FailingCalls.Cause?, now: Instant
  ) {
    // Further ways share one entry, which a failure keeps alive.
    let key =
      troubles[way] != nil || troubles.count < Self.troubleLimit ? way : troubles.keys.first ?? way
    var trouble =
      troubles[key]
      ?? Trouble(
        first: time.lowerBound, last: time.upperBound, heardAt: time.lowerBound,
        caller: flow.caller + (flow.node.map { " on \($0)" } ?? ""), node: flow.node)
    // No answer ends the failures at a ClusterIP, so a pause does.
    if cause == .noEndpoint, trouble.staleAt < time.lowerBound {
      (trouble.counts, trouble.first) = ([:], time.lowerBound)
    }
    // A connection counts as unanswered seconds after its start, so it may be older than the answers.
    if let run = trouble.run, run.since < time.upperBound {
      if trouble.seemsOver { (trouble.counts, trouble.first) = ([:], time.lowerBound) }
      (trouble.longestRun, trouble.run) = (max(trouble.longestRun, run.count), nil)
    }
    // The nodes of a large cluster report seldom.
    let pause = min(Self.window, (now - trouble.heardAt) * 2)
    trouble.staleAt = max(trouble.staleAt, time.upperBound + Self.recency, now + pause)
    trouble.heardAt = now
    trouble.counts[outcome] = min(1 << 48, trouble.counts[outcome, default: 0] + count)
    (trouble.first, trouble.last) = (
      min(trouble.first, time.lowerBound), max(trouble.last, time.upperBound)
    )
    trouble.cause = cause
    troubles[key] = trouble
  }

  /// Takes the answers of a report, after its failures.
  mutating func succeed(_ way: Way, answers: Int64, beside failures: Int64, now: Instant) {
    guard let trouble = troubles[way] else { return }
    let run = (since: trouble.run?.since ?? now, count: (trouble.run?.count ?? 0) + answers)
    troubles[way]?.run = run
    if run.count > 100 * max(1, failures) || (run.count >= 10 && run.since + Self.span <= now) {
      troubles[way] = nil
    }
  }

  func lastMinute(now: Instant) -> [Outcome: Int64] {
    steps.filter { now < $0.start + Self.window }.reduce(into: [:]) {
      $0.merge($1.counts, uniquingKeysWith: +)
    }
  }

  /// Returns the failures that last, one element for each cause. A few among many answers are none.
  func failing(now: Instant) -> [FailingCalls] {
    let answered = lastMinute(now: now)[.answered] ?? 0
    let open = troubles.filter { now < $0.value.heardAt + Self.window && !$0.value.seemsOver }
    return Dictionary(grouping: open, by: \.value.cause).compactMap { cause, all in
      let counts = all.reduce(into: [Outcome: Int64]()) {
        $0.merge($1.value.counts, uniquingKeysWith: +)
      }
      let failures = counts.values.reduce(0, +)
      guard let first = all.map(\.value.first).min(), let last = all.map(\.value.last).max(),
        failures >= 3, failures >= answered / 100, first + Self.span <= last,
        all.contains(where: { now < $0.value.staleAt })
      else { return nil }
      var out = FailingCalls(cause: cause?.rawValue, answered: answered)
      (out.refused, out.unanswered) = (counts[.refused] ?? 0, counts[.unanswered] ?? 0)
      out.seconds = (now - first).components.seconds
      out.callers = Array(Set(all.map(\.value.caller)).sorted().prefix(3))
      out.nodes = Array(Set(all.compactMap(\.value.node)).sorted().prefix(3))
      out.endpoints = Set(all.map(\.key.destination)).sorted().prefix(3).map(\.description)
      return out
    }
  }
}
