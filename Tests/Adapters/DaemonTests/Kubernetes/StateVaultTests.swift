import Base
import Foundation
import Kubernetes
import Membership
import Peer
import Replication
import Slices
import Testing

@testable import API
@testable import Admin
@testable import Daemon
@testable import Fixtures
@testable import Identity
@testable import KubernetesIO
@testable import PeerIO

/// A ClusterSet without volumes keeps its slices.
@Suite(.serialized, .adapter) struct StateVaultTests {
  private let label = RegisterWrite(path: "cluster/c9", value: [:])

  private func key(_ lab: KubernetesLab) throws -> String {
    try #require(lab.clusters[0].host.engine).identity.genesis.id.hex
  }

  /// Creates both Secrets in each cluster, waits until they are current, and returns those of the state.
  private func prepare(_ lab: KubernetesLab) async throws -> [SecretClient] {
    var secrets: [SecretClient] = []
    for index in lab.clusters.indices {
      secrets.append(try await lab.makeSecret("starling-state", in: index))
      let identity = try await lab.makeSecret("starling-identity", in: index)
      #expect(try await eventually { try await !identity.read().data.isEmpty })
    }
    for secret in secrets { #expect(try await becomesCurrent(secret, lab)) }
    return secrets
  }

  private func becomesCurrent(_ secret: SecretClient, _ lab: KubernetesLab) async throws -> Bool {
    let engine = try #require(lab.clusters[0].host.engine)
    return try await eventually {
      guard let bytes = try await secret.read()[try key(lab)] else { return false }
      let own = try await engine.read { $0.state.compared(.clusterset) }
      return try StateCopyCodec.decode(bytes).map(\.id).sorted() == own
    }
  }

  private func holds(
    _ host: PeerHost, _ condition: @escaping @Sendable (Peer) -> Bool
  ) async throws -> Bool {
    try await eventually { try await host.engine?.read(condition) == true }
  }

  private func exports(_ service: String, _ lab: KubernetesLab, at host: PeerHost) async throws
    -> Bool
  {
    let path = "slice/blue/export/c0/\(lab.namespace)/\(service)"
    return try await holds(host) { $0.state.value(path, scope: .slice("blue")) != nil }
  }

  /// The flags with which a cluster's peer has its former address.
  private func address(_ lab: KubernetesLab, _ index: Int) -> [String: String] {
    ["listen": lab.clusters[index].host.configuration.listen.description]
  }

  @Test(arguments: [1, 2]) func allPeersRestartWithoutVolumes(clusters: Int) async throws {
    try await KubernetesLab.with(.fake, clusters) { lab in
      let last = clusters - 1
      try await lab.service("web", in: 0)
      try await lab.export("web", in: 0)
      #expect(try await eventually { try await lab.get(.serviceImports, "web", in: last) != nil })
      let before = try await lab.get(.serviceImports, "web", in: last)?.uid
      _ = try await prepare(lab)
      await lab.leave()
      func check(_ hosts: [PeerHost]) async throws {
        for host in hosts {
          #expect(try await exports("web", lab, at: host))
          #expect(try await holds(host) { $0.isConfirmed && $0.state.conflictCount == 0 })
          #expect(try await eventually { try host.store.restoredMilliseconds() == nil })
        }
        #expect(try await lab.get(.serviceImports, "web", in: last)?.uid == before)
      }
      try await lab.pod(in: 0, flags: address(lab, 0)) { first in
        #expect(try await holds(first) { $0.state.slices == ["blue"] })
        guard clusters > 1 else { return try await check([first]) }
        #expect(try await first.engine?.read { $0.isBare } == true)
        try await lab.pod(in: 1, flags: address(lab, 1)) { try await check([first, $0]) }
      }
    }
  }

  @Test(arguments: [true, false])
  func bothPeersOfTheOnlyClusterRestartWithoutVolumes(secondReturns: Bool) async throws {
    try await KubernetesLab.with(.fake, 1) { lab in
      let secret = try await prepare(lab)[0]
      let identities = SecretClient("starling-identity", namespace: lab.namespace, secret.transport)
      let flags = [
        "listen": "127.0.0.1:\(try freePort())",
        "seeds": lab.clusters[0].host.configuration.listen.description,
      ]
      try await lab.pod("starling-1", in: 0, flags: flags) { second in
        #expect(await eventually { second.currentPhase.0 == .waiting })
        try await lab.admit(second.key.publicKey, to: 0, at: second)
        #expect(try await holds(second) { $0.isConfirmed && $0.state.slices == ["blue"] })
        #expect(try await becomesCurrent(secret, lab))
        #expect(try await eventually { try await identities.read()["starling-1.json"] != nil })
      }
      await lab.leave()
      try await lab.pod(in: 0, flags: address(lab, 0)) { first in
        // A StatefulSet starts the second Pod only after the first one is ready.
        #expect(await eventually { await first.readiness().isReady() })
        #expect(try await holds(first) { $0.isBare && $0.state.slices == ["blue"] })
        try await lab.service("web", in: 0)
        try await lab.export("web", in: 0)
        func waits() async throws -> [APIWarning] {
          try await first.status().warnings.filter { $0.title == "StateUnconfirmed" }
        }
        #expect(try await eventually { try await !waits().isEmpty })
        #expect(try await waits().map { $0.detail.contains("waits for the other peer") } == [true])
        if secondReturns {
          try await lab.pod("starling-1", in: 0, flags: flags) { second throws in
            for host in [first, second] { #expect(try await exports("web", lab, at: host)) }
            #expect(try await holds(first) { !$0.isBare })
          }
        } else {
          let sibling = try await first.engine?.read { peer in
            peer.admitted.values.first { $0.id != peer.id }?.key
          }
          try await lab.revoke(try #require(sibling), at: first)
          #expect(try await exports("web", lab, at: first))
        }
        #expect(try await waits().isEmpty)
      }
    }
  }

  @Test func onlyAChangeOfTheClusterSetIsWritten() async throws {
    try await KubernetesLab.with(.fake, 1) { lab in
      try await lab.service("web", in: 0)
      try await lab.export("web", in: 0)
      #expect(try await exports("web", lab, at: lab.clusters[0].host))
      let secret = try await prepare(lab)[0]
      let fake = try #require(lab.clusters[0].fake)
      func writes() -> Int {
        fake.edit {
          $0.requests.count { $0.method == "PATCH" && $0.target.contains("starling-state") }
        }
      }
      let before = writes()
      try await lab.endpoints("web", ["192.168.0.2", "192.168.0.3"], in: 0)
      try await lab.service("more", in: 0)
      try await lab.export("more", in: 0)
      #expect(try await exports("more", lab, at: lab.clusters[0].host))
      try await lab.write([label])
      #expect(try await becomesCurrent(secret, lab))
      #expect(writes() == before + 1)
    }
  }

  @Test func anOlderPeerLearnsFromTheCopyAndKeepsIt() async throws {
    try await KubernetesLab.with(.fake, 1) { lab in
      let (secret, key) = (try await prepare(lab)[0], try self.key(lab))
      let old = try #require(try await secret.read()[key])
      try await lab.write([label])
      #expect(try await becomesCurrent(secret, lab))
      await lab.leave()
      let new = try #require(try await secret.read()[key])
      let volume = TemporaryDirectory()
      try await secret.write([key: old], over: SecretClient.Content())
      try await lab.pod(in: 0, on: volume, flags: address(lab, 0)) { host throws in
        #expect(try await holds(host) { !$0.isBare && !$0.state.isAdmitted("c9") })
      }
      try await secret.write([key: new], over: SecretClient.Content())
      try await lab.pod(in: 0, on: volume, flags: address(lab, 0)) { host throws in
        #expect(try await holds(host) { $0.state.isAdmitted("c9") })
      }
      let kept = try StateCopyCodec.decode(try #require(try await secret.read()[key]))
      #expect(kept.contains { $0.writes.contains { $0.path == "cluster/c9" } })
    }
  }

  @Test func aCopyThatCannotBeKeptIsReportedAndStays() async throws {
    try await KubernetesLab.with(.fake, 1) { lab in
      let host = lab.clusters[0].host
      func reports(_ text: String) async -> Bool {
        await eventually { host.stateCopyProblem?.detail.contains(text) == true }
      }
      #expect(await reports("cannot be read or written"))
      let (secret, key) = (try await prepare(lab)[0], try self.key(lab))
      #expect(await eventually { host.stateCopyProblem == nil })
      let good = try #require(try await secret.read()[key])

      // That of another ClusterSet takes all the room.
      let foreign = [UInt8](repeating: 1, count: StateVault.sizeLimit - good.count)
      try await secret.write(["other": foreign], over: SecretClient.Content())
      try await lab.write([label])
      #expect(await reports("holds 1 MiB"))
      #expect(try await secret.read()[key] == good)

      let damaged = Array(good.dropLast())
      try await secret.write([key: damaged], removing: ["other"], over: SecretClient.Content())
      #expect(await reports("is damaged"))
      await lab.leave()
      let volume = TemporaryDirectory()
      await #expect(throws: StateVault.Failure.self) {
        try await lab.pod(in: 0, on: volume) { _ in }
      }
      #expect(try await secret.read()[key] == damaged)
      try await secret.write([key: good], over: SecretClient.Content())
      try await lab.pod(in: 0, on: volume) { host throws in
        #expect(try await holds(host) { $0.state.slices == ["blue"] })
      }
    }
  }

  @Test func aDamagedCopyDoesNotStopAPeerThatHasOthers() async throws {
    try await KubernetesLab.with { lab in
      let secret = try await prepare(lab)[1]
      try await secret.write([try key(lab): [1, 2, 3]], over: SecretClient.Content())
      await lab.leave()
      try await lab.pod(in: 1) { host throws in
        #expect(try await holds(host) { $0.isBare && $0.state.slices.isEmpty })
      }
    }
  }

  @Test func largeCopiesHaveSeveralFrames() async throws {
    try await KubernetesLab.with(.fake, 1) { lab in
      let engine = try #require(lab.clusters[0].host.engine)
      let few = try await engine.read { StateCopy(of: $0.state).changesets }
      let many = Array(repeatElement(few, count: 2_000).joined())
      #expect(many.reduce(0) { $0 + $1.body.count } > StreamFrame.maximumBytes)
      #expect(try StateCopyCodec.decode(StateCopyCodec.encode(many)).map(\.id) == many.map(\.id))
    }
  }
}
