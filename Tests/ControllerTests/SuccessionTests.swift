import Base
import Controller
import Replication
import Slices
import Testing

/// Cluster b stops following the exports of a, and goes on calling the addresses that it knows.
@Suite struct SuccessionTests {
  private var world: World
  /// The slice addresses of Pods 1 and 2.
  private var known: Set<IPAddress> = []

  init() throws {
    world = try World()
    world.local.tunnels = TunnelStates(answering: ["blue": ["b", "c"]])
    run([1, 2])
    known = Set(world.published().map(\.address))
  }

  /// Lets the other Pods terminate, and publishes these. The last byte of a Pod's real address is its number.
  private mutating func run(_ pods: [Int], edit: (inout LocalService) -> Void = { _ in }) {
    for (index, endpoint) in (world.local.services?.services.first?.endpoints ?? []).enumerated()
    where !pods.contains(Int(endpoint.address.value & 0xff)) {
      world.local.services?.services[0].endpoints[index].ready = false
    }
    world.publish()
    select(pods, edit: edit)
  }

  private mutating func select(_ pods: [Int], edit: (inout LocalService) -> Void = { _ in }) {
    var service = LocalService(
      service: World.db, ports: [ServicePort(port: 80)],
      endpoints: pods.compactMap { IPAddress("192.168.9.\($0)") }.map { .init(address: $0) },
      export: .init(slice: "blue"))
    edit(&service)
    world.local.services = LocalServices(services: [service])
    world.advance(.seconds(1))
    world.publish()
  }

  private mutating func served(after seconds: Int = 0) -> [ExportedEndpoint] {
    world.pass(after: .seconds(seconds)).plan?.endpoints[World.db] ?? []
  }

  /// Returns the Pods behind the known addresses, ascending.
  private mutating func reached(after seconds: Int = 0) -> [Int] {
    let all = served(after: seconds)
    return all.filter { known.contains($0.address) }.map { Int($0.target.value & 0xff) }.sorted()
  }

  private mutating func lag() {
    world.withoutAPIServer = ["b"]
    world.pass()
  }

  @Test(arguments: [true, false])
  mutating func knownAddressesFollowRolloutsUntilTheMemberHasCaughtUp(isHeard: Bool) {
    if isHeard { world.withoutAPIServer = ["b"] } else { world.heard.remove("b") }
    world.pass()
    run([3, 4])
    #expect(reached() == [3, 4] && world.pass().plan?.succeededEndpoints == known)
    #expect(known.isDisjoint(with: world.published().map(\.address)))
    run([5, 6])
    #expect(reached(after: 3_600) == [5, 6] && served().count == 4)
    (world.withoutAPIServer, world.heard) = ([], ["a", "b", "c"])
    world.local.compared = .nothing
    world.pass()
    #expect(reached(after: 59) == [5, 6])
    let last = world.nextPass()?.plan
    #expect(last?.endpoints[World.db]?.count == 2 && last?.changedServices == .only([World.db]))
  }

  @Test(arguments: [(14, [3, 4]), (16, [])])
  mutating func aFaultIsNoticedLate(seconds: Int, pods: [Int]) {
    run([3, 4])
    #expect(reached(after: seconds).isEmpty)
    lag()
    #expect(reached() == pods)
  }

  @Test mutating func aMemberWithoutATunnelNeedsNone() {
    world.heard.remove("b")
    world.local.tunnels = TunnelStates(answering: ["blue": ["c"]])
    run([3, 4])
    #expect(reached() == [1, 2] && reached(after: 11).isEmpty)
  }

  @Test mutating func aMemberThatFlapsHoldsTheAddressesOfTwoMoments() {
    for round in 0..<20 {
      lag()
      run([10 + round])
      world.withoutAPIServer = []
      world.pass(after: .seconds(1))
      world.pass(after: .seconds(20))
    }
    #expect(reached() == [29, 29] && served().count == 4)
  }

  @Test mutating func aTunnelThatFaltersLosesNoAddress() {
    lag()
    world.withoutAPIServer = []
    run([3, 4])
    known = Set(world.published().map(\.address))
    lag()
    run([5, 6])
    for answering in [["c"], ["b", "c"]] as [Set<String>] {
      world.local.tunnels = TunnelStates(answering: ["blue": answering])
      #expect(reached(after: 20).count { $0 >= 5 } == 2)
    }
  }

  @Test mutating func anEndpointThatLeavesWhileReadyIsWithdrawnFirst() {
    lag()
    select([3, 4])
    #expect(reached() == [1, 2] && world.pass().plan?.withdrawnEndpoints == known)
    #expect(reached(after: 11) == [3, 4])
  }

