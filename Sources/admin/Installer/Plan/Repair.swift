internal import Base
public import Kubernetes

/// The peers of a cluster as a repair sees them, in whichever namespace they are.
public struct PeerHealth: Sendable {
  /// The peers' StatefulSet and the standby's Deployment.
  public var workloads: [InstallObject] = []
  public var pods: [KubernetesObject] = []
  /// The PersistentVolumes, by the name of the Pod that claims them.
  public var volumes: [String: KubernetesObject] = [:]
  /// The names of the entries in the Secret `starling-identity`.
  public var savedEntries: Set<String> = []
  /// Whether the Secret `starling-state` has a copy of the signed state.
  public var isStateSaved = false
  public var obstacles: [Obstacle] = []

  public init() {}
}

/// The faults of the installation of one cluster, and the plan that mends them.
public struct Repair: Sendable {
  /// The faults that `plan` mends.
  public private(set) var findings: [String] = []
  /// The faults that it cannot mend.
  public private(set) var remaining: [InstallProblem] = []
  public private(set) var plan = InstallPlan()
  /// Whether the cluster has lost its peers' keys or its settings, so that only an install brings it back.
  public private(set) var needsInstall = false
  /// Whether node agents fail beside the `findings`. The plan may not be their cure, so they need another look after it.
  public private(set) var hasFailingAgents = false

  /// Examines a cluster.
  ///
  /// - Parameter dropsEdits: takes back all of the admin's edits, and not only those that are known to harm.
  public init(
    _ survey: ClusterSurvey, _ health: PeerHealth, of release: Release, dropsEdits: Bool = false
  ) {
    let facts = survey.facts
    if facts.namespace?.isTerminating == true {
      remaining = survey.ownerProblems
      return
    }
    if !survey.ownerProblems.isEmpty
      || !facts.objects.map(\.object).contains(where: Ownership.isApplied)
    {
      let advice = "Apply its manifests or its chart again."
      plan.notes.append("another tool has installed it, so only its Pods are checked. \(advice)")
      if health.workloads.isEmpty { remaining.append(.init("its peers are gone", fix: advice)) }
    } else if survey.hasLostPeers {
      needsInstall = true
      findings.append(
        facts.namespace == nil
          ? "the namespace \(ClusterSurvey.namespace) is gone, and the peers' keys with it"
          : facts.isMember ? "its settings are gone" : "it has no peer that has joined")
      return
    } else if survey.isBetweenReleases {
      remaining.append(.init("a change of its release was cut off", fix: "Run that command again."))
    } else if survey.runs(release) {
      restoreObjects(survey, release, dropsEdits ? .dropAll : .dropHarmful)
    } else if health.workloads.isEmpty {
      remaining.append(
        .init(
          "its peers are gone, and it has another release than \(release.version)",
          fix: "Run `starling install`, which brings this release."))
    } else {
      plan.notes.append(
        "it has another release than \(release.version), so only its Pods are checked")
    }
    revivePeers(facts, health)
    // Steps may end the cause of an obstacle, and the wait after them reports one that stays.
    guard findings.isEmpty else {
      hasFailingAgents = facts.agents?.isRolledOut == false && facts.nodes.allSatisfy(\.isReady)
      return
    }
    plan.steps.removeAll(where: \.isWait)
    remaining += problems(facts, health)
  }

  private mutating func restoreObjects(
    _ survey: ClusterSurvey, _ release: Release, _ policy: ObjectChanges.Policy
  ) {
    var settings = survey.settings(of: release, images: nil)
    settings.images = survey.installed.images
    let changes = ObjectChanges(
      survey.facts, to: release, settings, unflagged: settings, isOtherRelease: false,
      policy: policy)
    plan = StepPlanner(survey, release, changes, .repair).plan()
    for case .apply(let items) in plan.steps {
      for item in items {
        let name = "the \(item.type.kind) \(item.id.key.name)"
        if plan.missing.contains(item.id) {
          findings.append("\(name) is missing")
        } else if Revision.kept.contains(item.type) {
          findings.append("\(name) was changed")
        }
      }
    }
    findings += plan.lostEdits.map { "\($0) was edited" }
    if findings.isEmpty {
      findings = changes.restarted.map { "\($0.title) do not run with the cluster's settings" }
    }
  }

