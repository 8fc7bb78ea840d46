internal import Admin
internal import Base
internal import Installer
internal import Kubernetes
internal import Operator

/// Waits for the workloads of one plan. It throws as soon as a new Pod cannot run or tunnels are lost.
struct Rollout: Sendable {
  private let client: ClusterClient
  private let progress: InstallProgress
  private let images: Set<String>
  /// The Pods whose failure is older than the plan, which may be its cure.
  private var earlierPods: Set<String> = []
  private var detector = LossDetector(before: [])
  /// The ready Pods that are younger than the plan.
  private var replaced = 0
  private var firstPods: Set<String> = []
  private let start = ContinuousClock.now
  private let watch = ObstacleWatch()

  /// For each kind of workload, and again whenever more of its Pods have been replaced.
  private static let limit: Duration = .seconds(600)
  private static let home = ClusterSurvey.namespace

  /// Notes the state of the cluster before the plan's first step.
  init(_ plan: InstallPlan, _ client: ClusterClient, _ progress: InstallProgress) async throws {
    (self.client, self.progress) = (client, progress)
    images = Revision(plan.objects).images
    guard plan.steps.contains(where: \.isWait) else { return }
    let pods = try await pods()
    firstPods = Set(pods.map(\.uid))
    if !plan.replacesRelease { earlierPods = firstPods }
    if plan.watchesTunnels { detector = LossDetector(before: try await reports(of: pods)) }
  }

  mutating func wait(for id: ObjectID) async throws {
    try await wait(for: id.title, of: id) { [client] _ in
      try await client.get(id.type, id.key)?.isRolledOut == true
    }
  }

  mutating func waitForGateways() async throws {
    let id = ObjectID(.deployments, ObjectKey(namespace: Self.home, name: "starling-gateway"))
    try await wait(for: "the gateways", of: id) { [client, detector, images] reports in
      let gateways = try await client.list(
        .deployments, namespace: Self.home, labels: RemovalObjects.label)
      return detector.missing(in: reports).isEmpty
        && gateways.allSatisfy { $0.isRolledOut && images.isSuperset(of: $0.images) }
    }
  }

  /// - Parameter workload: for Deployments, the start of their names.
  private mutating func wait(
    for name: String, of workload: ObjectID,
    until isDone: ([SliceGatewayReport]) async throws -> Bool
  ) async throws {
    var (end, most) = (ContinuousClock.now + Self.limit, 0)
    while try await !isDone(try await check(workload)) {
      if replaced > most { (end, most) = (.now + Self.limit, replaced) }
      guard ContinuousClock.now < end else {
        let error = AdminError(
          .timedOut, "\(client.context): \(name) are not ready after \(progress.elapsed)",
          fix:
            "See: kubectl --context \(client.context.shellWord) -n \(workload.key.namespace) get pods -o wide"
        )
        throw await watch.explaining(error, in: client.context)
      }
      try await Task.sleep(for: .seconds(1))
    }
    progress.step("\(client.context): \(name) are ready")
  }

  /// Throws if waiting is pointless, and otherwise returns the gateways' reports.
  private mutating func check(_ workload: ObjectID) async throws -> [SliceGatewayReport] {
    try await client.replaceStuckPeers()
    let pods = try await pods()
    replaced = pods.count { $0.isReady && !firstPods.contains($0.uid) }
    for pod in pods where !earlierPods.contains(pod.uid) {
      if let reason = pod.startFailure(of: images) {
        throw AdminError(.failed, "\(client.context): the Pod \(pod.name) cannot run: \(reason)")
      }
    }
    await watch.poll(client, progress)
    if let obstacle = await watch.final.first(where: { $0.concerns(workload) }) {
      throw client.failure(obstacle)
    }
    let reports = try await reports(of: pods)
    let lost = detector.lost(in: reports, at: .now - start)
    guard lost.isEmpty else {
      throw AdminError(
        .failed, "\(client.context): lost the tunnels to \(lost.joined(separator: ", "))")
    }
    return reports
  }

  private func pods() async throws -> [KubernetesObject] {
    try await client.list(.pods, namespace: Self.home).filter { !$0.isTerminating }
  }

  /// A report outlives its Pod, so only those of ready Pods count.
  private func reports(of pods: [KubernetesObject]) async throws -> [SliceGatewayReport] {
    let ready = Set(pods.filter(\.isReady).map(\.name))
    return try await client.list(.sliceGateways).compactMap { SliceGatewayReport($0) }
      .filter { ready.contains($0.pod) }
  }
}
