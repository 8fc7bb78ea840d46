import Base
import Foundation
import Kubernetes
import Replication
import Testing
import Tunnel
import TunnelIO

@testable import API
@testable import Admin
@testable import Fixtures
@testable import Installer
@testable import InstallerIO

/// Reads what `install` and `upgrade` of each release left behind: see Tests/Releases/README.md.
@Suite(.adapter) struct StoredInstallTests {
  private func recordings() throws -> [String] {
    let releases = URL(filePath: #filePath).deletingLastPathComponent().path + "/../../Releases"
    let found = try FileManager.default.contentsOfDirectory(atPath: releases)
      .map { "\(releases)/\($0)/stored/installed" }
      .filter { FileManager.default.fileExists(atPath: $0) }
    try #require(!found.isEmpty)
    return found
  }

  private func read(_ path: String) throws -> JSON {
    try JSON(parsing: [UInt8](try Data(contentsOf: URL(filePath: path))))
  }

  private func secret(_ name: String, in folder: String) throws -> KubernetesObject {
    let json: JSON = try read("\(folder)/secrets.json")[name] ?? JSON.empty
    return try #require(KubernetesObject(json))
  }

  private func entry(_ key: String, of name: String, in folder: String) throws -> [UInt8] {
    let text: String = try secret(name, in: folder).json.at("data", key)?.string ?? ""
    return [UInt8](Data(base64Encoded: text) ?? Data())
  }

  @Test func theIdentityNamesTheClusterThatMadeIt() throws {
    for folder in try recordings() {
      let uid: String = try read("\(folder)/expected.json")["uid"]?.string ?? ""
      let identity = try secret("starling-identity", in: folder)
      let original = Presence(uid: uid, secret: identity).identity
      let restored = Presence(uid: "another", secret: identity).identity
      #expect(original.name == "eu" && !original.isCopy())
      #expect(restored.isCopy())
    }
  }

  @Test func theSavedReleaseHasAllItsObjects() throws {
    for folder in try recordings() {
      let saved = try secret(Revision.secret.name, in: folder)
      let revision = try #require(Revision(saved: saved))
      let objects = try JSON(parsing: try entry("objects", of: Revision.secret.name, in: folder))
      let found: [JSON] = revision.objects.map { $0.object.json }
      #expect(objects.array == found)
      #expect(revision.sharesAddress && !revision.isMixed)
    }
  }

  @Test func theSettingsOpenWhole() throws {
    let files = try recordings().map { "\($0)/binding.json" }.filter(FileManager.default.fileExists)
    try #require(!files.isEmpty)
    for file in files {
      let binding = try #require(KubernetesObject(try read(file)))
      let settings = try #require(InstallSettings(storedOn: binding))
      let recorded = try JSON(parsing: binding.annotations[InstallSettings.key] ?? "")
      let written = try JSON(parsing: settings.stored)
      #expect(recorded.fields(notIn: written).isEmpty)
      #expect(settings.cluster == "eu" && settings.edits.count == 1)
    }
  }

  @Test func thePlanOfAGatewayAndTheInvitationOpen() throws {
    for folder in try recordings() {
      let plan = try entry("plan.json", of: "starling-gateway-0", in: folder)
      let file = try GatewayPlanFile(json: plan)
      #expect(file.cluster == "eu" && file.plan.slices.count == 1)
      let token = try entry("token", of: "starling-join", in: folder)
      let text = String(decoding: token, as: UTF8.self)
      let checked = try JoinWork.token(text)
      #expect(checked == text)
    }
  }

  @Test func theAdminKnowsTheContextOfEachCluster() throws {
    for folder in try recordings() {
      let session = try AdminSession(.init(config: "\(folder)/admin/config.yaml"), environment: [:])
      let genesis = try #require(try session.genesis())
      let known: [String] = session.knownContexts(of: genesis).map { "\($0.cluster) \($0.context)" }
      #expect(known == ["eu eu"])
    }
  }
}
