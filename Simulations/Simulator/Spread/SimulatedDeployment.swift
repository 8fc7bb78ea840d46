internal import Base
internal import Kubernetes
internal import Slices

/// A Deployment with the components that act on it: its controllers, the scheduler or a quota, and perhaps an idle HPA.
final class SimulatedDeployment {
  enum Autoscaler: CaseIterable, Sendable {
    case absent, consenting
    /// It belongs to another controller.
    case owned
  }

  enum Flaw: CaseIterable, Sendable { case neverReady, unschedulable, refused }

  private struct Pod {
    var number: Int
    var version: Int
    /// `nil` while it is Pending.
    var readyAt: Instant?
  }

  let wanted: SpreadPlan.Cluster
  /// Called with the earlier and the new count after a peer has changed it.
  var onScale: (Int, Int) -> Void = { _, _ in }
  var onStatus: () -> Void = {}
  /// Called when a rollout ends a ready Pod.
  var onReplace: () -> Void = {}
  var room: Int { didSet { controller.request() } }
  /// No Pod that starts becomes ready before this time.
  var brokenUntil = Instant.zero
  /// No Pod starts, as if a Secret were missing.
  var isBroken = false { didSet { controller.request() } }
  private(set) var rollout: SimulatedRollout
  private(set) var autoscaler = Autoscaler.absent
  private(set) var isComplete = false
  /// True if more Pods had a place during the present rollout than there is room for now.
  private(set) var hasLostRoom = false
  /// True if no peer was up when the present rollout began, or one that it interrupted.
  private(set) var hasBegunUnseen = false
  /// True if the last ready Pod that ended since the last complete rollout did so for a count lower by one, and its room had gone.
  private(set) var hasFreedLostPlace = false
  /// When an HPA last took the consent away.
  private(set) var ownedAt: Instant?
  /// When the status last changed.
  private(set) var changedAt = Instant.zero

  private var flaws: [Int: Flaw] = [:]
  /// The Deployment's replicas and the HPA's minimum.
  private var numbers: [ObjectID: Int] = [:]
  private var status = JSON.empty
  private let server: SimulatedAPIServer
  private let site: Site
  private var pods: [Pod] = []
  private var created = 0
  private var reconciledReplicas = 0
  private var revision = 1
  private var pending: Set<ObjectID> = []
  private lazy var controller = Worker(site) { [unowned self] done in
    site.after(site.delay(upTo: .milliseconds(100))) { [self] in
      reconcile()
      done()
    }
  }

  /// The longest time that the HPA takes to follow its minimum.
  static let autoscalerDelay: Duration = .seconds(3)
  private static let id = id(.workloads, SpreadPlan.deployment.name)
  private static let autoscaler = id(.autoscalers, "autoscaler")

  init(_ wanted: SpreadPlan.Cluster, server: SimulatedAPIServer, site: Site) {
    (self.wanted, self.server, self.site) = (wanted, server, site)
    (room, rollout) = (wanted.room, SimulatedRollout(wanted.strategy))
    server.apply(Self.id, labels: consent, ["spec": ["strategy": strategy]])
    setReplicas(wanted.replicas)
    if wanted.hasAutoscaler { replaceAutoscaler(by: .consenting) }
    server.onChange = { [unowned self] in changed($0) }
    controller.request()
  }

  var replicas: Int { numbers[Self.id] ?? 0 }
  /// The number that Starling sets.
  var count: Int { replicas == 0 ? 0 : numbers[Self.autoscaler] ?? replicas }
  /// `nil` if Starling may not scale it.
  var cap: Int? { autoscaler == .owned ? nil : wanted.cap }
  var ready: Int { pods.count(where: isReady) }
  var hasOldPods: Bool { pods.contains { $0.version != rollout.version } }

  var summary: String {
    let sets = rollout.sizes.sorted(by: <).map { version, size in
      "v\(version) \(pods.count { $0.version == version && isReady($0) })/\(size)"
    }
    return "\(replicas) wanted, ready: \(sets.joined(separator: ", "))"
  }

