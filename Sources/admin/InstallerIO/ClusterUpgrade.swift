internal import API
public import Admin
internal import Base
internal import Foundation
internal import Host
public import Installer
internal import Kubernetes
internal import KubernetesIO
internal import Replication

/// `starling upgrade`: replaces the release in one cluster after the other, and stops at the first failure.
public struct ClusterUpgrade: Sendable {
  /// The release that the clusters run afterwards.
  public enum Target: Sendable {
    /// The release of this program.
    case release(ImageChoice)
    /// What they ran before their last upgrade.
    case previous
  }

  private struct Cluster: Sendable {
    var client: ClusterClient
    var survey: ClusterSurvey
    /// For a cluster that release 0.2.0 installed, which recorded none.
    var record: InstallRecord?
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
  ///   - force: ignores versions, edits that cannot stay, lost tunnels, and a context that leads to another ClusterSet now.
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

  /// Checks all clusters, then upgrades them, or prints the session's preview.
  ///
  /// - Throws: `AdminError`, which says what the failed cluster runs now.
  public func run() async throws {
    let all = try await contexts.concurrentMap {
      try await examine(ClusterClient($0, try session.clusterAccess($0)))
    }
    var clusters: [Cluster] = []
    for cluster in all {
      if let same = clusters.first(where: { $0.survey.isSameCluster(as: cluster.survey) }) {
        progress.step(
          "\(cluster.client.context): skipped, the same cluster as \(same.client.context)")
      } else {
        clusters.append(cluster)
      }
    }
    let plans = try clusters.map { try plan($0.client, $0.survey) }
    if case .release(let images) = target, let folder = images.folder {
      _ = try ReleaseFolder(folder)
    }
    if let preview = session.options.preview {
      for (cluster, plan) in zip(clusters, plans) {
        if preview == .manifest {
          progress.print(plan.objects, in: cluster.client.context)
        } else {
          progress.show(plan, in: cluster.client.context)
        }
      }
      return
    }
    if mayPrompt { _ = try session.signingKey() }
    for (cluster, plan) in zip(clusters, plans) {
      try await change(cluster, to: Revision(plan.objects))
      session.print(
        "\(cluster.client.context): runs \(session.output(.good, plan.settings.images?.peer ?? "")) after \(progress.elapsed)\n"
      )
    }
  }

  private func change(_ cluster: Cluster, to next: Revision) async throws {
    let (client, facts) = (cluster.client, cluster.survey.facts)
    let (set, second) = (PeerSet(facts), SecondPeer(client, facts, progress))
    let needsOnePeer = !next.sharesAddress && !set.hasOwnAddresses
    if let record = cluster.record { try await client.note(record) }
    if needsOnePeer, set.replicas > 1 { try await client.scalePeers(to: 1) }
    try await second.stopIfNotAdmitted()
    // The clusters before it have taken minutes, in which its admin may have edited it.
    let survey = try await client.refreshing(cluster.survey)
    let plan = try plan(client, survey)
    progress.announce(plan, in: client.context)
    var executor = PlanExecutor(client, survey, progress)
    try await executor.run(plan)
    try await client.editOpenShiftDNS(zones: nil)
    if needsOnePeer {
      return try await second.retire { try await second.signer(session, $0, mayPrompt: mayPrompt) }
    }
    guard case .release = target else { return }
    let words = arguments + (mayPrompt ? [] : ["--ask-passphrase"])
    await second.add(
      retry:
        "To add it, run with a key that can admit peers: \(NameAdvice.line(["upgrade"] + words))"
    ) { try await second.signer(session, $0, mayPrompt: mayPrompt) }
  }

  // MARK: - Before anything is changed

  private func examine(_ client: ClusterClient) async throws -> Cluster {
    var facts = try await client.facts()
    if let problem = ClusterSurvey(facts).upgradeProblems.first { throw client.refusal(problem) }
    let found = try await session.presence(in: client, facts)
    found.complete(&facts)
    let record = try identify(client, found)
    guard case .release(let images) = target else {
      facts.deployments = try await client.list(.deployments)
      facts.slices = try await client.list(.slices)
      return Cluster(client: client, survey: ClusterSurvey(facts), record: record)
    }
    if !force { try await checkSkew(client) }
    let (release, survey) = (try Release.embedded(), ClusterSurvey(facts))
    let names = images.names(of: release, installed: survey.installed.images, keepsTag: false)
    return Cluster(
      client: client, survey: try await client.trying(release.with(names), survey), record: record)
  }

  private func plan(_ client: ClusterClient, _ survey: ClusterSurvey) throws -> InstallPlan {
    let plan: InstallPlan
    if case .release(let images) = target {
      plan = InstallPlan(upgradingTo: try .embedded(), images, in: survey, force: force)
    } else if let saved = survey.facts.saved {
      plan = InstallPlan(restoring: saved, from: try .embedded(), in: survey, force: force)
    } else {
      throw client.refusal(
        .init(
          "it has no saved release",
          fix: "Only a command that changes the images saves the release that it replaces."))
    }
    guard plan.problems.isEmpty else { throw client.refusal(plan.problems) }
    return plan
  }

  /// Says which cluster a context leads to, if that is not the one which this machine installed through it.
  ///
  /// - Returns: the record that the cluster's Secret is to have.
  private func identify(_ client: ClusterClient, _ found: Presence) throws -> InstallRecord? {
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
    return found.identity.keys.min().map { InstallRecord(uid: found.identity.uid, peer: $0) }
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
  func refusal(_ problem: InstallProblem) -> AdminError { refusal([problem]) }

  func refusal(_ problems: [InstallProblem]) -> AdminError {
    let lines = problems.map { "\(context): \($0.what)" }.joined(separator: "\n")
    var fixes: [String] = []
    for problem in problems where !fixes.contains(problem.fix) { fixes.append(problem.fix) }
    return AdminError(
      .failed, "\(lines: lines); nothing was changed", fix: "\(fixes.joined(separator: " "))")
  }
}
