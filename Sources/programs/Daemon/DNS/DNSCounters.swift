internal import Naming
internal import Synchronization

/// Queries by outcome; read by `/metrics`.
public final class DNSCounters: Sendable {
  private let answers = Mutex<[String: UInt64]>([:])

  func answered(_ outcome: Naming.Resolver.Outcome) {
    let label = outcome.length == 0 ? "silence" : "\(outcome.code)"
    answers.withLock { $0[label, default: 0] += 1 }
  }

  func forwarded() {
    answers.withLock { $0["forwarded", default: 0] += 1 }
  }

  func failed() {
    answers.withLock { $0["notSent", default: 0] += 1 }
  }

  /// Counts keyed by outcome: a response code's name, `silence`, `forwarded`, `notSent`.
  public var byOutcome: [String: UInt64] {
    answers.withLock { $0 }
  }
}
