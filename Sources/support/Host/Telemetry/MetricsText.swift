package import Base
internal import POSIX
internal import Synchronization

/// The metrics as text. Where anyone may ask for them, they are collected and written once a second at most.
package final class MetricsText: Sendable {
  private let registry: MetricsRegistry
  private let lifetime: Duration
  private let latest = Mutex<(text: String, time: Instant)?>(nil)
  private let preparedAt = Mutex<Instant?>(nil)

  package init(_ registry: MetricsRegistry, lifetime: Duration = .seconds(1)) {
    self.registry = registry
    self.lifetime = lifetime
  }

  /// Returns `current`, after the values of `MetricsRegistry.prepare` were read.
  package func prepared() async -> String {
    let now = SystemClock.instant
    let isDue = preparedAt.withLock { last in
      if let last, now - last < lifetime { return false }
      last = now
      return true
    }
    guard isDue else { return current() }
    await registry.runPreparations(patience: .seconds(2))
    latest.withLock { $0 = nil }
    return current()
  }

  package func current(at now: Instant = SystemClock.instant) -> String {
    latest.withLock { latest in
      if let latest, now - latest.time < lifetime { return latest.text }
      let text = String(decoding: PrometheusText.exposition(of: registry), as: UTF8.self)
      latest = (text, now)
      return text
    }
  }
}
