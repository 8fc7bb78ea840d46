internal import Base
internal import Controller
internal import Kubernetes
internal import Slices

/// Describes the Deployments that spreads name.
struct WorkloadReader: Sendable {
  /// They run while there is a spread, and work only with the role `starling-spread`.
  static var watches: [WatchConfiguration] {
    let marks = [
      ["metadata", "labels", Spread.consent], ["metadata", "annotations", Spread.consent],
      ["metadata", "annotations", helmRelease],
    ]
    let keeps: [(ResourceType, [[String]])] = [
      (
        .workloads,
        marks + [
          ["metadata", "annotations", K8s.Deployment.revision], ["spec", "minReadySeconds"],
          ["spec", "replicas"], ["spec", "paused"], ["spec", "strategy"],
          ["spec", "template", "metadata", "labels"], ["status", "replicas"],
          ["status", "updatedReplicas"],
          ["status", "availableReplicas"], ["status", "conditions"],
        ]
      ),
      (
        .autoscalers,
        marks + [
          ["metadata", "ownerReferences"], ["spec", "scaleTargetRef"], ["spec", "minReplicas"],
          ["spec", "maxReplicas"],
        ]
      ),
      (
        .unscheduledPods,
        [
          ["metadata", "labels", "pod-template-hash"], ["metadata", "ownerReferences"],
          ["status", "conditions"],
        ]
      ),
    ]
    return keeps.map { type, paths in
      var watch = WatchConfiguration(type)
      (watch.keeps, watch.mayBeForbidden, watch.isAwaited) = (paths, true, false)
      watch.announcesFailures = type == .workloads
      if type == .unscheduledPods { watch.fieldSelector = "spec.nodeName=" }
      return watch
    }
  }

  static let types = watches.map(\.type)
  /// Helm puts this annotation on the objects of a release.
  static let helmRelease = "meta.helm.sh/release-name"

  private struct Entrance: Sendable {
    var selector: [String: String]
    /// Whether a door serves all of its outside clients.
    var hasDoor: Bool
    var wantsDoor: Bool
    var isDirect: Bool
  }

  /// The autoscaler of each Deployment that has one.
  private var autoscalers: [ObjectKey: ObjectKey] = [:]
  /// The number of unschedulable Pods of each Deployment.
  private var unschedulable: [ObjectKey: Int] = [:]
  /// The same of each ReplicaSet.
  private var unschedulableOfSets: [ObjectKey: Int] = [:]
  private var replicaSets = ReplicaSetReader()
  /// True if a Deployment of this pass needs them.
  private var needsReplicaSets = false
  private var lackingClaims: Set<ObjectKey> = []
  /// The Services with outside clients, keyed by namespace and name.
  private var entrances: [String: [String: Entrance]] = [:]

  mutating func update(_ objects: ClusterObjects, changed: Changes<ObjectID>) {
    replicaSets.update(objects, changed: changed)
    if changed.contains(where: { $0.type == .autoscalers }) {
      autoscalers = objects.list(K8s.Autoscaler.self).reduce(into: [:]) { all, autoscaler in
        guard let key = autoscaler.deployment else { return }
        if all[key] == nil || autoscaler.hasController { all[key] = autoscaler.key }
      }
    }
    if changed.contains(where: { $0.type == .unscheduledPods }) {
      (unschedulable, unschedulableOfSets, lackingClaims) = ([:], [:], [])
      for pod in objects.all(.unscheduledPods).map(K8s.Pod.init) {
        guard pod.isUnschedulable, !pod.isTerminating, let key = pod.deployment else { continue }
        unschedulable[key, default: 0] += 1
        if let set = pod.replicaSet { unschedulableOfSets[set, default: 0] += 1 }
        if pod.waitsForClaim { lackingClaims.insert(key) }
      }
    }
    if case .all = changed { entrances = [:] }
    for id in changed.elements(or: Set(objects.all(.services).map { ObjectID(.services, $0.key) }))
    where id.type == .services {
      entrances[id.key.namespace, default: [:]][id.key.name] = objects.get(K8s.Service.self, id.key)
        .flatMap { service in
          guard let reach = service.outsideReach, service.hasSelector else { return nil }
          return Entrance(
            selector: service.object.spec["selector"]?.texts ?? [:], hasDoor: reach == .frontDoor,
            wantsDoor: service.wantsFrontDoor, isDirect: service.hasDirectBalancer)
        }
      if entrances[id.key.namespace]?.isEmpty == true { entrances[id.key.namespace] = nil }
    }
  }

