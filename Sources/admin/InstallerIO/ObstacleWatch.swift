internal import Admin
internal import Base
internal import Installer
internal import Kubernetes

/// Reads the Events and conditions of one cluster while a command waits, and shows those that say why.
actor ObstacleWatch {
  private static let interval: Duration = .seconds(2)
  /// The number of objects of each type that are examined.
  private static let objectLimit = 500

  private let start = ContinuousClock.now
  private var next: Duration = .zero
  private var log = ObstacleLog()

  /// The obstacles that will not end by themselves.
  var final: [Obstacle] { log.final }

  /// Looks at the cluster unless it has just done so. A failure is ignored, because the command's own requests report it.
  func poll(_ client: ClusterClient, _ progress: InstallProgress) async {
    guard ContinuousClock.now - start >= next else { return }
    next = ContinuousClock.now - start + Self.interval
    guard let found = try? await Self.obstacles(in: client) else { return }
    for obstacle in log.update(found, at: ContinuousClock.now - start) {
      progress.step("\(client.context): \(obstacle)")
    }
  }

  func reset() { log = ObstacleLog() }

  /// Adds the present obstacles to the error of a wait that took too long.
  func explaining(_ error: AdminError, in context: String) -> AdminError {
    guard error.status == .timedOut, !log.present.isEmpty else { return error }
    let shown = log.present.prefix(3)
    let lines = [error.message] + shown.map { "\(context): \($0)" }
    let advice = (shown.map(\.advice) + [error.fix]).filter { !$0.isEmpty }
    return AdminError(
      .timedOut, "\(lines: lines.joined(separator: "\n"))",
      fix: "\(lines: advice.joined(separator: " "))")
  }

  /// Lets controllers try at once to create the Pods that were refused before. They double their delay after each
  /// failure, but react to every change of their object.
  static func retryCreations(in client: ClusterClient) async throws {
    let mark = JSON.string(String(UInt32.random(in: 0...UInt32.max)))
    for obstacle in try await obstacles(in: client) where obstacle.reason == "FailedCreate" {
      try await client.patch(
        obstacle.subject, ["metadata": ["annotations": ["starling.dev/retry": mark]]])
    }
  }

  static func obstacles(in client: ClusterClient) async throws -> [Obstacle] {
    let home = ClusterSurvey.namespace
    var objects: [InstallObject] = []
    for type in ObstacleSearch.types {
      objects += try await client.list(type, namespace: home, most: objectLimit).map {
        InstallObject(type, $0)
      }
    }
    var events: [KubernetesObject] = []
    for fields in ["type=Warning", "type=Normal,involvedObject.kind=\(ResourceType.claims.kind)"] {
      let response = try await client.send(
        .list(ObstacleSearch.events, namespace: home, fieldSelector: fields, limit: objectLimit),
        "list Events")
      let items = ObjectPage(response.body)?.objects.map(\.json) ?? []
      events += items.compactMap { KubernetesObject($0) }
    }
    return ObstacleSearch(objects, events: events).obstacles
  }
}

extension ClusterClient {
  /// Returns the error for an obstacle that waiting does not remove.
  func failure(_ obstacle: Obstacle) -> AdminError {
    let advice = obstacle.advice.isEmpty ? "Fix this." : obstacle.advice
    return AdminError(
      .failed, "\(context): \(obstacle)", fix: "\(advice) Then run the same command again.")
  }
}

extension [Site] {
  /// Runs `body`, and meanwhile shows the obstacles of these clusters.
  ///
  /// - Parameter types: a final obstacle of an object of these types cancels `body` and is thrown.
  func watching<Result: Sendable>(
    _ progress: InstallProgress, stoppingAt types: Set<ResourceType>,
    _ body: @escaping @Sendable () async throws -> Result
  ) async throws -> Result {
    do {
      return try await withThrowingTaskGroup(of: Result.self) { group in
        group.addTask(operation: body)
        for site in self {
          group.addTask {
            while true {
              try await Task.sleep(for: .milliseconds(500))
              await site.watch.poll(site.client, progress)
              let final = await site.watch.final.first { types.contains($0.subject.type) }
              if let final { throw site.client.failure(final) }
            }
          }
        }
        defer { group.cancelAll() }
        guard let result = try await group.next() else { throw CancellationError() }
        return result
      }
    } catch var error as AdminError {
      for site in self { error = await site.watch.explaining(error, in: site.client.context) }
      throw error
    }
  }
}
