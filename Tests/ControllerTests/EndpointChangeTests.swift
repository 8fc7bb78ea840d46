import Base
import Controller
import Planning
import Replication
import Slices
import Testing

/// Every address that a client is given is served: before it is published, and for a while after its withdrawal.
@Suite struct EndpointChangeTests {
  private var world: World
  private let old = "192.168.9.1"
  private let new = "192.168.9.2"

  /// Cluster a has published one endpoint of `shop/db`.
  init() throws {
    world = try World()
    world.local.services = World.services([old])
    world.publish()
  }

  /// The TTL of names and five seconds.
  private var withdrawalTime: Duration {
    .milliseconds(world.controller.view.slices["blue"]?.dns.ttl.milliseconds ?? 0) + .seconds(5)
  }

  /// The slice addresses that the registers offer to clients.
  private var offered: Set<IPAddress> { Set(world.published().filter(\.ready).map(\.address)) }

  private func served(_ pass: World.Pass?) -> Set<String> {
    Set(pass?.plan?.endpoints.values.joined().map(\.target.description) ?? ["no pass"])
  }

  /// Runs a pass without applying its writes, and returns the slice address of a real address.
  private mutating func address(of target: String) throws -> IPAddress {
    let endpoints = world.pass().plan?.endpoints[World.db] ?? []
    return try #require(endpoints.first { $0.target.description == target }).address
  }

  // MARK: New endpoints

  @Test mutating func anEndpointIsOfferedOnlyOnceItIsServed() throws {
    world.local.services = World.services([old, new])
    let (first, second) = (try address(of: old), try address(of: new))
    world.report.unserved = [World.db: [second]]
    world.publish()
    #expect(offered == [first] && world.published().count == 2)
    // The report alone causes the write: the platform has read no service.
    world.local.compared = .nothing
    world.report.unserved = [:]
    world.publish()
    #expect(offered == [first, second])
  }

  @Test(arguments: [true, false])
  mutating func aStoppingEndpointStandsInForItsSuccessor(isStillServing: Bool) throws {
    world.local.services = World.services([old, new])
    let (first, second) = (try address(of: old), try address(of: new))
    world.local.services?.services[0].endpoints[0].ready = false
    world.local.services?.services[0].endpoints[0].isTerminating = true
    world.local.services?.services[0].endpoints[0].isStillServing = isStillServing
    world.report.unserved = [World.db: [second]]
    world.publish()
    #expect(offered == (isStillServing ? [first] : []))
    world.report.unserved = [:]
    world.publish()
    #expect(offered == [second])
  }

  @Test(arguments: [true, false])
  mutating func afterANewSelectorTheOldEndpointStandsInForAWhile(isServedInTime: Bool) throws {
    let first = try address(of: old)
    world.local.services = World.services([new])
    let second = try address(of: new)
    world.report.unserved = [World.db: [second]]
    world.publish()
    #expect(offered == [first])
    world.local.compared = .nothing
    if isServedInTime { world.report.unserved = [:] } else { world.advance(.seconds(3)) }
    world.publish()
    #expect(offered == (isServedInTime ? [second] : []) && world.published().count == 1)
  }

