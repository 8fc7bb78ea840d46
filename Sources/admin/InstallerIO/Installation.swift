internal import API
public import Admin
internal import Base
internal import Host
internal import Identity
internal import Installer
internal import Kubernetes
internal import KubernetesIO
internal import Operator
internal import Replication
internal import Slices
internal import Wire

/// `starling install`: from clusters with nothing of Starling in them to a request from each to each other one.
///
/// Everything is found out before anything is changed. Each step looks at what is there, so a run that was cut off goes
/// on where it stopped.
public struct Installation: Sendable {
  var session: AdminSession
  let request: InstallRequest
  let progress: InstallProgress

  static let startLimit: Duration = .seconds(180)
  /// The workloads of node agents, gateways and the standby name server.
  private static let neededTypes: Set<ResourceType> = [.daemonSets, ObstacleSearch.replicaSets]

  public init(_ session: AdminSession, _ request: InstallRequest) {
    self.session = session
    self.request = request
    progress = InstallProgress(session)
  }

  public mutating func run() async throws {
    if let folder = request.choices.images.folder { _ = try ReleaseFolder(folder) }
    let preflight = Preflight(session: session, request: request, progress: progress)
    var (sites, found) = try await preflight.run(allowsEarlier: true)
    if case let earlier = sites.filter(\.runsEarlierRelease), !earlier.isEmpty {
      try await upgrade(earlier)
      if request.mode == .install {
        (sites, found) = try await preflight.run(allowsEarlier: false)
      } else {
        sites.removeAll(where: \.runsEarlierRelease)
        if sites.isEmpty { return }
      }
    }
    switch request.mode {
    case .showObjects: return try printObjects(sites)
    case .showPlan: return printPlans(sites)
    case .install: break
    }
    let genesis = try makeClusterSet()
    // Asks for the passphrase before it changes anything.
    _ = try session.signingKey()
    if let found { session = try await session.pinning(found) }
    let member = found?.address

    let joined = try await admit(sites, genesis, member)
    try await remember(joined, member)
    try await check(joined, genesis, member)
    finish(genesis, joined)
  }

  /// Unlike an install, an upgrade watches the tunnels and can restore the release.
  private func upgrade(_ sites: [Site]) async throws {
    let preview: Preview? =
      switch request.mode {
      case .install: nil
      case .showObjects: .manifest
      case .showPlan: .plan(.table)
      }
    let contexts = sites.map(\.client.context)
    if preview == nil { _ = try session.signingKey() }
    try await ClusterUpgrade(
      try session.with { $0.preview = preview }, contexts: contexts,
      to: .release(request.choices.images), force: request.force,
      arguments: contexts.flatMap { ["--context", $0] }
    ).run()
  }

  private func admit(
    _ sites: [Site], _ genesis: Genesis, _ member: PeerAddress?
  ) async throws -> [Site] {
    // The member may be one of the peers that restart.
    let seeds: [String]? =
      if let member {
        try await session.withPeer(at: member) { client in
          try await client.get("/v1/genesis", as: APIGenesis.self).seeds
        }
      } else { nil }
    // Clusters that serve restart one after the other, so that they can stand in for each other.
    let (serving, others) = (sites.filter(\.restartsPods), sites.filter { !$0.restartsPods })
    for site in serving { try await prepare(site, genesis) }
    _ = try await others.concurrentMap { try await prepare($0, genesis) }
    return try await sites.watching(progress, stoppingAt: Self.neededTypes.union([.statefulSets])) {
      try await invite(sites, genesis, seeds: seeds)
      return try await join(sites, genesis, member)
    }
  }

