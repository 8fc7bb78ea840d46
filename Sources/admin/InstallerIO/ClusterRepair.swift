internal import API
public import Admin
internal import Base
internal import Installer
internal import Kubernetes
internal import KubernetesIO
internal import Replication

/// `starling repair`: names what is wrong with the installation of one cluster, and mends it.
public struct ClusterRepair: Sendable {
  /// The arguments of the command.
  public struct Request: Sendable {
    /// The context of the kubeconfig; `nil`: the one by which this machine knows `cluster`.
    public var context: String?
    /// The cluster's name in the ClusterSet.
    public var cluster: String?
    public var dropsEdits = false
    public var isConfirmed = false

    public init(context: String? = nil, cluster: String? = nil) {
      (self.context, self.cluster) = (context, cluster)
    }
  }

  private struct Examination: Sendable {
    var client: ClusterClient
    var survey: ClusterSurvey
    var repair: Repair
    var cluster: String?
    var hadTwoPeers: Bool

    /// Peers that were stopped or deleted return as one.
    var addsSecondPeer: Bool {
      hadTwoPeers && PeerSet(survey.facts).replicas == 0 && !repair.plan.steps.isEmpty
    }
  }

  private let session: AdminSession
  private let request: Request
  private let progress: InstallProgress

  private var isPreview: Bool { session.options.preview != nil }

  public init(_ session: AdminSession, _ request: Request) {
    (self.session, self.request) = (session, request)
    progress = InstallProgress(session)
  }

  /// Prints the faults and the plan, and carries it out.
  ///
  /// - Throws: `AdminError` with the faults that remain.
  public func run() async throws {
    let found = try await examine()
    let (repair, context) = (found.repair, found.client.context)
    for finding in repair.findings { session.print("\(context): found: \(finding)\n") }
    if repair.needsInstall { return try await reinstall(found) }
    if let problem = repair.plan.problems.first { throw found.client.refusal(problem) }
    if session.options.preview == .manifest { progress.print(repair.plan.objects, in: context) }
    if repair.findings.isEmpty {
      for effect in repair.plan.effects { session.print("\(context): \(effect)\n") }
    } else {
      progress.show(
        repair.plan, in: context, then: found.addsSecondPeer ? ["start the second peer"] : [])
    }
    if !isPreview { try await carryOut(found) }
    let looksAgain = repair.hasFailingAgents && !isPreview
    let remaining = looksAgain ? try await examine().repair.remaining : repair.remaining
    guard remaining.isEmpty else {
      let lines = remaining.map { "\(context): \($0.what)\n  \($0.fix)" }
      throw AdminError(.failed, "\(lines: lines.joined(separator: "\n"))")
    }
    if repair.findings.isEmpty {
      session.print("\(context): found nothing wrong with its installation\n")
    } else if !isPreview {
      session.print("\(context): \(session.output(.good, "repaired")) in \(progress.elapsed)\n")
    }
  }

  /// Returns the faults of the cluster's installation, and changes nothing.
  package func faults() async throws -> [String] {
    let repair = try await examine().repair
    return repair.findings + repair.remaining.map(\.what)
  }

  private func carryOut(_ found: Examination) async throws {
    let (client, plan) = (found.client, found.repair.plan)
    if !found.repair.findings.isEmpty { try confirm(client.context) }
    let second = SecondPeer(client, found.survey.facts, progress)
    if plan.steps.contains(where: \.isWait) { try await second.stopIfNotAdmitted() }
    var executor = PlanExecutor(client, found.survey, progress)
    try await executor.run(plan)
    try await client.editOpenShiftDNS(zones: nil)
    guard found.addsSecondPeer else { return }
    await second.add(retry: "To add it: starling install --context \(client.context.shellWord)") {
      try await second.signer(session, $0, mayPrompt: false)
    }
  }

  private func confirm(_ context: String) throws {
    try session.confirm("Repair \(context)?", isConfirmed: request.isConfirmed, isOptional: true)
  }

