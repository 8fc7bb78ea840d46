import Base
import Foundation
import Kubernetes
import Logging
import NIOCore
import NIOPosix
import Operator
import Peer
import Planning
import Replication
import ServiceLifecycle
import Slices
import Synchronization
import Testing
import Wire

@testable import API
@testable import Admin
@testable import Daemon
@testable import Fixtures
@testable import Host
@testable import Identity
@testable import KubernetesIO
@testable import PeerIO

/// Peers of several clusters in this process, each with an API server: a strict fake on loopback, or a
/// real one where `STARLING_TEST_KUBECONFIGS` names them (paths separated by commas; the MCS types have
/// to be installed there).
final class KubernetesLab: Sendable {
  struct Cluster: Sendable {
    var name: String
    var api: APITransport
    var host: PeerHost
    var fake: FakeAPIServer?
    var directory: TemporaryDirectory
    /// Where its peer answers names.
    var dns: String
  }

  let clusters: [Cluster]
  /// New for each test, so that real servers can be used again and again.
  let namespace: String
  private let root = SigningKey()
  private let genesis: Genesis
  private let services: ServiceGroup
  private let task: Task<Void, any Error>

  static var kubeconfigs: [String] {
    (ProcessInfo.processInfo.environment["STARLING_TEST_KUBECONFIGS"] ?? "")
      .split(separator: ",").map { String($0) }
  }

  private static var now: UInt64 { UInt64(Date().timeIntervalSince1970 * 1000) }

  /// - Parameters:
  ///   - types: that the fakes serve.
  ///   - flags: of all peers, besides those of the lab.
  init(
    _ count: Int = 2, names: [String]? = nil, kubeconfigs: [String] = [],
    types: [ResourceType] = FakeAPIServer.allTypes, flags: [String: String] = [:]
  ) async throws {
    let namespace = "lab-\(String(UInt64.random(in: 0...(1 << 40)), radix: 36))"
    self.namespace = namespace
    genesis = try ClusterSetMaker.make(
      name: "lab", keys: [root.publicKey], threshold: 1, nowMilliseconds: Self.now)
    var clusters: [Cluster] = []
    for index in 0..<count {
      let directory = TemporaryDirectory()
      var fake: FakeAPIServer?
      let kubeconfig: String
      if index < kubeconfigs.count {
        kubeconfig = kubeconfigs[index]
      } else {
        let server = try FakeAPIServer(
          types: types, serviceBase: 0x0a60_0000 + UInt32(index) << 16)
        try await server.start()
        kubeconfig = directory.file("kubeconfig")
        try server.kubeconfig.write(toFile: kubeconfig, atomically: true, encoding: .utf8)
        fake = server
      }
      let access = try AccessLoader.load(kubeconfig: kubeconfig, context: "", environment: [:])
      let api = APITransport(access)
      for name in [namespace] + (fake == nil ? [] : ["default", "kube-system"]) {
        let made = try await api.send(
          .create(KubernetesObject(.namespaces, ObjectKey(name: name)), .namespaces))
        guard made.isSuccess else { throw made.failure }
      }
      if fake == nil { try await Self.makeServiceAccount(in: namespace, api) }
      let dns = "127.0.0.1:\(try freePort())"
      let host = try Self.host(
        try await Self.configuration(
          directory, kubeconfig, namespace,
          flags: ["kubernetes.dns.listen": dns].merging(flags) { $1 }))
      clusters.append(
        Cluster(
          name: names?[index] ?? "c\(index)", api: api, host: host, fake: fake,
          directory: directory,
          dns: dns))
    }
    self.clusters = clusters
    let group = ServiceGroup(
      configuration: ServiceGroupConfiguration(
        services: clusters.map { .init(service: $0.host) },
        logger: Logger(label: "lab") { _ in SwiftLogNoOpLogHandler() }))
    services = group
    task = Task { try await group.run() }
    try await join()
  }

  private static func configuration(
    _ directory: TemporaryDirectory, _ kubeconfig: String, _ namespace: String,
    flags: [String: String]
  ) async throws -> DaemonConfiguration {
    try DaemonConfiguration(
      ConfigurationLoader(
        flags: [
          "dataDir": directory.path, "listen": "127.0.0.1:\(try freePort())",
          "api.listen": "", "metrics.listen": "", "gateway.listen": "",
          "api.unixSocket": directory.file("api.sock"), "platform": "kubernetes",
          "kubernetes.kubeconfig": kubeconfig, "kubernetes.consent": "all",
          "kubernetes.namespace": namespace,
        ].merging(flags) { $1 }))
  }

