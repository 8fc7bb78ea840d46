internal import Admin
internal import Base
internal import Host
internal import Installer
internal import Kubernetes
internal import Operator

/// Takes Starling's objects out of one cluster and leaves those of others. It reports only the steps that changed something.
struct ClusterCleanup: Sendable {
  private let client: ClusterClient
  private let survey: ClusterSurvey
  private let progress: InstallProgress
  private(set) var hasChanged = false

  static let imageAnnotation = "starling.dev/node-image"
  private static let folderAnnotations = (
    conf: "starling.dev/cni-conf", bin: "starling.dev/cni-bin"
  )
  static let limit: Duration = .seconds(120)
  private static let home = ObjectID(.namespaces, ObjectKey(name: ClusterSurvey.namespace))
  /// How many types are listed at once.
  private static let batch = 16

  private var context: String { client.context }
  private var facts: ClusterFacts { survey.facts }

  init(_ client: ClusterClient, _ survey: ClusterSurvey, _ progress: InstallProgress) {
    self.client = client
    self.survey = survey
    self.progress = progress
  }

  private mutating func report(_ done: TerminalText) {
    hasChanged = true
    progress.step("\(context): \(done)")
  }

  /// Deletes objects, and returns how many of them were there.
  private func delete(all ids: [ObjectID]) async throws -> Int {
    var count = 0
    for id in ids where try await client.delete(id.type, id.key) { count += 1 }
    return count
  }

  mutating func remove(_ part: InstallStep.Removal) async throws {
    switch part {
    case .names: try await removeNames()
    case .workloads: try await removePeers()
    case .made: try await removeMade()
    case .nodes: try await cleanNodes()
    case .data: try await deleteData()
    }
  }

  // MARK: - What runs

  private mutating func removeNames() async throws {
    // The peer undoes its edit without this Service, and does not make it again.
    let hadService = try await client.delete(
      .services, ObjectKey(namespace: ClusterSurvey.namespace, name: ClusterDNSPlanner.serviceName))
    let edits = [try await client.editDNS(.none), try await client.editOpenShiftDNS(zones: [])]
    // Starling created this ConfigMap, but others may have added keys since.
    let custom = ObjectKey(namespace: ClusterDNSPlanner.namespace, name: "coredns-custom")
    if let map = try await client.get(.configMaps, custom),
      map.labels[ObjectNames.managedBy] == ObjectNames.manager,
      map.json["data"] == nil, map.json["binaryData"] == nil
    {
      try await client.delete(.configMaps, custom)
    }
    if hadService || edits.contains(true) { report("its DNS no longer knows the slices' names") }
  }

  private mutating func removePeers() async throws {
    // A second run finds no workloads that name the image and the folders.
    if let image = facts.nodeImage {
      let notes = [
        Self.imageAnnotation: image, Self.folderAnnotations.conf: cniFolders.conf,
        Self.folderAnnotations.bin: cniFolders.bin,
      ]
      try await client.patch(Self.home, ["metadata": ["annotations": .texts(notes)]])
    }
    let home = ClusterSurvey.namespace
    var ended: [String] = []
    if try await client.delete(.statefulSets, PeerSet.key) {
      ended.append(PeerSet(facts).replicas > 1 ? "peers" : "peer")
    }
    if try await client.delete(.deployments, PeerSet.names) { ended.append("standby DNS server") }
    if try await client.delete(.daemonSets, ObjectKey(namespace: home, name: "starling-node")) {
      ended.append("node agents")
    }
    try await waitForEnd(labels: "app.kubernetes.io/name in (starling,starling-node)")
    let gateways = try await client.list(
      .deployments, namespace: home, labels: RemovalObjects.label)
    if try await delete(all: gateways.map { ObjectID(.deployments, $0.key) }) > 0 {
      ended.append("gateways")
    }
    if !ended.isEmpty { report("ended its \(ended.joined(separator: ", "))") }
  }

