import Base
import Controller
import Planning
import Replication
import Slices
import Testing

/// Six replicas of `shop/web`, two in each cluster.
private struct SpreadWorld {
  static let web = DeploymentName(namespace: "shop", name: "web")

  var world: World
  var own = LocalDeployment(.scaling)

  init(_ edit: (inout Spread) -> Void = { _ in }) throws {
    world = try World()
    var manifest = try #require(try SliceManifest(named: "blue", in: world.registers))
    manifest.spreads = [Spread(Self.web, replicas: 6)]
    edit(&manifest.spreads[0])
    world.apply(try SlicePlan(applying: manifest, to: world.registers).writes)
    own.cap = 10
    set(2)
    for cluster in ["b", "c"] { report(cluster, ready: 2) }
    run(for: 2)
  }

  var published: ReplicaReport? {
    world.registers.value("slice/blue/replicas/a/shop/web", in: .slice("blue"))
      .flatMap { ReplicaReport($0) }
  }
  var reason: SpreadStatus.Reason? { world.controller.spreadStatuses.first?.reason }

  mutating func set(_ count: Int) { (own.count, own.replicas, own.ready) = (count, count, count) }

  mutating func report(
    _ cluster: String, ready: Int, share: Int = 2, pods: ReplicaReport.Pods? = .running,
    working: Int? = nil
  ) {
    var report = ReplicaReport(.scaling)
    (report.cap, report.replicas, report.ready, report.share) = (10, share, ready, share)
    (report.pods, report.working) = (pods, working)
    world.set("slice/blue/replicas/\(cluster)/shop/web", report.register, in: .slice("blue"))
  }

  /// Runs a pass each second, and returns the count in the end. Pods are ready at once.
  @discardableResult
  mutating func run(for seconds: Int) -> Int {
    for _ in 0..<seconds {
      world.local.deployments = ["blue": [Self.web: own]]
      let pass = world.pass(after: .seconds(1))
      world.apply(pass.writes)
      if let order = pass.plan?.scaleOrders.first { set(order.count) }
    }
    return own.count
  }
}

@Suite struct SpreadTrackerTests {
  @Test func aClusterIsLostWhenGossipAndTunnelsAreSilent() throws {
    var spread = try SpreadWorld()
    spread.world.heard = ["a", "b"]
    spread.world.local.tunnels = TunnelStates(answering: ["blue": ["b", "c"]])
    #expect(spread.run(for: 70) == 2)
    spread.world.local.tunnels = TunnelStates(answering: ["blue": ["b"]])
    #expect(spread.run(for: 60) == 2)
    #expect(spread.run(for: 1) == 3)
  }

  @Test func aLossNeedsNoOtherEventToBeNoticed() throws {
    var spread = try SpreadWorld()
    spread.world.heard = ["a", "b"]
    spread.run(for: 1)
    let start = spread.world.now.instant
    while let pass = spread.world.nextPass(), pass.plan?.scaleOrders.isEmpty != false {}
    #expect(spread.world.now.instant - start == .seconds(60))
  }

  @Test func replicasReturnAWhileAfterTheirReplacementsAreReady() throws {
    var spread = try SpreadWorld { $0.shrinkAfter = .seconds(30) }
    spread.world.heard = ["a", "b"]
    #expect(spread.run(for: 62) == 3)
    spread.world.heard = ["a", "b", "c"]
    spread.report("c", ready: 0)
    #expect(spread.run(for: 60) == 3)
    spread.report("c", ready: 2)
    #expect(spread.run(for: 30) == 3)
    #expect(spread.run(for: 1) == 2)
  }

  @Test func aClusterThatCannotFollowItsPodsReplacesNoneOfOthers() throws {
    var spread = try SpreadWorld()
    spread.own.outdatedSince = spread.world.now.instant
    #expect(spread.run(for: 1) == 2 && spread.published?.share == 2)
    #expect(spread.run(for: 1) == 2 && spread.published?.share == 0)
    #expect(spread.run(for: 600) == 2 && spread.published?.share == 0)
    spread.own.outdatedSince = nil
    #expect(spread.run(for: 1) == 2 && spread.published?.share == 2)
  }