  /// Of another peer of a cluster, or of the same one on another volume.
  func configuration(
    of index: Int, in directory: TemporaryDirectory, flags: [String: String] = [:]
  ) async throws -> DaemonConfiguration {
    let kubeconfig = clusters[index].host.configuration.kubernetes.kubeconfig ?? ""
    return try await Self.configuration(directory, kubeconfig, namespace, flags: flags)
  }

  private static func host(_ configuration: DaemonConfiguration) throws -> PeerHost {
    try PeerHost(
      configuration: configuration, group: MultiThreadedEventLoopGroup.singleton,
      registry: MetricsRegistry(), logger: Logger(label: "lab") { _ in SwiftLogNoOpLogHandler() })
  }

  /// A peer besides those of the lab, for the time of `body`.
  static func running(
    _ configuration: DaemonConfiguration, _ body: (PeerHost) async throws -> Void
  ) async throws {
    let host = try host(configuration)
    let task = Task { try await host.run() }
    do {
      try await body(host)
    } catch {
      task.cancel()
      _ = try? await task.value
      throw error
    }
    task.cancel()
    _ = try? await task.value
  }

  /// Of gateways, as `deploy/kubernetes` has it: without it a real server makes none of their Pods.
  private static func makeServiceAccount(
    in namespace: String, _ api: APITransport
  ) async throws {
    let account: JSON = [
      "apiVersion": "v1", "kind": "ServiceAccount",
      "metadata": ["name": .string(GatewayWorkloads.serviceAccount)],
    ]
    let made = try await api.send(
      APIRequest(.post, path: "/api/v1/namespaces/\(namespace)/serviceaccounts", body: account))
    guard made.isSuccess else { throw made.failure }
  }

  enum Servers: String, Sendable {
    case fake, real

    /// For tests that inject no fault: a fake shows nothing that a real server does not.
    static var available: [Servers] { [RealServers.obstacle == nil ? .real : .fake] }
  }

  /// One for the time of `body`.
  static func with(
    _ servers: Servers = .fake, _ count: Int = 2, names: [String]? = nil,
    types: [ResourceType] = FakeAPIServer.allTypes, flags: [String: String] = [:],
    _ body: (KubernetesLab) async throws -> Void
  ) async throws {
    let kubeconfigs = servers == .real ? Self.kubeconfigs : []
    try #require(servers == .fake || kubeconfigs.count >= count)
    try await RealServers.inTurn(kubeconfigs) {
      let lab = try await KubernetesLab(
        count, names: names, kubeconfigs: kubeconfigs, types: types, flags: flags)
      do {
        try await body(lab)
      } catch {
        await lab.stop()
        throw error
      }
      await lab.stop()
    }
  }

  /// The first is admitted by its key, and sponsors the tokens of all others.
  private func join() async throws {
    for (index, cluster) in clusters.enumerated() {
      let token = try await token(for: index)
      let isReady = await eventually { cluster.host.currentPhase.0 == .unjoined }
      guard isReady else { throw CancellationError() }
      _ = try await cluster.host.join(token: token)
      if index == 0 { try await admitFirst() }
      let hasJoined = await eventually { cluster.host.currentPhase.0 == .joined }
      guard hasJoined else { throw CancellationError() }
    }
    var members = clusters.map { SliceMember(cluster: $0.name, namespaces: [namespace]) }
    members.sort { $0.cluster < $1.cluster }
    let manifest = SliceManifest(
      name: "blue",
      network: SliceNetwork(
        cidr: IPPrefix("10.11.0.0/16"), maxClusters: 16, topology: .fullMesh, overlay: .service),
      members: members)
    try await write(plan(manifest).writes)
  }

  func plan(_ manifest: SliceManifest) async throws -> SlicePlan {
    try await engine(0).read {
      try SlicePlan(applying: manifest, to: StateRegisters(state: $0.state))
    }
  }

  private func admitFirst() async throws {
    let key = try engine(0).identity.key.publicKey
    let before = try await snapshot()
    var builder = try ChangesetBuilder(
      clusterSet: genesis.id, under: genesis.id, signer: root.signer, snapshot: before,
      nowMilliseconds: Self.now)
    try await push([
      try builder.changeset(
        writes: [RegisterWrite(path: "cluster/\(clusters[0].name)", value: [:])],
        grant: Grant(subject: key, capabilities: [.own(clusters[0].name)]), after: before)
    ])
  }

