import Base
import Kubernetes
import Replication
import Synchronization
import Testing
import Wire

@testable import API
@testable import Admin
@testable import Fixtures
@testable import Identity
@testable import KubernetesIO

@Suite(.adapter) struct SecondPeerTests {
  private func session(_ directory: TemporaryDirectory) throws -> AdminSession {
    let peer = "unix://\(directory.file("none.sock"))"
    let session = try AdminSession(
      .init(config: directory.file("admin/config.yaml"), peer: peer), environment: [:])
    _ = try session.makeClusterSet(ClusterSetRequest(name: "prod", isEncrypted: false))
    return try session.reloaded()
  }

  @Test func oneAdmissionLetsBothPeersOfTheFirstClusterIn() async throws {
    let directory = TemporaryDirectory()
    let admin = try session(directory)
    let tokens = try await admin.makeTokens(TokenRequest(cluster: "eu"), peers: 2).map(\.token)
    #expect(tokens.map(\.kind) == [.invitation, .invitation] && tokens[0].reservedKey.isEmpty)
    let reserved = try #require(SigningKey(seed: tokens[1].reservedKey))

    func admit(_ key: PublicKey, to name: String) async throws -> [Grant] {
      let file = directory.file(name)
      try await admin.admit(AdmissionRequest(cluster: "eu", key: key, file: file), .table)
      return try SignedChangesetFile.read(try TextFile.read(file), file: file).compactMap(\.grant)
    }
    let first = SigningKey().publicKey
    let grants = try await admit(first, to: "first")
    #expect(grants.map(\.capabilities) == [[.own("eu")], [.enrol("eu")]])
    #expect(grants.last?.subject == first && grants.last?.joinKey == reserved.publicKey)
    // The reserved key never gets a second grant.
    #expect(try await admit(SigningKey().publicKey, to: "other").count == 1)

    let later = try await admin.makeTokens(TokenRequest(cluster: "us"), peers: 2).map(\.token)
    #expect(later.map(\.kind) == [.sponsored, .sponsored] && later[0].grant != later[1].grant)
  }

  @Test func joinPassesOnAllTokensOfOneCluster() throws {
    let genesis = try AdminWorld().genesis
    let first = JoinToken(invitationTo: "eu", of: genesis).text
    let second = JoinToken(invitationTo: "eu", of: genesis, seeds: ["192.0.2.1:7946"]).text
    let wrapped = "\(second.prefix(40))\n\(second.dropFirst(40))"
    #expect(try JoinWork.token("\(first)\r\n\(wrapped)\n") == "\(first)\n\(second)")
    let other = JoinToken(invitationTo: "us", of: genesis).text
    for text in ["", "text \(first)", "\(first)\n\(JoinToken.prefix)", "\(first)\n\(other)"] {
      #expect(throws: AdminError.self) { try JoinWork.token(text) }
    }
  }

  @Test func anAttemptThatHangsDelaysNoOther() async throws {
    let hanging = Mutex<CheckedContinuation<Void, Never>?>(nil)
    let (discarded, sink) = AsyncStream.makeStream(of: String.self)
    let winner = try await firstAnswer(
      of: ["dead", "alive"], stagger: .milliseconds(10), limit: .seconds(600),
      discard: { (late: String) in sink.yield(late) },
      { name in
        if name == "dead" {
          await withCheckedContinuation { continuation in hanging.withLock { $0 = continuation } }
        }
        while hanging.withLock({ $0 == nil }) { await Task.yield() }
        return name
      })
    #expect(winner == "alive")
    hanging.withLock { $0?.resume() }
    var late = discarded.makeAsyncIterator()
    #expect(await late.next() == "dead")
  }

  @Test func withoutAnAnswerTheFirstErrorIsThrown() async {
    await #expect(throws: TransportFailure.timedOut) {
      try await firstAnswer(of: [0], limit: .milliseconds(10)) { _ in
        try await Task.sleep(for: .seconds(600))
      }
    }
    await #expect(throws: APIFailure(code: 403)) {
      try await firstAnswer(of: [0, 1], stagger: .zero, limit: .seconds(600)) { _ -> Int in
        throw APIFailure(code: 403)
      }
    }
  }

  @Test func aDeadNodeIsNotAMissingRight() {
    func explain(_ failure: APIFailure) -> AdminError {
      KubernetesPeer.explain(
        failure, of: [ObjectKey(namespace: "mesh", name: "starling-0")], .kubernetes(context: "eu"))
    }
    let dead = explain(APIFailure(code: 500, message: "error dialing backend: no route to host"))
    #expect(dead.status == .unreachable && !dead.fix.contains("portforward"))
    #expect(dead.fix.contains("kubectl --context eu -n mesh get pods"))
    let refused = explain(APIFailure(code: 403))
    #expect(refused.status == .failed && refused.fix.contains("portforward"))
  }
}