  func roll(to version: Int, flaw: Flaw? = nil) {
    hasBegunUnseen =
      (hasBegunUnseen && !isComplete) || !site.peers.contains { site.simulation.machines[$0].isUp }
    if isComplete { hasFreedLostPlace = false }
    (rollout.version, flaws[version], isComplete) = (version, flaw, false)
    revision += 1
    server.patch(
      Self.id, ["metadata": ["annotations": .texts([K8s.Deployment.revision: "\(revision)"])]])
  }

  func pause(_ isPaused: Bool) {
    rollout.isPaused = isPaused
    server.patch(Self.id, ["spec": ["paused": .bool(isPaused)]])
  }

  func replaceAutoscaler(by kind: Autoscaler) {
    if kind == .owned, cap != nil { ownedAt = site.now }
    (autoscaler, numbers[Self.autoscaler]) = (kind, nil)
    server.delete(Self.autoscaler)
    guard kind != .absent else { return }
    let spec: JSON = [
      "scaleTargetRef": ["kind": "Deployment", "name": .string(Self.id.key.name)],
      "minReplicas": .integer(Int64(max(1, replicas))),
      "maxReplicas": .integer(Int64(SpreadPlan.plenty)),
    ]
    server.apply(Self.autoscaler, labels: consent, ["spec": spec])
    numbers[Self.autoscaler] = max(1, replicas)
    guard kind == .owned else { return }
    server.patch(Self.autoscaler, ["metadata": ["ownerReferences": [["controller": true]]]])
  }

  /// Ends all Pods. Their successors start after this time.
  func kill(for length: Duration) {
    pods = []
    brokenUntil = max(brokenUntil, site.now + length)
    controller.request()
  }

  private static func id(_ type: ResourceType, _ name: String) -> ObjectID {
    ObjectID(type, ObjectKey(namespace: SpreadPlan.deployment.namespace, name: name))
  }

  private var consent: [String: String] { wanted.cap.map { [Spread.consent: "\($0)"] } ?? [:] }

  private var strategy: JSON {
    switch wanted.strategy {
    case .standard: ["rollingUpdate": ["maxSurge": "25%", "maxUnavailable": "25%"]]
    case .oldFirst: ["rollingUpdate": ["maxSurge": 0, "maxUnavailable": 1]]
    case .newFirst: ["rollingUpdate": ["maxSurge": 1, "maxUnavailable": 0]]
    case .recreate: ["type": "Recreate"]
    }
  }

  private func isReady(_ pod: Pod) -> Bool { pod.readyAt.map { $0 <= site.now } ?? false }

  private func setReplicas(_ count: Int) {
    numbers[Self.id] = count
    server.patch(Self.id, ["spec": ["replicas": .integer(Int64(count))]])
  }

  private func changed(_ id: ObjectID) {
    guard let old = numbers[id] else { return }
    controller.request()
    let present = Int(server[id]?.spec[id == Self.id ? "replicas" : "minReplicas"]?.integer ?? 0)
    guard present != old else { return }
    numbers[id] = present
    onScale(old, present)
    guard autoscaler != .absent else { return }
    site.after(site.delay(upTo: Self.autoscalerDelay)) { [self] in setReplicas(count) }
  }

  private func reconcile() {
    let (sizes, readyBefore, isReplacing) = (rollout.sizes, ready, hasOldPods)
    let hasShrunk = exchange(&reconciledReplicas, with: replicas) == replicas + 1
    rollout.step(
      replicas: replicas,
      ready: pods.filter(isReady).reduce(into: [:]) { $0[$1.version, default: 0] += 1 })
    if rollout.sizes != sizes { controller.request() }
    hasLostRoom = !isComplete && (hasLostRoom || pods.count { $0.readyAt != nil } > room)
    let refusal = resize()
    if isReplacing, ready < readyBefore {
      hasFreedLostPlace = hasShrunk && readyBefore == room + 1 && ready == room
      onReplace()
    }
    startPods()
    writePendingPods()
    writeReplicaSet()
    writeStatus(refusal: refusal)
  }