  /// Begins or ends the watch of ReplicaSets. Call it after the Deployments of a pass have been read.
  mutating func endPass(hasRollouts: Bool, effects: inout [Operator.Effect]) {
    let isNeeded = exchange(&needsReplicaSets, with: false)
    replicaSets.follow(isNeeded: isNeeded, hasRollouts: hasRollouts, effects: &effects)
  }

  private func entrances(of deployment: K8s.Deployment) -> [String: Entrance] {
    let labels = deployment.podLabels
    return entrances[deployment.namespace]?.filter {
      $0.value.selector.allSatisfy { labels[$0] == $1 }
    } ?? [:]
  }

  /// Returns the name of the first Service whose outside clients need a Deployment's Pods in this cluster.
  func entrance(of deployment: K8s.Deployment, in slice: SliceView?) -> String? {
    entrances(of: deployment).filter {
      !$0.value.hasDoor || slice?.traffic.allowsFrontDoors != true
    }.keys.min()
  }

  /// Returns the Services of a Deployment's Pods that ask for a front door.
  func doors(of deployment: K8s.Deployment) -> Set<ServiceName> {
    let names = entrances(of: deployment).filter(\.value.wantsDoor).keys
    return Set(names.map { ServiceName(namespace: deployment.namespace, name: $0) })
  }

  /// Returns true if a cloud sends straight to a Deployment's Pods. No front door helps then, so a spread keeps one.
  func keepsOnePod(_ deployment: K8s.Deployment) -> Bool {
    entrances(of: deployment).values.contains(where: \.isDirect)
  }

  /// Returns the object that has the count: the autoscaler, unless there is none or 0 replicas have turned it off ("Implicit
  /// maintenance-mode deactivation" in the documentation of horizontal Pod autoscaling).
  func target(of key: ObjectKey, in objects: ClusterObjects) -> ObjectID {
    let own = ObjectID(.workloads, key)
    guard let autoscaler = autoscalers[key].flatMap({ objects.get(K8s.Autoscaler.self, $0) }),
      autoscaler.minReplicas == 0 || objects[own].map(K8s.Deployment.init)?.replicas != 0
    else { return own }
    return ObjectID(.autoscalers, autoscaler.key)
  }

  /// Returns `nil` until the objects are known.
  ///
  /// - Parameter isInSlice: whether the namespace takes part in the spread's slice. Other slices learn nothing of it.
  mutating func workload(_ name: DeploymentName, isInSlice: Bool, in objects: ClusterObjects)
    -> LocalDeployment?
  {
    guard isInSlice else { return LocalDeployment(.notInSlice) }
    guard Self.types.allSatisfy({ objects.isComplete($0, in: name.namespace) }) else { return nil }
    guard Self.types.allSatisfy(objects.isServed) else { return LocalDeployment(.noRole) }
    let key = ObjectKey(namespace: name.namespace, name: name.name)
    guard let deployment = objects[ObjectID(.workloads, key)].map(K8s.Deployment.init),
      !deployment.isTerminating
    else { return LocalDeployment(.noDeployment) }
    let cap = Self.cap(of: deployment)
    var out = LocalDeployment(
      cap != nil
        ? .scaling : Self.consent(of: deployment) == nil ? .noConsent : .invalidCap)
    (out.cap, out.replicas) = (cap ?? 0, Int(deployment.replicas))
    // The status lags behind a count that was just lowered.
    (out.count, out.ready) = (out.replicas, min(out.replicas, Int(deployment.availableReplicas)))
    out.outdatedSince = objects[.workloads]?.failure?.since
    out.readyDelay = .seconds(deployment.minReadySeconds)
    // A blocked rollout moves the last Pod only from a full cluster, and only if this is false (`RoomTracker`).
    out.hasOutsideClients = !entrances(of: deployment).isEmpty
    if keepsOnePod(deployment) { out.leastCount = min(1, out.count) }
    addPods(of: deployment, to: &out, in: objects)
    let target = target(of: key, in: objects)
    out.target = objects[target]?.uid ?? ""
    if let autoscaler = autoscalers[key].flatMap({ objects.get(K8s.Autoscaler.self, $0) }) {
      Self.add(autoscaler, isOn: target.type == .autoscalers, to: &out)
    }
    return out
  }