  private func waitForEnd(labels: String) async throws {
    let ended = try await client.wait(Self.limit) { () async throws -> Bool? in
      try await client.releasePodsOfDownNodes()
      let left = try await client.list(.pods, namespace: ClusterSurvey.namespace, labels: labels)
      return left.isEmpty ? true : nil
    }
    guard ended == true else {
      throw AdminError(
        .timedOut, "\(context): Pods in \(ClusterSurvey.namespace) do not end",
        fix:
          "A node may be away: kubectl --context \(context.shellWord) get nodes. Then run the same command again."
      )
    }
  }

  /// A peer that was cut off, or dead, may have left some.
  private mutating func removeMade() async throws {
    let imports = try? await client.exports().version
    // Services come first: a taken alias would be deleted with its ServiceImport.
    let types = RemovalObjects.made + (imports.map { [.serviceImports.version($0)] } ?? [])
    var count = 0
    for type in types {
      for object in try await client.list(type, labels: RemovalObjects.label)
      where ObjectDiffer.isOurs(object) {
        if type == .services, let patch = K8s.Service(object).standInRelease {
          try await client.patch(ObjectID(type, object.key), patch)
        } else if type == .services, Ownership.isTakenAlias(object) {
          try await withdrawPeer(from: ObjectID(type, object.key))
        } else if try await client.delete(type, object.key) {
          count += 1
        }
      }
    }
    // These are the labels of `placement`.
    for namespace in try await client.list(.namespaces)
    where namespace.annotations[ObjectNames.applied] != nil && !namespace.isTerminating {
      try await withdrawPeer(from: ObjectID(.namespaces, namespace.key))
    }
    if count > 0 { report("deleted \(count) of the peer's objects") }
  }

  /// An empty apply in the peer's name removes its fields from an object, and no others.
  private func withdrawPeer(from id: ObjectID) async throws {
    let empty = InstallObject(id.type, KubernetesObject(id.type, id.key))
    try await client.apply(empty, as: ObjectNames.manager)
  }

  private var cniFolders: CNIFolders {
    var noted = PlatformChoices()
    if facts.agents == nil {
      noted.cniConfFolder = facts.namespace?.annotations[Self.folderAnnotations.conf]
      noted.cniBinFolder = facts.namespace?.annotations[Self.folderAnnotations.bin]
    }
    return survey.cniFolders(noted)
  }

  /// Returns the agents' ServiceAccount if it still exists. OpenShift refuses the cleaners under the default one.
  private func agentAccount() async throws -> String? {
    let key = ObjectKey(namespace: ClusterSurvey.namespace, name: "starling-node")
    return try await client.get(.serviceAccounts, key)?.name
  }

  private mutating func cleanNodes() async throws {
    guard survey.hasStarling, facts.namespace?.isTerminating == false,
      facts.agents != nil || survey.dataPath(PlatformChoices()) == .nodes
    else { return }
    let standard = try Release.embedded().images?.node ?? ""
    let cleaner = RemovalObjects.nodeCleaner(
      image: facts.nodeImage ?? standard, cni: cniFolders, account: try await agentAccount())
    try await client.apply(cleaner)
    var left = "no node"
    var down: [String] = []
    let watch = ObstacleWatch()
    let count = try await client.wait(Self.limit) { () async throws -> Int64? in
      await watch.poll(client, progress)
      guard let status = try await client.get(.daemonSets, cleaner.id.key)?.status,
        let wanted = status["desiredNumberScheduled"]?.integer, status["observedGeneration"] != nil
      else { return nil }
      let ready = status["numberReady"]?.integer ?? 0
      left = "\(ready) of \(wanted) nodes"
      down = ready == wanted ? [] : try await downNodes(of: cleaner)
      return ready + Int64(down.count) >= wanted ? ready : nil
    }
    guard let count else {
      throw AdminError(
        .timedOut, "\(context): \(left) are clean",
        fix:
          "kubectl --context \(context.shellWord) -n \(ClusterSurvey.namespace) get pods -o wide says which are not. "
          + "Then run the same command again.")
    }
    if count > 0 { report("\(left) are clean") }
    guard !down.isEmpty else { return }
    progress.step(
      "\(context): warning: these nodes are down and keep what docs/reference/footprint.md lists: \(Self.some(down))"
    )
  }