  /// Sends the test requests, and meanwhile adds the second peers.
  private func check(_ sites: [Site], _ genesis: Genesis, _ member: PeerAddress?) async throws {
    let check = InstallCheck(
      session: session, request: request, progress: progress, slice: request.slice ?? "",
      sites: sites, others: try await others(sites), member: member ?? sites[0].address)
    // Not a child task: a failed check must not cancel the removal of a Pod that was not admitted.
    let seconds = Task { await addSecondPeers(sites, genesis, at: check.member) }
    do {
      try await sites.watching(progress, stoppingAt: Self.neededTypes) {
        _ = try await sites.concurrentMap {
          try await SiteExposure($0, request, progress).waitForGateways()
        }
        if request.slice != nil { try await check.run() }
        if request.isChecked { _ = try await sites.concurrentMap { try await waitForDNS(of: $0) } }
      }
    } catch {
      // A check that was cancelled could not delete its namespace.
      for site in request.isChecked ? check.sites + check.others : [] {
        _ = try? await site.client.delete(.namespaces, ObjectKey(name: CheckObjects.namespace))
      }
      await seconds.value
      throw error
    }
    try await sites.watching(progress, stoppingAt: []) { await seconds.value }
  }

  private func waitForDNS(of site: Site) async throws {
    guard [.coredns, .custom].contains(request.choices.dns ?? site.survey.adapter) else { return }
    let late = try await site.client.waitForDNSReload(zones: [NameRules.clustersetZone])
    guard !late.isEmpty else { return }
    progress.step(
      "\(site.client.context): warning: these CoreDNS Pods have not confirmed that they answer for slices: \(late.joined(separator: ", "))"
    )
  }

  // MARK: - The ClusterSet

  private mutating func makeClusterSet() throws -> Genesis {
    if let known = try session.genesis() {
      progress.step("ClusterSet \(known.name), which \(session.context.path) names")
      return known
    }
    let made = try session.makeClusterSet(
      ClusterSetRequest(name: request.clusterSet, isEncrypted: request.isEncrypted))
    session = try session.reloaded()
    progress.step("made the ClusterSet \(made.name); its root key is \(made.keyFile)")
    guard let genesis = try session.genesis() else {
      throw AdminError(.failed, "\(made.genesisFile) is gone")
    }
    return genesis
  }

  // MARK: - Objects

  private func printObjects(_ sites: [Site]) throws {
    for site in sites { progress.print(site.plan?.objects ?? [], in: site.client.context) }
    guard sites.isEmpty else { return }
    for object in try Release.embedded().commonObjects(request.choices) {
      session.print("\(lines: "---\n" + object.object.json.yaml)")
    }
  }

  /// A plan lacks what depends on a load balancer's answer: new addresses, and a change to TCP only. It does not check
  /// whether a cluster that has joined is in `request.slice`.
  private func printPlans(_ sites: [Site]) {
    for site in sites {
      guard let plan = site.plan else { continue }
      let admission =
        site.survey.facts.isMember
        ? []
        : ["admit its peers as \(site.cluster)"]
          + (request.slice.map { ["add it to the slice \($0)"] } ?? [])
      progress.show(plan, in: site.client.context, then: admission)
    }
  }

  /// Carries out the plan, and so starts the peers. A new peer has neither an address nor a token yet.
  private func prepare(_ site: Site, _ genesis: Genesis) async throws {
    guard let plan = site.plan else { return }
    let (client, choices) = (site.client, request.choices)
    progress.announce(plan, in: client.context)
    if site.restartsPods {
      try await SecondPeer(client, site.survey.facts, progress).stopIfNotAdmitted()
    }
    var executor = PlanExecutor(client, site.survey, progress)
    try await executor.run(plan)
    // The cluster's DNS takes its time to read what was changed.
    let zones = genesis.zones + [NameRules.clustersetZone]
    try await client.editDNS(
      choices.dns ?? site.survey.adapter ?? .none, zones: zones,
      configMaps: site.survey.dnsConfigMaps(choices.platform))
    if choices.dns == nil { try await client.editOpenShiftDNS(zones: zones) }
  }

  // MARK: - Peers

