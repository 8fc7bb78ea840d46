internal import Base
internal import Kubernetes

/// Puts the changes of a cluster's objects into an order in which its traffic goes on.
struct StepPlanner {
  enum Purpose { case install, upgrade, rollback, repair }

  private let survey: ClusterSurvey
  private let release: Release
  private let changes: ObjectChanges
  private let purpose: Purpose
  private let force: Bool

  /// The order of a rollout. The peers then replace their gateways one at a time.
  private static let workloads = [Release.agents, Release.names, Release.peers]

  init(
    _ survey: ClusterSurvey, _ release: Release, _ changes: ObjectChanges, _ purpose: Purpose,
    force: Bool = false
  ) {
    (self.survey, self.release, self.changes) = (survey, release, changes)
    (self.purpose, self.force) = (purpose, force)
  }

  private var facts: ClusterFacts { survey.facts }
  private var wanted: Revision { Revision(changes.objects) }
  private var downNodes: [String] { facts.nodes.filter { !$0.isReady }.map(\.name) }

  private var readyPeers: Int64 {
    let peers = facts.statefulSet
    return min(peers?.status["readyReplicas"]?.integer ?? 0, peers?.spec["replicas"]?.integer ?? 1)
  }

  private var changesImages: Bool {
    facts.statefulSet != nil && survey.installed.images != changes.settings.images
  }

  /// Whether each workload waits for the one before it. A peer that has not joined is never ready, and in a rollback a broken
  /// workload must not wait for another one.
  private var isStaged: Bool { purpose == .upgrade || (purpose != .rollback && readyPeers > 0) }

  private var waits: Bool { isStaged || purpose != .install }

  /// - Parameter folder: of images to import.
  func plan(loading folder: String? = nil) -> InstallPlan {
    var plan = InstallPlan()
    (plan.settings, plan.objects) = (changes.settings, changes.objects)
    if survey.needsServiceTypes {
      plan.objects.insert(contentsOf: release.serviceTypes, at: min(1, plan.objects.count))
    }
    plan.missing = Set(plan.objects.map(\.id).filter { facts.object($0) == nil })
    (plan.keptEdits, plan.lostEdits) = (
      changes.kept, changes.dropped + changes.conflicts + overwritten
    )
    plan.problems = problems
    plan.restarts = Self.workloads.filter(changes.restarted.contains).map(\.title)
    if restartsGateways { plan.restarts.append("the gateways") }
    plan.outages = outages
    plan.watchesTunnels = isStaged && !force
    plan.replacesRelease = changesImages || [.upgrade, .rollback].contains(purpose)
    plan.fallback = isStaged && plan.replacesRelease ? previous : nil
    plan.steps =
      copyRequest + preparations(loading: folder, &plan.notes) + objectSteps + rollout + copyRelease
    return plan
  }

  private var problems: [InstallProblem] {
    var out = survey.settingsProblems
    guard !force else { return out }
    if purpose == .rollback, !wanted.knowsFurtherBlocks { out += furtherBlockProblems }
    out += (changes.conflicts + overwritten).map {
      InstallProblem(
        "your edit of \($0) would be lost, because \(purpose == .install ? "this install" : "the release") may change that field",
        fix: "Give --force, and repeat your edit afterwards.")
    }
    let awaitsAllNodes =
      purpose == .upgrade
      || (purpose == .install && isStaged && changes.restarted.contains(Release.agents))
    guard awaitsAllNodes else { return out }
    return out
      + downNodes.map {
        .init(
          "the node \($0) is not ready",
          fix: "Its agent cannot be replaced. Repair or delete the node.")
      }
  }

  /// An earlier release would drop the packets of its own further blocks, and of those of every other member.
  private var furtherBlockProblems: [InstallProblem] {
    facts.slices.flatMap { slice in
      (slice.status["members"]?.array ?? []).filter { $0["furtherBlocks"] != nil }.map {
        InstallProblem(
          "the previous release cannot reach the further blocks of \($0["cluster"]?.string ?? "") in the slice \(slice.name)",
          fix: "Give that member `furtherBlocks: []` first: starling edit slice \(slice.name)")
      }
    }
  }

  /// The edits of the namespace and the CRDs, which are applied as the release has them.
  private var overwritten: [Edit] {
    guard [.install, .upgrade].contains(purpose) else { return [] }
    return changes.objects.filter { [.namespaces, .customResources].contains($0.type) }.flatMap {
      item -> [Edit] in
      guard let live = facts.object(item.id)?.object else { return [] }
      let (owners, differing) = (FieldOwners(live), item.object.json.fields(notIn: live.json))
      guard !owners.ofInstaller.isEmpty else { return [] }
      return owners.ofOthers.filter { field in
        !field.isApplied && differing.contains { $0.names.starts(with: field.path.names) }
      }.map { Edit(id: item.id, path: $0.path, value: $0.path.value(in: live.json)) }
    }
  }

