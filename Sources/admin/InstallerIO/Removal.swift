internal import API
public import Admin
internal import Base
internal import Identity
internal import Installer
internal import Kubernetes
internal import Replication

/// `starling uninstall`: takes Starling out of one cluster, and that cluster's peers out of the ClusterSet.
public struct Removal: Sendable {
  let session: AdminSession
  let context: String
  /// Of a cluster whose name nothing there says any more.
  let cluster: String?
  /// Leaves the membership where no other cluster's peer can be asked.
  let force: Bool
  let isConfirmed: Bool
  private let progress: InstallProgress

  static let leaveLimit: Duration = .seconds(30)

  /// What happens in the ClusterSet.
  private struct Plan: Sendable {
    var claim: NameClaim
    var departure: NameClaim.Departure
    /// The cluster's own peer, and one that stays; each if it answers.
    var own: Member?
    var other: Member?
    /// Whether the ClusterSet has no other peers.
    var isLast: Bool
  }

  public init(
    _ session: AdminSession, context: String, cluster: String?, force: Bool, isConfirmed: Bool
  ) {
    self.session = session
    self.context = context
    self.cluster = cluster
    self.force = force
    self.isConfirmed = isConfirmed
    progress = InstallProgress(session)
  }

  public func run() async throws {
    let client = ClusterClient(context, try session.clusterAccess(context))
    var facts = try await client.facts()
    try check(facts)
    facts.deployments = try await client.list(.deployments)
    let survey = ClusterSurvey(facts)
    if let problem = survey.elsewhereProblem { throw client.refusal(problem) }
    let found = try await session.presence(in: client, survey.facts)
    let plan = try await plan(client, found)
    let removal = InstallPlan(removing: plan?.claim.name ?? found.identity.name, in: survey)
    if session.options.preview == .manifest {
      // By name only: a Secret among them holds a key.
      let named = survey.facts.objects.map {
        InstallObject($0.type, KubernetesObject($0.type, $0.id.key))
      }
      return progress.print(named, in: context)
    }
    if session.options.preview != nil {
      guard survey.hasStarling || plan != nil else {
        return session.print("\(context): Starling is not installed there\n")
      }
      progress.show(removal, in: context, then: departure(plan))
      if let remark = remark(plan, found) { session.print("\(remark)\n") }
      return
    }
    progress.announce(removal, in: context)
    try session.confirm(question(plan), isConfirmed: isConfirmed)

    if let plan { try await leave(plan) }
    var executor = PlanExecutor(client, survey, progress)
    try await executor.run(removal) { step in
      // The Secret says whose the cluster is, so it goes only after its membership.
      if let plan, step == .remove(.data) { try await endMembership(plan, found) }
    }

    if let remark = remark(plan, found) { session.note(remark) }
    let removed = session.output(.good, "removed")
    if let plan, plan.departure == .cluster, plan.other != nil || plan.isLast {
      session.print("\(plan.claim.name): \(removed) in \(progress.elapsed)\n")
    } else if executor.cleanup.hasChanged {
      session.print("\(context): Starling's objects were \(removed) in \(progress.elapsed)\n")
    } else {
      session.print("\(context): Starling is not installed there\n")
    }
  }

  // MARK: - Before anything is changed

  private func check(_ facts: ClusterFacts) throws(AdminError) {
    guard facts.missingRights.isEmpty else {
      throw AdminError(
        .failed,
        "\(context): your user may not \(facts.missingRights.joined(separator: ", ")); nothing was changed",
        fix: "Use a context whose user has the ClusterRole cluster-admin.")
    }
    if facts.statefulSet?.annotations["meta.helm.sh/release-name"] != nil {
      throw AdminError(
        .failed, "\(context): Helm installed Starling there; nothing was changed",
        fix:
          "Remove it as docs/guides/helm.md says, then: helm uninstall starling -n \(ClusterSurvey.namespace)"
      )
    }
  }