  private mutating func addPods(
    of deployment: K8s.Deployment, to workload: inout LocalDeployment, in objects: ClusterObjects
  ) {
    let pending = unschedulable[deployment.key] ?? 0
    let fitting = max(workload.ready, Int(deployment.existingReplicas) - pending)
    let lacksRoom = pending > 0 || deployment.exceedsQuota
    if lacksRoom, fitting < workload.replicas { workload.fitting = fitting }
    workload.lacksClaim = lackingClaims.contains(deployment.key)
    workload.isPaused = deployment.isPaused
    guard deployment.isRollingOut, !deployment.isPaused else { return }
    let oldPods = Int(deployment.existingReplicas - deployment.updatedReplicas)
    let isFull = oldPods > 0 && fitting == workload.replicas && lacksRoom && !workload.lacksClaim
    var rollout = LocalDeployment.Rollout(
      oldPods: oldPods, maxUnavailable: Int(deployment.maxUnavailable),
      isBlocked: isFull && fitting == workload.ready)
    var hasUnreadyPods = fitting > Int(deployment.availableReplicas)
    // With `maxUnavailable: 0`, Kubernetes ends not even an unready old Pod while the new ones wait for room
    // (`maxScaledDown` in `reconcileOldReplicaSets`, pkg/controller/deployment).
    if hasUnreadyPods, rollout.maxUnavailable == 0 {
      if isFull { needsReplicaSets = true }
      if let (key, ready) = replicaSets.newest(of: deployment, in: objects),
        Int(deployment.updatedReplicas) - unschedulableOfSets[key, default: 0] == ready
      {
        hasUnreadyPods = false
        // Beside a ready old Pod the rollout counts as blocked: the failed replicas and one more have to run elsewhere first.
        rollout.isHeldByFailedPods = isFull && ready == workload.ready && workload.replicas > 1
        rollout.isBlocked = isFull && !rollout.isHeldByFailedPods
      }
    }
    // An old Pod that no node takes still counts against a quota, and stays for the same reason.
    if deployment.exceedsQuota, rollout.maxUnavailable == 0, oldPods > 0, pending == oldPods,
      fitting == workload.ready, fitting == workload.replicas - 1, fitting > 0
    {
      needsReplicaSets = true
      rollout.isHeldByFailedPods = replicaSets.newest(of: deployment, in: objects)?.1 == fitting
    }
    rollout.hasUnreadyPods =
      hasUnreadyPods || workload.lacksClaim
      || (deployment.hasRefusedPods && !deployment.exceedsQuota)
    rollout.isOverdue = deployment.isOverdue
    rollout.revision = deployment.annotations[K8s.Deployment.revision] ?? ""
    workload.rollout = rollout
  }

  /// An admission policy sees only the object that is written, so the autoscaler needs the consent too.
  private static func add(
    _ autoscaler: K8s.Autoscaler, isOn: Bool, to workload: inout LocalDeployment
  ) {
    if isOn {
      workload.count = Int(autoscaler.minReplicas)
      workload.leastCount = min(1, workload.count)
    }
    guard workload.state == .scaling else { return }
    guard !autoscaler.hasController else { return workload.state = .autoscalerManaged }
    guard let cap = cap(of: autoscaler) else { return workload.state = .noAutoscalerConsent }
    workload.cap = min(workload.cap, cap, Int(autoscaler.maxReplicas))
    if !isOn { workload.state = .autoscalerOff }
  }

  /// The label wins, because `kubectl rollout undo` restores old annotations (pkg/polymorphichelpers/rollback.go).
  private static func consent(of view: some ObjectView) -> String? {
    view.labels[Spread.consent] ?? view.annotations[Spread.consent]
  }

  /// Accepts the same texts as the policy `starling-peer-spread`.
  private static func cap(of view: some ObjectView) -> Int? {
    guard let text = consent(of: view), text.utf8.count <= 9,
      text.allSatisfy(\.isNumber)
    else { return nil }
    return Int(text)
  }
}