  /// Finds the addresses of all clusters, and gives each new peer a token with those of the others.
  ///
  /// - Parameter seeds: the addresses of the ClusterSet's peers; `nil` if it has none yet.
  private func invite(_ sites: [Site], _ genesis: Genesis, seeds: [String]?) async throws {
    let addresses = try await sites.concurrentMap {
      try await SiteExposure($0, request, progress).expose()
    }
    _ = try await Array(sites.enumerated()).concurrentMap { index, site in
      guard !site.isJoined else { return }
      // The first peer of a ClusterSet has none to wait for.
      let others = sites.indices.filter { $0 != index }.flatMap { addresses[$0] }
      let token = JoinToken(
        invitationTo: site.cluster, of: genesis,
        seeds: seeds == nil && index == 0 ? [] : Array(((seeds ?? []) + others).prefix(16)))
      // A peer reads the Secret only when it starts.
      let secret = Self.secret(token)
      let old = try await site.client.get(.secrets, secret.id.key)
      try await site.client.apply(secret)
      let hasChanged = old != nil && old?.json["data"] != secret.object.json["data"]
      let peer = try await site.client.peer(
        [.unjoined, .waiting, .joined, .removed], within: Self.startLimit)
      if peer.status.phase == .unjoined || (peer.status.phase == .waiting && hasChanged) {
        try await site.client.push(token: token.text, to: peer.key)
      }
    }
  }

  /// A cloud's load balancer can have its address or name minutes before it passes traffic.
  private static func joinLimit(of sites: [Site]) -> Duration {
    .seconds(sites.contains { LoadBalancers($0.survey.facts).isCloud } ? 360 : 60)
  }

  private static func secret(_ token: JoinToken) -> InstallObject {
    let key = ObjectKey(namespace: ClusterSurvey.namespace, name: "starling-join")
    return InstallObject(
      .secrets,
      KubernetesObject(
        .secrets, key,
        ["type": "Opaque", "data": ["token": .string(Base64.encode(token.text.utf8))]]))
  }

  /// Admits the peers that wait, by the keys that they made.
  private func join(_ sites: [Site], _ genesis: Genesis, _ member: PeerAddress?) async throws
    -> [Site]
  {
    let started = try await sites.concurrentMap { site in
      let peer = try await site.client.peer([.waiting, .joined, .removed], within: Self.startLimit)
      let status = peer.status
      progress.step("\(site.client.context): the peer runs, fingerprint \(status.key.fingerprint)")
      var site = site
      site.presence.peer = peer
      site.presence.identity.name = status.cluster
      site.presence.identity.keys.insert(status.key)
      return site
    }
    let waiting = started.filter { !$0.isJoined }
    let roster = try await recheck(started, genesis, member)
    for site in started {
      guard let record = site.record else { continue }
      try await site.client.note(record)
    }
    guard !waiting.isEmpty else { return started }
    for site in waiting {
      let lost = site.claim(in: roster).lost
      guard let member, !lost.isEmpty else { continue }
      try await session.endPeers(lost, of: site.cluster, at: member)
      progress.step("\(site.client.context): revoked the peer that the cluster has lost")
    }
    let peers = waiting.compactMap { site in
      site.record.map { NewPeer(cluster: site.cluster, key: $0.peer, fields: $0.fields) }
    }
    let signed = try await session.signAdmissions(of: peers, knownTo: member)
    let file = session.file(of: signed)
    _ = try await waiting.concurrentMap { site in
      guard let pod = site.presence.peer?.key else { return }
      try await site.client.push(admission: file, to: pod)
    }
    session.remember(peers, of: genesis)
    for site in waiting where roster.invited.contains(site.cluster) {
      guard let member else { continue }
      try await endTokens(of: site.cluster, at: member)
    }
    let joined = try await started.concurrentMap { site in
      var site = site
      site.presence.peer = try await site.client.peer(
        in: site.isJoined ? nil : site.presence.peer?.key, [.joined],
        within: Self.joinLimit(of: sites))
      return site
    }
    progress.step("joined: \(waiting.map(\.cluster).joined(separator: ", "))")
    return joined
  }

  private func addSecondPeers(_ sites: [Site], _ genesis: Genesis, at address: PeerAddress) async {
    _ = await sites.concurrentMap { site in
      await SecondPeer(site.client, site.survey.facts, progress).add(
        retry: "Fix the cause, then run the same command again."
      ) { _ in
        guard let member = await session.member(at: address, of: genesis, isPinned: true) else {
          throw AdminError(.unreachable, "\(address) no longer answers")
        }
        return (session, member)
      }
    }
    await session.rememberPeers(at: address)
  }

