import Base
import Foundation
import Glibc
import Logging
import Membership
import NIOPosix
import POSIX
import Peer
import Replication
import Slices
import Testing
import Wire

@testable import API
@testable import Admin
@testable import Daemon
@testable import Fixtures
@testable import Host
@testable import Identity
@testable import PeerIO

@Suite("Identity file", .serialized, .adapter)
struct IdentityFileTests {
  let directory = TemporaryDirectory()
  private let logger = Logger(label: "identity") { _ in SwiftLogNoOpLogHandler() }

  private func configuration() async throws -> DaemonConfiguration {
    try DaemonConfiguration(
      ConfigurationLoader(flags: [
        "dataDir": directory.path, "listen": "127.0.0.1:\(try freePort())",
      ]))
  }

  /// Runs a peer until `body` is over.
  private func run<T>(_ body: (PeerHost) async throws -> T) async throws -> T {
    let host = try PeerHost(
      configuration: try await configuration(), group: MultiThreadedEventLoopGroup.singleton,
      registry: MetricsRegistry(), logger: logger)
    let task = Task { try await host.run() }
    let result = try await body(host)
    task.cancel()
    _ = try? await task.value
    return result
  }

  private func join() async throws -> Base.Digest {
    let root = SigningKey()
    let now = SystemClock.now.wallMilliseconds
    let genesis = try ClusterSetMaker.make(
      name: "prod", keys: [root.publicKey], threshold: 1, nowMilliseconds: now)
    let key = SigningKey()
    var builder = try ChangesetBuilder(
      clusterSet: genesis.id, under: genesis.id, signer: root.signer, snapshot: RegisterSnapshot(),
      nowMilliseconds: now)
    // A token of release 0.1.0: the peer enrols itself.
    let grant = try builder.changeset(
      writes: [RegisterWrite(path: "cluster/a", value: [:])],
      grant: Grant(subject: key.publicKey, capabilities: [.enrol("a")]), after: RegisterSnapshot())
    let token = JoinToken(
      genesis: genesis, cluster: "a", seeds: ["127.0.0.1:9"], privateKey: key.seed,
      grant: grant.id, chain: [grant])
    try await run { host in
      #expect(await eventually { host.currentPhase.0 == .unjoined })
      _ = try await host.join(token: token.text)
      _ = try PeerIdentity.gatewayKey(0, in: host.store)
      await IdentityFile.update(
        try #require(host.engine), seeds: ["127.0.0.1:9"], logger: logger)
    }
    return genesis.id
  }

  @Test func formerAddressesPushOutNoCurrentOne() async throws {
    _ = try await join()
    var old = try IdentityBundle(json: Files.read(directory.file("identity.json")).bytes)
    var current = old
    old.seeds = (0..<IdentityBundle.seedLimit).map { "10.0.0.\($0):7946" }.sorted()
    current.seeds = ["203.0.113.1:7946"]
    #expect(current.keepingOthers(of: old.json).seeds == old.seeds.dropLast() + current.seeds)
  }

  @Test("without its store, its key or its CA a peer comes back as itself")
  func comesBack() async throws {
    let clusterSet = try await join()
    let names = ["peer.key", "ca.pem", "gateway-key"]
    let before = try names.map { try Files.read(directory.file($0), limit: 9_999).bytes }
    #expect(try Files.read(directory.file("identity.json"), limit: 99_999).mode == 0o600)
    for lost in [["state.db"], ["peer.key", "ca.pem"], ["state.db", "state.db-wal"] + names] {
      for name in lost { unlink(directory.file(name)) }
      try await run { host in
        #expect(await eventually { host.currentPhase.0 == .joined })
        let engine = try #require(host.engine)
        #expect(engine.identity.genesis.id == clusterSet && engine.identity.cluster == "a")
        #expect(try await engine.read { $0.admitted[engine.nodeID] } != nil)
        // It does not know its earlier writes.
        if lost.contains("state.db") { #expect(try host.store.restoredMilliseconds() != nil) }
      }
      let after = try names.map { try Files.read(directory.file($0), limit: 9_999).bytes }
      #expect(after == before)
    }
  }

  @Test("a damaged identity file stops nothing, and that of another key is not taken")
  func notTaken() async throws {
    _ = try await join()
    let good = try Files.read(directory.file("identity.json"), limit: 99_999).bytes
    try Files.replace(directory.file("identity.json"), with: Array(good.dropLast(40)))
    try await run { host in
      #expect(await eventually { host.currentPhase.0 == .joined })
    }
    #expect(try Files.read(directory.file("identity.json"), limit: 99_999).bytes == good)

    unlink(directory.file("state.db"))
    unlink(directory.file("peer.key"))
    try KeyFile.write(SigningKey(), to: directory.file("peer.key"), passphrase: nil)
    try await run { host in
      #expect(await eventually { host.currentPhase.0 == .unjoined })
    }
  }

  @Test("a key that cannot be restored is an error that names the file and the reason")
  func notRestored() async throws {
    _ = try await join()
    let key = directory.file("peer.key")
    unlink(key)
    mkdir(key, 0o700)
    defer { rmdir(key) }
    let settings = try await configuration()
    #expect(throws: StorageError.unusable(path: key, reason: "Is a directory")) {
      _ = try PeerHost(
        configuration: settings, group: MultiThreadedEventLoopGroup.singleton,
        registry: MetricsRegistry(), logger: logger)
    }
  }
}
