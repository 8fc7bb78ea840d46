/// Runs a costly job for many callers: one run at a time, with a minimum interval. A caller gets the result of a run that
/// began after its call, so it sees what it has just repaired.
package actor Throttle<Value: Sendable> {
  private let interval: Duration
  private var latest: Task<Value, Never>?
  private var hasBegun = true
  private var notBefore = ContinuousClock.now

  package init(interval: Duration = .seconds(1)) { self.interval = interval }

  package func run(_ job: @escaping @Sendable () async -> Value) async -> Value {
    if let latest, !hasBegun { return await latest.value }
    let task = Task { [previous = latest] in
      _ = await previous?.value
      try? await Task.sleep(until: notBefore)
      (hasBegun, notBefore) = (true, .now + interval)
      return await job()
    }
    (latest, hasBegun) = (task, false)
    return await task.value
  }
}