  /// Returns the nodes that are not ready, and on which the cleaner has not run.
  private func downNodes(of cleaner: InstallObject) async throws -> [String] {
    let down = Set(try await client.list(.nodes).filter { !$0.isReady }.map(\.name))
    guard !down.isEmpty else { return [] }
    let pods = try await client.list(
      .pods, namespace: ClusterSurvey.namespace,
      labels: "app.kubernetes.io/name=\(cleaner.object.name)")
    return pods.filter { !$0.isReady }.compactMap { K8s.Pod($0).nodeName }.filter(down.contains)
  }

  // MARK: - What is stored

  /// Deletes the peers' data and the objects of the manifests.
  private mutating func deleteData() async throws {
    let set = try Release.embedded()
    let volumes = try await cleanVolumes()
    try await removeConsent()
    var ids = try await serviceTypes()
    if let space = facts.checkNamespace, Ownership.isApplied(space) {
      ids.append(ObjectID(.namespaces, space.key))
    }
    for object in RemovalObjects.left(of: set) {
      guard let found = try await client.get(object.type, object.id.key) else { continue }
      if survey.hasStarling || Ownership.isApplied(found) { ids.append(object.id) }
    }
    // The namespace goes last, so that a run which is cut off still finds an installation.
    let (own, borrowed) = try await contents(set)
    ids += own
    let count = try await delete(all: ids)
    try await waitUntilGone(ids)
    if count > 0 { report("deleted Starling's objects") }
    for volume in volumes { try await release(volume) }
    if let borrowed { try await client.patch(Self.home, borrowed) }
    // The removal has succeeded, even if the user may not list ClusterRoleBindings.
    try? await nameBindings(of: set)
  }

  /// The cluster's admins bind the optional roles, so the bindings are theirs to delete.
  private func nameBindings(of set: Release) async throws {
    let roles = Set(set.objects.filter { $0.type == .clusterRoles }.map(\.object.name))
    let names = try await client.list(.clusterRoleBindings)
      .filter { $0.json.at("roleRef", "name")?.string.map(roles.contains) == true }.map(\.name)
    guard !names.isEmpty else { return }
    progress.step(
      "\(context): these ClusterRoleBindings stay, and apply again after a new install: \(Self.some(names))"
    )
  }

  private mutating func removeConsent() async throws {
    guard survey.hasStarling else { return }
    let spaces = try await client.list(.namespaces, labels: ObjectNames.slice)
      .filter { $0.name != CheckObjects.namespace }
    for space in spaces {
      let patch: JSON = ["metadata": ["labels": [ObjectNames.slice: .null]]]
      try await client.patch(ObjectID(.namespaces, space.key), patch)
    }
    guard !spaces.isEmpty else { return }
    report("took the label \(ObjectNames.slice) from \(Self.some(spaces.map(\.name)))")
  }

  /// The CRDs of the MCS API, if the installer created them and others do not use them. Their objects would go with them.
  private func serviceTypes() async throws -> [ObjectID] {
    let definitions = survey.serviceTypes
    guard definitions.allSatisfy({ Ownership.isCreated(definition: $0) }) else { return [] }
    var users: [String] = []
    for type in definitions.compactMap(Ownership.resourceType(definedBy:)) {
      users += try await client.list(type)
        .filter { !$0.isTerminating && !Ownership.isApplied($0) }.map { "\(type.kind) \($0.key)" }
    }
    guard !users.isEmpty else { return definitions.map { ObjectID(.customResources, $0.key) } }
    progress.step("\(context): the CRDs of the MCS API stay, for \(Self.some(users))")
    return []
  }

