import Base
import Kubernetes
import Operator
import Replication
import Slices
import Testing

@testable import API
@testable import Admin
@testable import Daemon
@testable import Fixtures
@testable import Identity

/// Rollbacks of what two clusters have signed for equal Slice objects, while neither saw the other's change.
@Suite(.adapter) final class SignerRollbackTests {
  private struct Site {
    let key = SigningKey()
    var core: SliceSigning
    var ledger = SigningLedger()
    var object = KubernetesObject(.slices, ObjectKey(name: "blue"))
  }

  private static let clusters = ["eu-1", "us-1"]
  private var world: AdminWorld
  private var time = AdminWorld.start
  private var sites = SignerRollbackTests.clusters.map { Site(core: SliceSigning(cluster: $0)) }

  init() throws {
    world = try AdminWorld()
    for (cluster, site) in zip(Self.clusters, sites) {
      _ = try world.write("cluster/\(cluster)", [:])
      var builder = try world.builder()
      let grant = Grant(subject: site.key.publicKey, capabilities: [.slice("blue")])
      accept([try builder.changeset(grant: grant, after: world.snapshot)])
    }
    var builder = try world.builder()
    let plan = try ChangePlan(applying: try manifest(blue), to: world.snapshot)
    accept(try builder.changesets(writes: plan.writes, after: world.snapshot))
  }

  private func accept(_ changesets: [Changeset]) {
    for changeset in changesets {
      let outcome = world.ingest(changeset, at: time)
      #expect(outcome == .accepted)
    }
  }

  private func setSpec(of index: Int, ttl: String, priority: Int64 = 1) {
    let generation = sites[index].object.generation + 1
    sites[index].object.json["metadata"]?["uid"] = "uid"
    sites[index].object.json["metadata"]?["generation"] = .integer(generation)
    sites[index].object.json["spec"] = [
      "cidr": "10.11.0.0/16", "members": [["cluster": "eu-1", "namespaces": ["shop"]]],
      "dns": ["ttl": .string(ttl)], "qos": ["priority": .integer(priority)],
    ]
  }

  /// Returns what a cluster signs on the present state.
  private func sign(_ index: Int) -> [Changeset] {
    time += 1_000
    let (site, now) = (sites[index], Now(instant: .zero, wallMilliseconds: time))
    let facts = SliceSigning.Facts(
      objects: [SliceObject(site.object)].compactMap { $0 },
      state: SignedSlices(
        world.state, slices: ["blue"], cluster: Self.clusters[index], key: site.key.publicKey),
      isConfirmed: true, key: site.key.publicKey, ledger: site.ledger, definition: "crd",
      heard: Set(Self.clusters), isSynced: true)
    let decision = sites[index].core.decide(facts, now: now)
    sites[index].ledger = decision.ledger
    guard let change = decision.change else { return [] }
    let made = change.changesets(in: world.genesis.id, by: site.key.signer)
    for changeset in made { _ = sites[index].core.signed(change, as: changeset.id, now: .zero) }
    return made
  }

  private func signTwice() {
    for index in sites.indices { setSpec(of: index, ttl: "4s") }
    accept(sign(0) + sign(1))
    #expect(world.state.conflictCount == 1)
  }

  private func rollback() async throws -> [RegisterWrite] {
    let state = world.state
    let last = try await LastChange(of: "blue", registers: world.registers().registers) { id in
      guard let found = state.changeset(id) else { throw AdminError(.failed, "not held") }
      return found
    }
    return try last.plan(world.snapshot, now: APITime(milliseconds: time)).writes
  }

  @Test func theEarlierValuesOutlastTheSettlement() async throws {
    signTwice()
    let before = try await rollback()
    #expect(before == [RegisterWrite(path: "slice/blue/dns", value: nil)])
    accept(sign(1))
    #expect(world.state.conflictCount == 0)
    let after = try await rollback()
    #expect(after == before)
  }

  @Test func aLateSettlementIsNotTheLastChange() async throws {
    signTwice()
    setSpec(of: 1, ttl: "4s", priority: 3)
    accept(sign(1))
    accept(sign(1))
    #expect(world.state.conflictCount == 0)
    let writes = try await rollback()
    #expect(writes == [RegisterWrite(path: "slice/blue/qos", value: nil)])
  }
}
