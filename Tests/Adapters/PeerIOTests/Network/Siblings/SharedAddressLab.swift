import Base
import Logging
import Membership
import NIOCore
import NIOPosix
import POSIX
import Peer
import Replication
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
@testable import PeerIO

/// Clusters of two peers on loopback addresses, each cluster behind one `FakeBalancer`.
final class SharedAddressLab {
  struct Cluster {
    var balancer: FakeBalancer
    var peers: [PeerEngine]
  }

  /// Whether the first cluster's second peer was bare at the moment of its admission.
  let wasBareAtAdmission = Inbox<Bool>()
  private let root = SigningKey()
  private let genesis: Genesis
  private let port: UInt16
  private var hosts: [(host: PeerHost, task: Task<Void, any Error>, files: TemporaryDirectory)] = []
  private var balancers: [FakeBalancer] = []

  static let patience: Duration = .seconds(300)
  private static var now: UInt64 { SystemClock.now.wallMilliseconds }

  private init() throws {
    genesis = try ClusterSetMaker.make(
      name: "lab", keys: [root.publicKey], threshold: 1, nowMilliseconds: Self.now)
    port = UInt16(try freePort())
  }

  static func with(_ body: (SharedAddressLab) async throws -> Void) async throws {
    let lab = try SharedAddressLab()
    do {
      try await body(lab)
    } catch {
      await lab.stop()
      throw error
    }
    await lab.stop()
  }

  private func stop() async {
    for (_, task, _) in hosts { task.cancel() }
    for (_, task, _) in hosts { _ = await task.result }
    for balancer in balancers { await balancer.stop() }
  }

  /// Returns 127.0.0.`number` with the lab's port. The first cluster has the shared address 10, and its peers 11 and 12.
  func address(_ number: Int) -> IPEndpoint {
    IPEndpoint(IPAddress(v4: 0x7f00_0000 + UInt32(number)), port: port)
  }

  /// Starts a cluster. The first one's peers are admitted by key and have no seed; later ones join with tokens.
  ///
  /// - Parameters:
  ///   - targets: the peers to which the balancer sends.
  ///   - whileAlone: gets the first peer before the second starts.
  func addCluster(
    _ name: String, targets: [Int], whileAlone: (PeerEngine) async throws -> Void = { _ in }
  ) async throws -> Cluster {
    let (isFirst, base) = (balancers.isEmpty, 10 * (balancers.count + 1))
    let pods = [address(base + 1), address(base + 2)]
    let balancer = try await FakeBalancer(at: address(base), targets: targets.map { pods[$0] })
    balancers.append(balancer)
    var peers: [PeerEngine] = []
    for pod in pods {
      if let first = peers.first { try await whileAlone(first) }
      let host = try await start(at: pod, advertising: address(base))
      _ = try await host.join(token: try await token(for: name, isInvitation: isFirst))
      let engine = try #require(host.engine)
      engine.setSiblings(pods.filter { $0 != pod }.map(\.address))
      if isFirst {
        if !peers.isEmpty { observeAdmission(engine) }
        _ = try await push(
          writes: peers.isEmpty ? [RegisterWrite(path: "cluster/\(name)", value: [:])] : [],
          grant: Grant(subject: engine.identity.key.publicKey, capabilities: [.own(name)]))
      }
      try #require(await eventually { host.currentPhase.0 == .joined })
      engine.answerQueries { _, question in question }
      peers.append(engine)
    }
    return Cluster(balancer: balancer, peers: peers)
  }

  private func observeAdmission(_ engine: PeerEngine) {
    engine.observe { [wasBareAtAdmission] change in
      if case .admission = change { wasBareAtAdmission.add([engine.withPeer { $0.isBare }]) }
    }
  }

