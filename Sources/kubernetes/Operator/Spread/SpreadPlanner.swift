internal import Base
internal import Controller
internal import Kubernetes
internal import Slices

/// Describes the Deployments of spreads to the controller, and turns its counts into requests and Events.
struct SpreadPlanner: Sendable {
  /// How often a missing role is looked for. A list that is allowed and empty wakes no pass.
  static let roleInterval: Duration = .seconds(10)

  let cluster: String
  private(set) var lacksRole = false
  var departures = Departures()
  private var reader = WorkloadReader()
  private var isWatching = false

  init(cluster: String) { self.cluster = cluster }

  /// - Parameter namespaces: the slice of each namespace that takes part in one.
  mutating func workloads(
    _ view: ClustersetView, _ objects: ClusterObjects, changed: Changes<ObjectID>,
    namespaces: [String: String], effects: inout [Operator.Effect]
  ) -> [String: [DeploymentName: LocalDeployment]] {
    var out: [String: [DeploymentName: LocalDeployment]] = [:]
    let slices = view.slices(of: cluster).filter { !$0.spreads.isEmpty }
    if isWatching == slices.isEmpty {
      isWatching.toggle()
      effects.append(isWatching ? .watch(WorkloadReader.watches) : .unwatch(WorkloadReader.types))
      reader.update(objects, changed: .all)
    } else if isWatching {
      reader.update(objects, changed: changed)
    }
    for slice in slices {
      for name in slice.spreads.map(\.deployment) {
        out[slice.name, default: [:]][name] = reader.workload(
          name, isInSlice: namespaces[name.namespace] == slice.name, in: objects)
      }
    }
    let hasRollouts = out.values.contains { $0.values.contains { $0.rollout != nil } }
    reader.endPass(hasRollouts: hasRollouts, effects: &effects)
    lacksRole = out.values.contains { $0.values.contains { $0.state == .noRole } }
    return out
  }

  /// Updates `departures`.
  mutating func giveNotice(
    of orders: [ScaleOrder], _ objects: ClusterObjects, mayWrite: Bool, now: Instant
  ) {
    var emptied: [DeploymentName: Set<ServiceName>] = [:]
    for order in orders where order.count == 0 {
      let deployment = objects[ObjectID(.workloads, Self.key(order.deployment))]
      let doors = deployment.map { reader.doors(of: K8s.Deployment($0)) } ?? []
      if !doors.isEmpty { emptied[order.deployment] = doors }
    }
    departures.update(emptied, mayWrite: mayWrite, now: now)
  }

  /// Each request names the version that its count was computed from, so a stale view changes nothing.
  func actions(_ orders: [ScaleOrder], _ objects: ClusterObjects, now: Instant) -> [ObjectDiffer
    .Action]
  {
    orders.compactMap { order in
      if order.count == 0, departures.holds(order.deployment, now: now) { return nil }
      let id = reader.target(of: Self.key(order.deployment), in: objects)
      guard let object = objects[id] else { return nil }
      let version = object.resourceVersion
      let field = id.type == .autoscalers ? "minReplicas" : "replicas"
      let patch: JSON = [
        "metadata": ["resourceVersion": .string(version)],
        "spec": .object([field: .integer(Int64(order.count))]),
      ]
      var request = APIRequest.mergePatch(id, patch)
      // Helm 4 refuses a chart that would set the count back, and says no more than the name of the field's manager.
      if object.annotations[WorkloadReader.helmRelease] != nil {
        let manager = "starling (a spread sets \(field): leave it out of the chart)"
        request = APIRequest(
          .patch, path: APIPath.object(id), query: [("fieldManager", manager)],
          contentType: APIRequest.mergePatch, body: patch)
      }
      return ObjectDiffer.Action(
        id: id, kind: .update, request: request, resourceVersion: version)
    }
  }

  /// Returns what the owners of this cluster's Deployments should know.
  func statements(_ plan: ClusterPlan, _ objects: ClusterObjects) -> Set<EventRecorder.Statement> {
    var out: Set<EventRecorder.Statement> = []
    for status in plan.spreads {
      let name = status.spread.deployment
      guard let own = status.shares.members.first(where: { $0.cluster == cluster }),
        own.report?.state != .notInSlice,
        let object = objects[ObjectID(.workloads, Self.key(name))]
      else { continue }
      func say(_ reason: EventReason, _ note: String, isWarning: Bool) {
        out.insert(.init(object, .workloads, isWarning: isWarning, reason: reason, note: note))
      }
      if let order = plan.scaleOrders.first(where: { $0.deployment == name }) {
        say(
          .spreadScaled,
          "\(order.count) of the \(status.spread.replicas) replicas of slice \(order.slice) are to run here",
          isWarning: false)
      }
      if !own.isDrained, let obstacle = status.obstacle(of: own) {
        say(.spreadLimited, "\(obstacle.text). \(obstacle.cure)", isWarning: true)
      }
      guard own.report?.state == .scaling else { continue }
      if object.labels[Spread.consent] == nil, let cap = object.annotations[Spread.consent] {
        say(
          .spreadCap,
          "the annotation \(Spread.consent) allows \(cap) replicas. `kubectl rollout undo` restores older annotations; "
            + "a label of that name stays", isWarning: false)
      }
      if status.hold == nil, status.spread.replicas > 0,
        let service = reader.entrance(
          of: K8s.Deployment(object), in: plan.view.slices[status.slice]),
        reader.target(of: object.key, in: objects).type == .workloads,
        status.shares.asked(of: cluster) == 0
      {
        guard !reader.keepsOnePod(K8s.Deployment(object)) else {
          let note =
            "one Pod stays at a share of 0, because a cloud sends the clients of the Service \(service) straight to Pods"
          say(.spreadKeepsPod, note, isWarning: false)
          continue
        }
        let cure = own.isDrained ? "end the drain" : "give this cluster a share with perCluster.min"
        say(
          .spreadEmptiesService,
          "a share of 0 leaves the Service \(service) without these Pods, and its outside clients do not reach other "
            + "clusters. Give it a front door, \(cure), or send those clients elsewhere.",
          isWarning: true)
      }
    }
    return out
  }

  /// Returns the condition `Spread` of each slice that has spreads.
  static func conditions(_ statuses: [SpreadStatus]) -> [String: Condition] {
    Dictionary(grouping: statuses, by: \.slice).mapValues { statuses in
      if let stuck = statuses.first(where: \.isStuck) {
        return Condition(
          "Spread", false, reason: stuck.reason.rawValue,
          message: "\(stuck.spread.deployment): \(stuck.message)")
      }
      for status in statuses {
        for member in status.shares.members
        where member.report?.state != .scaling || member.report?.working != nil {
          guard let obstacle = status.obstacle(of: member), !member.isDrained else { continue }
          return Condition(
            "Spread", false, reason: status.state(of: member),
            message: "\(status.spread.deployment): \(member.cluster): \(obstacle.text)")
        }
      }
      return Condition(
        "Spread", true, reason: SliceReason.placed.rawValue, message: "every replica has a cluster")
    }
  }

  private static func key(_ name: DeploymentName) -> ObjectKey {
    ObjectKey(namespace: name.namespace, name: name.name)
  }
}
