import Base
import Controller
import Planning
import Slices
import Testing

/// Services of cluster a compete for a block with 46 addresses, while the clients of b call the addresses that they know.
@Suite struct AddressReuseTests {
  private var world: World

  init() throws {
    world = try World()
    let manifest = SliceManifest(
      name: "teams", network: SliceNetwork(cidr: IPPrefix("10.12.0.0/25"), maxClusters: 2),
      members: ["a", "b"].map { SliceMember(cluster: $0, namespaces: ["ads", "web"]) })
    world.apply(try SlicePlan(applying: manifest, to: world.registers).writes)
    world.local.tunnels = TunnelStates(answering: ["teams": ["b"]])
  }

  private func service(_ name: String, _ pods: Range<UInt32>, isNamed: Bool = false)
    -> LocalService
  {
    let parts = name.split(separator: "/").map(String.init)
    var out = LocalService(
      service: ServiceName(namespace: parts[0], name: parts[1]), ports: [ServicePort(port: 80)],
      endpoints: pods.map { .init(address: IPAddress(v4: 0xc0a8_0000 + $0)) },
      export: .init(slice: "teams"))
    for index in out.endpoints.indices where isNamed {
      out.endpoints[index].hostname = "pod-\(pods.lowerBound + UInt32(index))"
    }
    return out
  }

  private mutating func export(_ services: LocalService...) {
    world.local.services = LocalServices(services: services)
    world.advance(.seconds(1))
    world.publish()
  }

  /// Runs only the passes that the controller begins by itself.
  private mutating func wait(_ seconds: Int) {
    let end = world.now.instant + .seconds(seconds)
    while world.controller.nextDeadline <= end {
      world.advance(max(.zero, world.controller.nextDeadline - world.now.instant))
      let writes = world.run(.tick).writes
      world.apply(writes)
      if !writes.isEmpty { world.run(.changed) }
    }
    world.advance(end - world.now.instant)
  }

  private mutating func setLag(_ isLagging: Bool) {
    world.withoutAPIServer = isLagging ? ["b"] : []
    world.pass()
  }

  private func addresses(of name: String) -> Set<IPAddress> {
    let exports = ClustersetView(world.registers).slices["teams"]?.exports ?? []
    return Set(exports.filter { "\($0.service)" == name }.flatMap(\.endpoints).map(\.address))
  }

  @Test(arguments: ["ads/tracker", "web/cart"], [false, true])
  mutating func noOtherServiceGetsAnAddressThatALaggingMemberCalls(other: String, isNamed: Bool) {
    export(service("web/shop", 1..<11, isNamed: isNamed))
    let known = addresses(of: "web/shop")
    setLag(true)
    export(service("web/shop", 1..<2, isNamed: isNamed), service(other, 100..<145))
    wait(300)
    #expect(addresses(of: other).count == 36 && addresses(of: other).isDisjoint(with: known))
    setLag(false)
    wait(65)
    #expect(addresses(of: other).count == 45)
  }

  @Test(arguments: ["ads/tracker", "web/cart"])
  mutating func anAddressWaitsUntilALagWouldBeKnown(other: String) {
    export(service("web/shop", 1..<11))
    let known = addresses(of: "web/shop")
    export(service("web/shop", 1..<2), service(other, 100..<145))
    wait(14)
    #expect(addresses(of: other).count == 36 && addresses(of: other).isDisjoint(with: known))
    wait(3)
    #expect(addresses(of: other).count == 45)
  }

  @Test mutating func aPodThatReturnsLeavesItsAddressToTheClientsOfAnotherService() {
    export(service("web/db", 1..<2, isNamed: true), service("ads/tracker", 100..<145))
    let former = addresses(of: "web/db")
    export(service("ads/tracker", 100..<145))
    wait(30)
    export(service("web/shop", 2..<3), service("ads/tracker", 100..<145))
    #expect(addresses(of: "web/shop") == former)
    export(service("web/shop", 2..<3), service("ads/tracker", 100..<140))
    wait(30)
    export(service("web/db", 1..<2, isNamed: true), service("ads/tracker", 100..<140))
    #expect(addresses(of: "web/db").count == 1 && addresses(of: "web/db") != former)
  }

  @Test mutating func anAddressStaysWithItsServiceAfterANodeHadIt() {
    export(service("web/shop", 1..<2), service("ads/tracker", 100..<145))
    let known = addresses(of: "web/shop")
    setLag(true)
    export(service("ads/tracker", 100..<145))
    world.local.nodes = ["n1": [:]]
    let taken = world.publish().plan?.allocators["teams"]?.allocations[.node("n1")]
    #expect(taken == known.first)
    wait(30)
    world.local.nodes = [:]
    export(service("ads/tracker", 100..<146))
    wait(30)
    #expect(addresses(of: "ads/tracker").isDisjoint(with: known))
    export(service("web/shop", 2..<3), service("ads/tracker", 100..<145))
    #expect(addresses(of: "web/shop") == known)
  }

  @Test mutating func aRolloutLeavesTheHeadroomToOthers() {
    export(service("ads/tracker", 1..<26))
    setLag(true)
    for first in UInt32(2)...26 { export(service("ads/tracker", first..<first + 25)) }
    export(service("ads/tracker", 26..<51), service("web/shop", 200..<202))
    #expect(addresses(of: "ads/tracker").count == 25 && addresses(of: "web/shop").count == 2)
    let use = world.pass().plan?.addressUse.first { $0.slice == "teams" }
    #expect(use?.needed == 46)
  }

  @Test mutating func aServiceReplacesItsEndpointsWhileAnotherWaitsForItsAddresses() {
    export(service("ads/tracker", 1..<47))
    setLag(true)
    export(service("ads/tracker", 1..<47), service("web/shop", 200..<210))
    wait(30)
    export(service("ads/tracker", 101..<131), service("web/shop", 200..<210))
    #expect(addresses(of: "ads/tracker").count == 30 && addresses(of: "web/shop").isEmpty)
    setLag(false)
    wait(65)
    #expect(addresses(of: "ads/tracker").count == 30 && addresses(of: "web/shop").count == 10)
  }
}