  private var outages: [Outage] {
    let cluster = changes.settings.cluster
    var out = purpose == .rollback ? Outage.ofRollback(facts, to: wanted, cluster: cluster) : []
    if restartsGateways, facts.gateways.count == 1 {
      out += Outage.ofGateways(facts, cluster: cluster, "while the only gateway restarts")
    }
    if deletions.contains(Release.gatewayService) {
      out += Outage.ofGateways(
        facts, cluster: cluster, "unless tunnels can use the nodes' ports, or open from here")
    }
    return out
  }

  // MARK: - Before the objects

  /// The release that ran before the images began to change. A run that was cut off must not take its own objects for it.
  private var previous: Revision {
    let running = Revision(live: facts.objects)
    // Without stored settings, only the images show that. With them, another image is an edit.
    let hasSettings = InstallSettings(storedOn: facts.binding) != nil
    let isBegun =
      (hasSettings ? survey.isBetweenReleases : running.isMixed)
      || (!changesImages && facts.statefulSet?.isRolledOut != true)
    return isBegun ? facts.saved ?? running : running
  }

  private static let home = ObjectID(.namespaces, ObjectKey(name: ClusterSurvey.namespace))

  private var hasAskedForCopies: Bool {
    facts.object(Self.home)?.object.annotations[ObjectNames.nodeCopies] != nil
  }

  /// Older feeds need copies of the NodeTables, and the rights to the tables go with the first objects of a rollback.
  private var copyRequest: [InstallStep] {
    guard purpose == .rollback, !wanted.readsTables, Revision(live: facts.objects).readsTables
    else {
      return []
    }
    return (hasAskedForCopies ? [] : [Self.annotateCopies("rollback")]) + [.awaitNodeCopies]
  }

  private var copyRelease: [InstallStep] {
    hasAskedForCopies || !copyRequest.isEmpty ? [Self.annotateCopies(.null)] : []
  }

  private static func annotateCopies(_ value: JSON) -> InstallStep {
    .patch(home, ["metadata": ["annotations": [ObjectNames.nodeCopies: value]]])
  }

  private func preparations(loading folder: String?, _ notes: inout [String]) -> [InstallStep] {
    var steps: [InstallStep] = []
    for home in changes.objects where home.type == .namespaces {
      let live = facts.object(home.id)?.object
      if let live, let mark = Ownership.borrowing(live, for: home.object) {
        steps.append(.patch(home.id, mark))
      }
      if !home.object.json.fields(notIn: live?.json).isEmpty { steps.append(.apply([home])) }
    }
    if let folder { steps.append(.loadImages(folder)) }
    if changesImages, purpose != .rollback, facts.isMember || isStaged, previous != facts.saved {
      steps.append(.apply([previous.saved]))
    }
    for policy in changes.objects where policy.type == .networkPolicies {
      if isNeeded(policy, &notes) { steps.append(.apply([policy])) }
    }
    // Two ready peers need none, because they restart one at a time. A broken release must not prevent its own replacement,
    // and release 0.1.0 has no such server, so both releases are tried.
    if needsStandby {
      steps.append(
        .startStandby([Revision(live: facts.objects), wanted].compactMap(StandbyObjects.pod)))
    }
    return steps
  }

  private var needsStandby: Bool {
    changes.restarted.contains(Release.peers) && readyPeers < 2
      && (isStaged || purpose == .rollback)
  }

  /// A NetworkPolicy that exists stays as it is, because an admin may have narrowed it. None is added beside policies that allow
  /// traffic, if Starling has run under those: its own would undo their limits.
  private func isNeeded(_ policy: InstallObject, _ notes: inout [String]) -> Bool {
    guard facts.object(policy.id) == nil else { return false }
    let (present, hasRun) = (facts.networkPolicies, facts.statefulSet != nil)
    let names = present.map(\.name).joined(separator: ", ")
    if hasRun, present.contains(where: { !K8s.NetworkPolicy($0).rules.isEmpty }) {
      notes.append(
        "Starling's Pods stay under the NetworkPolicies \(names); deploy/kubernetes/network.yaml would exempt them"
      )
      return false
    }
    if hasRun || !present.isEmpty {
      let others = present.isEmpty ? "policies that deny by default" : names
      notes.append(
        "the NetworkPolicy \(policy.id.key) exempts Starling's Pods from \(others); if you narrow it, upgrades keep that"
      )
    }
    return true
  }

  // MARK: - Objects

