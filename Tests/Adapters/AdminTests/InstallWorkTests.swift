import Base
import Foundation
import Installer
import Kubernetes
import Replication
import Testing

@testable import API
@testable import Admin
@testable import Fixtures
@testable import InstallerIO

@Suite(.adapter) struct InstallWorkTests {
  private func session(_ directory: TemporaryDirectory) throws -> AdminSession {
    let session = try AdminSession(
      .init(config: directory.file("admin/config.yaml")), environment: [:])
    _ = try session.makeClusterSet(ClusterSetRequest(name: "prod", isEncrypted: false))
    return try session.reloaded()
  }

  @Test func theSecretOfTheFirstReleaseNamesItsPeer() throws {
    let entry = try Data(
      contentsOf: URL(filePath: #filePath).deletingLastPathComponent()
        .appending(path: "../../Releases/2797452/stored/us-1.identity-secret.json"))
    let data: JSON = [
      "damaged.json": "e30=", "starling-0.json": .string(entry.base64EncodedString()),
    ]
    let found = Presence(
      uid: "a", secret: KubernetesObject(.secrets, ClusterIdentity.secret, ["data": data]))
    #expect(found.identity.name == "us-1" && found.identity.keys.count == 1)
    #expect(found.clusterSet != nil && !found.identity.isCopy())
  }

  @Test func endingOnePeerLeavesTheOthersOfItsName() throws {
    let real = APIGrant.of(.own("us"), id: 1, under: 9)
    let twin = APIGrant.of(.own("us"), id: 2, under: 9)
    let key = try #require(twin.subject)
    let sponsored = APIGrant.of(.enrol("asia"), id: 3, under: 9, subject: key)
    let enrolled = APIGrant.of(.own("asia"), id: 4, under: 3)
    let token = APIGrant.of(.enrol("us"), id: 5, under: 9)
    let floors = ClusterRemoval.end(
      peers: [key], of: "us", [real, twin, sponsored, enrolled, token])
    let expected = [
      Floor(grant: twin.id, time: .max, keep: []),
      Floor(grant: sponsored.id, time: .max, keep: [enrolled.id]),
    ]
    #expect(floors == expected)
  }

  @Test func anAdmissionRecordsItsCluster() async throws {
    let directory = TemporaryDirectory()
    let record = InstallRecord(uid: "a", peer: PublicKey(words: (1, 2, 3, 4)))
    let signed = try await session(directory).signAdmissions(
      of: [NewPeer(cluster: "us", key: record.peer, fields: record.fields)], knownTo: nil)
    let write = try #require(signed.last?.writes.first)
    #expect(write.path == "cluster/us")
    #expect(write.value.flatMap { InstallRecord(admission: $0) } == record)
  }

  @Test func rememberedContextsFollowTheirClusters() throws {
    let directory = TemporaryDirectory()
    var admin = try session(directory)
    func remember(_ contexts: [(cluster: String, context: String)]) throws -> [String] {
      try admin.remember(contexts: contexts)
      admin = try admin.reloaded()
      let genesis = try #require(try admin.genesis())
      return admin.knownContexts(of: genesis).map { "\($0.cluster)=\($0.context)" }
        + [admin.context.peer ?? ""]
    }
    #expect(try remember([("eu", "a"), ("us", "b")]) == ["eu=a", "us=b", "kubernetes:a"])
    // A context was renamed, and then its old name was given to a new cluster.
    #expect(try remember([("eu", "c")]) == ["eu=c", "us=b", "kubernetes:c"])
    #expect(try remember([("asia", "b")]) == ["asia=b", "eu=c", "kubernetes:c"])
    try admin.forget("eu")
    #expect(try admin.reloaded().context.peer == "kubernetes:b")
  }
}
