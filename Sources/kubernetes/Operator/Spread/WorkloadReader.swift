internal import Base
internal import Controller
internal import Kubernetes
internal import Slices

/// Describes the Deployments that spreads name.
struct WorkloadReader: Sendable {
  /// They run while there is a spread, and work only with the role `starling-spread`.
  static var watches: [WatchConfiguration] {
    let consent = ["metadata", "annotations", Spread.consent]
    let keeps: [(ResourceType, [[String]])] = [
      (
        .workloads,
        [
          consent, ["spec", "replicas"], ["status", "replicas"], ["status", "availableReplicas"],
          ["status", "conditions"],
        ]
      ),
      (
        .autoscalers,
        [consent, ["spec", "scaleTargetRef"], ["spec", "minReplicas"], ["spec", "maxReplicas"]]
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
      if type == .unscheduledPods { watch.fieldSelector = "spec.nodeName=" }
      return watch
    }
  }

  static let types = watches.map(\.type)

  /// The autoscaler of each Deployment that has one.
  private(set) var autoscalers: [ObjectKey: ObjectKey] = [:]
  /// The number of unschedulable Pods of each Deployment.
  private var unschedulable: [ObjectKey: Int] = [:]

  mutating func update(_ objects: ClusterObjects, changed: Changes<ObjectID>) {
    if changed.contains(where: { $0.type == .autoscalers }) {
      autoscalers = objects.list(K8s.Autoscaler.self).reduce(into: [:]) { all, autoscaler in
        if let key = autoscaler.deployment { all[key] = all[key] ?? autoscaler.key }
      }
    }
    if changed.contains(where: { $0.type == .unscheduledPods }) {
      unschedulable = objects.all(.unscheduledPods).map(K8s.Pod.init).reduce(into: [:]) {
        if $1.isUnschedulable, !$1.isTerminating, let key = $1.deployment {
          $0[key, default: 0] += 1
        }
      }
    }
  }

  /// Returns `nil` until the objects are known.
  ///
  /// - Parameter isInSlice: whether the namespace takes part in the spread's slice. Other slices learn nothing of it.
  func workload(_ name: DeploymentName, isInSlice: Bool, in objects: ClusterObjects)
    -> LocalDeployment?
  {
    guard isInSlice else { return LocalDeployment(.notInSlice) }
    guard Self.types.allSatisfy(objects.isComplete) else { return nil }
    guard Self.types.allSatisfy(objects.isServed) else { return LocalDeployment(.noRole) }
    let key = ObjectKey(namespace: name.namespace, name: name.name)
    guard let deployment = objects[ObjectID(.workloads, key)].map(K8s.Deployment.init),
      !deployment.isTerminating
    else { return LocalDeployment(.noDeployment) }
    let cap = Self.cap(of: deployment)
    var out = LocalDeployment(
      cap != nil
        ? .scaling : deployment.annotations[Spread.consent] == nil ? .noConsent : .invalidCap)
    (out.cap, out.replicas) = (cap ?? 0, Int(deployment.replicas))
    // The status lags behind a count that was just lowered.
    (out.count, out.ready) = (out.replicas, min(out.replicas, Int(deployment.availableReplicas)))
    let pending = unschedulable[key] ?? 0
    let fitting = max(out.ready, Int(deployment.existingReplicas) - pending)
    if pending > 0 || deployment.exceedsQuota, fitting < out.replicas { out.fitting = fitting }
    if let autoscaler = autoscalers[key].flatMap({ objects.get(K8s.Autoscaler.self, $0) }) {
      Self.add(autoscaler, to: &out)
    }
    return out
  }

  /// An admission policy sees only the object that is written, so the autoscaler needs the consent too.
  private static func add(_ autoscaler: K8s.Autoscaler, to workload: inout LocalDeployment) {
    (workload.count, workload.leastCount) = (
      Int(autoscaler.minReplicas), min(1, Int(autoscaler.minReplicas))
    )
    guard workload.state == .scaling else { return }
    guard let cap = cap(of: autoscaler) else { return workload.state = .noAutoscalerConsent }
    workload.cap = min(workload.cap, cap, Int(autoscaler.maxReplicas))
    // "Implicit maintenance-mode deactivation" in the documentation of horizontal Pod autoscaling.
    if workload.replicas == 0, workload.count > 0 { workload.state = .autoscalerOff }
  }

  /// Accepts the same texts as the policy `starling-peer-spread`.
  private static func cap(of view: some ObjectView) -> Int? {
    guard let text = view.annotations[Spread.consent], text.utf8.count <= 9,
      text.allSatisfy(\.isNumber)
    else { return nil }
    return Int(text)
  }
}