  @Test func aPeerThatHasNotListedDeploymentsWithdrawsTheShareOfItsOldReport() throws {
    var spread = try SpreadWorld()
    spread.world.local.deployments = [:]
    spread.world.publish()
    #expect(spread.published?.share == 0 && spread.published?.replicas == 2)
    #expect(spread.run(for: 1) == 2 && spread.published?.share == 2)
  }

  @Test func aLeaderWithoutItsLeaseWithdrawsTheShareOnceInEachTerm() throws {
    var spread = try SpreadWorld()
    spread.world.report.mayBeReplaced = true
    spread.own.outdatedSince = spread.world.now.instant
    #expect(spread.run(for: 2) == 2 && spread.published?.share == 0)
    // The other peer has taken over.
    spread.report("a", ready: 2)
    #expect(spread.run(for: 10) == 2 && spread.published?.share == 2)
    spread.world.local.isLeader = false
    spread.run(for: 1)
    spread.world.local.isLeader = true
    #expect(spread.run(for: 1) == 2 && spread.published?.share == 0)
  }

  @Test func theOldReportOfAClusterThatReturnsReplacesNothingAtFirst() throws {
    var spread = try SpreadWorld { $0.shrinkAfter = .seconds(10) }
    spread.world.heard = ["a", "b"]
    #expect(spread.run(for: 62) == 3)
    spread.world.heard = ["a", "b", "c"]
    #expect(spread.run(for: 24) == 3)
    #expect(spread.run(for: 3) == 2)
  }

  @Test(arguments: [(Spread.WhenAlone.takeOver, 6), (.hold, 2)])
  func aClusterThatIsAloneFollowsTheEntry(choice: Spread.WhenAlone, count: Int) throws {
    var spread = try SpreadWorld { $0.whenAlone = choice }
    spread.world.heard = ["a", "b"]
    spread.run(for: 3)
    spread.world.heard = ["a"]
    #expect(spread.run(for: 62) == count)
  }

  @Test func aCeilingComesLateAndOutlastsARestart() throws {
    var spread = try SpreadWorld()
    (spread.own.fitting, spread.own.ready) = (1, 1)
    spread.run(for: 90)
    #expect(spread.published?.ceiling == nil)
    #expect(spread.run(for: 1) == 2 && spread.published?.ceiling == 1)
    spread.world.restart()
    #expect(spread.run(for: 2) == 2 && spread.published?.ceiling == 1)
    spread.own.fitting = nil
    spread.run(for: 3)
    #expect(spread.published?.ceiling == nil)
  }

  @Test func aFullClusterAsksOnlyForItsCeilingUntilItsRolloutIsSeenComplete() throws {
    var spread = try SpreadWorld()
    (spread.own.fitting, spread.own.ready) = (1, 1)
    #expect(spread.run(for: 95) == 2)
    spread.own.rollout = .init(oldPods: 1, maxUnavailable: 1)
    #expect(spread.run(for: 1) == 1)
    spread.own.fitting = nil
    spread.world.restart()
    #expect(spread.run(for: 20) == 1 && spread.published?.ceiling == 1)
    spread.own.rollout = nil
    #expect(spread.run(for: 10) == 1)
    #expect(spread.run(for: 1) == 2 && spread.published?.ceiling == 1)
  }

  @Test(arguments: [(true, 1), (false, 2)])
  func aRolloutBeginsAgainOnlyAfterAPause(isPaused: Bool, count: Int) throws {
    var spread = try SpreadWorld()
    (spread.own.fitting, spread.own.ready) = (1, 1)
    spread.run(for: 95)
    let rollout = LocalDeployment.Rollout(oldPods: 1, maxUnavailable: 1)
    spread.own.rollout = rollout
    #expect(spread.run(for: 1) == 1)
    (spread.own.rollout, spread.own.isPaused) = (nil, isPaused)
    #expect(spread.run(for: 11) == 2)
    (spread.own.rollout, spread.own.isPaused, spread.own.ready) = (rollout, false, 1)
    #expect(spread.run(for: 1) == count)
  }