  /// Decides what goes of the peers' namespace: all of it, or only Starling's objects in it.
  ///
  /// - Returns: what to delete, and for a namespace that stays the patch that takes Starling's labels off.
  private func contents(_ set: Release) async throws -> ([ObjectID], JSON?) {
    guard survey.hasStarling, let space = facts.namespace,
      let wanted = set.objects.first(where: { $0.id == Self.home })
    else { return ([], nil) }
    guard !space.isTerminating else { return ([Self.home], nil) }
    let manifests = Set(set.objects.map(\.id))
    let types = Ownership.contentTypes(customResources: facts.customResources)
    var own: [ObjectID] = []
    var others: [String] = []
    for start in stride(from: 0, to: types.count, by: Self.batch) {
      let some = Array(types[start...].prefix(Self.batch))
      let lists = await some.concurrentMap { [client] type in
        try? await client.list(type, namespace: ClusterSurvey.namespace)
      }
      for (type, list) in zip(some, lists) {
        if list == nil { others.append("\(type), which cannot be listed") }
        for object in list ?? [] {
          let item = InstallObject(type, object)
          switch Ownership.owner(of: item, manifests: manifests) {
          case .starling: own.append(item.id)
          case .other: others.append("\(type.kind) \(object.name)")
          case .kubernetes: break
          }
        }
      }
    }
    if others.isEmpty, Ownership.isCreated(namespace: space) { return ([Self.home], nil) }
    let why = others.isEmpty ? "it was there before Starling" : "it holds \(Self.some(others))"
    progress.step("\(context): the namespace \(space.name) stays: \(why)")
    let present = try await client.get(.namespaces, space.key) ?? space
    return (own, Ownership.returning(present, from: wanted.object))
  }

  private func waitUntilGone(_ ids: [ObjectID]) async throws {
    var left = ids
    _ = try await client.wait(Self.limit) { () async throws -> Bool? in
      try await client.releasePodsOfDownNodes()
      while let id = left.last, try await client.get(id.type, id.key) == nil { left.removeLast() }
      return left.isEmpty ? true : nil
    }
    guard let id = left.last else { return }
    let place = id.key.namespace.isEmpty ? "" : " -n \(id.key.namespace)"
    throw AdminError(
      .timedOut, "\(context): the \(id.type.kind) \(id.key) is still being deleted",
      fix:
        "kubectl --context \(context.shellWord)\(place) get \(id.type) \(id.key.name) -o yaml says why."
    )
  }

  /// Deletes the peers' files from the volumes that outlive their claims, and returns those volumes.
  private func cleanVolumes() async throws
    -> [ObjectKey]
  {
    guard facts.namespace?.isTerminating == false, let image = facts.nodeImage else { return [] }
    var cleaned: [ObjectKey] = []
    for claim in try await client.list(.claims, namespace: ClusterSurvey.namespace)
    where Ownership.isPeerClaim(claim.name) {
      guard let name = claim.spec["volumeName"]?.string,
        let volume = try await client.get(.volumes, ObjectKey(name: name)),
        volume.spec["persistentVolumeReclaimPolicy"] == "Retain"
      else { continue }
      let pod = try await client.apply(
        RemovalObjects.volumeCleaner(
          claim: claim.name, image: image, account: try await agentAccount()))
      let phase = try await client.wait(Self.limit) { () async throws -> String? in
        if let live = try await client.get(.pods, pod.key), try await client.isOnDownNode(live) {
          return "Failed"
        }
        let phase = try await client.get(.pods, pod.key)?.status["phase"]?.string
        return phase == "Succeeded" || phase == "Failed" ? phase : nil
      }
      if phase == "Succeeded" {
        cleaned.append(volume.key)
      } else {
        progress.step(
          "\(context): cannot delete the peer's keys from the volume \(name); delete them yourself")
      }
    }
    return cleaned
  }

  /// Makes a retained volume available to the next claim.
  private func release(_ volume: ObjectKey) async throws {
    try await client.patch(
      ObjectID(.volumes, volume),
      [
        "spec": ["claimRef": .null],
        "metadata": ["annotations": ["pv.kubernetes.io/bound-by-controller": .null]],
      ])
    progress.step(
      "\(context): the volume \(volume.name) is available again, without the peer's files")
  }

  /// `a, b, c and 4 more`.
  private static func some(_ names: [String]) -> String {
    names.prefix(3).joined(separator: ", ")
      + (names.count > 3 ? " and \(names.count - 3) more" : "")
  }
}

extension ClusterFacts {
  /// What the node agents run, and so every node has.
  fileprivate var nodeImage: String? {
    statefulSet?.containers.lazy.flatMap { $0["env"]?.array ?? [] }
      .first { $0["name"] == "STARLING_KUBERNETES_GATEWAY_NODE_IMAGE" }?["value"]?.string
      ?? namespace?.annotations[ClusterCleanup.imageAnnotation]
  }
}