  private func start(at pod: IPEndpoint, advertising shared: IPEndpoint) async throws -> PeerHost {
    let files = TemporaryDirectory()
    let flags = [
      "dataDir": files.path, "listen": "\(pod)", "advertise": "\(shared)", "api.listen": "",
      "metrics.listen": "", "gateway.listen": "",
    ]
    let host = try PeerHost(
      configuration: try DaemonConfiguration(ConfigurationLoader(flags: flags)),
      group: MultiThreadedEventLoopGroup.singleton, registry: MetricsRegistry(),
      logger: Logger(label: "lab") { _ in SwiftLogNoOpLogHandler() })
    hosts.append((host, Task { try await host.run() }, files))
    try #require(await eventually { host.currentPhase.0 == .unjoined })
    return host
  }

  /// Returns a token whose seed is the first cluster's shared address.
  func token(for cluster: String, isInvitation: Bool = false) async throws -> String {
    let made = try MadeToken(
      TokenRequest(cluster: cluster, seeds: isInvitation ? [] : ["\(address(10))"]),
      genesis: genesis, choice: try GrantChoice(genesis: genesis, key: root.publicKey), chain: [],
      sponsor: isInvitation ? nil : hosts[0].host.key.publicKey, signer: root.signer,
      snapshot: try await snapshot(), nowMilliseconds: Self.now)
    if !isInvitation, let changeset = made.changeset {
      _ = try await hosts[0].host.push(ChangesetCodec.encodeBatch([changeset]), from: nil)
    }
    return made.token.text
  }

  private func snapshot() async throws -> RegisterSnapshot {
    guard hosts[0].host.engine != nil else { return RegisterSnapshot() }
    return RegisterSnapshot(try await hosts[0].host.registers(scope: nil, prefix: ""))
  }

  private func push(
    writes: [RegisterWrite] = [], grant: Grant, to engine: PeerEngine? = nil
  ) async throws -> Digest {
    let before = try await snapshot()
    var builder = try ChangesetBuilder(
      clusterSet: genesis.id, under: genesis.id, signer: root.signer, snapshot: before,
      nowMilliseconds: Self.now)
    let changeset = try builder.changeset(writes: writes, grant: grant, after: before)
    let receiver = try #require(engine ?? hosts[0].host.engine)
    _ = try await receiver.submit(ChangesetCodec.encodeBatch([changeset]), from: nil)
    return changeset.id
  }

  /// Closes a peer's sockets without a goodbye.
  func kill(_ engine: PeerEngine) async {
    let transports = engine.transports.withLock { $0 }
    await transports?.datagrams.close()
    await transports?.streams.shutdown()
  }

  /// Waits until no peer warns that others cannot connect. A peer that was alone behind a balancer that sent elsewhere
  /// is right to warn, until the others have tried again.
  func expectNoWarning(from peers: [PeerEngine]) async {
    for peer in peers {
      #expect(
        await eventually(within: Self.patience) { await peer.clustersUnableToConnect().isEmpty })
    }
  }

  /// Checks gossip, datagrams, streams and the tracking of a change from each peer to all others.
  func expectContact(from peers: [PeerEngine], alsoTo more: [NodeID] = []) async throws {
    for peer in peers {
      let others = Set(peers.map(\.nodeID) + more).subtracting([peer.nodeID])
      for other in others {
        try #require(
          try await eventually(within: Self.patience) {
            try await peer.read { $0.membership.state(of: other).isPresent }
          })
        #expect(await peer.echoes(other, timeout: Self.patience))
        #expect(await peer.query(other, Array("activity".utf8), timeout: Self.patience) != nil)
      }
      let grant = Grant(subject: SigningKey().publicKey, capabilities: [.read])
      let id = try await push(grant: grant, to: peer)
      let progress = try #require(try await peer.progress(of: id, timeout: Self.patience))
      let confirmed = Inbox<NodeID>()
      let reading = Task { for await step in progress { confirmed.add([step.node]) } }
      defer { reading.cancel() }
      #expect(await eventually(within: Self.patience) { others.isSubset(of: confirmed.all) })
    }
  }
}
