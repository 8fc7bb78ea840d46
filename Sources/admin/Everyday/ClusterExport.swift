package import Admin
internal import Base
internal import Installer
internal import InstallerIO
internal import Kubernetes
internal import Operator
package import Slices

/// `starling export` and `starling unexport` in Kubernetes clusters.
package struct ClusterExport: Sendable {
  private let service: ServiceName
  private let contexts: [String]
  private let session: AdminSession

  private static let patience: Duration = .seconds(60)

  package init(_ service: ServiceName, contexts: [String], _ session: AdminSession) {
    (self.service, self.contexts, self.session) = (service, contexts, session)
  }

  private var key: ObjectKey { ObjectKey(namespace: service.namespace, name: service.name) }

  /// Prints the ServiceExport, which needs no cluster.
  package func print() {
    session.print("\(lines: KubernetesObject(.serviceExports, key).json.yaml)")
  }

  /// Lets the namespace take part in each cluster, and exports the Service where a user has made it. It looks at all
  /// clusters before it changes one.
  ///
  /// - Parameter wanted: the slice; `nil`: that of the namespace.
  package func run(slice wanted: String?, writers: WriterChoice) async throws {
    var (writers, volumes, services) = (writers, Set<String>(), [K8s.Service?]())
    var steps:
      [(site: ContextCluster, namespace: KubernetesObject, slice: String, hasService: Bool)] = []
    for site in try ContextCluster.all(contexts, session) {
      // A primary outlasts its namespace.
      if writers.answer == .activeActive,
        try await site.client.get(.namespaces, ObjectKey(name: service.namespace)) == nil
      {
        continue
      }
      let namespace = try await site.namespace(service.namespace)
      let slice = try await slice(of: namespace, wanted: wanted, site)
      let found = try await site.client.get(.services, key)
      // A ServiceExport beside a stand-in makes the peer delete the stand-in.
      let hasService = found.map { !Ownership.isOfPeer(service: $0) } ?? false
      if hasService, let found, await hasVolumes(K8s.Service(found), site) {
        volumes.insert((try? await site.name()) ?? site.title)
      }
      steps.append((site, namespace, slice, hasService))
      services.append(hasService ? found.map { K8s.Service($0) } : nil)
    }
    guard steps.contains(where: \.hasService) else {
      if writers.answer != nil { return try await writers.run(slice: wanted) }
      let names = try? await steps.first?.site.client.list(
        .services, namespace: service.namespace, most: 1000
      ).filter { !Ownership.isOfPeer(service: $0) }.map(\.name)
      let near = NameRules.nearest(to: service.name, among: names ?? []).map {
        "; did you mean \($0)?"
      }
      throw AdminError(
        .failed,
        "Service \(service) not found in \(steps.map(\.site.title).joined(separator: " or "))\(near ?? "")",
        fix: "Nothing was changed. `kubectl expose` creates the Service of a Deployment.")
    }
    let slices = Set(steps.map(\.slice)).sorted()
    if session.options.preview != nil {
      let actions = steps.flatMap { step in
        let isLabelled = step.namespace.labels[SliceLabel.key] == step.slice
        let label = "label namespace \(service.namespace) for slice \(step.slice)"
        return ((isLabelled ? [] : [label]) + (step.hasService ? ["export \(service)"] : []))
          .map { "\($0) in \(step.site.title)" }
      }
      if writers.answer == nil { try session.preview(actions) { [] } }
      for action in actions { session.note("it would \(action)") }
    }
    for slice in slices { try await writers.ask(in: slice, volumes: volumes) }
    var exporters: Set<String> = []
    if case .primary = writers.answer {
      for case (let step, let found?) in zip(steps, services) {
        try await checkClosing(of: found, in: step.namespace, slice: step.slice, step.site)
        exporters.insert(try await step.site.name())
      }
    }
    for slice in slices {
      try await writers.sign(in: slice, exporters: exporters, isKubernetes: true)
    }
    for step in steps {
      try await step.site.label(step.namespace, .namespaces, SliceLabel.key, step.slice)
      guard step.hasService else { continue }
      let type = try await step.site.client.exports()
      try await step.site.create(KubernetesObject(type, key), type)
    }
    for step in steps {
      if step.hasService {
        try await waitUntilReady(step.site)
        await adviseOnFrontDoor(step.site)
        await warnOfConflict(step.site)
      } else {
        await warnOfStrayExport(step.site)
      }
      session.print(
        step.hasService
          ? "\(step.site.title): exported \(service) into slice \(step.slice)\n"
          : "\(step.site.title): has no Service \(service); Pods of its namespace can call the export\n"
      )
    }
    for slice in slices { try await writers.finish(in: slice) }
    session.print(
      "Pods call \(service.name).\(service.namespace), or \(service.clustersetName) in a slice without cluster.local names\n"
    )
  }

  /// Deletes the ServiceExport. The namespace keeps its label, which other services need.
  package func takeBack(ignoresAbsent: Bool) async throws {
    if session.options.preview != nil {
      var actions: [String] = []
      for site in try ContextCluster.all(contexts, session)
      where try await site.client.get(try await site.client.exports(), key) != nil {
        actions.append("stop exporting \(service) in \(site.title)")
      }
      try session.preview(actions) { [] }
    }
    var wasExported = false
    for site in try ContextCluster.all(contexts, session) {
      let isDeleted = try await site.client.delete(try await site.client.exports(), key)
      session.print("\(site.title): \(service) is \(isDeleted ? "no longer" : "not") exported\n")
      wasExported = wasExported || isDeleted
    }
    guard wasExported || ignoresAbsent else {
      throw AdminError(
        .failed, "ServiceExport \(service) not found",
        fix: "`starling get services` lists the exporters.")
    }
  }

  /// Uses the namespace's label if it has one. Users with only the role `edit` then need no access to the peer.
  private func slice(of namespace: KubernetesObject, wanted: String?, _ site: ContextCluster)
    async throws -> String
  {
    guard let label = namespace.labels[SliceLabel.key] else {
      return try await site.withPeer {
        try await SliceChoice.slice(of: service.namespace, wanted: wanted, $0)
      }
    }
    guard wanted ?? label == label else {
      throw AdminError(
        .failed,
        "\(site.title): namespace \(service.namespace) has the label of slice \(label); nothing was changed",
        fix:
          "To move all of its services: \(NamespaceLabels.command(service.namespace, in: wanted ?? label))"
      )
    }
    return label
  }

  /// Throws if the cluster could not keep its own clients from a Service. `plan` knows that only of published exports.
  private func checkClosing(
    of found: K8s.Service, in namespace: KubernetesObject, slice: String, _ site: ContextCluster
  ) async throws {
    let others = try? await site.client.list(.namespaces, labels: "\(SliceLabel.key)=\(slice)")
    let obstacle = PolicyObstacle.expected(
      for: found, namespaces: ([namespace] + (others ?? [])).map { K8s.Namespace($0) },
      networks: (try? await site.client.list(.nodeNetworks)) ?? [])
    guard let obstacle else { return }
    throw AdminError(
      .failed,
      "\(site.title) cannot keep its own clients from \(service), because \(obstacle.cause); nothing was changed",
      fix: "Remove the cause, or export the Service in one cluster and without --primary.")
  }

  /// Returns true if a Service with a ClusterIP selects a Pod with a PersistentVolumeClaim.
  private func hasVolumes(_ service: K8s.Service, _ site: ContextCluster) async -> Bool {
    let selector = (service.object.spec["selector"]?.texts ?? [:]).map { "\($0.key)=\($0.value)" }
    guard !service.isHeadless, !selector.isEmpty else { return false }
    let pods = try? await site.client.list(
      .pods, namespace: service.namespace, labels: selector.sorted().joined(separator: ","),
      most: 100)
    return pods?.contains { !K8s.Pod($0).claimNames.isEmpty } == true
  }

  private func adviseOnFrontDoor(_ site: ContextCluster) async {
    guard let found = try? await site.client.get(.services, key),
      let advice = await FrontDoorAdvice(service: K8s.Service(found), site: site).text()
    else { return }
    session.note("note: \(advice)")
  }

  /// The peer compares the exporters' ports and types.
  private func warnOfConflict(_ site: ContextCluster) async {
    guard let type = try? await site.client.exports(),
      let status = try? await site.client.get(type, key)?.status
    else { return }
    for found in K8s.StatusCondition.all(in: status) where found.type == "Conflict" && found.isTrue
    {
      session.note("warning: \(site.title): the exports of \(service) differ: \(found.message)")
    }
  }

  /// The ServiceExport stays, because its Service may follow, as in a restore.
  private func warnOfStrayExport(_ site: ContextCluster) async {
    guard let type = try? await site.client.exports(),
      (try? await site.client.get(type, key)) != nil
    else { return }
    let flag = site.client.context.isEmpty ? "" : " --context \(site.client.context.shellWord)"
    session.note(
      "warning: \(site.title): the ServiceExport \(service) has no Service, and keeps a stand-in from having that name. To delete it: starling unexport \(service)\(flag)"
    )
  }

  private func waitUntilReady(_ site: ContextCluster) async throws {
    let type = try await site.client.exports()
    var reason = "the peer has not looked at it"
    let isReady = try await site.client.wait(Self.patience) { () async throws -> Bool? in
      let conditions = K8s.StatusCondition.all(
        in: try await site.client.get(type, key)?.status ?? .empty)
      reason =
        conditions.first { ["Valid", "Ready"].contains($0.type) && !$0.isTrue }?.message ?? reason
      return conditions.contains { $0.type == "Ready" && $0.isTrue } ? true : nil
    }
    guard isReady == nil else { return }
    throw AdminError(
      .timedOut, "\(site.title): the ServiceExport \(service) is not ready: \(reason)",
      fix: "starling explain \(service) --context \(site.client.context.shellWord)")
  }
}
