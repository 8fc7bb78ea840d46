internal import Base
internal import Kubernetes
internal import Slices

/// A Deployment with the components that act on it: its controllers, the scheduler or a quota, and perhaps an idle HPA.
final class SimulatedDeployment {
  private struct Pod {
    var number: Int
    /// `nil` while it is Pending.
    var readyAt: Instant?
  }

  let wanted: SpreadPlan.Cluster
  /// The number that Starling sets.
  private(set) var count: Int
  /// Called with the earlier count after a peer has changed it.
  var onScale: (Int) -> Void = { _ in }
  var room: Int { didSet { controller.request() } }
  /// No Pod that starts becomes ready before this time.
  var brokenUntil = Instant.zero

  private let server: SimulatedAPIServer
  private let site: Site
  private var pods: [Pod] = []
  private var created = 0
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
    (count, room) = (wanted.replicas, wanted.room)
    let consent: JSON = [
      "metadata": ["annotations": .texts(wanted.cap.map { [Spread.consent: "\($0)"] } ?? [:])]
    ]
    server.apply(Self.id, ["spec": ["replicas": .integer(Int64(count))]])
    server.patch(Self.id, consent)
    if wanted.hasAutoscaler {
      let spec: JSON = [
        "scaleTargetRef": ["kind": "Deployment", "name": .string(Self.id.key.name)],
        "minReplicas": .integer(Int64(count)), "maxReplicas": .integer(Int64(SpreadPlan.plenty)),
      ]
      server.apply(Self.autoscaler, ["spec": spec])
      server.patch(Self.autoscaler, consent)
    }
    server.onChange = { [unowned self] in if $0 == Self.id || $0 == Self.autoscaler { changed() } }
    controller.request()
  }

  var ready: Int { pods.count { $0.readyAt.map { $0 <= site.now } ?? false } }

  /// Ends all Pods. Their successors start after this time.
  func kill(for length: Duration) {
    pods = []
    brokenUntil = max(brokenUntil, site.now + length)
    controller.request()
  }

  private static func id(_ type: ResourceType, _ name: String) -> ObjectID {
    ObjectID(type, ObjectKey(namespace: SpreadPlan.deployment.namespace, name: name))
  }

  private func number(_ id: ObjectID, _ field: String) -> Int {
    Int(server[id]?.spec[field]?.integer ?? 0)
  }

  private func changed() {
    controller.request()
    let present =
      wanted.hasAutoscaler ? number(Self.autoscaler, "minReplicas") : number(Self.id, "replicas")
    guard present != count else { return }
    onScale(exchange(&count, with: present))
    guard wanted.hasAutoscaler else { return }
    site.after(site.delay(upTo: Self.autoscalerDelay)) { [self] in
      server.patch(Self.id, ["spec": ["replicas": .integer(Int64(count))]])
    }
  }

  /// A ReplicaSet deletes Pending Pods first, then those that are not ready (`ActivePodsWithRanks` in pkg/controller).
  private func reconcile() {
    let replicas = number(Self.id, "replicas")
    pods.sort {
      ($0.readyAt ?? .distantFuture, $0.number) < ($1.readyAt ?? .distantFuture, $1.number)
    }
    pods = Array(pods.prefix(replicas))
    while pods.count < min(replicas, wanted.hasQuota ? room : .max) {
      created += 1
      pods.append(Pod(number: created))
    }
    for index in pods.indices.prefix(room) where pods[index].readyAt == nil {
      let time = max(site.now, brokenUntil) + site.delay(upTo: wanted.startTime)
      pods[index].readyAt = time
      site.after(time - site.now) { [self] in controller.request() }
    }
    writePendingPods()
    let failure: JSON = [
      "type": "ReplicaFailure", "status": "True", "message": "forbidden: exceeded quota: pods",
    ]
    let status: JSON = [
      "replicas": .integer(Int64(pods.count)), "availableReplicas": .integer(Int64(ready)),
      "conditions": .array(pods.count < replicas ? [failure] : []),
    ]
    server.patch(Self.id, ["status": status])
  }

  private func writePendingPods() {
    let ids = pods.filter { $0.readyAt == nil }.map {
      Self.id(.unscheduledPods, "pod-\($0.number)")
    }
    for id in ids where !pending.contains(id) {
      server.apply(id, labels: ["pod-template-hash": "1"])
      let owner: JSON = ["kind": "ReplicaSet", "name": .string("\(Self.id.key.name)-1")]
      let condition: JSON = ["type": "PodScheduled", "status": "False", "reason": "Unschedulable"]
      server.patch(
        id, ["metadata": ["ownerReferences": [owner]], "status": ["conditions": [condition]]])
    }
    for id in exchange(&pending, with: Set(ids)).subtracting(ids).sorted() { server.delete(id) }
  }
}
