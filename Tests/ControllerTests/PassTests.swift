import Base
import Controller
import Naming
import Replication
import Slices
import Testing

/// The decisions about a pass that hold on every platform: when it runs, and what it may publish and report.
@Suite struct PassTests {
  private var world: World
  private let inheritedAddress = IPAddress(v4: 0x0a60_0009)

  init() throws {
    world = try World()
    world.local.services = World.services(["192.168.9.1"])
  }

  /// Makes the platform hold `shop/db` from another process, at `inheritedAddress`.
  private mutating func inherit() throws {
    let export = ServiceExport(
      cluster: "b", service: World.db, ports: [ServicePort(port: 80)],
      endpoints: [ServiceEndpoint(address: IPAddress(v4: 0x0a0b_1009))])
    var slice = SliceView(name: "blue")
    slice.services = [try #require(ServiceImport(merging: [export]))]
    world.inherited = InheritedServices(
      slices: [slice], addresses: ["blue": [World.db: [inheritedAddress]]])
  }

  private func candidacy(_ pass: World.Pass) -> [Bool] {
    pass.effects.compactMap { if case .setLeaderCandidate(let value) = $0 { value } else { nil } }
  }

  // MARK: Publishing

  @Test mutating func addressesAreSavedThenServedThenAnnounced() {
    #expect(
      world.pass().kinds == [
        "read", "setLeaderCandidate", "observe", "persist", "configure", "serveNames", "publish",
        "reportInForce",
      ])
    world.publish()
    #expect(world.pass().kinds == ["read", "observe", "configure", "serveNames", "reportInForce"])
  }

