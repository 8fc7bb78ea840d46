import Base
import Kubernetes
import Operator
import Replication
import Slices
import Testing

@Suite struct SliceSigningTests {
  @Test func aSpecIsSignedOnceAndIsReadyWhenItIsInForce() {
    var world = SigningWorld()
    world.grant("a")
    world.lagging = ["b"]
    world.apply()
    world.settle()
    #expect(world.members() == ["a", "b"] && world.condition("Signed") == "True Signed")
    #expect(world.condition("Ready") == "False Spreading" && world.message().contains(" in b."))
    #expect(world.condition("Reconciling") == "True Spreading" && world.condition("Stalled") == nil)
    world.lagging = []
    world.settle()
    #expect(world.condition("Ready") == "True InForce" && world.condition("Reconciling") == nil)

    // A new leader does not wait for the clusters again.
    world.restart()
    world.lagging = ["b"]
    world.settle()
    #expect(world.condition("Ready") == "True InForce" && world.signed.count == 1)
    world.apply("blue", ["a"])
    world.settle()
    #expect(world.members() == ["a"] && world.signed.count == 2)
    #expect(world["a"].objects["blue"]?.status["observedGeneration"] == 2)
  }

  @Test func nothingIsSignedWithoutAFittingGrant() {
    var world = SigningWorld()
    world.apply()
    world.settle()
    #expect(world.condition("Stalled") == "True NotGranted")
    #expect(world.message().contains("starling grant --cluster a --capability slice:blue"))
    world.grant("a", "red-*")
    world.grant("b")
    world.settle()
    #expect(world.condition("Accepted") == "False OutsideGrant")
    #expect(world.message().contains("slice:red-*"))
    world.grant("a", seconds: 0)
    world.settle()
    #expect(world.condition("Ready") == "False GrantExpired" && world.signed.isEmpty)
    world.grant("a")
    world.settle()
    #expect(world.condition("Ready") == "True InForce")
  }