  @Test mutating func anAddressDoesNotReturnFromItsSuccessorToAnUnsignedWithdrawal() {
    lag()
    world.forbidSigning()
    select([3, 4])
    #expect(reached(after: 7) == [3, 4])
    select([])
    #expect(reached().isEmpty)
  }

  @Test mutating func aSuccessorDoesNotWaitUntilThePeerCanSign() throws {
    lag()
    world.forbidSigning()
    select([3, 4])
    let start = world.now.instant
    #expect(reached() == [1, 2])
    let plan = try #require(world.nextPass()?.plan)
    #expect(plan.succeededEndpoints == known && plan.changedServices.contains(World.db))
    #expect(world.now.instant - start == .seconds(7))
    #expect(reached(after: 120) == [3, 4] && Set(world.published().map(\.address)) == known)
  }

  @Test mutating func aSuccessorThatFailsItsProbesIsReplaced() throws {
    lag()
    run([3, 4])
    for endpoint in served() where !known.contains(endpoint.address) {
      var probes = EndpointProbes()
      probes.ports[80] = endpoint.target.value & 0xff == 3 ? .unanswered : .answered
      world.report.probes[World.db, default: [:]][endpoint.address] = probes
    }
    world.local.compared = .nothing
    // A new endpoint has that long to begin listening.
    world.advance(.seconds(3))
    world.publish()
    #expect(reached() == [4, 4])
  }

  @Test mutating func aSuccessorStaysWhileItServes() {
    lag()
    run([3])
    for (isServing, pod) in [(true, 3), (false, 4)] {
      run([3, 4]) {
        ($0.endpoints[0].ready, $0.endpoints[0].isStillServing) = (false, isServing)
      }
      #expect(reached() == [pod, pod])
    }
  }

  @Test mutating func theAddressesWaitForAServiceThatReturns() {
    lag()
    run([])
    #expect(reached(after: 100).isEmpty)
    run([3])
    #expect(reached() == [3, 3])
  }

  @Test mutating func aPodGetsItsOwnAddressBack() {
    lag()
    run([3])
    run([1, 3])
    #expect(reached() == [1, 3] && served().count == 3)
  }

  @Test(arguments: [true, false])
  mutating func noEndpointStandsForANamedOne(isHeadless: Bool) {
    func edit(_ service: inout LocalService) {
      service.export?.headless = isHeadless
      for index in service.endpoints.indices where !isHeadless {
        service.endpoints[index].hostname = "db-\(service.endpoints[index].address.value & 0xff)"
      }
    }
    run([1, 2], edit: edit)
    known = Set(world.published().map(\.address))
    world.pass(after: .seconds(20))
    lag()
    run([3, 4], edit: edit)
    #expect(reached(after: 11).isEmpty)
  }

  @Test mutating func anAdminEndsThemAtOnce() {
    lag()
    run([3, 4])
    world.set("slice/blue/exports", ["rules": [["services": ["shop/*"], "clusters": ["c"]]]])
    #expect(served().isEmpty)
  }

  @Test mutating func aFollowerHasTheSuccessorsOfItsLeaderAndNoOthers() {
    lag()
    run([3])
    let all = served()
    world.withoutAPIServer = []
    world.local.inheritedEndpoints = [World.db: all]
    world.pass()
    #expect(served(after: 600) == all && world.pass().plan?.succeededEndpoints == known)
    lag()
    world.local.inheritedEndpoints = [World.db: all.filter { !known.contains($0.address) }]
    #expect(reached().isEmpty)
  }

  @Test mutating func aFollowerWithAnOldStateLearnsWhichAddressesAreSuccessors() {
    let (scope, old) = (Scope.slice("blue"), world.registers)
    lag()
    run([3, 4])
    let (all, new) = (served(), world.registers)
    let paths = new.paths(withPrefix: "slice/blue/", in: scope)
      .filter { new.value($0, in: scope) != old.value($0, in: scope) }
    for path in paths { world.set(path, old.value(path, in: scope), in: scope) }
    world.restart()
    (world.local.isLeader, world.local.inheritedEndpoints) = (false, [World.db: all])
    #expect(world.pass().plan?.succeededEndpoints.isDisjoint(with: known) == true)
    world.local.compared = .nothing
    for path in paths { world.set(path, new.value(path, in: scope), in: scope) }
    #expect(world.pass(after: .seconds(1)).plan?.succeededEndpoints == known)
  }

  @Test mutating func aNewLeaderKeepsTheSuccessors() {
    lag()
    run([3])
    run([3, 4])
    let before = served()
    world.restart()
    let services = exchange(&world.local.services, with: nil)
    world.pass()
    (world.local.services, world.local.inheritedEndpoints) = (services, [World.db: before])
    #expect(served(after: 1) == before)
    world.local.inheritedEndpoints = nil
    #expect(served(after: 600) == before)
  }
}
