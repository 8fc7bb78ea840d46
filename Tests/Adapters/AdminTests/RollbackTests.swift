import Base
import Planning
import Replication
import Slices
import Testing
import Wire

@testable import API
@testable import Admin
@testable import Fixtures
@testable import Identity

/// Rollbacks against a real state, which drops what is replaced.
@Suite(.adapter) final class RollbackTests {
  private var world: AdminWorld
  private var time = AdminWorld.start
  private let both = blue + "\n    - {cluster: us-1, namespaces: [shop], block: 9}"
  private let empty = blue.split(separator: "\n").dropLast(3).joined(separator: "\n")

  init() throws {
    world = try AdminWorld()
    for cluster in ["eu-1", "us-1", "ap-1"] { _ = try world.write("cluster/\(cluster)", [:]) }
  }

  @discardableResult
  private func send(
    _ writes: [RegisterWrite], after snapshot: RegisterSnapshot? = nil,
    by admin: (signer: Signer, grant: Base.Digest)? = nil
  ) throws -> [Changeset] {
    time += 1_000
    var builder = try world.builder(admin?.signer, under: admin?.grant, at: time)
    let made = try builder.changesets(writes: writes, after: snapshot ?? world.snapshot)
    for changeset in made {
      let outcome = world.ingest(changeset, at: time)
      #expect(outcome == .accepted)
    }
    return made
  }

  private func writes(_ text: String) throws -> [RegisterWrite] {
    try ChangePlan(applying: try manifest(text), to: world.snapshot).writes
  }

  private func admin() throws -> (signer: Signer, grant: Base.Digest) {
    let key = SigningKey()
    time += 1_000
    var builder = try world.builder(at: time)
    let grant = try builder.changeset(
      grant: Grant(subject: key.publicKey, capabilities: [.slice("*")]), after: world.snapshot)
    let outcome = world.ingest(grant, at: time)
    #expect(outcome == .accepted)
    return (key.signer, grant.id)
  }

  private func proof(with others: [Changeset] = []) -> ChangesetProof {
    let state = world.state
    return ChangesetProof(genesis: world.genesis, now: APITime(milliseconds: time)) { id in
      guard let found = state.changeset(id) ?? others.first(where: { $0.id == id }) else {
        throw AdminError(.failed, "not held")
      }
      return found
    }
  }

  private func plan(_ slice: String = "blue") async throws -> ChangePlan {
    var proof = self.proof()
    let last = try await LastChange(of: slice, registers: world.registers().registers) {
      try await proof.verified($0)
    }
    return try last.plan(world.snapshot, now: APITime(milliseconds: time))
  }

  @discardableResult
  private func rollBack() async throws -> ChangePlan {
    let plan = try await self.plan()
    try send(plan.writes)
    return plan
  }

  private func refusal(_ slice: String = "blue") async -> String {
    do {
      return "a plan: \(try await plan(slice).writes)"
    } catch {
      return "\(error)"
    }
  }

  private var registers: [String: Value?] {
    let table = world.snapshot.table
    let paths = table.paths(withPrefix: "slice/", in: .clusterset)
    return Dictionary(uniqueKeysWithValues: paths.map { ($0, table.value($0)) })
  }

  @Test func membersReturnWithTheirBlocksAndASecondRollbackUndoesTheFirst() async throws {
    try send(writes(blue))
    let joined = try send(writes(both))
    let good = registers
    try send(writes(empty))
    let bad = registers
    #expect(world.state.changeset(joined[0].id) == nil, "the state keeps no history")
    try await rollBack()
    #expect(registers == good)
    try await rollBack()
    #expect(registers == bad)
  }

  @Test func aDeletedSliceReturnsWithFieldsOfLaterReleases() async throws {
    try send(writes(both))
    try send([RegisterWrite(path: "slice/blue/dns", value: ["later": true])])
    let good = registers
    try send(ChangePlan(deleting: "blue", from: world.snapshot, force: true).writes, by: admin())
    #expect(registers.isEmpty)
    try await rollBack()
    #expect(registers == good)
  }

  @Test func aChangeOfSeveralChangesetsIsTakenBackWhole() async throws {
    let rules = (0..<300).map {
      "{name: r\($0), from: {cluster: eu-1}, to: {service: shop/s\($0)}}"
    }
    try send(writes(blue + "\n  access: {rules: [\(rules.joined(separator: ", "))]}"))
    try send(writes(both + "\n  access: {rules: [\(rules.joined(separator: ", "))]}"))
    let good = registers
    #expect(try send(writes(both)).count > 1)
    try await rollBack()
    #expect(registers == good)
  }

  @Test func otherSlicesOfTheSameChangeStay() async throws {
    let red = blue.replacing("blue", with: "red").replacing("10.11", with: "10.12")
      .replacing("shop", with: "pay")
    try send(writes(blue))
    try send(writes(both + "\n---\n" + red))
    let plan = try await rollBack()
    #expect(plan.writes == [RegisterWrite(path: "slice/blue/member/us-1", value: nil)])
  }

  @Test func aRangeReturnsIfTheMembersCameWithTheNewOne() async throws {
    try send(writes(empty))
    let good = registers
    try send(writes(both.replacing("10.11", with: "10.12")))
    try await rollBack()
    #expect(registers == good)
  }

