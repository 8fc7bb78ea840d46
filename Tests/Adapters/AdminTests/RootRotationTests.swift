import Base
import Replication
import Slices
import Testing
import Wire

@testable import API
@testable import Admin
@testable import Daemon
@testable import Fixtures
@testable import Identity

@Suite(.adapter) struct RootRotationTests {
  private let keys = (0..<3).map { _ in SigningKey() }

  @Test func theGenesisDecidesOnTheNextRoot() throws {
    let next = try ClusterSetMaker.rootKeys(keys.map(\.publicKey), threshold: 2)
    let genesis = try ClusterSetMaker.make(
      name: "prod", keys: [SigningKey().publicKey], threshold: 1, next: next, nowMilliseconds: 1)
    let read = try GenesisCodec.decode(genesis.bytes, crypto: .sodium)
    let version = RootVersion(id: read.id, number: 1, root: read.root, nextRoot: read.nextRoot)
    // Public keys alone suffice: they decide on the threshold, too.
    #expect(try version.successor(keys.map(\.publicKey).reversed(), threshold: nil) == next)
    #expect(throws: AdminError.self) {
      try version.successor(keys.dropLast().map(\.publicKey), threshold: 2)
    }
    #expect(throws: AdminError.self) { try version.successor([], threshold: nil) }
  }

  @Test func aRootOfTheFirstReleaseTakesAnyNewKeys() throws {
    let root = RootKeys(keys: [SigningKey().publicKey], threshold: 1)
    let version = RootVersion(id: .zero, number: 1, root: root, nextRoot: nil)
    #expect(try version.successor([keys[0].publicKey], threshold: nil).threshold == 1)
    #expect(try version.successor(keys.map(\.publicKey), threshold: 2).threshold == 2)
    #expect(throws: AdminError.self) { try version.successor([keys[0].publicKey], threshold: 2) }
  }

  @Test func eachRootHolderNeedsANextKey() throws {
    let root = RootKeys(keys: keys.map(\.publicKey).sorted(), threshold: 2)
    let own = SigningKey().publicKey
    #expect(throws: AdminError.self) {
      try ClusterSetMaker.nextRootKeys(own, others: [], of: root, threshold: 2)
    }
    #expect(throws: AdminError.self) {
      try ClusterSetMaker.nextRootKeys(own, others: [keys[0].publicKey], of: root, threshold: 2)
    }
    let others = [SigningKey().publicKey, SigningKey().publicKey]
    let next = try ClusterSetMaker.nextRootKeys(own, others: others, of: root, threshold: 2)
    #expect(next.keys == (others + [own]).sorted())
  }

  // MARK: - What stays

  private func list(_ world: AdminWorld) throws -> RootKeepList {
    let live = world.state.log(limit: .max)
      .filter { $0.changeset.under == world.genesis.id && $0.outcome == .accepted }
      .map { APIChangeset($0) }
    let root = APIGrant.of(id: 1, under: nil)
    return RootKeepList(
      APIGrantDetail(grant: root, chain: [], live: live, subtree: []),
      registers: world.registers().registers)
  }

  private func rootChange(
    _ world: inout AdminWorld, _ keep: [Base.Digest], to root: RootKeys
  ) throws -> Changeset {
    var builder = try world.builder()
    let change = try builder.changeset(
      rootChange: RootChange(root: root, keep: keep), after: world.snapshot
    ).signed(by: keys[0].signer)
    #expect(ChangesetCodec.encode(change).count <= Changeset.maximumBytes)
    #expect(world.ingest(change) == .accepted)
    return change
  }

  @Test func keepsWhatIsInEffectAndDropsWhatIsNamed() throws {
    var world = try AdminWorld()
    _ = try world.write("slice/blue", ["cidr": "10.1.0.0/16"])
    let blue = try world.write("slice/blue", ["cidr": "10.2.0.0/16"])
    let deleted = try world.write("slice/red", nil)
    var builder = try world.builder()
    let grant = try builder.changeset(
      grant: Grant(subject: keys[1].publicKey, capabilities: [.admit]), after: world.snapshot)
    #expect(world.ingest(grant) == .accepted)
    // The thief ends the grant and writes over a slice.
    let floor = try builder.changeset(
      floors: [Floor(grant: grant.id, time: .max, keep: [])], after: world.snapshot)
    #expect(world.ingest(floor) == .accepted)
    let evil = try world.write("slice/evil", [:])

    var list = try list(world)
    #expect(list.kept == [blue, deleted, grant, floor, evil].map(\.id).sorted())
    try list.drop([floor.id.hex, evil.id.short])
    #expect(list.kept == [blue, deleted, grant].map(\.id).sorted())
    #expect(throws: AdminError.self) { try list.drop(["0000"]) }
    let root = RootKeys(keys: [keys[0].publicKey], threshold: 1)
    let change = try rootChange(&world, list.kept, to: root)
    #expect(world.state.rootVersion == change.id && world.state.root == root)
    #expect(world.state.value("slice/blue") == ["cidr": "10.2.0.0/16"])
    #expect(world.state.value("slice/evil") == nil)
    #expect(world.state.grant(grant.id)?.isClosed == false)
  }

  @Test func dropsByDate() throws {
    var world = try AdminWorld()
    let good = try world.write("slice/blue", [:])
    var list = try list(world)
    try list.drop([], since: APITime(milliseconds: AdminWorld.start + 60_000))
    #expect(list.kept == [good.id])
    try list.drop([], since: APITime(milliseconds: AdminWorld.start))
    #expect(list.kept.isEmpty)
  }

  /// A root change has room for 1,900 IDs: registers move together into a few changesets.
  @Test func moreThanFitsIsWrittenAgain() throws {
    var world = try AdminWorld()
    var first = try world.builder()
    for number in 0..<StateLimits.keepIDs + 10 {
      let made = try first.changeset(
        writes: [RegisterWrite(path: "slice/s\(number)", value: .integer(Int64(number)))],
        after: RegisterSnapshot())
      #expect(world.ingest(made) == .accepted)
    }
    let before = world.state.registers().map { [$0.path: $0.value] }
    let list = try list(world)
    let root = RootKeys(keys: [keys[0].publicKey], threshold: 1)
    let limit = RootKeepList.limit(world.genesis.root, root)
    #expect(limit == StateLimits.keepIDs)
    let (writes, replaced) = list.rewrites(limit: limit)
    #expect(replaced.count == list.kept.count && writes.count == replaced.count)
    var builder = try world.builder()
    let again = try builder.changesets(writes: writes, after: world.snapshot)
    #expect(again.count < 20)
    for changeset in again { #expect(world.ingest(changeset) == .accepted) }
    _ = try rootChange(&world, again.map(\.id).sorted(), to: root)
    #expect(world.state.registers().map { [$0.path: $0.value] } == before)
    #expect(list.rewrites(limit: list.kept.count).writes.isEmpty)
  }

  @Test func aLongListLeavesRoomForSignatures() throws {
    let many = RootKeys(keys: (0..<32).map { _ in SigningKey().publicKey }.sorted(), threshold: 32)
    let limit = RootKeepList.limit(many, many)
    let keep = (0..<limit).map { Base.Digest(words: (UInt64($0), 0, 0, 0)) }
    var change = Changeset(
      id: .zero, body: [], endorsements: [], clusterSet: .zero, under: .zero,
      author: many.keys[0], time: .zero,
      rootChange: RootChange(root: many, keep: keep, nextRoot: .zero),
      message: String(repeating: "m", count: StateLimits.messageBytes))
    change = ChangesetCodec.seal(change, crypto: .sodium)
    for key in (0..<64).map({ _ in SigningKey() }) { change = change.signed(by: key.signer) }
    #expect(ChangesetCodec.encode(change).count <= Changeset.maximumBytes)
  }
}