  /// New peers need an admission, and an install gives it. The cluster's slices stay as they are.
  private func reinstall(_ found: Examination) async throws {
    let context = found.client.context
    // Nothing in the cluster names its ClusterSet any more, so this machine has to know it as a member.
    guard let cluster = found.cluster, let genesis = try session.genesis(),
      session.rememberedRoster(of: genesis).peers.contains(where: { $0.cluster == cluster })
    else {
      throw AdminError(
        .failed, "\(context): it needs an install, and this machine does not know it as a member",
        fix:
          "With the context file and a key of its ClusterSet: starling install --context \(context.shellWord)"
      )
    }
    var install = InstallRequest(contexts: [context], clusters: [cluster])
    (install.choices.keepsTag, install.slice) = (true, nil)
    install.arguments = ["--context", context]
    install.mode = session.options.preview == .manifest ? .showObjects : .showPlan
    var shown = Installation(session, install)
    try await shown.run()
    guard !isPreview else { return }
    try confirm(context)
    install.mode = .install
    var installation = Installation(session, install)
    try await installation.run()
  }

  // MARK: - Looking

  private func examine() async throws -> Examination {
    let known = try session.genesis().map { session.knownContexts(of: $0) } ?? []
    let context =
      request.context ?? known.first { $0.cluster == request.cluster }?.context ?? request.cluster
      ?? ""
    let client = ClusterClient(context, try access(context))
    var facts = try await client.facts()
    if let problem = ClusterSurvey(facts).rightsProblems.first { throw client.refusal(problem) }
    let home =
      facts.binding?.json["subjects"]?.array?.first?["namespace"]?.string ?? ClusterSurvey.namespace
    let secret = try await client.get(
      .secrets, ObjectKey(namespace: home, name: ClusterIdentity.secret.name))
    var health = try await client.peerHealth(in: home)
    health.savedEntries = Set((secret?.json["data"]?.members ?? []).map(\.name))
    // A Pod on a dead node would hold the question up.
    let ready = Set(facts.nodes.filter(\.isReady).map(\.name))
    let canAnswer = health.pods.contains { K8s.Pod($0).nodeName.map(ready.contains) == true }
    let presence = Presence(
      uid: facts.uid, secret: secret, peer: canAnswer ? try await client.peer() : nil)
    presence.complete(&facts)
    let survey = ClusterSurvey(facts)
    guard survey.hasStarling else {
      throw client.refusal(.init("Starling is not installed there", fix: "Run `starling install`."))
    }
    let name = presence.identity.name ?? survey.installed.cluster
    if let wanted = request.cluster, let name, name != wanted {
      throw client.refusal(
        .init(
          "it leads to the cluster \(name), not to \(wanted)",
          fix: "Give the context of \(wanted) with --context."))
    }
    if let other = presence.clusterSet, let genesis = try session.genesis(), other.id != genesis.id
    {
      throw client.refusal(
        .init(
          "it is a member of another ClusterSet, \(other.name) (\(other.id.short))",
          fix:
            "Check your kubeconfig. If you mean that cluster, name its ClusterSet's file with --config."
        ))
    }
    return Examination(
      client: client, survey: survey,
      repair: Repair(survey, health, of: try .embedded(), dropsEdits: request.dropsEdits),
      cluster: name ?? request.cluster ?? known.first { $0.context == context }?.cluster,
      hadTwoPeers: !presence.savedKeys(of: PeerSet.pod(1)).isEmpty)
  }

  private func access(_ context: String) throws(AdminError) -> ClusterAccess {
    do {
      return try session.clusterAccess(context)
    } catch {
      guard request.context == nil else { throw error }
      throw AdminError(
        error.status, "\(lines: error.message)",
        fix: "Give the context that leads to \(request.cluster ?? "") with --context.")
    }
  }
}

extension ClusterClient {
  fileprivate func peerHealth(in home: String) async throws -> PeerHealth {
    var health = PeerHealth()
    for (type, name) in [
      (ResourceType.statefulSets, PeerSet.key.name), (.deployments, PeerSet.names.name),
    ] {
      guard let workload = try await get(type, ObjectKey(namespace: home, name: name)) else {
        continue
      }
      health.workloads.append(InstallObject(type, workload))
    }
    health.pods = try await list(.pods, namespace: home, labels: PeerSet.labels)
    for pod in health.pods {
      let claim = try await get(.claims, PeerSet.claim(of: pod.key))
      guard let name = claim?.spec["volumeName"]?.string else { continue }
      health.volumes[pod.name] = try await get(.volumes, ObjectKey(name: name))
    }
    let state = try await get(.secrets, ObjectKey(namespace: home, name: PeerSet.state.name))
    health.isStateSaved = state?.json["data"] != nil
    health.obstacles = try await ObstacleWatch.obstacles(in: self)
    return health
  }
}