  /// Judges the names again by the keys of the peers that now run: another admin may have taken one meanwhile.
  private func recheck(_ sites: [Site], _ genesis: Genesis, _ member: PeerAddress?) async throws
    -> NameRoster
  {
    var roster = NameRoster()
    if let member {
      guard let found = await session.member(at: member, of: genesis, isPinned: true) else {
        throw AdminError(
          .unreachable, "\(member) no longer answers", fix: "Run the same command again.")
      }
      roster = found.roster
    }
    for site in sites where site.claim(in: roster).obstacle != nil {
      throw AdminError(
        .failed,
        "\(site.client.context): its peer cannot have the name \(site.cluster); no peer was admitted",
        fix: "Run the same command again: it says why, and how to go on.")
    }
    return roster
  }

  /// With an open token, such as that of `starling replace`, a second cluster could still join under the name.
  private func endTokens(of cluster: String, at member: PeerAddress) async throws {
    do {
      try await session.sealTokens(of: cluster, at: member)
      progress.step("sealed the join tokens of \(cluster), which needs none")
    } catch let error as AdminError {
      progress.step("warning: a join token of \(cluster) is still open: \(error.message)")
    }
  }

  // MARK: - What this machine remembers

  /// The clusters' CAs, and by which context each cluster is reached.
  private mutating func remember(_ sites: [Site], _ member: PeerAddress?) async throws {
    let wanted = Set(sites.map(\.cluster))
    let address = member ?? sites[0].address
    let pinned = try await sites[0].client.wait(Self.joinLimit(of: sites)) {
      () async throws -> Bool? in
      let clusters = try? await session.withPeer(at: address, judgesAll: true, isFirstContact: true)
      {
        client in try await session.pinAuthorities(client)
      }
      return wanted.isSubset(of: clusters ?? []) ? true : nil
    }
    guard pinned == true else {
      throw AdminError(
        .timedOut,
        "the clusters have not learned of each other: \(wanted.sorted().joined(separator: ", "))",
        fix:
          "Each has to reach the others at the addresses above, at least by TCP. Then run the same command again."
      )
    }
    session = try session.reloaded()
    try session.remember(contexts: sites.map { ($0.cluster, $0.client.context) })
    session = try session.reloaded()
    progress.step("all peers are connected")
  }

  /// Clusters of earlier runs, for a request between them and the new ones.
  private func others(_ sites: [Site]) async throws -> [Site] {
    guard let genesis = try session.genesis() else { return [] }
    let own = Set(sites.map(\.cluster))
    for (cluster, context) in session.knownContexts(of: genesis) where !own.contains(cluster) {
      guard let access = try? session.clusterAccess(context) else { continue }
      let client = ClusterClient(context, access)
      // The context may lead to another cluster by now.
      guard let peer = try? await client.peer(), peer.status.phase == .joined,
        peer.status.clusterSet?.id == genesis.id, peer.status.cluster == cluster
      else { continue }
      let space = try await client.get(.namespaces, ObjectKey(name: CheckObjects.namespace))
      guard space.map(Ownership.isApplied) ?? true else { continue }
      return [
        Site(
          client: client, cluster: cluster, survey: ClusterSurvey(ClusterFacts()),
          presence: Presence(uid: "", peer: peer))
      ]
    }
    return []
  }

  private func finish(_ genesis: Genesis, _ sites: [Site]) {
    let names = sites.map(\.cluster).joined(separator: ", ")
    session.print("\(names): \(session.output(.good, "installed")) in \(progress.elapsed)\n")
    guard let slice = request.slice else { return }
    let key = (try? session.keyPath()) ?? ""
    session.print(
      """

      Your root key is \(key). Copy it to a safe place: without the key, nothing in
      \(genesis.name) can be changed any more. Move root-2.key from there to offline storage: it replaces a stolen root key.

      Next, share a Service. Name each cluster that runs it or calls it, and Pods there reach it as SERVICE.NAMESPACE:
        starling export NAMESPACE/SERVICE --context NAME --context NAME
      That gives the namespace the label starling.dev/slice=\(slice), and creates a ServiceExport.

      """)
  }
}