  @Test func aCeilingRisesOnceTheRoomHasLastedOrThePodIsReady() throws {
    var spread = try SpreadWorld { $0.replicas = 12 }
    spread.run(for: 2)
    (spread.own.fitting, spread.own.ready) = (1, 1)
    #expect(spread.run(for: 95) == 4 && spread.published?.ceiling == 1)
    spread.own.fitting = 2
    spread.run(for: 2)
    #expect(spread.published?.ceiling == 1)
    spread.run(for: 1)
    #expect(spread.published?.ceiling == 2)
    (spread.own.fitting, spread.own.ready) = (3, 3)
    spread.run(for: 1)
    #expect(spread.published?.ceiling == 3)
  }

  @Test(arguments: [(2, 3), (3, nil)] as [(Int, Int?)])
  func aPendingPodThatARolloutEndsIsNoRoom(room: Int, seeming: Int?) throws {
    var spread = try SpreadWorld { $0.replicas = 12 }
    spread.run(for: 2)
    (spread.own.fitting, spread.own.ready) = (room, room)
    #expect(spread.run(for: 95) == 4)
    spread.own.fitting = seeming
    spread.run(for: 1)
    (spread.own.fitting, spread.own.rollout) = (room, .init(oldPods: 3, maxUnavailable: 1))
    #expect(spread.run(for: 1) == room)
  }

  @Test func aFailedRolloutAsksForTheWholeShareUntilItIsUndone() throws {
    var spread = try SpreadWorld()
    (spread.own.fitting, spread.own.ready) = (1, 1)
    spread.run(for: 95)
    spread.own.rollout = .init(oldPods: 1, maxUnavailable: 0)
    spread.own.rollout?.hasUnreadyPods = true
    #expect(spread.run(for: 2) == 1)
    spread.own.rollout?.isOverdue = true
    #expect(spread.run(for: 1) == 2)
    spread.own.ready = 1
    spread.own.rollout?.isOverdue = false
    #expect(spread.run(for: 100) == 2)
    spread.own.rollout?.revision = "3"
    #expect(spread.run(for: 1) == 1)
  }

  @Test(arguments: [(2, 2), (3, 5)])
  func aRolloutFollowsRoomThatGoesButNotARoundingLoss(fitting: Int, count: Int) throws {
    var spread = try SpreadWorld { $0.order = [.cluster("a"), .rest] }
    (spread.own.fitting, spread.own.ready) = (5, 5)
    spread.run(for: 95)
    spread.own.rollout = .init(oldPods: 2, maxUnavailable: 1)
    #expect(spread.run(for: 1) == 5)
    (spread.own.fitting, spread.own.ready) = (fitting, fitting)
    #expect(spread.run(for: 95) == count)
  }

  @Test func minReadySecondsAreNoFailure() throws {
    var spread = try SpreadWorld()
    (spread.own.ready, spread.own.readyDelay) = (0, .seconds(30))
    spread.run(for: 120)
    #expect(spread.published?.pods == .untried)
    spread.run(for: 1)
    #expect(spread.published?.pods == .failing)
  }

  @Test(arguments: [false, true]) func aVersionThatFitsNowhereLowersNoCount(restarts: Bool) throws {
    var spread = try SpreadWorld()
    spread.own.rollout = .init(oldPods: 1, maxUnavailable: 1)
    (spread.own.fitting, spread.own.ready) = (1, 1)
    spread.run(for: 2)
    if restarts { spread.world.restart() }
    #expect(spread.run(for: 100) == 2)
    #expect(spread.published?.ceiling == nil && spread.published?.pods == .failing)
  }

  @Test func aVersionThatFitsNowhereCostsNoSecondPodAfterTheCountGrows() throws {
    var spread = try SpreadWorld()
    spread.own.rollout = .init(oldPods: 1, maxUnavailable: 1)
    (spread.own.fitting, spread.own.ready) = (1, 1)
    spread.run(for: 40)
    (spread.own.count, spread.own.replicas) = (3, 3)
    #expect(spread.run(for: 1) >= 2)
    #expect(spread.run(for: 100) == 2)
  }

