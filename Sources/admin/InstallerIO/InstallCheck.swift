internal import API
internal import Admin
internal import Base
internal import Foundation
internal import Host
package import Installer
package import Kubernetes
internal import KubernetesIO
internal import Replication
internal import Slices

/// Makes the slice, waits until every part works, and proves it with a request from each cluster to each other one.
struct InstallCheck: Sendable {
  let session: AdminSession
  let request: InstallRequest
  let progress: InstallProgress
  let slice: String
  /// Clusters of this run, and one that was there before.
  let sites: [Site]
  let others: [Site]
  /// A peer that knows the state. A new one may not have received the slice yet, and would create it again.
  let member: PeerAddress

  static let forceLimit: Duration = .seconds(60)
  static let requestLimit: Duration = .seconds(120)
  /// There the zones arrive with the kubelet's next sync of the Corefile and CoreDNS's next reload, after up to 135 s.
  static let openShiftLimit: Duration = .seconds(240)

  private var all: [Site] { sites + others }

  private var zones: String {
    (((try? session.genesis())?.zones ?? []) + [NameRules.clustersetZone]).joined(
      separator: " and ")
  }

  func run() async throws {
    for site in sites where try await !site.client.resolvesSlices() {
      guard !site.survey.hasOnlyNodeDNS else {
        progress.step(
          "\(site.client.context): EKS Auto Mode cannot forward \(zones), so its Pods have to use cluster.local names"
        )
        continue
      }
      let servers = try await site.client.nameServers().joined(separator: ", ")
      progress.step(
        "\(site.client.context): for names, let its DNS forward \(zones) to these addresses, in this order: \(servers)"
      )
    }
    for site in sites where site.survey.hasNodeDNS && !site.survey.hasOnlyNodeDNS {
      progress.step(
        "\(site.client.context): warning: Pods on the nodes of EKS Auto Mode cannot resolve \(zones), only cluster.local names"
      )
    }
    guard request.isChecked, all.count > 1 else {
      try await makeSlice()
      if request.isChecked {
        try await waitForNodes()
        progress.step("skipped the test request: it needs a second cluster")
      }
      return
    }
    do {
      async let started = all.concurrentMap { try await start(at: $0) }
      try await makeSlice()
      let exporters = try await started
      try await waitForNodes()
      try await ask(exporters)
    } catch {
      await clean()
      throw error
    }
    await clean()
  }

  private func waitForNodes() async throws {
    _ = try await sites.concurrentMap {
      try await $0.client.waitForNodes(within: Installation.startLimit)
    }
  }

  // MARK: - The slice

  private func makeSlice() async throws {
    let clusters = all.map(\.cluster)
    let report = try await session.withPeer(
      at: member, silence: Self.forceLimit + .seconds(10)
    ) {
      client in
      try await session.join(
        clusters, to: slice, sizes: sizes, nodes: nodes, client, wait: Self.forceLimit
      ) { progress.step("warning: \($0)") }
    }
    guard let report else {
      return progress.step("the slice \(slice) already includes these clusters")
    }
    progress.step("slice \(slice): \(report.progressLine ?? "accepted")")
    _ = try await all.concurrentMap { try await $0.client.forwardReverseZones() }
  }

  private var nodes: [String: Int] {
    Dictionary(all.map { ($0.cluster, $0.survey.facts.nodes.count) }, uniquingKeysWith: max)
  }

  /// Private ranges in which none of these clusters has an address.
  private var sizes: [(cidr: IPPrefix, maxClusters: Int)] {
    let taken = sites.flatMap {
      $0.survey.podRanges + $0.survey.serviceRanges + $0.survey.nodeRanges
    }
    return SliceSize.candidates(nodes: Array(nodes.values), taken: taken)
      .map { ($0.cidr, $0.maxClusters) }
  }

  // MARK: - The requests

  private struct Exporter: Sendable {
    let cluster: String
    /// The reason why the cluster does not export its test Service, if it does not.
    let objection: String?
  }

  private func start(at site: Site) async throws -> Exporter {
    let client = site.client
    let space = CheckObjects.space(slice: slice)
    // That of a run that was cut off.
    let gone = try await client.wait(.seconds(60)) { () async throws -> Bool? in
      try await client.get(.namespaces, space.id.key)?.isTerminating == true ? nil : true
    }
    guard gone == true else {
      throw AdminError(
        .timedOut,
        "\(client.context): the namespace \(CheckObjects.namespace) is still being deleted",
        fix:
          "kubectl --context \(client.context.shellWord) get namespace \(CheckObjects.namespace) -o yaml says why."
      )
    }
    let objection = (try? await session.view(at: site.address)).flatMap {
      TestRequest.objection(toExporting: CheckObjects.end(in: site.cluster), into: slice, in: $0)
    }
    try await client.apply(space)
    let objects = CheckObjects.objects(
      cluster: site.cluster, image: try await image(at: client),
      exports: objection == nil ? try await client.exports() : nil)
    // The namespace's ServiceAccount comes a moment after it.
    try await client.applyPods(objects)
    return Exporter(cluster: site.cluster, objection: objection)
  }

  /// The image of node agents, which gateways run too.
  private func image(at client: ClusterClient) async throws -> String {
    let peers = try await client.get(.statefulSets, PeerSet.key)
    let option = peers?.containers.first?["env"]?.array?.first {
      $0["name"] == "STARLING_KUBERNETES_GATEWAY_NODE_IMAGE"
    }
    guard let image = option?["value"]?.string else {
      throw AdminError(
        .failed, "\(client.context): the StatefulSet \(PeerSet.key) is gone",
        fix: "Run the same command again.")
    }
    return image
  }

