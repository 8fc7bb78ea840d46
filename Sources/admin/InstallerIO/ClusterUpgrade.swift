internal import API
public import Admin
internal import Base
internal import Foundation
internal import Host
internal import Installer
internal import Kubernetes
internal import KubernetesIO
internal import Replication

/// `starling upgrade`: replaces the release in one cluster after the other, and stops at the first failure.
public struct ClusterUpgrade: Sendable {
  /// The release that the clusters run afterwards.
  public enum Target: Sendable {
    /// The release of this program.
    case release(ImageSource)
    /// What they ran before their last upgrade.
    case previous
  }

  private struct Plan: Sendable {
    var client: ClusterClient
    var survey: ClusterSurvey
    /// For a cluster that release 0.2.0 installed, which recorded none.
    var record: InstallRecord?
    /// What a failure restores.
    var previous: Revision
    var next: Revision
  }

  private let session: AdminSession
  private let contexts: [String]
  private let target: Target
  private let force: Bool
  private let mayPrompt: Bool
  private let arguments: [String]
  private let progress: InstallProgress

  /// Prepares the upgrade of clusters to `target`.
  ///
  /// - Parameters:
  ///   - contexts: of the kubeconfig, in the order of the upgrade.
  ///   - force: ignores versions, edited policies, lost tunnels, and a context that leads to another ClusterSet now.
  ///   - mayPrompt: allows a question for the key's passphrase. Only the second peer needs the key.
  ///   - arguments: the words after `starling upgrade`, for the command that a warning prints.
  public init(
    _ session: AdminSession, contexts: [String], to target: Target, force: Bool,
    mayPrompt: Bool = false, arguments: [String] = []
  ) {
    self.mayPrompt = mayPrompt
    self.arguments = arguments
    self.force = force
    self.session = session
    self.contexts = contexts
    self.target = target
    progress = InstallProgress(session)
  }

  /// Checks all clusters, then upgrades them.
  ///
  /// - Throws: `AdminError`, which says what the failed cluster runs now.
  public func run() async throws {
    let all = try await inOrder(contexts) {
      try await plan(ClusterClient($0, try session.clusterAccess($0)))
    }
    var plans: [Plan] = []
    for plan in all {
      if let same = plans.first(where: { $0.survey.isSameCluster(as: plan.survey) }) {
        progress.step("\(plan.client.context): skipped, the same cluster as \(same.client.context)")
      } else {
        plans.append(plan)
      }
    }
    if mayPrompt { _ = try session.signingKey() }
    if case .release(let images) = target, let release = try images.release() {
      for plan in plans { try await release.load(into: plan.client, progress) }
    }
    for plan in plans {
      if let record = plan.record { try await plan.client.note(record) }
      switch target {
      case .release: try await upgrade(plan)
      case .previous: try await rollBack(plan)
      }
      session.print(
        "\(plan.client.context): runs \(session.output(.good, plan.next.image ?? "")) after \(progress.elapsed)\n"
      )
    }
  }

  private func upgrade(_ plan: Plan) async throws {
    let rollout = Rollout(plan.client, progress)
    let second = SecondPeer(plan.client, plan.survey.facts, progress)
    try await second.stopIfNotAdmitted()
    if plan.previous.image != plan.next.image { try await plan.client.apply(plan.previous.saved) }
    do {
      try await rollout.upgrade(to: plan.next, ignoringLoss: force)
    } catch let error as AdminError {
      let (context, image) = (plan.client.context, plan.previous.image ?? "")
      progress.step("\(lines: error.message); rolling back to \(image)")
      try await rollout.restore(plan.previous)
      throw AdminError(
        .failed, "\(lines: error.message)",
        fix: "\(context) runs \(image) again, and the clusters after it were not changed.")
    }
    let addresses = PeerAddresses(plan.survey.facts)
    try await plan.client.forwardIfNeeded(at: addresses.earlier ?? [], addresses)
    let words = arguments + (mayPrompt ? [] : ["--ask-passphrase"])
    await second.add(
      retry:
        "To add it, run with a key that can admit peers: \(NameAdvice.line(["upgrade"] + words))"
    ) { try await signer(plan.client, $0) }
  }

  private func rollBack(_ plan: Plan) async throws {
    let set = PeerSet(plan.survey.facts)
    let second = SecondPeer(plan.client, plan.survey.facts, progress)
    let needsOnePeer = !plan.next.sharesAddress && !set.hasOwnAddresses
    if needsOnePeer, set.replicas > 1 { try await plan.client.scalePeers(to: 1) }
    try await second.stopIfNotAdmitted()
    try await Rollout(plan.client, progress).restore(plan.next)
    if needsOnePeer { try await second.retire { try await signer(plan.client, $0) } }
  }