  @Test(arguments: [false, true])
  func roomThatWentJustBeforeARolloutIsNoFaultOfTheVersion(restarts: Bool) throws {
    var spread = try SpreadWorld()
    (spread.own.fitting, spread.own.ready) = (1, 1)
    spread.run(for: 2)
    spread.own.rollout = .init(oldPods: 1, maxUnavailable: 1)
    spread.run(for: 2)
    if restarts { spread.world.restart() }
    #expect(spread.run(for: 100) == 1)
    #expect(spread.published?.ceiling == 1 && spread.published?.pods != .failing)
  }

  @Test func aDeploymentThatNeverFittedHasACeiling() throws {
    var spread = try SpreadWorld()
    spread.world.restart()
    spread.own.rollout = .init(oldPods: 0, maxUnavailable: 1)
    (spread.own.fitting, spread.own.ready) = (1, 1)
    #expect(spread.run(for: 100) == 1)
    #expect(spread.published?.ceiling == 1 && spread.published?.pods != .failing)
  }

  @Test func thePeakOfAnEarlierRolloutLowersNoCount() throws {
    var spread = try SpreadWorld()
    spread.own.ready = 0
    spread.run(for: 2)
    spread.own.rollout = .init(oldPods: 1, maxUnavailable: 1)
    spread.run(for: 2)
    #expect(spread.published?.peak == 0)
    spread.world.restart()
    (spread.own.fitting, spread.own.ready) = (1, 1)
    #expect(spread.run(for: 100) == 2 && spread.published?.ceiling == nil)
  }

  @Test func aBlockedRolloutGivesUpOnePodAfterItsReplacementIsReady() throws {
    var spread = try SpreadWorld()
    spread.own.rollout = .init(oldPods: 2, maxUnavailable: 0, isBlocked: true)
    #expect(spread.run(for: 120) == 2 && spread.published?.pods == .blocked)
    for cluster in ["b", "c"] { spread.report(cluster, ready: 3, share: 3) }
    #expect(spread.run(for: 12) == 1)
    spread.world.restart()
    #expect(spread.run(for: 120) == 1)
    spread.own.rollout?.hasUnreadyPods = true
    #expect(spread.run(for: 92) == 1 && spread.published?.pods == .failing)
  }

  @Test(arguments: [(false, 3), (true, 2)])
  func sparePodsTakeOverOnlyOutsideARollout(isRolling: Bool, share: Int) throws {
    let rollout = LocalDeployment.Rollout(oldPods: 3, maxUnavailable: 0)
    var spread = try SpreadWorld()
    spread.run(for: 12)
    spread.set(3)
    (spread.own.leastCount, spread.own.rollout) = (3, isRolling ? rollout : nil)
    spread.run(for: 2)
    spread.report("b", ready: 2, pods: .blocked, working: 1)
    spread.report("c", ready: 2, pods: .untried)
    spread.run(for: 60)
    #expect(spread.published?.share == share)
    spread.own.rollout = rollout
    spread.run(for: 60)
    #expect(spread.published?.share == share, "a later rollout keeps what was taken over")
  }

  @Test func anUndoGetsThePlaceOfAFailedPodForOneReplica() throws {
    var spread = try SpreadWorld { $0.replicas = 12 }
    spread.own.ready = 3
    spread.own.rollout = .init(oldPods: 1, maxUnavailable: 0)
    spread.own.rollout?.hasUnreadyPods = true
    #expect(spread.run(for: 120) == 4)
    spread.own.rollout = .init(oldPods: 1, maxUnavailable: 0)
    spread.own.rollout?.isHeldByFailedPods = true
    spread.own.rollout?.isOverdue = true
    #expect(spread.run(for: 90) == 4 && spread.run(for: 1) == 3)
    spread.own.rollout?.isHeldByFailedPods = false
    #expect(spread.run(for: 200) == 3)
    (spread.own.rollout, spread.own.ready) = (nil, 3)
    #expect(spread.run(for: 20) == 4)
  }

  @Test func aVersionThatFitsNowhereEndsOnlyOneFailedPod() throws {
    var spread = try SpreadWorld { $0.replicas = 12 }
    spread.own.ready = 0
    spread.own.rollout = .init(oldPods: 4, maxUnavailable: 0)
    spread.own.rollout?.isHeldByFailedPods = true
    #expect(spread.run(for: 600) == 3)
  }