  /// Clients would otherwise mix it with the terminating Pods of other clusters, which may be about to exit.
  @Test mutating func aStandInIsTerminatingOnlyAfterThreeSeconds() throws {
    world.local.services = World.services([old, new])
    let second = try address(of: new)
    world.local.services?.services[0].endpoints[0].ready = false
    world.local.services?.services[0].endpoints[0].isTerminating = true
    world.local.services?.services[0].endpoints[0].isStillServing = true
    world.report.unserved = [World.db: [second]]
    world.publish()
    #expect(world.published().filter(\.ready).map(\.isTerminating) == [false])
    world.local.compared = .nothing
    let last = world.nextPass()
    world.apply(try #require(last).writes)
    #expect(world.published().filter(\.ready).map(\.isTerminating) == [true])
  }

  @Test mutating func aLastResortStaysOneWhenTheFirstPodReturns() throws {
    world.local.services?.services[0].endpoints[0].isTerminating = true
    world.publish()
    world.local.services = World.services([old, new])
    world.local.services?.services[0].endpoints[0].ready = false
    world.local.services?.services[0].endpoints[0].isTerminating = true
    world.local.services?.services[0].endpoints[0].isStillServing = true
    let second = try address(of: new)
    world.report.unserved = [World.db: [second]]
    world.publish()
    #expect(world.published().filter(\.ready).map(\.isTerminating) == [true])
  }

  /// Kubelets report late that a Pod has ended, so the Pod of an earlier rollout may be dead already.
  @Test mutating func anEndpointThatIsNoLongerOfferedDoesNotStandIn() throws {
    let newest = "192.168.9.3"
    func rollOut(_ addresses: [String]) {
      var services = World.services(addresses)
      for index in addresses.indices.dropLast() {
        services.services[0].endpoints[index].ready = false
        services.services[0].endpoints[index].isTerminating = true
        services.services[0].endpoints[index].isStillServing = true
      }
      world.local.services = services
    }
    rollOut([old, new])
    world.publish()
    rollOut([old, new, newest])
    let (second, third) = (try address(of: new), try address(of: newest))
    world.report.unserved = [World.db: [third]]
    world.publish()
    #expect(offered == [second] && world.published().count == 3)
  }

  @Test mutating func aRestartTakesNoPublishedEndpointBack() throws {
    let first = try address(of: old)
    world.restart()
    world.report.unserved = [World.db: [first]]
    let pass = world.pass()
    #expect(pass.exportWrites.isEmpty && pass.plan?.endpoints[World.db]?.map(\.address) == [first])
    // An endpoint that fails is still reported at once.
    world.local.services?.services[0].endpoints[0].ready = false
    world.publish()
    #expect(offered.isEmpty)
  }

  // MARK: Withdrawn endpoints

  @Test(arguments: [true, false])
  mutating func anEndpointIsServedUntilClientsHaveForgottenIt(isExportRemoved: Bool) throws {
    let first = try address(of: old)
    world.local.services = isExportRemoved ? LocalServices() : World.services([new])
    let rest: Set<String> = isExportRemoved ? [] : [new]
    // The time counts from the publication, not from the change.
    let unpublished = world.pass()
    #expect(served(unpublished) == rest.union([old]))
    world.advance(.seconds(20))
    world.apply(unpublished.writes)
    #expect(world.pass().plan?.withdrawnEndpoints == [first] && !offered.contains(first))
    let start = world.now.instant
    world.local.compared = .nothing
    #expect(served(world.pass(after: withdrawalTime - .seconds(1))) == rest.union([old]))
    let last = world.nextPass()
    #expect(served(last) == rest && last?.plan?.changedServices == .only([World.db]))
    #expect(world.now.instant - start == withdrawalTime)
  }

  @Test(arguments: [6, 8, 59])
  mutating func theTimeOfAWithdrawalCountsFromWhenThePeerCanSignIt(seconds: Int) {
    world.forbidSigning()
    world.local.services = LocalServices()
    #expect(served(world.publish()) == [old] && offered.count == 1)
    #expect(served(world.pass(after: .seconds(seconds))) == [old])
    (world.standing, world.doubt) = (.confirmed, nil)
    #expect(served(world.publish()) == [old] && offered.isEmpty)
    let start = world.now.instant
    while served(world.nextPass()) == [old] {}
    #expect(world.now.instant - start == withdrawalTime)
    #expect(served(world.pass()).isEmpty)
  }

  @Test mutating func anEndpointEndsAfterAMinuteIfItsWithdrawalIsNeverSigned() {
    world.forbidSigning()
    world.local.services = LocalServices()
    world.publish()
    #expect(served(world.pass(after: .seconds(59))) == [old])
    #expect(served(world.pass(after: .seconds(1))).isEmpty)
  }

  @Test mutating func aSignedWithdrawalKeepsItsTimeWhileThePeerDrafts() {
    world.local.services = LocalServices()
    world.publish()
    let start = world.now.instant
    world.forbidSigning()
    world.local.services = World.services([new])
    world.advance(.seconds(3))
    #expect(served(world.publish()) == [old, new])
    #expect(served(world.nextPass()) == [new])
    #expect(world.now.instant - start == withdrawalTime)
  }

  @Test mutating func aLongerTTLKeepsAnEndpointLonger() {
    world.set("slice/blue/dns", ["ttl": "5s"])
    world.local.services = LocalServices()
    world.publish()
    let start = world.now.instant
    #expect(served(world.nextPass()).isEmpty)
    #expect(world.now.instant - start == .seconds(10))
  }

  @Test mutating func anEndpointEndsAfterAMinuteIfItsWithdrawalIsNeverPublished() {
    world.local.services = LocalServices()
    world.pass()
    let start = world.now.instant
    #expect(served(world.pass(after: .seconds(59))) == [old])
    #expect(served(world.nextPass()).isEmpty)
    #expect(world.now.instant - start == .seconds(60))
  }

  @Test(arguments: ["rule", "namespace", "cluster"], [true, false])
  mutating func anAdminEndsAnExportAtOnce(change: String, isWithdrawn: Bool) throws {
    if isWithdrawn {
      world.local.services = LocalServices()
      #expect(served(world.publish()) == [old])
    }
    if change == "rule" {
      world.set("slice/blue/exports", ["rules": [["services": ["shop/*"], "clusters": ["c"]]]])
    } else {
      var members = ["b", "c"].map { SliceMember(cluster: $0, namespaces: ["shop"]) }
      if change == "namespace" { members.append(SliceMember(cluster: "a", namespaces: ["other"])) }
      let manifest = SliceManifest(
        name: "blue", network: SliceNetwork(cidr: IPPrefix("10.11.0.0/16"), maxClusters: 16),
        members: members)
      world.apply(try SlicePlan(applying: manifest, to: world.registers).writes)
    }
    #expect(served(world.pass()).isEmpty)
  }

  @Test mutating func anEndpointThatReturnsKeepsItsAddressAndStays() throws {
    let first = try address(of: old)
    world.local.services = LocalServices()
    world.publish()
    world.local.services = World.services([old])
    #expect(world.publish().plan?.withdrawnEndpoints == [] && offered == [first])
    #expect(served(world.pass(after: .seconds(600))) == [old])
  }

  /// Otherwise the ordinary name would spill over until the next pass.
  @Test mutating func theEndOfAnExportIsNoLossOfPods() {
    world.local.services = World.services([old, new])
    world.publish()
    world.local.services = LocalServices()
    (world.local.reached, world.local.readdressed) = ([World.db: []], [World.db])
    #expect(world.pass().plan?.reachability["blue"]?.capacities == [:])
  }

  /// A block has 4,096 addresses, so random choices of 400 would meet about 40 of the 400 withdrawn ones.
  @Test mutating func noOtherEndpointGetsAWithdrawnAddress() {
    func targets(_ net: Int) -> [String] {
      (0..<400).map { "192.\(net).\($0 / 200).\($0 % 200 + 1)" }
    }
    world.local.services = World.services(targets(1))
    world.publish()
    let before = offered
    world.local.services = World.services(targets(2))
    let pass = world.publish()
    #expect(before.count == 400 && offered.count == 400 && offered.isDisjoint(with: before))
    #expect(pass.plan?.withdrawnEndpoints.isSuperset(of: before) == true)
  }

  // MARK: Imports in slices with access rules

  private mutating func enforce() {
    world.set("slice/blue/access", ["mode": "Enforce"])
    world.local.filterDelay = .seconds(3)
    #expect(world.pass().plan?.delayedImports == [:], "a new filter has every address")
  }

  private func withdrawnImports(_ pass: World.Pass?) -> [IPAddress]? {
    pass?.plan.map { $0.withdrawnImports.values.joined().flatMap(\.endpoints).map(\.address) }
  }

  @Test mutating func accessFiltersLearnAnImportEarlyAndForgetItLate() {
    enforce()
    let before = world.published(by: "b").map(\.address)
    world.export(["192.168.0.2"], from: "b")
    let pass = world.pass()
    let start = world.now.instant
    #expect(pass.plan?.changedImports == [World.db] && withdrawnImports(pass) == before)
    let later = world.pass(after: withdrawalTime - .seconds(1))
    #expect(later.plan?.delayedImports == [:] && withdrawnImports(later) == before)
    #expect(withdrawnImports(world.nextPass()) == [])
    #expect(world.now.instant - start == withdrawalTime)
  }

  @Test mutating func anAdminEndsAWithdrawnImportAtOnce() {
    enforce()
    world.export([], from: "b")
    #expect(withdrawnImports(world.pass())?.count == 1)
    world.set("slice/blue/exports", ["rules": [["services": ["shop/*"], "clusters": ["c"]]]])
    #expect(withdrawnImports(world.pass()) == [])
  }

  @Test mutating func aSliceWithoutAccessRulesKeepsNoImport() {
    world.export(["192.168.0.2"], from: "b")
    let pass = world.pass()
    #expect(pass.plan?.delayedImports == [:] && withdrawnImports(pass) == [])
  }
}