  private func signer(_ client: ClusterClient, _ found: Presence) async throws -> SecondPeer.Signer
  {
    guard let genesis = try session.genesis(), genesis.id == found.clusterSet?.id else {
      throw AdminError(.failed, "\(session.context.path) does not name the cluster's ClusterSet")
    }
    if !mayPrompt { try session.unlockWithoutPrompt() }
    guard let member = await session.member(in: client, of: genesis) else {
      throw AdminError(.unreachable, "its peer does not answer requests of your key")
    }
    return (try await session.pinning(member), member)
  }

  // MARK: - Before anything is changed

  private func plan(_ client: ClusterClient) async throws -> Plan {
    let survey = ClusterSurvey(try await client.facts())
    if let problem = survey.upgradeProblems.first { throw client.refusal(problem) }
    let record = try await identify(client, survey.facts)
    let running = try await client.revision()
    let saved = try await client.get(.secrets, Revision.secret).flatMap { Revision(saved: $0) }
    guard case .release(let images) = target else {
      guard let saved else {
        throw client.refusal(
          .init(
            "it has no saved release",
            fix: "Only `starling upgrade` saves the release that it replaces."))
      }
      return Plan(
        client: client, survey: survey, record: record, previous: running,
        next: saved.keepingExposure(of: running))
    }
    if !force {
      if let risk = survey.upgradeRisks.first { throw client.refusal(risk) }
      try await checkSkew(client)
    }
    var set = try EmbeddedManifests.set(images.names(defaultRegistry: running.registry))
    set.adapt(to: try await client.trying(set, survey), choices: PlatformChoices())
    Exposure(survey.facts, ExposureChoices()).adapt(&set)
    let next = Revision(set.objects).keepingSettings(
      of: running, hasOwnAddresses: PeerSet(survey.facts).hasOwnAddresses)
    // An interrupted upgrade must not take its own objects for the previous release.
    let isBegun =
      running.isMixed
      || (running.image == next.image && survey.facts.statefulSet?.isRolledOut != true)
    return Plan(
      client: client, survey: survey, record: record,
      previous: isBegun ? saved?.keepingExposure(of: running) ?? running : running, next: next)
  }

  /// Says which cluster a context leads to, if that is not the one which this machine installed through it.
  ///
  /// - Returns: the record that the cluster's Secret is to have.
  private func identify(_ client: ClusterClient, _ facts: ClusterFacts) async throws
    -> InstallRecord?
  {
    let found = try await session.presence(in: client, facts)
    if let genesis = try session.genesis(), let set = found.clusterSet,
      let name = found.identity.name,
      let known = session.knownContexts(of: genesis).first(where: { $0.context == client.context }),
      set.id != genesis.id || name != known.cluster
    {
      let change = "the context led to \(known.cluster), and now leads to \(name)"
      guard set.id == genesis.id || force else {
        throw client.refusal(
          .init(
            "\(change) of another ClusterSet, \(set.name) (\(set.id.short))",
            fix:
              "Check your kubeconfig. If you mean that cluster, name its ClusterSet's file with --config."
          ))
      }
      progress.step("\(client.context): \(change)")
    }
    guard !found.identity.isCopy() else {
      progress.step(
        "\(client.context): warning: its peer's key was made in another cluster, which must not run any more"
      )
      return nil
    }
    return found.identity.keys.min().map { InstallRecord(uid: facts.uid, peer: $0) }
  }

  /// A peer that does not run cannot name versions, and an upgrade may be its cure.
  private func checkSkew(_ client: ClusterClient) async throws {
    struct Member: Decodable {
      var cluster: String
      var version: String?
    }
    guard let peer = try await client.peer(),
      let done = try? await client.starling(["members", "-o", "json"], in: peer.key),
      let members = try? JSONDecoder().decode([Member].self, from: Data(done.output))
    else {
      return progress.step(
        "\(client.context): the peer does not answer, so versions are not checked")
    }
    for member in members {
      guard let version = member.version, !VersionSkew.allows(version, StarlingVersion.current)
      else { continue }
      throw client.refusal(
        .init(
          "the cluster \(member.cluster) runs \(version), and this is \(StarlingVersion.current)",
          fix: "\(VersionSkew.rule) Use a release that works with that one, or give --force."))
    }
  }
}

extension ClusterClient {
  /// The objects of the manifests as they are in the cluster.
  func revision() async throws -> Revision {
    let wanted = try EmbeddedManifests.set(.init()).objects.filter {
      !Revision.kept.contains($0.type)
    }
    let live = try await inOrder(wanted) { item in
      try await get(item.type, item.id.key).map { [InstallObject(item.type, $0)] } ?? []
    }
    return Revision(live: live.flatMap { $0 })
  }

  func refusal(_ problem: InstallProblem) -> AdminError {
    AdminError(.failed, "\(context): \(problem.what); nothing was changed", fix: "\(problem.fix)")
  }
}
