/// Waits for a condition, and looks ever less often; `false` when it does not come about in time.
func eventually(
  within limit: Duration = .seconds(120), _ condition: () async throws -> Bool
) async rethrows -> Bool {
  let start = ContinuousClock.now
  while start.duration(to: .now) < limit, !Task.isCancelled {
    if try await condition() { return true }
    try? await Task.sleep(for: pollingPause(since: start))
  }
  return try await condition()
}

/// A quarter of the time that a wait has taken so far, within bounds.
func pollingPause(since start: ContinuousClock.Instant) -> Duration {
  min(max(start.duration(to: .now) / 4, .milliseconds(5)), .milliseconds(250))
}
