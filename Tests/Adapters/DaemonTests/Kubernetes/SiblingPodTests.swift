import Base
import Foundation
import Kubernetes
import Peer
import Replication
import Testing
import Wire

@testable import API
@testable import Daemon
@testable import Fixtures
@testable import Identity
@testable import KubernetesIO
@testable import PeerIO

/// The Pods of these tests are further peers of the lab's second cluster, with an identity Secret of their own.
@Suite(.serialized, .adapter) struct SiblingPodTests {
  private let flags = ["kubernetes.identitySecret": "pods"]

  private func flags(_ tokens: String...) -> [String: String] {
    flags.merging(["joinToken": tokens.joined(separator: "\n")]) { $1 }
  }

  private func with(_ body: (KubernetesLab, SecretClient) async throws -> Void) async throws {
    try await KubernetesLab.with(types: FakeAPIServer.allTypes + [IdentityVault.statefulSets]) {
      try await body($0, try await $0.makeSecret("pods", in: 1))
    }
  }

  private func scale(_ lab: KubernetesLab, to replicas: Int64) async throws {
    let spec: JSON = ["replicas": .integer(replicas)]
    try await lab.apply(IdentityVault.statefulSets, "starling", ["spec": spec], in: 1)
  }

  private func replicas(_ lab: KubernetesLab) async throws -> JSON? {
    try await lab.get(IdentityVault.statefulSets, "starling", in: 1)?.spec["replicas"]
  }

  private func reaches(_ phase: APIStatus.Phase, _ host: PeerHost) async -> Bool {
    await eventually { host.currentPhase.0 == phase }
  }

  private func saves(_ pod: String, in secret: SecretClient) async throws -> Bool {
    try await eventually { try await secret.read()["\(pod).json"] != nil }
  }

  private func joinRefusals(_ lab: KubernetesLab) async throws -> Int {
    var query = APILogQuery()
    query.rejected = true
    return try await lab.clusters[0].host.log(query).count { "\($0)".contains("join request") }
  }

