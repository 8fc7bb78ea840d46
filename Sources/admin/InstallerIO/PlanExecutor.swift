internal import Admin
internal import Base
internal import Installer
internal import Kubernetes
internal import Operator

/// Takes the steps of a plan in one cluster. Every install, upgrade, rollback, repair and uninstall goes through it.
struct PlanExecutor: Sendable {
  private let client: ClusterClient
  private let survey: ClusterSurvey
  private let progress: InstallProgress
  private(set) var cleanup: ClusterCleanup

  private static let standbyLimit: Duration = .seconds(60)
  private static let copyPatience: Duration = .seconds(20)

  /// - Parameter survey: from which the plans were made.
  init(_ client: ClusterClient, _ survey: ClusterSurvey, _ progress: InstallProgress) {
    (self.client, self.survey, self.progress) = (client, survey, progress)
    cleanup = ClusterCleanup(client, survey, progress)
  }

  /// Runs a plan. If it changes the release and a step fails, the previous release is restored.
  ///
  /// - Parameter before: is called before each step.
  mutating func run(
    _ plan: InstallPlan, before: (InstallStep) async throws -> Void = { _ in }
  ) async throws {
    guard !plan.steps.isEmpty else { return }
    var rollout = try await Rollout(plan, client, progress)
    for step in plan.steps {
      try await before(step)
      do {
        try await take(step, &rollout)
      } catch let error as AdminError {
        if case .loadImages = step { throw error }
        guard let previous = plan.fallback else { throw error }
        let image = previous.image ?? ""
        progress.step("\(lines: error.message); rolling back to \(image)")
        let now = try await client.refreshing(survey)
        try await run(InstallPlan(restoring: previous, from: .embedded(), in: now, force: true))
        throw AdminError(
          .failed, "\(lines: error.message)",
          fix: "\(client.context) runs \(image) again, and the clusters after it were not changed.")
      }
    }
  }

  private mutating func take(_ step: InstallStep, _ rollout: inout Rollout) async throws {
    switch step {
    case .apply(let objects): try await client.apply(objects)
    case .patch(let id, let patch): try await client.patch(id, patch)
    case .delete(let id): try await client.delete(id.type, id.key)
    case .loadImages(let folder): try await ReleaseFolder(folder).load(into: client, progress)
    case .start(let id):
      try await client.scale(id, to: 1)
      progress.step(
        "\(client.context): the \(id.type.kind) \(id.key.name) had 0 replicas; started it")
    case .release(let key):
      if let pod = try await client.get(.pods, key) { try await client.deleteByForce(pod) }
    case .startStandby(let pods): try await startStandby(pods)
    case .stopStandby:
      do { try await stopStandby() } catch let error as AdminError {
        progress.step("\(error.message)")
      }
    case .retryCreations: try await ObstacleWatch.retryCreations(in: client)
    case .replaceStuckPeers:
      _ = try await client.wait(.seconds(10)) { [client] () async throws -> Bool? in
        try await client.replaceStuckPeers() ? true : nil
      }
    case .awaitRollout(let id): try await rollout.wait(for: id)
    case .awaitGateways: try await rollout.waitForGateways()
    case .awaitNodeCopies: try await awaitNodeCopies()
    case .dropReverseZones: try await client.removeReverseStubDomains()
    case .remove(let part): try await cleanup.remove(part)
    }
  }

  /// A rollback must not depend on the peers that it replaces, so this ends when they make no progress.
  private func awaitNodeCopies() async throws {
    var left = Int.max
    while left > 0 {
      let fewer = try await client.wait(Self.copyPatience) {
        [client, left] () async throws -> Int? in
        let count = try await client.list(.nodeNetworks).count { $0.spec["table"] == "Shared" }
        return count < left ? count : nil
      }
      guard let fewer else {
        return progress.step(
          "\(client.context): \(left) NodeNetworks have no copies for older agents yet; the older peers will write them"
        )
      }
      left = fewer
    }
  }

  private func startStandby(_ pods: [InstallObject]) async throws {
    let watch = ObstacleWatch()
    for pod in pods {
      // That of a failed upgrade may be in use.
      if try await client.get(.pods, StandbyObjects.key) == nil { _ = try? await client.apply(pod) }
      let started = try await client.wait(Self.standbyLimit) {
        () async throws -> KubernetesObject? in
        await watch.poll(client, progress)
        guard let live = try await client.get(.pods, StandbyObjects.key) else { return pod.object }
        let images = Set((live.spec["containers"]?.array ?? []).compactMap { $0["image"]?.string })
        let hasFailed = live.status["phase"] == "Failed" || live.startFailure(of: images) != nil
        return live.isReady || hasFailed ? live : nil
      }
      if let started, started.isReady,
        (try? await client.apply(StandbyObjects.endpoints(of: started))) != nil
      {
        return progress.step("\(client.context): a standby DNS server is ready")
      }
      try await client.delete(.pods, StandbyObjects.key)
    }
    progress.step(
      "\(client.context): no standby DNS server starts; lookups can fail while the peer restarts")
  }

  private func stopStandby() async throws {
    if try await client.delete(.endpointSlices, StandbyObjects.key) {
      // kube-proxy applies changes once a second.
      try await Task.sleep(for: .seconds(2))
    }
    try await client.delete(.pods, StandbyObjects.key)
  }
}