  private var deletions: [ObjectID] {
    let ids = Set(changes.objects.map(\.id))
    // A rollback deletes the objects that only later releases have.
    let ofRelease = purpose == .rollback ? Revision(live: facts.objects).objects.map(\.id) : []
    return (ofRelease + [Release.gatewayService]).filter {
      !ids.contains($0) && facts.object($0) != nil
    }
  }

  /// The settings come first, so that a later run knows what this one wanted. Admission refuses Pods until their rights and
  /// quotas exist, so the workloads are not among these.
  private var objectSteps: [InstallStep] {
    let binding = changes.changed.filter { $0.id == InstallSettings.binding }
    let others = changes.changed.filter {
      !Self.workloads.contains($0.id) && !binding.contains($0) && !lastObjects.contains($0)
    }
    let unowned = changes.objects.filter { item in
      let live = facts.object(item.id)?.object
      return switch item.type {
      case .secrets: live == nil
      case .customResources: changesImages || !item.object.json.fields(notIn: live?.json).isEmpty
      default: false
      }
    }
    let types = survey.needsServiceTypes ? release.serviceTypes : []
    return [binding, types + unowned + others].filter { !$0.isEmpty }.map(InstallStep.apply)
      + deletions.map(InstallStep.delete)
  }

  // MARK: - Workloads

  private var restartsGateways: Bool {
    let images = wanted.images
    return facts.gateways.contains { !images.isSuperset(of: $0.images) }
  }

  /// The node agents and their rights, if a rollback changes them last. It then passes through the states of the upgrade, and
  /// the gateways restart beside the newer agents: those of release 0.2.0 drop packets when a gateway leaves.
  private var lastObjects: [InstallObject] {
    guard purpose == .rollback, !force, facts.agents?.isRolledOut == true else { return [] }
    return changes.changed.filter { $0.id.key.name == Release.agents.key.name }
  }

  private var rollout: [InstallStep] {
    var (steps, late): ([InstallStep], [InstallStep]) = ([], [])
    var isMoving = facts.gateways.contains(where: \.isUpdating)
    for id in Self.workloads where changes.objects.contains(where: { $0.id == id }) {
      guard !lastObjects.contains(where: { $0.id == id }) else { continue }
      let live = facts.object(id)?.object
      let isStopped = live?.spec["replicas"] == 0 && [.install, .repair].contains(purpose)
      let isPending =
        live.map { [.upgrade, .rollback].contains(purpose) ? !$0.isRolledOut : $0.isUpdating }
        ?? true
      if let item = changes.changed.first(where: { $0.id == id }) { steps.append(.apply([item])) }
      if isStopped { steps.append(.start(id)) }
      guard isStopped || isPending || changes.restarted.contains(id) else { continue }
      isMoving = isMoving || live != nil
      if !waits {
        if id == Release.peers, live != nil { late.append(.replaceStuckPeers) }
      } else if id != Release.agents || downNodes.isEmpty || purpose == .upgrade {
        if isStaged { steps.append(.awaitRollout(id)) } else { late.append(.awaitRollout(id)) }
      }
    }
    let retry: [InstallStep] = isMoving ? [.retryCreations] : []
    return (isStaged ? retry + steps : steps + retry) + late + conclusion
  }

  private var conclusion: [InstallStep] {
    var steps: [InstallStep] = needsStandby || facts.hasStandby ? [.stopStandby] : []
    let areBehind =
      restartsGateways
      || ([.upgrade, .rollback].contains(purpose) && facts.gateways.contains { !$0.isRolledOut })
    if waits, areBehind, purpose != .repair { steps.append(.awaitGateways) }
    guard purpose == .rollback else { return steps }
    if !lastObjects.isEmpty { steps += [.apply(lastObjects), .awaitRollout(Release.agents)] }
    if !wanted.knowsReverseZones { steps.append(.dropReverseZones) }
    let state = ObjectID(.secrets, PeerSet.state)
    if !wanted.sharesAddress, facts.object(state) != nil { steps.append(.delete(state)) }
    return steps
  }
}

extension ClusterSurvey {
  /// Whether a change of the images was cut off before it reached the peers.
  var isBetweenReleases: Bool {
    InstallSettings(storedOn: facts.binding).map { $0.images != installed.images } ?? false
  }

  fileprivate var settingsProblems: [InstallProblem] {
    guard facts.binding?.annotations[InstallSettings.key] != nil,
      InstallSettings(storedOn: facts.binding) == nil
    else { return [] }
    return [
      .init(
        "its stored settings are damaged, or of a later release",
        fix: "Use that release. Or have them read from the objects again: "
          + "kubectl annotate clusterrolebinding starling \(InstallSettings.key)-")
    ]
  }
}