  @Test func concurrentEditsStay() async throws {
    try send(writes(both + "\n  dns: {ttl: 1s}"))
    let other = try admin()
    let (seen, mistake) = (world.snapshot, try writes(blue + "\n  dns: {ttl: 3s}"))
    // The other admin has not seen us-1 leave, but hands its block on.
    let edit = both.replacing("us-1", with: "ap-1") + "\n  dns: {ttl: 4s}"
    try send(writes(edit).filter { $0.value != nil }, by: other)
    try send(mistake, after: seen)
    let plan = try await rollBack()
    let slice = try SliceWork.manifest("blue", world.snapshot)
    #expect(world.state.value("slice/blue/dns")?["ttl"]?.string == "4s")
    #expect(world.state.conflicts().isEmpty)
    #expect(slice.members.map(\.cluster) == ["ap-1", "eu-1", "us-1"])
    #expect(slice.members[0].block == 9)
    #expect(Set(slice.members.compactMap(\.block)).count == 3)
    #expect(plan.notes.contains { $0.hasPrefix("another member has the former block of us-1") })
  }

  @Test func removedClustersStayOutAndDrainsStay() async throws {
    try send(writes(both))
    try send(writes(empty))
    try send([
      RegisterWrite(path: "cluster/us-1", value: nil),
      RegisterWrite(path: "cluster/eu-1", value: ["drained": true]),
    ])
    let plan = try await rollBack()
    #expect(plan.writes.map(\.path) == ["slice/blue/member/eu-1"])
    #expect(plan.notes.contains("us-1 is not admitted any more and stays out"))
    #expect(plan.notes.contains("eu-1 stays drained"))
    try send(ClusterRemoval("eu-1", from: world.snapshot, grants: [], force: true).writes)
    let text = await refusal()
    #expect(text.contains("not admitted any more: eu-1"))
  }

  @Test func aVersionThatBreaksARuleNowIsRefused() async throws {
    try send(writes(blue))
    try send(writes(empty))
    try send(writes(blue.replacing("blue", with: "red").replacing("10.11", with: "10.12")))
    let text = await refusal()
    #expect(text.contains("\"shop\" in eu-1 belongs to slice red already"))
  }

  @Test func withoutAPreviousVersionItSaysWhy() async throws {
    try send(writes(blue))
    var text = await refusal()
    #expect(text.contains("no previous version: it did not exist before"))
    text = await refusal("blu")
    #expect(text.contains("not found; did you mean blue?"))
    // As earlier releases sign.
    var builder = try world.builder(at: time + 500)
    var draft = try builder.changeset(writes: writes(both), after: world.snapshot)
    draft.endorsements = []
    let old = ChangesetCodec.seal(draft, crypto: .sodium).signed(by: world.key.signer)
    let outcome = world.ingest(old, at: time + 500)
    #expect(outcome == .accepted)
    text = await refusal()
    #expect(text.contains("does not say what it replaced"))
  }

  @Test func aValueTooLargeToRecordIsStillWritten() throws {
    for letter in ["x", "y"] {
      let value: Value = ["later": .string(String(repeating: letter, count: 40_000))]
      try send([RegisterWrite(path: "slice/blue/dns", value: value)])
      #expect(world.state.value("slice/blue/dns") == value)
    }
  }

  @Test func aChangeThatAKnownRevocationVoidsProvesNothing() async throws {
    let other = try admin()
    let kept = try send(writes(blue), by: other)[0].id
    let voided = try send(writes(both), by: other)[0].id
    var proof = self.proof()
    _ = try await proof.verified(voided)
    proof.heed([Floor(grant: other.grant, time: .max, keep: [kept])])
    _ = try await proof.verified(kept)
    var found = try? await proof.verified(voided)
    #expect(found == nil)

    // A root change that does not keep the grant ends all under it.
    var builder = try world.builder(at: time)
    let change = try builder.changeset(
      rootChange: RootChange(root: world.genesis.root, keep: []), after: world.snapshot)
    proof.heed(KnownRevocations.floors(of: change))
    found = try? await proof.verified(kept)
    #expect(found == nil)
  }

  @Test func aChangeWithoutAuthorityProvesNothing() async throws {
    let grant = try admin().grant
    for under in [grant, world.genesis.id] {
      var builder = try world.builder(SigningKey().signer, under: under, at: time + 1)
      let made = try builder.changeset(writes: writes(blue), after: world.snapshot)
      var proof = self.proof(with: [made])
      let found = try? await proof.verified(made.id)
      #expect(found == nil)
    }
  }
}

@Suite(.adapter) struct TrafficLossReportTests {
  @Test func manyServicesAreCountedAndTheBusiestShown() throws {
    var table = RegisterTable()
    table["cluster/eu-1"] = Register(value: [:])
    table.apply(try SlicePlan(applying: manifest(blue)[0].manifest, to: table).writes)
    for number in 0..<150 {
      let name = ServiceName(namespace: "shop", name: "s\(number)")
      table["slice/blue/export/eu-1/\(name)", .slice("blue")] = Register(
        value: ServiceExport(cluster: "eu-1", service: name, ports: [ServicePort(port: 80)]).value)
    }
    let writes = try SlicePlan(deleting: "blue", from: table, force: true).writes
    let loss = try #require(TrafficLoss.of(["blue"], by: writes, in: table).first)
    let report = TrafficLossReport(loss, known: true, bytes: ["blue/shop/s99": 25_000])
    #expect(report.total == 150)
    #expect(report.services.count == 100)
    let lines = report.text(style: .plain).description.split(separator: "\n")
    #expect(lines.count == 13)
    #expect(
      lines[1]
        == "  !   shop/s99: exported by eu-1 (0 ready, ends); for clients in eu-1; 25 kB so far")
    #expect(lines.suffix(2) == ["  !   and 140 more", "  ! the way back: starling rollback blue"])
  }
}
