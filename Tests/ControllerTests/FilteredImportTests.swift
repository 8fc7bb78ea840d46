import Base
import Controller
import Replication
import Slices
import Testing

/// Names give clients only addresses that the access filters of their nodes know.
@Suite struct FilteredImportTests {
  private var world: World

  init() throws {
    world = try World()
    world.local.filterDelay = .seconds(3)
  }

  private var exported: Set<IPAddress> {
    Set((world.published(by: "b") + world.published(by: "c")).map(\.address))
  }

  private mutating func setMode(_ mode: String) {
    world.set("slice/blue/access", ["mode": .string(mode)])
  }

  @Test mutating func namesKeepTheOldAddressesUntilTheFiltersHaveTheNewOne() throws {
    setMode("Enforce")
    world.pass()
    let before = exported
    world.export(["192.168.0.2"], from: "b")
    let first = try world.pass().names?.addresses()
    let waiting = try world.pass(after: .seconds(2)).names?.addresses()
    // The old endpoint of b stays as a last resort, and that of c is better.
    #expect(first == waiting && first?.isSubset(of: before) == true && first?.isEmpty == false)
    let released = try world.nextPass()?.names?.addresses()
    #expect(released == exported && exported != before)
  }

  @Test mutating func anOldAddressComesBeforeTerminatingPodsIfNoClusterHasAReadyOne() {
    setMode("Enforce")
    world.export([], from: "c")
    world.pass()
    world.export(["192.168.0.2"], from: "b")
    let service = world.pass().plan?.viewOfClients.slices["blue"]?.service(World.db)
    #expect(service?.export(of: "b")?.endpoints.map(\.isTerminating) == [false])
  }

  /// After a long wait, the exporter may have ceased to serve the old address.
  @Test(arguments: [(1, false), (8, true)])
  mutating func anOldAddressIsNoLastResortOnceTheBetterEndpointsHaveGone(
    after seconds: Int, isTerminating: Bool
  ) {
    func marks() -> [Bool]? {
      let service = world.pass().plan?.viewOfClients.slices["blue"]?.service(World.db)
      return service?.export(of: "b")?.endpoints.map(\.isTerminating)
    }
    setMode("Enforce")
    world.pass()
    world.export(["192.168.0.2"], from: "b")
    world.report.unfiltered = exported
    #expect(marks() == [true])
    for _ in 0..<seconds { world.pass(after: .seconds(1)) }
    world.export([], from: "c")
    #expect(marks() == [isTerminating])
    world.export(["192.168.0.3"], from: "b")
    #expect(marks() == [isTerminating])
  }

  @Test(arguments: [1, 2, 3])
  mutating func clientsGetEachOfSeveralQuickReplacementsAfterItsWait(every seconds: Int) {
    setMode("Enforce")
    world.export([], from: "c")
    world.pass()
    var published = Array(repeating: world.published(by: "b").map(\.address), count: 3)
    for second in 0..<12 {
      world.export(["192.168.0.\(2 + second / seconds)"], from: "b")
      published.append(world.published(by: "b").map(\.address))
      let service = world.pass(after: .seconds(1)).plan?.viewOfClients.slices["blue"]?
        .service(World.db)
      #expect(service?.export(of: "b")?.endpoints.map(\.address) == published[second])
    }
    #expect(Set(published).count == 1 + 12 / seconds)
  }

  @Test mutating func anAddressThatClientsStillHaveReturnsWithoutAWait() {
    setMode("Enforce")
    world.pass()
    world.export(["192.168.0.2"], from: "b")
    #expect(world.pass().plan?.delayedImports.isEmpty == false)
    world.export(["192.168.0.1"], from: "b")
    #expect(world.pass(after: .seconds(2)).plan?.delayedImports == [:])
  }

  @Test mutating func eachAddressWaitsItsOwnTime() throws {
    func given(after pause: Duration) -> Int? {
      let view = world.pass(after: pause).plan?.viewOfClients
      return view?.slices["blue"]?.service(World.db)?.export(of: "b")?.endpoints.count
    }
    setMode("Enforce")
    world.pass()
    world.export(["192.168.0.1", "192.168.0.2"], from: "b")
    let first = given(after: .seconds(1))
    world.export(["192.168.0.1", "192.168.0.2", "192.168.0.3"], from: "b")
    #expect([first] + [2, 1, 1, 1].map { given(after: .seconds($0)) } == [1, 1, 2, 2, 3])
  }

  @Test(arguments: [(0, 3), (6, 9), (60, 20)])
  mutating func anAddressWaitsLongerWhileNoLeaderWritesIt(for seconds: Int, wait: Int) {
    setMode("Enforce")
    world.pass()
    world.export(["192.168.0.1", "192.168.0.2"], from: "b")
    var waited = 0
    while waited < 30 {
      world.report.unfiltered = waited < seconds ? exported : []
      if world.pass(after: .seconds(1)).plan?.delayedImports == [:] { break }
      waited += 1
    }
    #expect(waited == wait)
  }

  @Test mutating func aStateThatCatchesUpHoldsNoAddressThatClientsHave() {
    setMode("Enforce")
    let given = exported
    world.export([], from: "b")
    (world.standing, world.local.inheritedImports) = (.unconfirmed, given)
    world.pass()
    world.export(["192.168.0.1", "192.168.0.2"], from: "b")
    (world.standing, world.local.inheritedImports) = (.confirmed, nil)
    let held = world.pass().plan?.delayedImports["blue"]?[World.db] ?? []
    #expect(Set(held.flatMap(\.endpoints).map(\.address)) == given && exported != given)
  }

  @Test mutating func aNewFilterHasTheAddressesThatWereJustWithdrawn() {
    world.pass()
    let old = world.published(by: "b").map(\.address)
    world.export(["192.168.0.2"], from: "b")
    world.pass()
    setMode("Enforce")
    let withdrawn = world.pass(after: .seconds(1)).plan?.withdrawnImports["blue"]
    #expect(withdrawn?.flatMap(\.endpoints).map(\.address) == old)
  }

  @Test mutating func newAddressesWaitWhileANodeMayStillEnforce() {
    setMode("Enforce")
    world.pass()
    setMode("DryRun")
    world.pass()
    world.export(["192.168.0.2"], from: "b")
    let soon = world.pass(after: .seconds(1)).plan?.delayedImports
    world.export(["192.168.0.3"], from: "b")
    let later = world.pass(after: .seconds(60)).plan?.delayedImports
    #expect(soon?["blue"]?[World.db] != nil && later == [:])
  }
}
