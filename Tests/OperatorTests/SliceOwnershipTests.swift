import Base
import Kubernetes
import Operator
import Replication
import Slices
import Testing

/// The cluster `a` has signed the slice `blue`.
@Suite struct SliceOwnershipTests {
  private var world = SigningWorld.applied()

  private var exists: Bool { world.state.value("slice/blue") != nil }

  private mutating func declareInB(_ members: [String] = ["a", "b"]) {
    world.grant("b")
    world.apply("blue", members, in: "b")
    world.settle()
  }

  private mutating func prune(_ clusters: String...) {
    for cluster in clusters { world[cluster].objects["blue"] = nil }
    world.settle()
  }

  @Test(arguments: [("a", "b"), ("b", "a")])
  mutating func aSliceGoesWithItsLastObject(first: String, last: String) {
    declareInB()
    #expect(world.onDelete(in: first) == "Keep" && world.onDelete(in: last) == "Keep")
    prune(first)
    #expect(world.signed.count == 1 && world[first].reasons == ["SliceKept"])
    #expect(world.onDelete(in: last) == "Delete")
    prune(last)
    #expect(!exists && world.state.paths(prefix: "cluster/\(last)/declares/").isEmpty)
  }

  @Test mutating func objectsThatGoTogetherTakeTheSlice() {
    declareInB()
    prune("a", "b")
    #expect(!exists)
  }

  @Test(arguments: ["a", "b"]) mutating func differentManifestsBothHoldIt(pruned: String) {
    declareInB(["b"])
    prune(pruned)
    #expect(world.members() == ["b"])
  }

  @Test mutating func anObjectWithoutAGrantHoldsNothing() {
    world.apply(in: "b")
    world.settle()
    prune("a")
    #expect(!exists)
  }

  @Test mutating func anAdminsChangeEndsTheOwnershipUntilTheSpecIsAppliedAgain() {
    let member = world.state.value("slice/blue/member/b")
    for value in [nil, member] {
      world.write([RegisterWrite(path: "slice/blue/member/b", value: value)])
      world.settle()
      world.restart()
      world.settle()
      #expect(world.onDelete() == "Keep")
      var pruned = self
      pruned.prune("a")
      #expect(pruned.exists)
    }
    world.annotate(["starling.dev/reapply": "1"])
    world.settle()
    #expect(world.onDelete() == "Delete")
  }

  @Test mutating func anAdminDeclaresTheSameContentOnce() throws {
    let wrote = [try world.applyUnchanged(), try world.applyUnchanged()]
    world.settle()
    #expect(wrote == [true, false])
    #expect(world.onDelete() == "Keep" && world.condition("Ready") == "True InForce")
    prune("a")
    #expect(exists)
    try world.deleteSlice()
    #expect(world.state.paths(prefix: "slice/").isEmpty)
  }

  @Test mutating func aDeclarationCountsThatCameWhileThePeerWasDown() {
    world["a"].isUp = false
    prune("a")
    declareInB()
    world.restart()
    world["a"].isUp = true
    world.settle()
    #expect(world.signed.count == 1 && world["a"].reasons == ["SliceKept"])
  }

  @Test(arguments: [true, false]) mutating func aPeerThatIsCutOffWaitsForNews(hasNews: Bool) {
    world.isCut = true
    prune("a")
    world.settle(seconds: 60)
    #expect(exists && world["a"].reasons == ["DeletionWaits"])
    world.isCut = false
    world.settle(seconds: 13)
    if hasNews { world.leave("b") }
    world.settle()
    #expect(exists == hasNews)
  }

  @Test(arguments: [true, false], [true, false])
  mutating func anOlderLedgerOwnsNoChangeOfOthers(isChanged: Bool, seesObject: Bool) {
    if isChanged { world.leave("b") }
    var stored = world["a"].ledger.json
    stored["exact"] = nil
    stored["owned"] = .texts(["blue": "\(world.state.latestTime.rawValue)"])
    world["a"].ledger = SigningLedger(stored)
    world.restart()
    if seesObject { world.settle() }
    prune("a")
    #expect(exists == isChanged)
  }

  @Test mutating func anAdminStopsADeletionThatWaits() throws {
    world.isCut = true
    prune("a")
    #expect(world.decide().warnings.map(\.reason) == ["DeletionWaits"])
    _ = try world.applyUnchanged()
    world.isCut = false
    world.settle(seconds: 30)
    #expect(exists && world.state.paths(prefix: "cluster/a/declares/").isEmpty)
  }

  @Test mutating func anOlderSignerMayHaveAnObject() {
    world.run(AbilitySet(rawValue: 255), in: "b")
    for (pattern, expected) in [("red", "Delete"), ("blue", "Keep")] {
      world.grant("b", pattern)
      world.settle()
      #expect(world.onDelete() == expected)
    }
    #expect(SigningCluster.all(in: world.state).map(\.declaresSlices) == [true, false])
    world.run(.current, in: "b")
    world.settle()
    #expect(world.onDelete() == "Delete")
  }

  @Test(arguments: [true, false])
  mutating func aSpecThatWasInForceOutlivesAnOlderSignersDeletion(wasInForce: Bool) throws {
    if !wasInForce { world.leave("b") }
    let grant = world.grant("b")
    world.settle()
    try world.deleteSlice(under: grant)
    world.settle()
    #expect(exists == wasInForce)
  }

  @Test mutating func anAdminsDeletionStaysAndTheObjectNamesTheCure() throws {
    try world.deleteSlice()
    world.settle()
    #expect(!exists && world.condition("Stalled") == "True Drifted")
    #expect(
      world.message().contains("starling.dev/reapply") && !world.message().contains("get slice"))
    world.annotate(["starling.dev/reapply": "1"])
    world.settle()
    #expect(exists && world.onDelete() == "Delete")
  }

  @Test mutating func aRestoredObjectBringsNoSliceBack() {
    declareInB()
    let backup = world["a"]
    prune("a")
    prune("b")
    world["a"] = backup
    world.restart()
    world.settle()
    #expect(!exists && world.condition("Stalled") == "True Drifted")
  }

  @Test mutating func aProfileStaysForTheSlicesOfOthers() {
    world.write([RegisterWrite(path: "slice/red/qos", value: ["profile": "blue"])])
    prune("a")
    #expect(exists)
  }
}