  /// A StatefulSet does not replace a Pod on a dead node until it is deleted by force
  /// (kubernetes.io/docs/tasks/run-application/force-delete-stateful-set-pod).
  private mutating func revivePeers(_ facts: ClusterFacts, _ health: PeerHealth) {
    var steps: [InstallStep] = []
    var awaited: [ObjectID] = []
    for workload in health.workloads where workload.object.spec["replicas"] == 0 {
      findings.append("the \(workload.type.kind) \(workload.id.key.name) has 0 replicas")
      if !plan.steps.contains(.start(workload.id)) { steps.append(.start(workload.id)) }
      awaited.append(workload.id)
    }
    let ready = facts.nodes.filter(\.isReady)
    for pod in health.pods {
      let node = K8s.Pod(pod).nodeName
      guard !ready.isEmpty, !ready.contains(where: { $0.name == node }) else { continue }
      let isStranded =
        health.volumes[pod.name].map { volume in !ready.contains(where: volume.reaches) } == true
      guard node != nil || isStranded else { continue }
      if let node { findings.append("the Pod \(pod.name) is on the node \(node), which is down") }
      if isStranded {
        guard health.savedEntries.contains(PeerSet.entry(of: pod.key)), health.isStateSaved else {
          remaining.append(
            .init(
              "no ready node reaches the volume of \(pod.name), which may have the only copy of its key or state",
              fix: "Bring the node back, or see docs/guides/recovery.md#replace-a-cluster."))
          continue
        }
        findings.append("no ready node reaches the volume of \(pod.name)")
        steps.append(.delete(ObjectID(.claims, PeerSet.claim(of: pod.key))))
      }
      steps.append(.release(pod.key))
      awaited.append(
        ObjectID(.statefulSets, ObjectKey(namespace: pod.namespace, name: PeerSet.key.name)))
    }
    plan.steps = steps + plan.steps
    if remaining.isEmpty {
      awaited += health.workloads.filter { !$0.object.isRolledOut }.map(\.id)
    }
    for id in awaited where !plan.steps.contains(.awaitRollout(id)) {
      plan.steps.append(.awaitRollout(id))
    }
  }

  private func problems(_ facts: ClusterFacts, _ health: PeerHealth) -> [InstallProblem] {
    let suspects =
      plan.keptEdits.isEmpty ? "" : " If one of your edits is the cause, give --drop-edits."
    guard health.obstacles.isEmpty else {
      return health.obstacles.prefix(8).map {
        .init($0.description, fix: ($0.advice.isEmpty ? "Fix this." : $0.advice) + suspects)
      }
    }
    let ofPeers = health.pods.filter { !$0.isReady }.map {
      InstallProblem(
        "the Pod \($0.name) is not ready",
        fix: "See: kubectl -n \($0.namespace) logs \($0.name)." + suspects)
    }
    // An agent on a node that is down is not a fault of the installation.
    let others = [Release.names] + (facts.nodes.allSatisfy(\.isReady) ? [Release.agents] : [])
    return ofPeers
      + others.filter { facts.object($0)?.object.isRolledOut == false }.map {
        .init(
          "\($0.title) are not ready",
          fix: "See: kubectl -n \($0.key.namespace) get pods." + suspects)
      }
  }
}

extension ClusterSurvey {
  fileprivate var hasLostPeers: Bool {
    let hadOptions = facts.statefulSet.map { InstallObject(.statefulSets, $0) }?.base != nil
    return !facts.isMember || installed.storage == nil
      || (facts.binding == nil && hadOptions && installed.options.isEmpty)
  }
}

extension KubernetesObject {
  /// Returns whether a Pod on this node can use this PersistentVolume (`VolumeNodeAffinity` in k8s.io/api/core/v1).
  fileprivate func reaches(_ node: KubernetesObject) -> Bool {
    guard let terms = spec.at("nodeAffinity", "required", "nodeSelectorTerms")?.array else {
      return true
    }
    return terms.contains { term in
      let ofLabels = (term["matchExpressions"]?.array ?? []).map {
        ($0, node.labels[$0["key"]?.string ?? ""])
      }
      let ofName = (term["matchFields"]?.array ?? []).map { ($0, Optional(node.name)) }
      // A volume is given up only for a requirement that certainly fails.
      return (ofLabels + ofName).allSatisfy { requirement, value in
        requirement["operator"] != "In"
          || requirement["values"]?.array?.contains { $0.string == value } == true
      }
    }
  }
}
