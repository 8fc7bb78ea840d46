internal import API
package import Admin
package import Base
internal import Host
internal import Installer
internal import InstallerIO
internal import Kubernetes
internal import POSIX
internal import Replication
internal import Slices
internal import Wire

/// `starling cluster bootstrap`: writes the Helm values and manifests with which clusters form a ClusterSet by themselves.
package struct GitBootstrap: Sendable {
  package struct Cluster: Sendable {
    var name: String
    /// `host:port` at which other clusters reach its peers.
    var address: String?

    /// Reads `NAME` or `NAME=HOST[:PORT]`.
    package init(_ text: String) throws(AdminError) {
      let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(
        String.init)
      name = parts[0]
      try ArgumentRules.check(name: name, "the cluster's name")
      guard parts.count == 2 else { return }
      let host = IPAddress(parts[1])?.family == .v6 ? "[\(parts[1])]" : parts[1]
      let whole = NameRules.isHostPort(host) ? host : "\(host):7946"
      try ArgumentRules.check(address: whole, "the address of \(name)")
      if let ip = IPEndpoint(whole)?.address, ip.value == 0 || ip.isLoopback {
        throw .usage(
          "other clusters cannot reach \(name) at \(ip)",
          fix: "Give the address of its load balancer.")
      }
      address = whole
    }
  }

  package var clusterSet = "fleet"
  /// `nil`: a usual range.
  package var cidr: IPPrefix?
  package var registry: String?
  package var tag: String?
  package var dnsAdapter = "coredns"
  package var peers = 2
  package var lifetimeMilliseconds: UInt64 = 0
  package var isEncrypted = true
  private let clusters: [Cluster]
  private let directory: String
  private var session: AdminSession

  private var record: String { "\(directory)/signed-changes.txt" }

  package init(_ clusters: [Cluster], in directory: String, _ session: AdminSession) {
    (self.clusters, self.directory, self.session) = (clusters, directory, session)
  }

  package mutating func run() throws {
    let earlier =
      Files.exists(record)
      ? try SignedChangesetFile.read(try TextFile.read(record), file: record) : []
    let (new, seeds) = try choose(after: earlier)
    let keys =
      try session.genesis() == nil
      ? ["create a ClusterSet, with its keys in \(session.context.folder)"] : []
    try session.preview(keys + new.map { "write \(directory)/\($0.name)" }) { new.map(values) }
    guard !new.isEmpty else { return session.print("nothing to change\n") }
    let genesis = try makeKeys()
    var admission = try OfflineAdmission(session, genesis, earlier: earlier)
    var tokens: [[JoinToken]] = []
    for cluster in new {
      var request = TokenRequest(cluster: cluster.name, lifetimeMilliseconds: lifetimeMilliseconds)
      if admission.signed.isEmpty {
        let addresses = seeds.compactMap { IPEndpoint($0)?.address }
        let taken = addresses.compactMap { IPPrefix($0, length: $0.family.bits) }
        let size = SliceSize.candidates(nodes: new.map { _ in 1 }, taken: taken)[0]
        tokens.append(
          try admission.found(
            request, peers: peers, cidr: cidr ?? size.cidr, maxClusters: size.maxClusters))
      } else {
        request.seeds = Array(seeds.filter { $0 != cluster.address }.prefix(16))
        tokens.append(try admission.add(request, peers: peers))
      }
    }
    try write(Array(zip(new, tokens)), admission)
    report(new)
  }

  // MARK: Before anything is written

  /// Returns the clusters without files, a new ClusterSet's first one first, and the addresses of all.
  private func choose(after earlier: [Changeset]) throws -> (new: [Cluster], seeds: [String]) {
    guard Set(clusters.map(\.name)).count == clusters.count else {
      throw AdminError.usage("a cluster is named twice")
    }
    guard (1000...30 * 86_400_000).contains(lifetimeMilliseconds) else {
      throw AdminError.usage("--ttl has to be from 1s to 720h")
    }
    try checkClusterSet(earlier)
    let names = earlier.flatMap(\.writes).compactMap { write -> String? in
      if case .cluster(let name) = SlicePath(write.path) { name } else { nil }
    }.filter { Files.exists("\(directory)/\($0)/values.yaml") }
    let known = Dictionary(names.map { ($0, address(of: $0)) }) { first, _ in first }
    for cluster in clusters
    where known[cluster.name] != nil
      && cluster.address ?? known[cluster.name] ?? nil != known[cluster.name] ?? nil
    {
      throw AdminError.usage(
        "\(cluster.name) has files with another address; nothing was written",
        fix: "Change STARLING_ADVERTISE in \(directory)/\(cluster.name)/values.yaml.")
    }
    let missing = clusters.filter { known[$0.name] == nil }
    let new = missing.filter { $0.address != nil } + missing.filter { $0.address == nil }
    if let first = OfflineAdmission.peers(in: earlier).first?.cluster,
      new.contains(where: { $0.name == first })
    {
      throw AdminError(
        .failed,
        "\(first) is the first cluster, and its Secret cannot be made again; nothing was written",
        fix:
          "Restore its files. If it has joined and was rebuilt, use the token of: starling replace \(first)"
      )
    }
    let seeds = names.compactMap { known[$0] ?? nil } + new.compactMap(\.address)
    guard new.isEmpty || !seeds.isEmpty else {
      throw AdminError.usage(
        "no cluster has an address, so none could find the others",
        fix:
          "Give one a DNS name or a reserved address: --cluster \(clusters[0].name)=peers.example.org"
      )
    }
    guard
      cidr == nil || earlier.isEmpty
        || earlier.flatMap(\.writes).contains(where: {
          $0.value?["cidr"]?.string == cidr?.description
        })
    else {
      throw AdminError.usage(
        "--cidr is only for the first run", fix: "Change it with `starling slice edit default`.")
    }
    if let cidr {
      _ = try SliceWork.new(
        OfflineAdmission.slice, cidr: cidr, maxClusters: SliceNetwork.defaultMaxClusters,
        clusters: [], namespaces: [])
    }
    return (new, seeds)
  }

  private func checkClusterSet(_ earlier: [Changeset]) throws {
    let genesis = try session.genesis()
    guard earlier.allSatisfy({ $0.clusterSet == genesis?.id }) else {
      throw AdminError(
        .failed, "\(record) belongs to a ClusterSet that \(session.context.path) does not name",
        fix: "Name its context file with --config, or choose another directory with --out.")
    }
    guard earlier.isEmpty, let genesis, !KnownPeers(session.context, of: genesis.id).entries.isEmpty
    else { return }
    throw AdminError(
      .failed, "the ClusterSet \(genesis.name) has peers already, and \(record) does not exist",
      fix:
        "Name the directory of the first run with --out. Otherwise add the cluster with a token: see docs/guides/helm.md."
    )
  }

  private func address(of cluster: String) -> String? {
    let path = "\(directory)/\(cluster)/values.yaml"
    let document = try? YAMLDocument.parse(try TextFile.read(path), file: path)
    return document?.value["peer"]?["options"]?["STARLING_ADVERTISE"]?.string?.split(separator: ",")
      .first.map(String.init)
  }

  private mutating func makeKeys() throws -> Genesis {
    if let known = try session.genesis() { return known }
    try ArgumentRules.check(name: clusterSet, "the ClusterSet's name")
    if isEncrypted { session = try session.withNewPassphrase() }
    let made = try session.makeClusterSet(
      ClusterSetRequest(name: clusterSet, isEncrypted: isEncrypted))
    session = try session.reloaded()
    session.print(
      "created the ClusterSet \(made.name). Its root key is \(made.keyFile); keep a copy of it.\n")
    session.print("\(made.nextKeyAdvice)\n")
    return try ClusterSetMaker.read(made.genesisFile)
  }

  // MARK: Files

  private func values(_ cluster: Cluster) -> JSON {
    func image(_ name: String) -> JSON? {
      guard registry != nil || tag != nil else { return nil }
      return .object([
        "repository": registry.map { .string("\($0)/\(name)") }, "tag": tag.map(JSON.string),
      ])
    }
    let options = JSON.object([
      "STARLING_CLUSTER": .string(cluster.name),
      "STARLING_ADVERTISE": cluster.address.map(JSON.string),
    ])
    let peer = JSON.object([
      "options": options, "waitForToken": true,
      "service": cluster.address == nil ? ["followAddress": true] : nil,
    ])
    return .object([
      "image": image("starling"), "nodeImage": image("starling-node"), "peer": peer,
      "dns": ["adapter": .string(dnsAdapter)],
    ])
  }

  private func secret(_ tokens: [JoinToken]) -> JSON {
    let text = tokens.map(\.text).joined(separator: "\n")
    return [
      "apiVersion": "v1", "kind": "Secret", "type": "Opaque",
      "metadata": ["name": "starling-join", "namespace": .string(ClusterSurvey.namespace)],
      "data": ["token": .string(Base64.encode(text.utf8))],
    ]
  }

  /// The record comes last: a cluster that it lacks is written again by the next run.
  private func write(_ all: [(Cluster, [JoinToken])], _ admission: OfflineAdmission) throws {
    func write(_ text: String, to path: String, isSecret: Bool = false) throws {
      try Files.replace(path, with: Array(text.utf8), mode: isSecret ? 0o600 : 0o644)
    }
    let namespace = try Release.embedded().objects.first { $0.type == .namespaces }
    for (cluster, tokens) in all {
      let own = "\(directory)/\(cluster.name)"
      try Files.makeDirectory(own)
      try write("/secret.yaml\n", to: "\(own)/.gitignore")
      try write(secret(tokens).yaml, to: "\(own)/secret.yaml", isSecret: true)
      try write(namespace?.object.json.yaml ?? "", to: "\(own)/namespace.yaml")
      try write(values(cluster).yaml, to: "\(own)/values.yaml")
    }
    try write(session.file(of: admission.signed), to: record)
    try admission.remember()
  }

  private func report(_ new: [Cluster]) {
    for cluster in new { session.print("wrote \(directory)/\(cluster.name)\n") }
    for cluster in new {
      guard let address = cluster.address else { continue }
      session.print("\(address) has to lead to the Service starling of \(cluster.name).\n")
    }
    let own = "\(directory)/\(new[0].name)"
    let end = APITime(milliseconds: session.now.milliseconds + lifetimeMilliseconds)
    session.print(
      """
      Keep each secret.yaml out of Git, and commit the rest. Apply the files of each cluster before \(end), in any order:
        kubectl apply --server-side -f \("\(own)/namespace.yaml".shellWord) -f \("\(own)/secret.yaml".shellWord)
        helm install starling deploy/chart -n \(ClusterSurvey.namespace) -f \("\(own)/values.yaml".shellWord)

      """)
  }
}
