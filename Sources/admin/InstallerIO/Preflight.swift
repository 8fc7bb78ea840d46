internal import API
internal import Admin
internal import Base
internal import Host
internal import Installer
internal import Kubernetes
internal import Operator
internal import Replication

/// All that `starling install` finds out before it changes a cluster, the signed state or a file of the admin.
struct Preflight: Sendable {
  let session: AdminSession
  let request: InstallRequest
  let progress: InstallProgress

  /// Returns the clusters with their names, and a peer that knows the state which new ones have to learn.
  ///
  /// - Parameter allowsEarlier: true if the caller upgrades the clusters that run an earlier release.
  /// - Throws: `AdminError` with the problems of all clusters.
  func run(allowsEarlier: Bool) async throws -> (sites: [Site], member: Member?) {
    guard request.clusters.count <= request.contexts.count else {
      throw AdminError.usage(
        "there are more names of clusters than contexts",
        fix: "Give one --cluster for each --context.")
    }
    let choices = request.choices
    if let problem = choices.platform.problem {
      throw AdminError.usage("\(problem.what)", fix: "\(problem.fix)")
    }
    var sites = try await survey()
    guard !sites.isEmpty else { return ([], nil) }
    let genesis = try session.genesis()
    let member = try await findMember(sites, genesis)
    let roster = member?.roster ?? genesis.map { session.rememberedRoster(of: $0) } ?? NameRoster()
    try name(&sites, roster)
    for (index, site) in sites.enumerated() {
      sites[index].plan = InstallPlan(
        installing: try .embedded(),
        request.choices(for: site.cluster, request.mode == .install ? .start : .forecast),
        in: site.survey, force: request.force)
    }

    let claims = sites.map { $0.claim(in: roster) }
    let advice = NameAdvice(
      arguments: request.arguments, claims: claims, roster: roster,
      peer: member.map { ($0.status.cluster, $0.address.description) })
    // Advice on a name needs a peer that answers.
    let isCutOff = member == nil && roster.peers.contains { !sites.holds($0.key) }
    var lines: [String] = []
    for (site, claim) in zip(sites, claims) {
      var problems = site.survey.problems(
        storageClass: choices.storageClass, dns: choices.dns, choices: choices.platform)
      if choices.images.folder != nil { problems += site.survey.loadProblems }
      if request.isChecked { problems += site.survey.checkProblems }
      let ofName = isCutOff ? nil : advice.problem(of: claim, context: site.client.context)
      let isUpgraded = allowsEarlier && site.runsEarlierRelease
      let ofRelease = isUpgraded ? nil : releaseProblem(site)
      if let problem = clusterSetProblem(site, genesis) ?? ofName ?? ofRelease {
        problems.append(problem)
      }
      if problems.isEmpty, !isUpgraded { problems = site.plan?.problems ?? [] }
      lines += problems.map { "\(site.client.context): \($0.what)\n  \($0.fix)" }
    }
    if let genesis, isCutOff { try refuseCutOff(sites, lines, genesis, roster, advice) }
    guard lines.isEmpty else {
      throw AdminError(
        .failed, "\(lines: lines.joined(separator: "\n"))", fix: "Nothing was changed.")
    }
    for site in sites {
      progress.found(site, dns: choices.dns)
      for note in notes(on: site) { progress.step("\(site.client.context): \(note)") }
    }
    return (sites, member)
  }

  private func notes(on site: Site) -> [String] {
    let choices = request.choices
    var notes = site.survey.adaptations(choices.platform)
    guard
      !site.survey.usesVolumes(storageClass: choices.storageClass, isWanted: choices.wantsVolumes)
    else { return notes }
    let isChosen = !choices.wantsVolumes || site.survey.facts.statefulSet != nil
    let reason = (isChosen ? nil : site.survey.obstacleOfVolumes).map { "\($0), so " } ?? ""
    notes.append(
      "\(reason)the peers have no volume; Secrets keep their identity and the signed changes")
    return notes
  }

  private func survey() async throws -> [Site] {
    var clients: [ClusterClient] = []
    for context in request.contexts {
      clients.append(ClusterClient(context, try session.clusterAccess(context)))
    }
    let sites = try await clients.concurrentMap { client in
      var facts = try await client.facts()
      let presence = try await session.presence(in: client, facts)
      presence.complete(&facts)
      let (release, survey) = (try Release.embedded(), ClusterSurvey(facts))
      let tried = try await client.trying(
        release.with(survey.images(request.choices, of: release)), survey,
        loads: request.choices.images.folder != nil)
      return Site(client: client, cluster: "", survey: tried, presence: presence)
    }
    for (index, site) in sites.enumerated() {
      guard let other = sites[..<index].first(where: { $0.survey.isSameCluster(as: site.survey) })
      else { continue }
      throw AdminError.usage(
        "the contexts \(other.client.context) and \(site.client.context) lead to the same cluster",
        fix: "Leave one out. If they are two copies of one etcd, install one after the other.")
    }
    return sites
  }