  /// Signs a grant for a further peer of a cluster, and pushes it to `host` alone.
  func admit(_ key: PublicKey, to index: Int, at host: PeerHost) async throws {
    let before = try await snapshot()
    var builder = try ChangesetBuilder(
      clusterSet: genesis.id, under: genesis.id, signer: root.signer, snapshot: before,
      nowMilliseconds: Self.now)
    let grant = try builder.changeset(
      grant: Grant(subject: key, capabilities: [.own(clusters[index].name)]), after: before)
    _ = try await host.push(ChangesetCodec.encodeBatch([grant]), from: nil)
  }

  /// The first cluster's holds no secret.
  func token(for index: Int) async throws -> String {
    let seed = clusters[0].host.configuration.listen.description
    let sponsor = index == 0 ? nil : try engine(0).identity.key.publicKey
    let made = try MadeToken(
      TokenRequest(cluster: clusters[index].name, seeds: index == 0 ? [] : [seed]),
      genesis: genesis, choice: try GrantChoice(genesis: genesis, key: root.publicKey),
      chain: [], sponsor: sponsor, signer: root.signer, snapshot: try await snapshot(),
      nowMilliseconds: Self.now)
    if index > 0, let changeset = made.changeset { try await push([changeset]) }
    return made.token.text
  }

  /// What an admin signs.
  func write(_ writes: [RegisterWrite]) async throws {
    let before = try await snapshot()
    var builder = try ChangesetBuilder(
      clusterSet: genesis.id, under: genesis.id, signer: root.signer, snapshot: before,
      nowMilliseconds: Self.now)
    try await push(try builder.changesets(writes: writes, after: before))
  }

  /// What an admin changes in a slice.
  func change(_ plan: (RegisterSnapshot) throws -> ChangePlan) async throws {
    let writes = try plan(try await snapshot()).writes
    if !writes.isEmpty { try await write(writes) }
  }

  /// Ends the grants of a peer, through `host` or else the first cluster's peer.
  func revoke(_ key: PublicKey, at host: PeerHost? = nil) async throws {
    let host = host ?? clusters[0].host
    guard let engine = host.engine else { throw CancellationError() }
    let grants = try await engine.read { $0.state.grants(of: key).map(\.id) }
    let before = RegisterSnapshot(try await host.registers(scope: nil, prefix: ""))
    var builder = try ChangesetBuilder(
      clusterSet: genesis.id, under: genesis.id, signer: root.signer, snapshot: before,
      nowMilliseconds: Self.now)
    let change = try builder.changeset(
      floors: grants.map { Floor(grant: $0, time: .max, keep: []) }, after: before)
    _ = try await host.push(ChangesetCodec.encodeBatch([change]), from: nil)
  }

  private func engine(_ index: Int) throws -> PeerEngine {
    guard let engine = clusters[index].host.engine else { throw CancellationError() }
    return engine
  }

  private func snapshot() async throws -> RegisterSnapshot {
    guard clusters[0].host.engine != nil else { return RegisterSnapshot() }
    return RegisterSnapshot(try await clusters[0].host.registers(scope: nil, prefix: ""))
  }

  private func push(_ changesets: [Changeset]) async throws {
    _ = try await clusters[0].host.push(ChangesetCodec.encodeBatch(changesets), from: nil)
  }

  /// Ends the peers; their API servers stay.
  func leave() async {
    await services.triggerGracefulShutdown()
    _ = try? await task.value
  }

  func stop() async {
    await leave()
    for cluster in clusters {
      if cluster.fake == nil { await Self.clear(cluster.api, namespaces: [namespace, stranger]) }
      await cluster.api.shutdown()
      await cluster.fake?.stop()
    }
  }

  /// What gateways said last would stand for the next lab.
  private static func clear(_ api: APITransport, namespaces: [String]) async {
    var ids = namespaces.map { ObjectID(.namespaces, ObjectKey(name: $0)) }
    for type in [ResourceType.sliceGateways, .nodeNetworks] {
      let answer = try? await api.send(.list(type, namespace: ""))
      let items = answer.flatMap { try? JSON(parsing: $0.body) }?["items"]?.array ?? []
      ids += items.compactMap { KubernetesObject($0) }.map { ObjectID(type, $0.key) }
    }
    for id in ids { _ = try? await api.send(.delete(id, uid: "")) }
  }

