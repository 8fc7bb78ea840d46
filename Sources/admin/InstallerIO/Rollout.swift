internal import Admin
internal import Base
internal import Installer
internal import Kubernetes
internal import Operator

/// Applies a revision to one cluster: node agents, the standby name server, then peers, which replace their gateways one at a time.
struct Rollout: Sendable {
  private let client: ClusterClient
  private let progress: InstallProgress
  private let start = ContinuousClock.now
  private let watch = ObstacleWatch()

  /// For each kind of workload.
  static let limit: Duration = .seconds(600)
  private static let standbyLimit: Duration = .seconds(60)
  static let workloads: [ResourceType] = [.daemonSets, .deployments, .statefulSets]
  private static let home = ClusterSurvey.namespace

  init(_ client: ClusterClient, _ progress: InstallProgress) {
    self.client = client
    self.progress = progress
  }

  /// Throws as soon as a new Pod cannot run or tunnels are lost.
  func upgrade(to revision: Revision, ignoringLoss: Bool) async throws {
    try await client.addPolicies(of: revision.objects, hasRun: true, progress)
    try await startStandby(or: revision)
    try await apply(revision, LossDetector(before: ignoringLoss ? [] : try await reports()))
  }

  /// Goes on whatever the tunnels do, and deletes objects that only later releases have.
  func restore(_ revision: Revision) async throws {
    try await startStandby(or: revision)
    let wanted = Set(revision.objects.map(\.id))
    for object in try await client.revision().objects where !wanted.contains(object.id) {
      try await client.delete(object.type, object.id.key)
    }
    // All objects first: one Pod that cannot start must not leave the cluster between two releases.
    try await client.apply(revision.objects)
    // The obstacles of the failed release must not end its replacement.
    await watch.reset()
    try await ObstacleWatch.retryCreations(in: client)
    try await apply(revision, LossDetector(before: []))
    if !revision.knowsReverseZones { try await client.removeReverseStubDomains() }
    if !revision.sharesAddress { try await client.delete(.secrets, PeerSet.state) }
  }

  private func apply(_ revision: Revision, _ detector: LossDetector) async throws {
    var detector = detector
    let images = revision.images
    try await client.apply(
      revision.objects.filter { !Self.workloads.contains($0.type) && $0.type != .networkPolicies })
    for (type, name) in zip(Self.workloads, ["node agents", "standby name servers", "peers"]) {
      for workload in revision.objects where workload.type == type {
        try await client.apply(workload)
        try await wait(for: name, of: workload.id, images, &detector) {
          try await client.get(type, workload.id.key)?.isRolledOut == true
        }
      }
    }
    try await client.editOpenShiftDNS(zones: nil)
    do { try await stopStandby() } catch let error as AdminError {
      progress.step("\(error.message)")
    }
    let gateway = ObjectID(.deployments, ObjectKey(namespace: Self.home, name: "starling-gateway"))
    try await wait(for: "gateways", of: gateway, images, &detector) { [detector] in
      let gateways = try await client.list(
        .deployments, namespace: Self.home, labels: RemovalObjects.label)
      let missing = detector.missing(in: try await reports())
      return missing.isEmpty
        && gateways.allSatisfy { $0.isRolledOut && images.isSuperset(of: $0.images) }
    }
  }

  /// - Parameter workload: for Deployments, the start of their names.
  private func wait(
    for name: String, of workload: ObjectID, _ images: Set<String>, _ detector: inout LossDetector,
    until isDone: () async throws -> Bool
  ) async throws {
    let done = try await client.wait(Self.limit, every: .seconds(1)) { () async throws -> Bool? in
      try await replaceStuckPeers()
      for pod in try await pods() {
        if let reason = pod.startFailure(of: images) {
          throw AdminError(.failed, "\(client.context): the Pod \(pod.name) cannot run: \(reason)")
        }
      }
      await watch.poll(client, progress)
      if let obstacle = await watch.final.first(where: { $0.concerns(workload) }) {
        throw client.failure(obstacle)
      }
      let lost = detector.lost(in: try await reports(), at: .now - start)
      guard lost.isEmpty else {
        throw AdminError(
          .failed, "\(client.context): lost the tunnels to \(lost.joined(separator: ", "))")
      }
      return try await isDone() ? true : nil
    }
    guard done == true else {
      let error = AdminError(
        .timedOut, "\(client.context): the \(name) are not ready after \(progress.elapsed)",
        fix: "See: kubectl --context \(client.context) -n \(Self.home) get pods -o wide")
      throw await watch.explaining(error, in: client.context)
    }
    progress.step("\(client.context): the \(name) are ready")
  }

  /// Starts the standby name server of the running release, or that of `next`: release 0.1.0 has none, and a broken
  /// release must not prevent its own replacement. Two ready peers need none, because they restart one at a time.
  private func startStandby(or next: Revision) async throws {
    let replicas = try await client.get(.statefulSets, PeerSet.key)?.spec["replicas"]?.integer ?? 1
    if replicas > 1, try await client.peerPods().count(where: \.isReady) > 1 { return }
    for pod in [try await client.revision(), next].compactMap(StandbyObjects.pod) {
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
        return progress.step("\(client.context): a standby name server is ready")
      }
      try await client.delete(.pods, StandbyObjects.key)
    }
    progress.step(
      "\(client.context): no standby name server starts; lookups can fail while the peer restarts")
  }

  private func stopStandby() async throws {
    if try await client.delete(.endpointSlices, StandbyObjects.key) {
      // kube-proxy applies changes once a second.
      try await Task.sleep(for: .seconds(2))
    }
    try await client.delete(.pods, StandbyObjects.key)
  }

  /// A StatefulSet never replaces a Pod that is not ready, not even to undo the change that broke it.
  private func replaceStuckPeers() async throws {
    guard let set = try await client.get(.statefulSets, PeerSet.key),
      set.status["observedGeneration"]?.integer == set.generation
    else { return }
    for pod in try await pods()
    where pod.ownerUID == set.uid && !pod.isReady
      && pod.labels["controller-revision-hash"] != set.status["updateRevision"]?.string
    {
      try await client.delete(.pods, pod.key)
    }
  }

  private func pods() async throws -> [KubernetesObject] {
    try await client.list(.pods, namespace: Self.home).filter { !$0.isTerminating }
  }

  /// A report outlives its Pod, so only those of ready Pods count.
  private func reports() async throws -> [SliceGatewayReport] {
    let ready = Set(try await pods().filter(\.isReady).map(\.name))
    return try await client.list(.sliceGateways).compactMap { SliceGatewayReport($0) }
      .filter { ready.contains($0.pod) }
  }
}