  @Test func aBlockedRolloutBesideAFailedPodWaitsForTwoReplacements() throws {
    var spread = try SpreadWorld { $0.replicas = 12 }
    spread.own.ready = 3
    spread.own.rollout = .init(oldPods: 4, maxUnavailable: 0, isBlocked: true)
    spread.report("b", ready: 5, share: 5)
    spread.report("c", ready: 4, share: 5)
    #expect(spread.run(for: 150) == 4 && spread.published?.working == 2)
    spread.report("c", ready: 5, share: 5)
    #expect(spread.run(for: 12) == 3)
  }

  @Test func aBlockedRolloutFreesAnotherPlaceAfterRoomHasGone() throws {
    var spread = try SpreadWorld { $0.replicas = 12 }
    spread.own.rollout = .init(oldPods: 4, maxUnavailable: 0, isBlocked: true)
    #expect(spread.run(for: 120) == 4 && spread.published?.working == 3)
    spread.own.rollout = .init(oldPods: 2, maxUnavailable: 0)
    (spread.own.fitting, spread.own.ready) = (2, 2)
    #expect(spread.run(for: 120) == 2)
    spread.own.fitting = nil
    spread.own.rollout?.isBlocked = true
    spread.run(for: 120)
    #expect(spread.published?.pods == .blocked && spread.published?.working == 1)
  }

  @Test(arguments: [(3, 3), (2, 2)], ["nothing", "a new version", "a restart"])
  func aBlockedRolloutFreesAnotherPlaceOnlyAfterANewPodHasUsedTheFirst(
    counts: (Int, Int), event: String
  ) throws {
    let (oldPods, working) = counts
    var spread = try SpreadWorld { $0.replicas = 12 }
    spread.own.rollout = .init(oldPods: 4, maxUnavailable: 0, isBlocked: true)
    for cluster in ["b", "c"] { spread.report(cluster, ready: 4, share: 4) }
    #expect(spread.run(for: 120) == 4)
    for cluster in ["b", "c"] { spread.report(cluster, ready: 5, share: 5) }
    #expect(spread.run(for: 12) == 3)
    spread.own.rollout?.oldPods = oldPods
    spread.run(for: 1)
    if event == "a restart" { spread.world.restart() }
    if event == "a new version" {
      spread.own.rollout?.oldPods = 3
      spread.own.rollout?.revision = "next"
    }
    #expect(spread.run(for: 600) == working && spread.published?.working == working)
  }

  @Test(arguments: [(0, 2, 2), (2, 0, 1)], [false, true])
  func aBlockedRolloutFollowsALaterMinimum(counts: (Int, Int, Int), restarts: Bool) throws {
    let (first, later, count) = counts
    var spread = try SpreadWorld { $0.perCluster = first...9 }
    spread.own.rollout = .init(oldPods: 2, maxUnavailable: 0, isBlocked: true)
    #expect(spread.run(for: 120) == 2)
    if restarts {
      spread.world.restart()
      #expect(spread.run(for: 1) == 2)
    }
    var manifest = try #require(try SliceManifest(named: "blue", in: spread.world.registers))
    manifest.spreads[0].perCluster = later...9
    spread.world.apply(try SlicePlan(applying: manifest, to: spread.world.registers).writes)
    for cluster in ["b", "c"] { spread.report(cluster, ready: 3, share: 3) }
    #expect(spread.run(for: 30) == count)
  }

  @Test func aCrashLoopFailsAlthoughItsPodsAreReadyNowAndThen() throws {
    var spread = try SpreadWorld()
    for _ in 0..<6 {
      spread.own.ready = 0
      spread.run(for: 17)
      spread.own.ready = 2
      spread.run(for: 3)
    }
    spread.world.restart()
    #expect(spread.run(for: 2) == 2 && spread.published?.working == 0)
    spread.run(for: 10)
    #expect(spread.published?.pods == .running && spread.published?.working == nil)
  }

  @Test func aLongRolloutThatMakesProgressDoesNotFail() throws {
    var spread = try SpreadWorld()
    spread.own.ready = 1
    for oldPods in [1, 0] {
      spread.own.rollout = .init(oldPods: oldPods, maxUnavailable: 1)
      spread.run(for: 80)
      #expect(spread.published?.pods == .untried)
    }
  }