  @Test mutating func nothingIsAnnouncedBeforeThePlatformAnswers() {
    var asked = World.Pass(effects: world.send(.changed))
    asked.effects += world.send(.snapshot(world.snapshot(everything: true)))
    asked.effects += world.send(.observed(world.local))
    // Neither time, nor news, nor the answer to another question ends the pass or begins a second one.
    world.advance(.seconds(600))
    for input in [Controller.Input.tick, .changed, .observed(world.local), .recalled(nil)] {
      asked.effects += world.send(input)
    }
    #expect(asked.kinds.last == "configure" && world.controller.nextDeadline == .distantFuture)
    #expect(
      world.run(.configured(DataPathReport())).kinds == ["serveNames", "publish", "reportInForce"])
    #expect(world.nextPass() != nil, "the change during the pass is not lost")
  }

  @Test mutating func aNewLeaderComparesAllExports() {
    world.local.isLeader = false
    #expect(world.pass().writes.isEmpty)
    // The platform has read no service since.
    world.local.compared = .nothing
    world.local.services = LocalServices()
    world.local.isLeader = true
    world.publish()
    #expect(world.published().count == 1)
    // The other leader has left an export behind.
    world.local.isLeader = false
    let stray = ServiceExport(cluster: "a", service: ServiceName(namespace: "shop", name: "old"))
    world.set("slice/blue/export/a/shop/old", stray.value, in: .slice("blue"))
    #expect(world.pass().writes.isEmpty)
    world.local.isLeader = true
    #expect(
      world.pass().exportWrites == [
        RegisterWrite(scope: .slice("blue"), path: "slice/blue/export/a/shop/old", value: nil)
      ])
  }

  // MARK: A removed peer

  @Test mutating func aRemovedPeerNeitherLeadsNorPublishesNorReports() throws {
    #expect(candidacy(world.pass()) == [true])
    world.standing = .removed
    let pass = world.pass()
    #expect(candidacy(pass) == [false])
    #expect(pass.writes.isEmpty && pass.notInForce == nil)
    // Its host goes on serving, and a platform without inherited names answers from the last state.
    #expect(pass.plan?.doubt == .everything && pass.plan?.endpoints[World.db]?.count == 1)
    #expect(try pass.names?.addresses().count == 2)
  }

  @Test mutating func aRemovedPeerPrefersInheritedNames() throws {
    try inherit()
    world.standing = .removed
    let pass = world.pass()
    #expect(pass.kinds.count { $0 == "serveNames" } == 1)
    #expect(try pass.names?.addresses() == [inheritedAddress])
  }

  // MARK: No tunnel report

  @Test mutating func gossipDecidesOnlyWhereThePlatformDoesNotKnowItsTunnels() throws {
    world.heard = ["a", "c"]
    world.local.tunnels = TunnelStates(unknown: ["blue"])
    #expect(try world.answers() == ["c"])
    world.local.tunnels = TunnelStates()
    world.pass()
    #expect(world.controller.reachability["blue"]?.reachable == [])
  }

  // MARK: In force

  @Test mutating func aChangeIsInForceWhereTheDataPathFollowsIt() {
    let versions = world.pass().effects.compactMap {
      if case .reportInForce(let version, _) = $0 { version } else { nil }
    }
    #expect(versions == [world.version])
    world.report.isLagging = true
    #expect(world.pass().notInForce == nil)
    world.report = DataPathReport()
    world.report.unsettled = ["amber"]
    world.report.failures = ["blue": "no IPv6"]
    #expect(world.pass().notInForce == ["amber", "blue"])
    // A follower reports too: each peer answers for itself.
    world.report = DataPathReport()
    world.local.isLeader = false
    #expect(world.pass().notInForce == [])
  }

  @Test mutating func aFollowerReportsASliceOnlyAfterItsExportsArePublished() {
    world.local.isLeader = false
    #expect(world.pass().notInForce == ["blue"])
    world.local.isLeader = true
    world.publish()
    world.local.isLeader = false
    #expect(world.pass().notInForce == [])
  }

  @Test mutating func aFollowerThatWasAloneStillWaitsForItsLeadersExports() {
    (world.heard, world.hasSibling, world.local.isLeader) = (["a"], true, false)
    world.hearsSibling = false
    for _ in 0..<2 { #expect(world.pass().notInForce == ["blue"]) }
    (world.heard, world.hearsSibling) = (["a", "b", "c"], true)
    for _ in 0..<2 { #expect(world.pass().notInForce == ["blue"]) }
    world.apply(world.pass(of: "a", LocalCluster(services: world.local.services)).writes)
    #expect(world.pass().notInForce == [])
  }

  @Test mutating func aFailureIsReportedWhenItBeginsChangesAndEnds() {
    var reports: [String?] = []
    for reason in [nil, "no IPv6", "no IPv6", "no device", nil, nil] {
      world.report.failures["blue"] = reason
      for case .reportFailure("blue", let reason) in world.pass().effects { reports.append(reason) }
    }
    #expect(reports == ["no IPv6", "no device", nil])
  }

  // MARK: State that is not confirmed

  @Test mutating func anUnconfirmedStateDeniesNoNameAndRemovesNothingInherited() {
    for (standing, isConfirmed) in [(PeerSnapshot.Standing.unconfirmed, false), (.confirmed, true)]
    {
      world.standing = standing
      let pass = world.pass()
      #expect(pass.names?.isComplete == isConfirmed && pass.plan?.doubt.isEmpty == isConfirmed)
      // A cluster that is cut off from all others still works.
      #expect(!pass.exportWrites.isEmpty && pass.notInForce == [])
    }
  }

  @Test(arguments: [true, false])
  mutating func anUnconfirmedPeerLeavesTheLeadToItsSiblingAtFirst(isConfirmed: Bool) {
    (world.standing, world.hasSibling) = (.unconfirmed, true)
    let start = world.now.instant
    #expect(candidacy(world.pass()) == [false])
    if isConfirmed { world.standing = .confirmed }
    let next = isConfirmed ? world.pass() : world.nextPass()
    #expect(candidacy(next ?? World.Pass()) == [true])
    #expect(isConfirmed || world.now.instant - start == .seconds(5))
  }

  @Test mutating func aConfirmedSliceDeniesItsNamesWhileOthersAreInDoubt() throws {
    var doubt = Doubt(clusterSet: .init(awaited: ["d"], agreed: ["b", "c"]))
    doubt.confirmed = ["blue"]
    (world.standing, world.doubt) = (.unconfirmed, doubt)
    let names = try #require(world.pass().names)
    let codes = try ["no.SHOP.svc", "no.shop.blue", "no.bank.svc", "no.shop.amber", "no"].map {
      ResponseCode(rawValue: UInt16(try names.reply(to: $0 + ".slice.local").code))
    }
    #expect(codes == [.nameError, .nameError, .serverFailure, .serverFailure, .serverFailure])
  }

  @Test mutating func aPeerThatCannotSignServesItsOwnExports() throws {
    var doubt = Doubt()
    doubt.slices["blue"] = .init(awaited: ["b", "c"], isReadOnly: true)
    (world.standing, world.doubt) = (.partial, doubt)
    let start = world.now.instant
    #expect(candidacy(world.pass()) == [false])
    let first = world.nextPass() ?? World.Pass()
    #expect(candidacy(first) == [true] && world.now.instant - start == .seconds(5))
    #expect(first.exportWrites.isEmpty && first.notInForce == ["blue"])
    #expect(try world.answers() == ["a", "b", "c"])
    world.local.services = LocalServices()
    world.pass()
    #expect(try world.answers() == ["b", "c"])
    world.local.services = World.services(["192.168.9.1"])
    #expect(world.pass().exportWrites.isEmpty)
    // The platform has nothing new to report when the state arrives.
    (world.standing, world.doubt, world.local.compared) = (.confirmed, nil, .nothing)
    world.publish()
    #expect(world.published().count == 1)
  }

  @Test(arguments: [true, false])
  mutating func aPeerWithAnOldCopyWithdrawsNoPublishedEndpoint(wasPublished: Bool) throws {
    let earlier = world.pass()
    let address = try #require(earlier.plan?.endpoints[World.db]?.first?.address)
    // The new process lacks the earlier writes, and the node has not confirmed the endpoint to it.
    world.restart()
    var doubt = Doubt()
    doubt.slices["blue"] = .init(awaited: ["b", "c"], isReadOnly: true)
    (world.standing, world.doubt) = (.unconfirmed, doubt)
    world.report.unserved = [World.db: [address]]
    for _ in 0..<2 { #expect(world.pass().exportWrites.isEmpty) }
    let drafted = world.controller.view.slices["blue"]?.service(World.db)?.export(of: "a")
    #expect(drafted?.endpoints.map(\.ready) == [false])
    if wasPublished { world.apply(earlier.exportWrites) }
    (world.standing, world.doubt) = (.confirmed, nil)
    for _ in 0..<2 {
      world.apply(world.pass().writes)
      #expect(world.published().map(\.ready) == [wasPublished])
    }
  }

  @Test mutating func inheritedImportsAnswerWhileTheyDifferFromTheState() throws {
    try inherit()
    world.standing = .unconfirmed
    world.report.hasInherited = true
    #expect(try world.pass().names?.addresses() == [inheritedAddress])
    world.report.hasInherited = false
    #expect(try world.answers() == ["b", "c"])
  }

  @Test mutating func aFollowerThatHearsNoOneAnswersForANewExportAndSignsItOnlyAsLeader() throws {
    (world.heard, world.hasSibling, world.local.isLeader) = (["a"], true, false)
    world.local.services = World.services(["192.168.9.1"])
    world.pass()
    #expect(try !world.answers().contains("a"))
    world.hearsSibling = false
    #expect(world.pass().writes.isEmpty)
    #expect(try world.answers().contains("a"))
    world.local.isLeader = true
    world.publish()
    #expect(world.published().count == 1)
  }

  @Test mutating func anUnsyncedPeerOnlyAnswersInheritedNames() throws {
    world.standing = .unsynced
    let first = world.pass()
    #expect(first.kinds == ["read", "setLeaderCandidate", "recall"] && candidacy(first) == [false])
    try inherit()
    let second = world.pass()
    #expect(second.kinds == ["read", "recall", "serveNames"] && second.names?.isComplete == false)
    world.standing = .confirmed
    #expect(try world.answers() == ["b", "c"])
  }

  @Test mutating func namesWaitFiveSecondsForTheClustersServices() throws {
    world.local.services = nil
    let start = world.now.instant
    #expect(world.pass().kinds == ["read", "setLeaderCandidate", "observe"])
    #expect(world.nextPass()?.kinds == ["read", "observe", "serveNames"])
    #expect(world.now.instant - start == .seconds(5))
  }

  // MARK: The time of the next pass

  @Test(arguments: [(0, 10), (60, 30), (5000, 100)])
  mutating func aPassIsFollowedByARestOfHalfItsLength(length: Int, rest: Int) {
    world.configuringTime = .milliseconds(length)
    world.pass()
    let end = world.now.instant
    for _ in 0..<3 { #expect(world.send(.changed).isEmpty) }
    #expect(world.nextPass() != nil)
    #expect(world.now.instant - end == .milliseconds(rest + length))
    #expect(world.nextPass() == nil, "one pass takes all changes of a burst")
  }

  /// Returns the starts of the passes of a minute in which `input` comes after each, from the first.
  private mutating func starts(ofPassesOf length: Duration, for input: Controller.Input)
    -> [Duration]
  {
    world.pass()
    world.advance(.seconds(1))
    world.configuringTime = length
    let (first, end) = (world.now.instant, world.now.instant + .seconds(60))
    var starts: [Duration] = []
    while world.now.instant < end, !world.run(input).effects.isEmpty || world.nextPass() != nil {
      starts.append(world.now.instant - first - length)
    }
    return starts
  }

  @Test mutating func quickPassesForLivenessAndAllForChangesWaitOnlyForTheRest() {
    let quick = starts(ofPassesOf: .milliseconds(1), for: .livenessChanged)
    #expect(zip(quick, quick.dropFirst()).allSatisfy { $1 - $0 == .milliseconds(11) })
    let slow = starts(ofPassesOf: .milliseconds(500), for: .changed)
    #expect(quick.count > 5_000 && slow.count >= 100)
  }

  @Test mutating func slowPassesForLivenessTakeAnEighthOfTheTime() {
    let starts = starts(ofPassesOf: .milliseconds(400), for: .livenessChanged)
    #expect(starts.prefix(2) == [.zero, .milliseconds(500)], "the first news waits for nothing")
    #expect(
      zip(starts, starts.dropFirst()).suffix(10).allSatisfy { $1 - $0 == .milliseconds(3_200) })
    let end = world.now.instant
    #expect(world.send(.livenessChanged).isEmpty)
    world.pass()
    #expect(
      world.now.instant - end == .milliseconds(100 + 400), "a change does not wait for the pace")
    #expect(world.nextPass() == nil, "its pass has seen who answers")
  }

  @Test mutating func livenessWaitsFourSecondsAtMost() {
    let starts = starts(ofPassesOf: .seconds(10), for: .livenessChanged)
    #expect(starts.prefix(3) == [.zero, .seconds(14), .seconds(28)])
  }

  @Test func aChangeAmongNewsOfLivenessIsNotPaced() {
    var news = PendingNews()
    for kind in [PendingNews.Kind.liveness, .change, .liveness] { news.add(kind) }
    guard case (.changed, .tick) = (news.takeInput(), news.takeInput()) else {
      Issue.record("the change was lost, or told twice")
      return
    }
  }

  @Test mutating func thePlatformCanAskForALaterPass() {
    world.report.recheckAfter = .seconds(7)
    world.pass()
    let start = world.now.instant
    world.report.recheckAfter = nil
    #expect(world.nextPass() != nil)
    #expect(world.now.instant - start == .seconds(7))
    #expect(world.nextPass() == nil)
  }

  @Test(arguments: [(0, 600), (1000, 5), (300, 300), (-1000, 5)] as [(Int64, Int)])
  mutating func aDeadlineOnTheWallClockFollowsItsJumps(jump: Int64, wait: Int) {
    world.advance(.seconds(10_000))
    world.report.nextRenewal = WallTime(milliseconds: world.now.wallMilliseconds + 600_000)
    world.pass()
    let start = world.now.instant
    world.now.wallMilliseconds = UInt64(Int64(world.now.wallMilliseconds) + jump * 1000)
    #expect(world.nextPass() != nil)
    #expect(world.now.instant - start == .seconds(wait))
  }
}