  @Test func mistakesNameTheirField() {
    var world = SigningWorld.applied()
    world.apply(cidr: "ten")
    world.settle()
    #expect(
      world.condition("Stalled") == "True InvalidSpec" && world.message().contains("spec.cidr"))
    world.apply("blue", ["a", "c"])
    world.settle()
    #expect(world.condition("Stalled") == "True ChangeRefused")
    #expect(world.message().contains("spec.members") && world.signed.count == 1)
  }

  @Test func aLaterChangeStaysUntilTheSpecIsAppliedAgain() {
    var world = SigningWorld.applied()
    world.leave("b")
    world.settle()
    world.restart()
    world.settle()
    #expect(world.members() == ["a"] && world.condition("Stalled") == "True Drifted")
    #expect(world.message().contains("slice/blue/member/b was deleted"))
    world.annotate(["starling.dev/reapply": "1"])
    world.settle()
    #expect(world.members() == ["a", "b"] && world.condition("Ready") == "True InForce")
  }

  @Test func aLaterChangeStaysAlsoIfTheSignersClockWasAhead() {
    var world = SigningWorld()
    world.grant("a")
    world.now.wallMilliseconds += 86_400_000
    world.apply()
    world.settle()
    world.now.wallMilliseconds -= 86_400_000
    world.settle()
    #expect(world.condition("Ready") == "True InForce")
    world.leave("b")
    world.settle()
    #expect(world.members() == ["a"] && world.condition("Stalled") == "True Drifted")
  }

  @Test func twoClustersDoNotFight() {
    var world = SigningWorld.applied()
    world.grant("b")
    world.apply("blue", ["b"], in: "b")
    world.settle()
    world.settle()
    #expect(world.members() == ["b"] && world.signed.count == 2)
    #expect(world.condition("Ready") == "False Drifted")
    world.apply("blue", ["b"])
    world.settle()
    #expect(world.condition("Ready") == "True InForce" && world.signed.count == 2)
  }

  @Test func oneManifestThatTwoClustersSignAtOnceLeavesNoConflict() {
    var world = SigningWorld()
    for cluster in ["a", "b"] {
      world.grant(cluster)
      world.apply(in: cluster)
    }
    let (first, second) = (world.decide("a"), world.decide("b"))
    world.carryOut(first, in: "a")
    world.carryOut(second, in: "b")
    #expect(world.state.conflictCount > 0)
    world.settle()
    #expect(world.state.conflictCount == 0 && world.signed.count == 3)
    // A rollback finds the earlier values in the changeset that the settlement repeats.
    #expect(world.signed.map(\.repeated.count) == [0, 0, world.signed[1].writes.count])
    #expect(["a", "b"].allSatisfy { world.condition("Ready", in: $0) == "True InForce" })
  }

  @Test func noCounterIsUsedTwiceAlsoIfAChangeIsMissing() throws {
    var world = SigningWorld.applied()
    let (state, ledger) = (world.state, world["a"].ledger)
    world.apply("blue", ["a"])
    world.carryOut(world.decide())
    // The next leader has lost that change, and its clock shows the same time.
    world.state = state
    world.restart()
    world.carryOut(world.decide())
    world.settle()
    // It is lost again, and etcd is restored too.
    (world.state, world["a"].ledger) = (state, ledger)
    world.restart()
    world.settle()
    let counters = world.signed.compactMap { $0.writes.first?.counter }
    #expect(counters.count == 4 && counters == Set(counters).sorted())
    #expect(world.members() == ["a"])
  }

  @Test func aRestoredEtcdTakesNothingBack() {
    var world = SigningWorld.applied()
    let backup = world["a"]
    world.apply("blue", ["a"])
    world.settle()
    world["a"] = backup
    world.restart()
    world.settle()
    #expect(world.members() == ["a"] && world.condition("Ready") == "False Drifted")
    world["a"] = SigningWorld()["a"]
    world.settle()
    #expect(world.members() == ["a"])
  }

  @Test func anUnconfirmedPeerSignsNothing() {
    var world = SigningWorld.applied()
    world["a"].isConfirmed = false
    world["a"].objects["blue"] = nil
    world.apply("blue-2", cidr: "10.12.0.0/16")
    world.settle()
    #expect(world.signed.count == 1)
    #expect(world.condition("Reconciling", "blue-2") == "True NotConfirmed")
    world["a"].isConfirmed = true
    world.settle()
    #expect(world.members().isEmpty && world.members("blue-2") == ["a", "b"])
  }

  @Test(arguments: ["b", "c"]) func onlyTheMembersOfASliceHaveToAgree(_ cluster: String) {
    var world = SigningWorld.applied()
    (world["a"].isConfirmed, world["a"].agreed) = (false, [cluster])
    world.apply("blue-2", cidr: "10.12.0.0/16")
    world.settle()
    #expect(world.members("blue-2") == (cluster == "b" ? ["a", "b"] : []))
  }

  @Test func aDeletionIsSignedAlsoIfNoPeerSawIt() {
    var world = SigningWorld.applied()
    #expect(world["a"].objects["blue"]?.status["onDelete"] == "Delete")
    world["a"].objects["blue"] = nil
    world.restart()
    world.carryOut(world.decide())
    #expect(world.decide().change == nil)
    world.wait(SliceSigning.deletionDelay)
    #expect(world.decide().critical == ["blue"])
    world.settle()
    #expect(world.state.paths(prefix: "slice/").isEmpty && world["a"].ledger.owned.isEmpty)
  }

  enum Loss: CaseIterable {
    case definitionDeleted, definitionReplaced, kept, mistypedPolicy, changedSince, recreated
  }

  @Test(arguments: Loss.allCases) func theseDeleteNoSlice(_ loss: Loss) {
    var world = SigningWorld.applied()
    if loss == .kept || loss == .mistypedPolicy {
      world.annotate(["starling.dev/on-delete": loss == .kept ? "Keep" : "keep"])
      world.settle()
      #expect(world["a"].objects["blue"]?.status["onDelete"] == "Keep")
    }
    world["a"].objects["blue"] = nil
    world.carryOut(world.decide())
    switch loss {
    case .definitionDeleted: world["a"].definition = ""
    case .definitionReplaced: world["a"].definition = "crd-2"
    case .changedSince: world.leave("b")
    case .recreated: world.apply()
    case .kept, .mistypedPolicy: break
    }
    world.settle()
    #expect(world.members().contains("a") && world.signed.count == 1)
    #expect(world["a"].reasons.contains("SliceKept") == (loss == .changedSince))
  }

  @Test func anObjectThatWasNeverInForceDeletesNothing() {
    var world = SigningWorld.applied()
    world.grant("b")
    world.apply(cidr: "ten", in: "b")
    world.settle()
    world["b"].objects["blue"] = nil
    world.settle()
    #expect(world.members() == ["a", "b"])
  }

  @Test(arguments: [true, false]) func aRevocationDecidesWhetherSlicesStay(keepsAll: Bool) {
    var world = SigningWorld()
    let grant = world.grant("a")
    world.apply()
    world.settle()
    world.revoke(grant, keepsAll: keepsAll)
    world.settle()
    #expect(world.condition("Accepted") == "False NotGranted" && world["a"].ledger.owned.isEmpty)
    #expect(world.condition("Ready") == (keepsAll ? "True InForce" : "False NotGranted"))
    #expect(world.members().isEmpty != keepsAll)
    world.grant("a")
    world.settle()
    #expect(world.members() == ["a", "b"] && world.signed.count == (keepsAll ? 1 : 2))
  }

  @Test func signaturesHaveAPace() throws {
    var world = SigningWorld()
    world.grant("a")
    for round in 0..<40 {
      world.apply("blue", round.isMultiple(of: 2) ? ["a"] : ["a", "b"])
      world.carryOut(world.decide())
    }
    #expect(world.signed.count == SliceSigning.rate.burst)
    world.apply("blue", ["b"])
    #expect(world.decide().recheckAfter == .seconds(2))
    world.settle()
    #expect(world.members() == ["b"])
  }

  @Test func aRefusedChangeDelaysNoOther() throws {
    var world = SigningWorld()
    world.grant("a")
    world.apply()
    world.apply("blue-2", cidr: "10.12.0.0/16")
    let (change, now) = (world.decide().change, world.now.instant)
    world["a"].core.failed(try #require(change), "over quota", now: now)
    world.carryOut(world.decide())
    #expect(world.signed.map(\.slice) == ["blue-2"] && world.message().contains("over quota"))
    world.settle()
    #expect(world.members() == ["a", "b"])
  }

  @Test func aMirrorWithASpecIsTheUsers() throws {
    let signing = SigningWorld.applied()
    var object = try #require(signing["a"].objects["blue"])
    object.json["metadata"]?["labels"] = [ObjectNames.managedBy: .string(ObjectNames.manager)]
    object.json["status"] = nil
    var objects = ClusterObjects()
    objects.put(object, .slices)
    var world = signing
    let outcomes = world.decide().outcomes
    for cluster in ["a", "stranger"] {
      let desired = MirrorPlanner.desired(
        try MCSWorld().view, peers: [], cluster: cluster, objects, outcomes: outcomes,
        now: world.now.wall)
      let actions = ObjectDiffer.actions(desired, observed: objects, managed: [.slices])
      #expect(actions.map(\.kind) == [.status])
      #expect(desired.first?.status?["cidr"] == (cluster == "a" ? "10.11.0.0/16" : nil))
    }
    #expect(MirrorPlanner.releases(objects).map(\.id.key.name) == ["blue"])
  }
}