  /// A ReplicaSet deletes Pending Pods first, then those that are not ready (`ActivePodsWithRanks` in pkg/controller).
  ///
  /// - Returns: why a Pod was not created.
  private func resize() -> String? {
    pods.sort {
      ($0.readyAt == nil ? 1 : 0, $0.readyAt ?? .zero, $0.number) < (
        $1.readyAt == nil ? 1 : 0, $1.readyAt ?? .zero, $1.number
      )
    }
    var missing = rollout.sizes
    pods = pods.filter {
      missing[$0.version, default: 0] -= 1
      return missing[$0.version, default: 0] >= 0
    }
    var refusal: String?
    for (version, number) in missing.sorted(by: <) {
      for _ in 0..<max(0, number) {
        if flaws[version] == .refused {
          refusal = "forbidden: violates PodSecurity"
        } else if wanted.hasQuota, pods.count >= room {
          refusal = "forbidden: exceeded quota: pods"
        } else {
          created += 1
          pods.append(Pod(number: created, version: version))
        }
      }
    }
    return refusal
  }

  private func startPods() {
    for index in pods.indices {
      let flaw = flaws[pods[index].version]
      if pods[index].readyAt == nil, flaw != .unschedulable,
        pods.count(where: { $0.readyAt != nil }) < room
      {
        pods[index].readyAt = .distantFuture
      }
      guard pods[index].readyAt == .distantFuture, flaw == nil, !isBroken else { continue }
      let time = max(site.now, brokenUntil) + site.delay(upTo: wanted.startTime)
      pods[index].readyAt = time
      site.after(time - site.now) { [self] in controller.request() }
    }
  }

  private func writeStatus(refusal: String?) {
    if !hasOldPods, ready == replicas { isComplete = true }
    var conditions: [JSON] = [
      [
        "type": "Progressing",
        "reason": isComplete ? "NewReplicaSetAvailable" : "ReplicaSetUpdated",
      ]
    ]
    if let refusal {
      conditions.append(["type": "ReplicaFailure", "status": "True", "message": .string(refusal)])
    }
    let updated = pods.count { $0.version == rollout.version }
    let present: JSON = [
      "replicas": .integer(Int64(pods.count)), "updatedReplicas": .integer(Int64(updated)),
      "availableReplicas": .integer(Int64(ready)), "conditions": .array(conditions),
    ]
    guard exchange(&status, with: present) != present else { return }
    changedAt = site.now
    onStatus()
    server.patch(Self.id, ["status": status])
  }

  /// Only that of the present template is read.
  private func writeReplicaSet() {
    let id = Self.id(.revisions, "\(Self.id.key.name)-\(rollout.version)")
    let ready = pods.count { $0.version == rollout.version && isReady($0) }
    server.apply(
      id, annotations: [K8s.Deployment.revision: "\(revision)"],
      ["status": ["availableReplicas": .integer(Int64(ready))]])
    let owner: JSON = ["uid": .string(server[Self.id]?.uid ?? ""), "controller": true]
    server.patch(id, ["metadata": ["ownerReferences": [owner]]])
  }

  private func writePendingPods() {
    let waiting = pods.filter { $0.readyAt == nil }
    let ids = waiting.map { Self.id(.unscheduledPods, "pod-\($0.number)") }
    for (id, pod) in zip(ids, waiting) where !pending.contains(id) {
      server.apply(id, labels: ["pod-template-hash": "\(pod.version)"])
      let owner: JSON = [
        "kind": "ReplicaSet", "name": .string("\(Self.id.key.name)-\(pod.version)"),
      ]
      let condition: JSON = ["type": "PodScheduled", "status": "False", "reason": "Unschedulable"]
      server.patch(
        id, ["metadata": ["ownerReferences": [owner]], "status": ["conditions": [condition]]])
    }
    for id in exchange(&pending, with: Set(ids)).subtracting(ids).sorted() { server.delete(id) }
  }
}