  @Test(arguments: [false, true])
  func aMissingClaimIsALackOfRoomOnlyForAnOlderRelease(hasOlder: Bool) throws {
    var spread = try SpreadWorld()
    if hasOlder { spread.report("b", ready: 2, pods: nil) }
    (spread.own.fitting, spread.own.ready, spread.own.lacksClaim) = (0, 0, true)
    spread.run(for: 92)
    #expect(
      [spread.published?.ceiling, spread.published?.working] == (hasOlder ? [0, nil] : [nil, 0]))
  }

  @Test func anAutoscalerThatCameToAStandbyIsTurnedOn() throws {
    var spread = try SpreadWorld {
      ($0.order, $0.shrinkAfter) = ([.cluster("b"), .rest], .seconds(10))
    }
    spread.report("b", ready: 6, share: 6)
    #expect(spread.run(for: 15) == 0)
    spread.own.state = .autoscalerOff
    spread.world.restart()
    #expect(spread.run(for: 5) == 0 && spread.published?.state == .scaling)
    spread.world.set("cluster/b", ClusterAdmission(isDrained: true).value)
    #expect(spread.run(for: 1) == 3)
  }

  @Test func anAutoscalerThatAPersonTurnedOffStaysOff() throws {
    var spread = try SpreadWorld()
    spread.set(0)
    spread.own.state = .autoscalerOff
    #expect(spread.run(for: 5) == 0)
    spread.world.restart()
    #expect(spread.run(for: 5) == 0 && spread.published?.state == .autoscalerOff)
  }

  @Test func replacedAutoscalersAreNoContest() throws {
    var spread = try SpreadWorld()
    for number in 0..<5 {
      (spread.own.target, spread.own.count) = ("uid-\(number)", 1)
      #expect(spread.run(for: 3) == 2)
    }
  }

  @Test func aDrainedClusterEmptiesWhenTheOthersAreReady() throws {
    var spread = try SpreadWorld()
    spread.world.set("cluster/a", ClusterAdmission(isDrained: true).value)
    #expect(spread.run(for: 20) == 2)
    for cluster in ["b", "c"] { spread.report(cluster, ready: 3, share: 3) }
    #expect(spread.run(for: 12) == 0)
  }

  @Test func aClientThatKeepsSettingTheCountBackWins() throws {
    var spread = try SpreadWorld()
    for expected in [2, 2, 1] {
      spread.set(1)
      #expect(spread.run(for: 5) == expected)
    }
    #expect(spread.published?.state == .contested)
    spread.own.cap += 1
    #expect(spread.run(for: 2) == 2)
  }

  @Test func aPeerThatRestartsAloneTakesOverAndDoesNotShrink() throws {
    var spread = try SpreadWorld()
    spread.world.restart()
    (spread.world.standing, spread.world.heard) = (.unconfirmed, ["a"])
    #expect(spread.run(for: 55) == 2 && spread.reason == .unconfirmed)
    #expect(spread.run(for: 10) == 6)
    spread.set(8)
    #expect(spread.run(for: 400) == 8 && spread.reason == .unconfirmed)
  }

  @Test func countsStayWithoutAConfirmedStateAReportOrAnEntry() throws {
    var spread = try SpreadWorld()
    spread.world.standing = .unconfirmed
    spread.set(1)
    #expect(spread.run(for: 2) == 1 && spread.reason == .unconfirmed)
    spread.world.standing = .confirmed
    spread.world.set("slice/blue/replicas/c/shop/web", nil, in: .slice("blue"))
    #expect(spread.run(for: 2) == 1 && spread.reason == .noReport)
    spread.world.set("slice/blue/spread/shop/web", nil)
    #expect(spread.run(for: 2) == 1 && spread.published == nil)
  }

  @Test func aHostSaysThatItRunsNoDeployments() throws {
    let writes = try SpreadWorld().world.pass(of: "b", LocalCluster(services: .init())).writes
    let report = writes.first { $0.path == "slice/blue/replicas/b/shop/web" }?.value
    #expect(report.flatMap { ReplicaReport($0) }?.state == .notKubernetes)
  }
}
