internal import API
package import Admin
package import Base
internal import Host
internal import Installer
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
  /// These three default to the values of the first cluster.
  package var registry: String?
  package var tag: String?
  package var dnsAdapter: String?
  package var peers = 2
  package var lifetimeMilliseconds: UInt64 = 0
  package var isEncrypted = true
  /// True to write new Secrets for clusters that have their files.
  package var renews = false
  private let clusters: [Cluster]
  private let directory: BootstrapDirectory
  private var session: AdminSession

  package init(_ clusters: [Cluster], in directory: String, _ session: AdminSession) throws {
    (self.clusters, self.directory, self.session) = (
      clusters, try BootstrapDirectory(directory), session
    )
  }

  package mutating func run() async throws {
    try checkClusterSet()
    let (new, seeds) = try choose()
    let current = new.isEmpty ? nil : try await currentState()
    let keys =
      try session.genesis() == nil
      ? ["create a ClusterSet, with its keys in \(session.directoryForKeys)"] : []
    try session.preview(keys + new.map { "write \(directory.path)/\($0.name)" }) { new.map(values) }
    for cluster in clusters where !new.contains(where: { $0.name == cluster.name }) {
      let renewal =
        cluster.name == directory.clusters.first ? "" : ", and --renew writes a new Secret"
      session.note("\(cluster.name) keeps its files. Edit its values.yaml to change them\(renewal)")
    }
    guard !new.isEmpty else { return session.print("nothing to change\n") }
    let genesis = try makeKeys()
    var admission = try OfflineAdmission(
      session, genesis, earlier: directory.signed, current: current)
    var tokens: [[JoinToken]] = []
    for cluster in new {
      var request = TokenRequest(cluster: cluster.name, lifetimeMilliseconds: lifetimeMilliseconds)
      if admission.signed.isEmpty {
        let size = SliceSize.candidates(nodes: new.map { _ in 1 }, taken: Self.hosts(seeds))[0]
        tokens.append(
          try admission.found(
            request, peers: peers, cidr: cidr ?? size.cidr, maxClusters: size.maxClusters))
      } else {
        request.seeds = Array(
          seeds.filter { $0 != cluster.address ?? directory.address(of: cluster.name) }.prefix(16))
        tokens.append(try admission.add(request, peers: peers))
      }
    }
    for (cluster, tokens) in zip(new, tokens) {
      try directory.write(cluster.name, values: values(cluster), tokens: tokens)
    }
    try Files.replace(
      directory.record, with: Array(session.file(of: admission.signed).utf8), mode: 0o644)
    try admission.remember()
    report(new)
  }

  // MARK: Before anything is written

  /// Returns the clusters that get a Secret, a new ClusterSet's first one first, and the addresses of all.
  private func choose() throws -> (new: [Cluster], seeds: [String]) {
    guard Set(clusters.map(\.name)).count == clusters.count else {
      throw AdminError.usage("a cluster is named twice")
    }
    guard (1000...30 * 86_400_000).contains(lifetimeMilliseconds) else {
      throw AdminError.usage("--ttl has to be from 1s to 720h")
    }
    for cluster in clusters { try checkFiles(of: cluster) }
    let missing = clusters.filter { renews || !directory.has("values", of: $0.name) }
    let new = missing.filter { $0.address != nil } + missing.filter { $0.address == nil }
    if let first = directory.clusters.first, new.contains(where: { $0.name == first }) {
      throw AdminError(
        .failed,
        "\(first) is the first cluster, and its Secret cannot be made again; nothing was written",
        fix:
          "Restore its files. If it has joined, use the token of `starling cluster replace \(first)`. If no cluster has joined, begin again with another --out and --config."
      )
    }
    let seeds = Set(directory.clusters.compactMap(directory.address) + new.compactMap(\.address))
      .sorted()
    guard new.isEmpty || !seeds.isEmpty else {
      throw AdminError.usage(
        "no cluster has an address, so none could find the others",
        fix:
          "Give one a DNS name or a reserved address: --cluster \(clusters[0].name)=peers.example.org"
      )
    }
    try checkCIDR(beside: seeds)
    return (new, seeds)
  }

  private func checkFiles(of cluster: Cluster) throws(AdminError) {
    let found = ["values", "secret"].first { directory.has($0, of: cluster.name) }
    guard let found else { return }
    guard directory.clusters.contains(cluster.name) else {
      throw AdminError(
        .failed,
        "\(directory.file(found, of: cluster.name)) exists, and \(directory.record) does not list \(cluster.name); nothing was written",
        fix: "Restore that list from Git, or move the cluster's directory away.")
    }
    guard found == "values", let address = cluster.address,
      address != directory.address(of: cluster.name)
    else { return }
    throw .usage(
      "\(cluster.name) has files with another address; nothing was written",
      fix: "Change STARLING_ADVERTISE in \(directory.file(found, of: cluster.name)).")
  }

  private func checkCIDR(beside seeds: [String]) throws(AdminError) {
    guard let range = directory.cidr ?? cidr else { return }
    guard cidr ?? range == range else {
      throw .usage(
        "--cidr is only for the first run", fix: "Change it with `starling slice edit default`.")
    }
    if let host = Self.hosts(seeds).first(where: { range.contains($0.network) }) {
      throw .usage(
        "the slice's CIDR \(range) contains the address \(host.network)",
        fix: "Nothing was written.")
    }
    guard directory.cidr == nil else { return }
    _ = try SliceWork.new(
      OfflineAdmission.slice, cidr: range, maxClusters: SliceNetwork.defaultMaxClusters,
      clusters: [], namespaces: [])
  }

  private static func hosts(_ seeds: [String]) -> [IPPrefix] {
    seeds.compactMap { IPEndpoint($0)?.address }.compactMap { IPPrefix($0, length: $0.family.bits) }
  }

  private func checkClusterSet() throws {
    let genesis = try session.genesis()
    guard directory.signed.allSatisfy({ $0.clusterSet == genesis?.id }) else {
      throw AdminError(
        .failed,
        "\(directory.record) belongs to a ClusterSet that \(session.context.path) does not name",
        fix: "Name its context file with --config, or choose another directory with --out.")
    }
    guard directory.signed.isEmpty, let genesis,
      !KnownPeers(session.context, of: genesis.id).entries.isEmpty
    else { return }
    throw AdminError(
      .failed,
      "the ClusterSet \(genesis.name) has peers already, and \(directory.record) does not exist",
      fix:
        "Name the directory of the first run with --out. Otherwise add the cluster with a token: see docs/guides/helm.md."
    )
  }

  /// Returns a peer's state, if the command line or the context names one that answers.
  ///
  /// Without it, the files have to tell the whole state: otherwise a new cluster could get another's address block.
  private func currentState() async throws -> SigningState? {
    guard let genesis = try session.genesis(), !directory.signed.isEmpty else { return nil }
    do {
      let state = try await session.withPeer { try await session.signingState($0) }
      if state.clusterSet == genesis.id { return state }
    } catch {
      guard session.options.peer == nil, session.options.cluster == nil else { throw error }
    }
    let others = Set(KnownPeers(session.context, of: genesis.id).entries.map(\.cluster))
      .subtracting(directory.clusters)
    guard others.isEmpty else {
      throw AdminError(
        .unreachable,
        "\(others.sorted().prefix(8).joined(separator: ", ")) joined in another way, and no peer answers; nothing was written",
        fix: "Name a peer with --context or --peer.")
    }
    session.note(
      "note: no peer was asked. If you have added or removed a cluster in another way, run this with --renew and --context"
    )
    return nil
  }

  private mutating func makeKeys() throws -> Genesis {
    if let known = try session.genesis() { return known }
    try ArgumentRules.check(name: clusterSet, "the ClusterSet's name")
    if isEncrypted { session = try session.withNewPassphrase() }
    let made = try session.makeClusterSet(
      ClusterSetRequest(
        name: clusterSet, folder: session.directoryForKeys, isEncrypted: isEncrypted))
    session = try session.reloaded()
    session.print(
      "created the ClusterSet \(made.name). Its root key is \(made.keyFile); keep a copy of it.\n")
    session.print("\(made.nextKeyAdvice)\n")
    return try ClusterSetMaker.read(made.genesisFile)
  }

  // MARK: Output

  private func values(_ cluster: Cluster) -> JSON {
    let first = directory.clusters.first.flatMap(directory.values)
    func image(_ key: String, _ name: String) -> JSON? {
      let repository = registry.map { "\($0)/\(name)" } ?? first?[key]?["repository"]?.string
      let tag = tag ?? first?[key]?["tag"]?.string
      guard repository != nil || tag != nil else { return nil }
      return .object(["repository": repository.map(JSON.string), "tag": tag.map(JSON.string)])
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
      "image": image("image", "starling"), "nodeImage": image("nodeImage", "starling-node"),
      "peer": peer,
      "dns": ["adapter": .string(dnsAdapter ?? first?["dns"]?["adapter"]?.string ?? "coredns")],
    ])
  }

  private func report(_ new: [Cluster]) {
    for cluster in new { session.print("wrote \(directory.path)/\(cluster.name)\n") }
    session.print("wrote \(directory.record), which only later runs read; it holds no secret\n")
    for cluster in new {
      guard let address = cluster.address else { continue }
      session.print("\(address) has to resolve to the Service starling of \(cluster.name).\n")
    }
    func file(_ name: String) -> String { directory.file(name, of: new[0].name).shellWord }
    if directory.signed.isEmpty {
      session.print("\(file("secret")) holds a peer's private key, which does not expire.\n")
    }
    let end = APITime(milliseconds: session.now.milliseconds + lifetimeMilliseconds)
    session.print(
      """
      Keep each secret.yaml out of Git, and commit the rest. Apply each cluster's files before \(end), in any order.
      Flux or Argo CD can do that too: see docs/guides/helm.md. By hand for \(new[0].name), in a clone of Starling's repository:
        kubectl --context CONTEXT apply --server-side -f \(file("namespace")) -f \(file("secret"))
        helm --kube-context CONTEXT install starling deploy/chart -n \(ClusterSurvey.namespace) -f \(file("values"))
      When the clusters have joined, check them:
        starling trust context pin --context CONTEXT && starling doctor --context CONTEXT

      """)
  }
}