  /// A namespace that takes no part in the slice.
  var stranger: String { "\(namespace)-other" }

  // MARK: What a user does

  func apply(
    _ type: ResourceType, _ name: String, labels: [String: String] = [:],
    _ members: [String: JSON?] = [:], in index: Int
  ) async throws {
    var object = KubernetesObject(type, ObjectKey(namespace: namespace, name: name), members)
    if !labels.isEmpty { object.json["metadata"]?["labels"] = .texts(labels) }
    var request = APIRequest.apply(object, type)
    request.target = request.target.replacing("fieldManager=starling", with: "fieldManager=user")
    let answer = try await clusters[index].api.send(request)
    guard answer.isSuccess else { throw answer.failure }
  }

  func delete(_ type: ResourceType, _ name: String, in index: Int) async throws {
    let id = ObjectID(type, ObjectKey(namespace: namespace, name: name))
    _ = try await clusters[index].api.send(.delete(id, uid: ""))
  }

  /// A Service with endpoints of its own making: the lab has no nodes.
  func service(
    _ name: String, ports: JSON = [["name": "http", "port": 80, "protocol": "TCP"]],
    pods: [String] = ["192.168.0.1"], spec: [String: JSON?] = [:], in index: Int
  ) async throws {
    var members: [String: JSON?] = ["ports": ports]
    members.merge(spec) { $1 }
    try await apply(.services, name, ["spec": .object(members)], in: index)
    try await endpoints(name, pods, in: index)
  }

  func endpoints(_ name: String, _ pods: [String], in index: Int) async throws {
    try await apply(
      .endpointSlices, "\(name)-x", labels: [ObjectNames.serviceName: name],
      [
        "addressType": "IPv4",
        "ports": [["name": "http", "port": 8080, "protocol": "TCP"]],
        "endpoints": .array(
          pods.map { ["addresses": [.string($0)], "conditions": ["ready": true]] }),
      ], in: index)
  }

  func export(_ name: String, in index: Int) async throws {
    try await apply(.serviceExports, name, in: index)
  }

  func get(_ type: ResourceType, _ name: String, in index: Int) async throws -> KubernetesObject? {
    let id = ObjectID(type, ObjectKey(namespace: namespace, name: name))
    let answer = try await clusters[index].api.sendPatiently(.get(id))
    guard answer.isSuccess else { return nil }
    return KubernetesObject(try JSON(parsing: answer.body))
  }

  func slices(of name: String, in index: Int) async throws -> [KubernetesObject] {
    let answer = try await clusters[index].api.send(
      .list(
        .endpointSlices, namespace: namespace,
        labelSelector: "\(MCS.serviceNameLabel)=\(name)"))
    let items = try JSON(parsing: answer.body)["items"]?.array ?? []
    return items.compactMap { KubernetesObject($0) }
  }

  /// Returns a condition once it has the expected value, or at the deadline.
  func settled(
    _ type: String, of name: String, in index: Int, on awaited: String
  ) async throws -> String {
    _ = try await eventually {
      try await self.condition(type, of: name, in: index) == awaited
    }
    return try await condition(type, of: name, in: index)
  }

  func condition(_ type: String, of name: String, in index: Int) async throws -> String {
    let export = try await get(.serviceExports, name, in: index)
    let found = export?.status["conditions"]?.array?.first { $0["type"]?.string == type }
    return "\(found?["status"]?.string ?? "-") \(found?["reason"]?.string ?? "-")"
  }
}

extension FakeAPIServer {
  var kubeconfig: String {
    """
    apiVersion: v1
    kind: Config
    current-context: fake
    clusters:
      - name: fake
        cluster:
          server: \(url)
          certificate-authority-data: \(Base64.encode(Array(identity.authorityPEM.utf8)))
    users: [{name: user, user: {token: t}}]
    contexts: [{name: fake, context: {cluster: fake, user: user}}]
    """
  }
}

/// Labs on real servers take turns: a peer takes for its own every object labelled as Starling's.
enum RealServers {
  private static let turns = Turns(1)

  static var obstacle: String? {
    KubernetesLab.kubeconfigs.count >= 2 ? nil : "needs real API servers: deploy/lab --api-servers"
  }

  static func inTurn(_ kubeconfigs: [String], _ body: () async throws -> Void) async throws {
    guard !kubeconfigs.isEmpty else { return try await body() }
    try await AdapterTrait.wait(for: turns)
    defer { turns.give() }
    try await body()
  }
}
