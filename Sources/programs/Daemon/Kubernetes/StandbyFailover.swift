internal import Base
internal import Kubernetes
internal import KubernetesIO
internal import Logging
internal import Operator
internal import POSIX
internal import Synchronization

/// Runs the `ReserveKeeper` in the standby's process.
enum StandbyFailover {
  /// Changes that come closer together than this make one comparison.
  private static let rest: Duration = .milliseconds(50)

  /// Runs until the task is cancelled.
  static func run(_ transport: APITransport, logger: Logger) async {
    let (wakeUps, wake) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    let changes = Mutex(Changes<ObjectID>.all)
    let watch = ClusterWatch(transport, logger: logger) { type, keys in
      changes.withLock { $0.formUnion(.only(Set(keys.map { ObjectID(type, $0) }))) }
      wake.yield()
    }
    let writer = ObjectWriter(
      transport, logger: logger, mayWrite: { true }, compare: { wake.yield() })
    await watch.start([ReserveKeeper.watched])
    var keeper = ReserveKeeper()
    var timer: Task<Void, Never>?
    var announced: Set<ObjectID> = []
    for await _ in wakeUps {
      let snapshot = await watch.objects { changes.withLock { $0.drain() } }
      guard let (objects, changed) = snapshot else { continue }
      let now = SystemClock.now.instant
      let actions = keeper.actions(objects, changed: changed, now: now)
      for action in actions where !announced.contains(action.id) {
        logger.notice(
          "no peer has followed the Service's Pods; switching its remote endpoints",
          metadata: ["object": "\(action.id)"])
      }
      announced = Set(actions.map(\.id))
      await writer.replace(actions)
      timer?.cancel()
      if let deadline = keeper.deadline {
        timer = Task {
          try? await Task.sleep(for: deadline - now)
          if !Task.isCancelled { wake.yield() }
        }
      }
      try? await Task.sleep(for: rest)
    }
    timer?.cancel()
    await writer.clear()
    await watch.stop()
  }
}