  private func findMember(_ sites: [Site], _ genesis: Genesis?) async throws -> Member? {
    guard let genesis else { return nil }
    let joined = sites.filter { $0.isJoined && $0.presence.clusterSet?.id == genesis.id }
    guard !joined.isEmpty || !session.memberAddresses(of: genesis).isEmpty else { return nil }
    do {
      _ = try session.signingKey()
    } catch {
      // A dry run works without the key.
      guard request.mode != .install else { throw error }
      return nil
    }
    if let found = await session.member(of: genesis) { return found }
    for site in joined {
      if let found = await session.member(in: site.client, of: genesis) { return found }
    }
    return nil
  }

  /// A cluster that has a name keeps it, whatever its context is called now.
  private func name(_ sites: inout [Site], _ roster: NameRoster) throws(AdminError) {
    for index in sites.indices {
      let (context, identity) = (sites[index].client.context, sites[index].presence.identity)
      let given = request.clusters.indices.contains(index) ? request.clusters[index] : nil
      let name = given ?? roster.name(of: identity) ?? ClusterName.suggested(for: context)
      guard ClusterName.isAllowed(name) else {
        throw .usage(
          "\"\(name.isEmpty ? context : name)\" cannot name a cluster",
          fix: "Give a DNS label with --cluster, in the order of the contexts.")
      }
      if let other = sites[..<index].first(where: { $0.cluster == name }) {
        throw .usage(
          "the contexts \(other.client.context) and \(context) both give the name \(name)",
          fix: "Name the clusters with --cluster, in the order of the contexts.")
      }
      sites[index].cluster = name
    }
  }

  private func clusterSetProblem(_ site: Site, _ genesis: Genesis?) -> InstallProblem? {
    guard let other = site.presence.clusterSet, other.id != genesis?.id else { return nil }
    let uninstall = "starling uninstall --context \(site.client.context.shellWord) --force"
    guard genesis != nil else {
      return InstallProblem(
        "it is a member of the ClusterSet \(other.name) already, and this machine knows no ClusterSet",
        fix:
          "Use its context file (--config), or rebuild that from your key with `starling context restore`. To start again: \(uninstall)"
      )
    }
    return InstallProblem(
      "it is a member of another ClusterSet, \(other.name) (\(other.id.short))",
      fix: "Name that one's context file with --config, or take the cluster out first: \(uninstall)"
    )
  }

  private func releaseProblem(_ site: Site) -> InstallProblem? {
    guard let status = site.presence.status, status.clusterSet != nil else { return nil }
    return VersionSkew.installProblem(
      running: status.version, own: StarlingVersion.current, context: site.client.context)
  }

  /// Without a peer of the other clusters, a newcomer would begin a second state of the ClusterSet.
  ///
  /// - Parameter problems: the other ones, which are reported too.
  private func refuseCutOff(
    _ sites: [Site], _ problems: [String], _ genesis: Genesis, _ roster: NameRoster,
    _ advice: NameAdvice
  ) throws(AdminError) {
    let taken = sites.filter { $0.claim(in: roster).obstacle == .taken }.map {
      "\($0.client.context): the name \($0.cluster) belongs to another cluster"
    }
    if request.mode != .install, taken.isEmpty {
      return progress.step("no peer of \(genesis.name) was asked whether the names are free")
    }
    let names = Set(roster.peers.map(\.cluster)).sorted().joined(separator: ", ")
    let lines = (problems + taken).map { $0 + "\n" }.joined()
    let config = "\(session.context.folder)/after-\(genesis.id.short)/config.yaml"
    throw AdminError(
      .unreachable,
      "\(lines: lines)the ClusterSet \(genesis.name) has clusters (\(names)), and no peer of them answers; nothing was changed",
      fix: """
        Name one that does: --peer kubernetes:CONTEXT or https://HOST:7443. Its context needs a name of its own in \
        your kubeconfig. If all these clusters are gone, begin a new ClusterSet:
            \(advice.newClusterSet(config: config))
        """)
  }
}

extension Site {
  var runsEarlierRelease: Bool {
    guard let status = presence.status, status.clusterSet != nil else { return false }
    return VersionSkew.precedes(status.version, StarlingVersion.current)
  }
}

extension [Site] {
  fileprivate func holds(_ key: PublicKey) -> Bool {
    contains { $0.presence.identity.keys.contains(key) }
  }
}
