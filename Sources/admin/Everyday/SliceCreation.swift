package import Admin
package import Base
internal import Installer
internal import InstallerIO
internal import Kubernetes
internal import Planning
internal import Replication
internal import Slices

/// `starling slice create`.
package struct SliceCreation: Sendable {
  package let name: String
  /// With `contexts` also empty: all clusters.
  package var clusters: [String] = []
  /// Further members, whose namespaces get the slice's label.
  package var contexts: [String] = []
  /// Empty: all.
  package var namespaces: [String] = []
  /// `nil`: a free range.
  package var cidr: IPPrefix?
  private let session: AdminSession

  package init(_ name: String, _ session: AdminSession) {
    (self.name, self.session) = (name, session)
  }

  /// Prints the manifest. With its clusters and its range given, that needs no peer.
  package func print() async throws {
    let members = try await members(try ContextCluster.all(contexts, session))
    let made: SliceManifest
    if let cidr, !members.isEmpty {
      made = try manifest(of: members, in: cidr)
    } else {
      made = try await session.withPeer {
        try manifest(of: members, try await session.signingState($0).snapshot)
      }
    }
    session.print("\(lines: ManifestFile.text(made, base: nil))")
  }

  package func run(_ request: ChangeRequest) async throws {
    let sites = try ContextCluster.all(contexts, session)
    let members = try await members(sites)
    var labelled: [(site: ContextCluster, namespace: KubernetesObject)] = []
    for site in sites {
      for namespace in namespaces where namespace != SliceMember.everyNamespace {
        labelled.append((site, try await site.namespace(namespace)))
      }
    }
    var request = request
    let moving = labelled.filter { $0.namespace.labels[SliceLabel.key] ?? name != name }
    for (site, namespace) in moving {
      session.note(
        "warning: \(site.title): namespace \(namespace.name) leaves slice \(namespace.labels[SliceLabel.key] ?? ""), with all its services"
      )
      // It must not leave before its cluster serves the new slice.
      (request.needsConfirmation, request.wait) = (true, request.wait ?? .seconds(30))
    }
    var labelCommands: [String] = []
    for (site, namespace) in labelled where namespace.labels[SliceLabel.key] != name {
      let flag = site.client.context.isEmpty ? "" : " --context \(site.client.context.shellWord)"
      labelCommands.append(NamespaceLabels.command(namespace.name, in: name) + flag)
    }
    for command in labelCommands where session.options.preview != nil {
      session.note("it would also run: \(command)")
    }
    var late: AdminError?
    do {
      try await session.change(request) { snapshot throws(AdminError) in
        try plan(members, snapshot, labelCommands: labelCommands)
      }
    } catch let error as AdminError where error.status == .timedOut {
      // The slice exists, so the namespaces that leave no other slice get their labels.
      late = error
    }
    for (site, namespace) in labelled {
      if late != nil, namespace.labels[SliceLabel.key] != nil {
        session.note(
          "\(site.title): once the slice has taken effect, run: \(NamespaceLabels.command(namespace.name, in: name))"
        )
        continue
      }
      try await site.label(namespace, .namespaces, SliceLabel.key, name)
    }
    if let late { throw late }
  }

  private func members(_ sites: [ContextCluster]) async throws -> [String] {
    var out = Set(clusters)
    for site in sites { out.insert(try await site.name()) }
    return out.sorted()
  }

  /// Returns whether the slice exists with the members, the namespaces and the range of this command.
  private func exists(with members: [String], in snapshot: RegisterSnapshot) -> Bool {
    guard let present = try? SliceWork.manifest(name, snapshot) else { return false }
    if let cidr, present.network.cidr != cidr { return false }
    let wanted = Set(namespaces)
    return present.members.map(\.cluster).sorted() == members
      && present.members.allSatisfy { Set($0.namespaces) == wanted }
  }

  private func plan(
    _ members: [String], _ snapshot: RegisterSnapshot, labelCommands: [String]
  ) throws(AdminError) -> ChangePlan {
    guard snapshot.table.value(SlicePath.slice(name).text) == nil else {
      var fix: TerminalText =
        "Change it with `starling edit slice \(name)`, or add a cluster with `starling slice join`."
      // Only the user knows whether a label was left out, or was changed on purpose.
      if !labelCommands.isEmpty, exists(with: members, in: snapshot) {
        fix +=
          "\nIf an earlier run was interrupted, set its labels once the slice has taken effect:"
        for command in labelCommands { fix += "\n  \(command)" }
      }
      throw AdminError(.failed, "slice \(name) exists already; nothing was sent", fix: fix)
    }
    let made = try manifest(of: members, snapshot)
    if namespaces.isEmpty,
      let other = Self.neighbours(of: made.members.map(\.cluster), snapshot).first(where: {
        $0.members.contains { $0.namespaces == [SliceMember.everyNamespace] }
      })
    {
      throw .usage(
        "slice \(other.name) takes all namespaces already; nothing was sent",
        fix: "Name those of the new slice with --namespace.")
    }
    return try SliceWork.plan(made, snapshot)
  }

  private func manifest(of members: [String], in cidr: IPPrefix, maxClusters: Int? = nil)
    throws(AdminError)
    -> SliceManifest
  {
    try SliceWork.new(
      name, cidr: cidr,
      maxClusters: maxClusters ?? max(members.count, SliceNetwork.defaultMaxClusters),
      clusters: members, namespaces: namespaces.isEmpty ? [SliceMember.everyNamespace] : namespaces)
  }

  /// Chooses what the command line leaves open: all clusters, and a range that none of them uses.
  private func manifest(of named: [String], _ snapshot: RegisterSnapshot) throws(AdminError)
    -> SliceManifest
  {
    let table = snapshot.table
    let admitted = table.paths(withPrefix: "cluster/", in: .clusterset).compactMap {
      if case .cluster(let name) = SlicePath($0) { name } else { String?.none }
    }
    let members = named.isEmpty ? admitted.sorted() : named
    if let cidr { return try manifest(of: members, in: cidr) }
    let records = members.compactMap { table.value(SlicePath.clusterInfo($0).text) }
      .compactMap { try? ClusterInfo($0) }
    let peers = records.flatMap(\.peers).flatMap(\.addresses).compactMap { IPEndpoint($0)?.address }
    let taken =
      records.flatMap { $0.ranges.all + $0.ranges.hosts }
      + peers.compactMap { IPPrefix($0, length: $0.family.bits) }
      + Self.neighbours(of: members, snapshot).compactMap(\.network.cidr)
    let nodes = members.map { ClusterNodes(of: $0, in: table).count }
    guard let size = SliceSize.candidates(nodes: nodes, taken: taken).first else {
      throw AdminError(
        .failed, "no default CIDR is free for the slice", fix: "Name one with --cidr.")
    }
    return try manifest(of: members, in: size.cidr, maxClusters: size.maxClusters)
  }

  /// Returns the slices that these clusters are in, each with only these members.
  private static func neighbours(of clusters: [String], _ snapshot: RegisterSnapshot)
    -> [SliceManifest]
  {
    let clusters = Set(clusters)
    return SlicePath.sliceNames(in: snapshot.table).compactMap { name in
      guard var slice = try? SliceWork.manifest(name, snapshot) else { return nil }
      slice.members.removeAll { !clusters.contains($0.cluster) }
      return slice.members.isEmpty ? nil : slice
    }
  }
}
