import Base
import Logging
import NIOCore
import NIOPosix
import POSIX
import Peer
import Replication
import Synchronization
import Wire

@testable import Admin
@testable import Daemon
@testable import Fixtures
@testable import Host
@testable import Identity
@testable import PeerIO
@testable import Sockets

/// A peer's engine on a store of its own, without a network. The root key signs its changes.
struct LoneEngine: Sendable {
  let store: ChangesetStore
  let engine: PeerEngine
  private let root: SigningKey
  private let clock = Clock()

  /// Each changeset has a time of its own.
  private final class Clock: Sendable {
    let last = Atomic<UInt64>(HybridTime(milliseconds: SystemClock.now.wallMilliseconds).rawValue)
  }

  init(_ directory: String) async throws {
    root = SigningKey()
    let genesis = try ClusterSetMaker.make(
      name: "lone", keys: [root.publicKey], threshold: 1,
      nowMilliseconds: SystemClock.now.wallMilliseconds)
    store = try ChangesetStore(directory: directory)
    let identity = PeerIdentity(
      genesis: genesis, cluster: "a", key: try PeerIdentity.key(in: directory),
      authority: try ClusterCA.openOrCreate(
        directory: directory, cluster: "a", clusterSet: genesis.id))
    engine = PeerEngine(
      identity: identity, state: ReplicatedState(genesis: genesis, crypto: .sodium), bootEpoch: 1,
      addresses: [], seeds: [], limits: try DaemonConfiguration(ConfigurationLoader()).limits,
      clockTolerance: .seconds(1), isRestored: false, missing: nil, hasPlatform: false,
      joining: nil,
      store: store,
      loop: MultiThreadedEventLoopGroup.singleton.next(), strangers: StrangerBudget(),
      metrics: PeerMetrics(MetricsRegistry()),
      logger: Logger(label: "lone") { _ in SwiftLogNoOpLogHandler() })
    try await engine.loop.submit { [engine] in engine.handle(.start) }.get()
  }

  /// The n-th write to a register; it takes the place of the one before.
  func change(_ path: String, _ version: UInt64, bytes: Int = 100) throws -> Changeset {
    var seen = VersionVector()
    seen.include(root.publicKey, version - 1)
    let write = Write(
      path: path, value: .bytes(Sodium.randomBytes(bytes)), counter: version, context: seen)
    let draft = Changeset(
      id: .zero, body: [], endorsements: [], clusterSet: engine.identity.genesis.id,
      under: engine.identity.genesis.id, author: root.publicKey,
      time: HybridTime(rawValue: clock.last.wrappingAdd(1, ordering: .relaxed).newValue),
      writes: [write])
    return ChangesetCodec.seal(draft, crypto: .sodium).signed(by: root.signer)
  }

  func submit(_ changesets: [Changeset]) async throws -> [Peer.Verdict] {
    try await engine.submit(ChangesetCodec.encodeBatch(changesets), from: nil)
  }

  /// As another peer's push brings it: no client waits for an answer.
  func relay(_ changeset: Changeset) async throws {
    try await engine.loop.submit { [engine] in
      engine.handle(.submitted([changeset], ticket: .max))
    }.get()
  }

  /// What a peer knows that starts from these files.
  static func state(in directory: String, genesis: Genesis) throws -> ReplicatedState {
    let store = try ChangesetStore(directory: directory)
    defer { store.close() }
    return try StateLoading.load(from: store, genesis: genesis, cluster: "a", now: SystemClock.now)
      .state
  }
}