  private func ask(_ exporters: [Exporter]) async throws {
    _ = try await all.concurrentMap { site in
      let client = site.client
      let isReady = try await client.wait(Self.requestLimit) { () async throws -> Bool? in
        guard let pod = try await client.get(.pods, CheckObjects.pod) else { return nil }
        try client.check(pod)
        return pod.isReady ? true : nil
      }
      guard isReady == true else {
        let pod = try await client.get(.pods, CheckObjects.pod)
        throw AdminError(
          .timedOut,
          "\(client.context): the Pod \(CheckObjects.pod) does not run: \(pod?.complaint ?? "it is gone")",
          fix: "Starling itself is installed. Run the same command again to try once more.")
      }
    }
    // Without the view, every request is sent.
    let view = (try? await session.view(at: member)) ?? ClustersetView()
    _ = try await all.concurrentMap { site in
      try await ask(targets(of: site.cluster, among: exporters, in: view), from: site)
    }
  }

  /// Returns the clusters to which the slice allows a test request, and reports the others.
  private func targets(of caller: String, among exporters: [Exporter], in view: ClustersetView)
    -> [String]
  {
    var allowed: [String] = []
    for exporter in exporters where exporter.cluster != caller {
      let request = CheckObjects.request(from: caller, to: exporter.cluster)
      if let reason = exporter.objection
        ?? request.objection(of: slice, in: view, at: session.now.milliseconds)
      {
        progress.step("\(caller) → \(exporter.cluster): skipped the test request: \(reason)")
      } else {
        allowed.append(exporter.cluster)
      }
    }
    return allowed
  }

  private func ask(_ names: [String], from site: Site) async throws {
    guard !names.isEmpty else { return }
    let addresses = try await site.client.resolvesSlices() ? [:] : imports(of: names, at: site)
    do {
      let done = try await site.client.pods.run(
        CheckObjects.command(asking: names, at: addresses), in: CheckObjects.pod,
        container: CheckObjects.container,
        timeout: site.survey.isOpenShift ? Self.openShiftLimit : Self.requestLimit)
      let answered = String(decoding: done.output, as: UTF8.self).split(separator: "\n").map {
        String($0)
      }
      if done.exitCode == 0, Set(answered) == Set(names) {
        for name in names {
          let place = addresses[name].map { " at \($0); its name was not tested" } ?? ""
          progress.step(
            "\(site.cluster) → \(name): \(CheckObjects.name(of: name)) answered\(place)")
        }
        return
      }
    } catch TransportFailure.timedOut {
      // What follows says where it breaks.
    }
    throw await silence(of: names, at: site)
  }

  /// Waits for the ClusterIPs under which a cluster has imported the check services of others.
  private func imports(of names: [String], at site: Site) async throws -> [String: IPAddress] {
    let type = ResourceType.serviceImports.version(try await site.client.exports().version)
    let found = try await site.client.wait(Self.requestLimit) {
      () async throws -> [String: IPAddress]? in
      let imports = try await site.client.list(type, namespace: CheckObjects.namespace)
      var out: [String: IPAddress] = [:]
      for name in names { out[name] = CheckObjects.address(of: name, in: imports) }
      return out.count == names.count ? out : nil
    }
    guard let found else { throw await silence(of: names, at: site) }
    return found
  }

  private func silence(of names: [String], at site: Site) async -> AdminError {
    AdminError(
      .timedOut,
      "\(site.cluster): no answer from \(names.joined(separator: ", ")) after \(progress.elapsed)",
      fix:
        "\(await explanation(names, at: site))Starling itself is installed. Run the same command again to try "
        + "once more.")
  }

  /// Why the first of the names does not work, as its peer sees it.
  private func explanation(_ names: [String], at site: Site) async -> TerminalText {
    let answer = try? await session.withPeer(at: site.address) { client in
      try await client.get(
        ExplainQuery(CheckObjects.name(of: names.first ?? "")).target, as: APIExplanation.self)
    }
    return answer.map { Reports.explanation($0, style: session.errors) } ?? ""
  }

  /// A failure leaves a namespace behind, which the next run takes over.
  private func clean() async {
    _ = try? await all.concurrentMap { site in
      try await site.client.delete(.namespaces, ObjectKey(name: CheckObjects.namespace))
    }
  }
}

extension ClusterClient {
  /// ServiceExports in the version that is served.
  package func exports() async throws -> ResourceType {
    for version in MCS.versions {
      let type = ResourceType.serviceExports.version(version)
      let response = try await send(
        APIRequest(.get, path: "/apis/\(MCS.group)/\(version)"),
        "find the version of ServiceExports")
      if response.isSuccess { return type }
    }
    throw AdminError(
      .failed, "\(context): the API server serves no ServiceExports",
      fix: "Run the same command again.")
  }

  package func applyPods(_ objects: [InstallObject]) async throws {
    let applied = try await wait(.seconds(30)) { () async throws -> Bool? in
      do {
        try await apply(objects)
        return true
      } catch let error as AdminError where error.message.contains("serviceaccount") {
        return nil
      }
    }
    guard applied == true else {
      throw AdminError(
        .timedOut, "\(context): a new namespace got no ServiceAccount",
        fix: "Does the cluster's kube-controller-manager run?")
    }
  }
}