  @Test func theFirstPeerStartsTheSecondOnce() async throws {
    try await with { lab, secret in
      let (first, spare) = (try await lab.token(for: 1), try await lab.token(for: 1))
      try await scale(lab, to: 1)
      let fake = try #require(lab.clusters[1].fake)
      fake.edit {
        $0.faults = [
          .init(
            prefix: "PATCH statefulsets/scale", times: 1_000,
            effect: .refuse(403, reason: "Forbidden", retryAfter: nil))
        ]
      }
      try await lab.pod("starling-0", in: 1, flags: flags(first, spare)) { _ throws in
        #expect(try await saves("starling-0", in: secret))
        #expect(try await secret.read()[IdentityVault.spareKey] == Array(spare.utf8))
      }
      #expect(try await replicas(lab) == 1)
      fake.edit { $0.faults = [] }
      // The Pod has lost its data directory before it could scale.
      try await lab.pod("starling-0", in: 1, flags: flags(first, spare)) { one in
        #expect(try await eventually { try await secret.read()[IdentityVault.scalingKey] == nil })
        #expect(try await replicas(lab) == 2)
        try await scale(lab, to: 1)
        try await lab.pod("starling-1", in: 1, flags: flags(first)) { two in
          #expect(await reaches(.joined, two))
          #expect(try await eventually { try await two.engine?.read { $0.isConfirmed } == true })
          let (own, other) = (try #require(two.engine).identity, try #require(one.engine).identity)
          #expect(own.key.publicKey != other.key.publicKey)
          #expect(own.authority.certificate == other.authority.certificate)
          #expect(try await saves("starling-1", in: secret))
        }
      }
      #expect(try await secret.read().data.keys.sorted() == ["starling-0.json", "starling-1.json"])
      #expect(try await replicas(lab) == 1)
      #expect(try await joinRefusals(lab) == 0)
    }
  }

  @Test func anAdminsNumberOfReplicasStands() async throws {
    try await with { lab, secret in
      try await scale(lab, to: 3)
      try await lab.pod("starling-0", in: 1, flags: flags) { host in
        let tokens = [try await lab.token(for: 1), try await lab.token(for: 1)]
        _ = try await host.join(token: tokens.joined(separator: "\n"))
        #expect(try await saves("starling-0", in: secret))
        #expect(try await eventually { try await secret.read()[IdentityVault.scalingKey] == nil })
        #expect(try await replicas(lab) == 3)
      }
    }
  }

  enum Admission: CaseIterable { case atAnotherPeer, inThePod, byToken }

  /// The second Pod starts first, and has the first one's token in its environment.
  @Test(arguments: Admission.allCases)
  func withoutASpareTokenItWaits(_ admission: Admission) async throws {
    try await with { lab, secret in
      let flags = self.flags(try await lab.token(for: 1))
      let volume = TemporaryDirectory()
      try await lab.pod("starling-1", in: 1, on: volume, flags: flags) { two in
        #expect(await reaches(.unjoined, two))
        try await lab.pod("starling-0", in: 1, flags: flags) { _ throws in
          #expect(await reaches(.waiting, two))
        }
      }
      try await lab.pod("starling-1", in: 1, on: volume, flags: flags) { two in
        #expect(await reaches(.waiting, two))
        let status = try await two.status()
        #expect(status.cluster == "c1")
        switch admission {
        case .atAnotherPeer: try await lab.admit(status.key, to: 1, at: lab.clusters[0].host)
        case .inThePod: try await lab.admit(status.key, to: 1, at: two)
        case .byToken: _ = try await two.join(token: try await lab.token(for: 1))
        }
        #expect(try await saves("starling-1", in: secret))
        #expect(try await eventually { try await two.engine?.read { !$0.isBare } == true })
        #expect(await eventually { two.store.missingState == nil })
      }
      #expect(try await joinRefusals(lab) == 0)
    }
  }

  @Test func aRefusedSpareTokenLeavesItWaiting() async throws {
    try await with { lab, secret in
      let (first, spare) = (try await lab.token(for: 1), try await lab.token(for: 1))
      try await lab.pod("starling-0", in: 1, flags: flags(first, spare)) { _ throws in
        #expect(try await saves("starling-0", in: secret))
      }
      try await lab.pod("elsewhere", in: 1, flags: ["joinToken": spare]) {
        #expect(await reaches(.joined, $0))
      }
      try await lab.pod("starling-1", in: 1, flags: flags) { two in
        #expect(await reaches(.waiting, two))
        #expect(try await eventually { try await joinRefusals(lab) == 1 })
        try await lab.admit(two.key.publicKey, to: 1, at: lab.clusters[0].host)
        #expect(await reaches(.joined, two))
      }
    }
  }

  @Test func listsOfTokens() async throws {
    try await with { lab, _ in
      let (one, two) = (try await lab.token(for: 1), try await lab.token(for: 1))
      let wrapped = "\(one.prefix(70))\r\n\(one.dropFirst(70))\r\n\r\n\(two)\r\n"
      let tokens = try JoinToken.list(wrapped)
      #expect(tokens.map(\.text) == [one, two])
      let other = try await lab.token(for: 0)
      for text in ["", JoinToken.prefix, "x\(one)", one + other, String(repeating: one, count: 9)] {
        #expect(throws: APIProblem.self) { try JoinToken.list(text) }
      }

      let end = try #require(tokens[0].chain.last?.grant?.notAfterMilliseconds)
      let now = Now(instant: .zero, wallMilliseconds: end)
      #expect(tokens[0].isSpare(used: tokens[1].chain, now: now))
      #expect(!tokens[0].isSpare(used: tokens[0].chain, now: now))
      #expect(!tokens[0].isSpare(used: [], now: Now(instant: .zero, wallMilliseconds: end + 1)))
      var reserved = try JoinToken.list(other)[0]
      #expect(!reserved.isSpare(used: [], now: now))
      reserved.reservedKey = tokens[0].privateKey
      #expect(reserved.isSpare(used: tokens[1].chain, now: now))
      #expect(!reserved.isSpare(used: tokens[0].chain, now: now))

      try await lab.pod(in: 1, flags: ["platform": "none"]) { host in
        let problem = await #expect(throws: APIProblem.self) { try await host.join(token: wrapped) }
        #expect(problem?.fix == "Give each peer one line.")
        #expect(host.engine == nil)
      }
    }
  }

  @Test func aPeerThatStopsIsNotReadyAndStillAnswers() async throws {
    try await KubernetesLab.with(.fake, 1, flags: ["kubernetes.stopDelay": "5s"]) { lab throws in
      let cluster = lab.clusters[0]
      let name = "none.\(lab.namespace).svc.clusterset.local"
      #expect(
        await eventually { (try? NameQuery.answer(name, at: cluster.dns)) == ["NXDOMAIN"] })
      let began = ContinuousClock.now
      let leaving = Task { await lab.leave() }
      #expect(await reaches(.stopping, cluster.host))
      #expect(await !cluster.host.readiness().isReady())
      #expect(try NameQuery.answer(name, at: cluster.dns) == ["NXDOMAIN"])
      await leaving.value
      #expect(ContinuousClock.now - began >= .seconds(5))
    }
  }
}