  /// `nil` if the cluster has no name in this machine's ClusterSet.
  private func plan(_ client: ClusterClient, _ found: Presence) async throws -> Plan? {
    let (identity, genesis) = (found.identity, try session.genesis())
    if let other = found.clusterSet, other.id != genesis?.id {
      guard !force else { return nil }
      throw AdminError(
        .failed,
        "\(context): it is a member of another ClusterSet, \(other.name); nothing was changed",
        fix:
          "Name that one's context file with --config, or rebuild it with `starling context restore`. "
          + "With --force it stays a member there.")
    }
    guard let genesis else { return nil }
    if let cluster, let name = identity.name, name != cluster {
      throw AdminError.usage(
        "\(context): it takes part as \(name), not as \(cluster); nothing was changed",
        fix: "Leave out --cluster.")
    }
    // Else a wrong passphrase would look like peers that do not answer.
    if (identity.name ?? cluster) != nil, !force { _ = try session.signingKey() }
    let other = await session.member(of: genesis, besides: identity.keys)
    let own = found.status?.phase == .joined ? await session.member(in: client, of: genesis) : nil
    let roster = other?.roster ?? own?.roster ?? session.rememberedRoster(of: genesis)
    guard let name = identity.name ?? cluster ?? roster.name(of: identity) else { return nil }
    let claim = NameClaim(of: identity, to: name, in: roster)
    let departure = claim.departure(isAsserted: cluster != nil)
    let isLast = roster.peers.allSatisfy {
      identity.keys.contains($0.key) || (departure == .cluster && $0.cluster == name)
    }
    guard other != nil || isLast || claim.isCopy || force else {
      throw AdminError(
        .unreachable, "no peer of another cluster answers; nothing was changed",
        fix:
          "Name one with --peer kubernetes:CONTEXT. With --force the cluster's peer stays admitted."
      )
    }
    return Plan(claim: claim, departure: departure, own: own, other: other, isLast: isLast)
  }

  private func departure(_ plan: Plan?) -> [String] {
    guard let plan else { return [] }
    return switch plan.departure {
    case .cluster: ["take the cluster \(plan.claim.name) out of its slices and the ClusterSet"]
    case .peers(let keys): ["revoke \(Self.fingerprints(keys))"]
    case .stays, .unknown: []
    }
  }

  private func question(_ plan: Plan?) -> String {
    let start = "Delete Starling and its data in \(context)"
    guard let plan else { return "\(start)?" }
    let name = plan.claim.name
    return switch plan.departure {
    case .cluster: "\(start), and take the cluster \(name) out of its slices?"
    case .peers: "\(start), and revoke its peer? Another cluster stays a member as \(name)."
    case .stays, .unknown: "\(start)? The ClusterSet stays as it is."
    }
  }

  // MARK: - Its membership

  private func leave(_ plan: Plan) async throws {
    let name = plan.claim.name
    switch plan.departure {
    case .cluster:
      // While its peer runs: that takes back what it made for the slices.
      let pinned = plan.own?.isPinned == true ? plan.own : nil
      guard let member = pinned ?? plan.other ?? plan.own else { return }
      let slices = try await session.pinning(member)
        .leaveSlices(name, at: member.address, wait: Self.leaveLimit)
      guard !slices.isEmpty else { return }
      progress.step("\(name) left the slices \(slices.joined(separator: ", "))")
    case .peers(let keys):
      // First of all: until then they overwrite the records of the cluster that stays.
      guard let other = plan.other else { return }
      try await session.endPeers(keys, of: name, at: other.address)
      progress.step(
        "\(context): revoked its \(keys.count > 1 ? "peers" : "peer") \(Self.fingerprints(keys))")
    case .stays, .unknown: break
    }
  }

  private func endMembership(_ plan: Plan, _ found: Presence) async throws {
    let name = plan.claim.name
    guard plan.departure == .cluster else {
      guard !plan.claim.isCopy, !found.identity.keys.isEmpty else { return }
      return try session.forget(peers: found.identity.keys, in: context)
    }
    if let other = plan.other {
      try await session.removeMember(name, at: other.address)
      progress.step("\(name) left the ClusterSet")
    }
    try session.reloaded().forget(name)
  }

  /// What is still in the ClusterSet, and the command that takes it out.
  private func remark(_ plan: Plan?, _ found: Presence) -> TerminalText? {
    guard let plan else {
      return found.clusterSet.map { "\(context) stays a member of the ClusterSet \($0.name)" }
    }
    let name = plan.claim.name
    let delete = "starling delete cluster \(name) --force"
    switch plan.departure {
    case .unknown: return nil
    case .cluster:
      guard plan.other == nil, !plan.isLast else { return nil }
      return "\(name) stays a member, because no other peer answered. To remove it: \(delete)"
    case .peers(let keys):
      let stays: TerminalText = "\(name) stays a member, with its peers in another place"
      guard plan.other == nil else { return stays }
      let commands = keys.sorted().map { "starling revoke \($0.short) --keep none" }
      return "\(stays). This cluster's peer is still admitted: \(commands.joined(separator: "; "))"
    case .stays:
      let why =
        plan.claim.isCopy
        ? "its key was made in another cluster" : "none of its peers is in this cluster"
      return "\(name) stays a member: \(why). If that cluster is gone for good: \(delete)"
    }
  }

  private static func fingerprints(_ keys: Set<PublicKey>) -> String {
    keys.sorted().map(\.fingerprint).joined(separator: ", ")
  }
}
