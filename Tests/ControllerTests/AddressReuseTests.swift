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
    try applySlice(isDualStack: false)
  }

  private mutating func applySlice(isDualStack: Bool) throws {
    var network = SliceNetwork(cidr: IPPrefix("10.12.0.0/25"), maxClusters: 2)
    if isDualStack { network.ipv6Cidr = IPPrefix("fd12::/96") }
    let manifest = SliceManifest(
      name: "teams", network: network,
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

  private mutating func planned() -> [ExportedEndpoint] {
    Array((world.pass().plan?.endpoints ?? [:]).values.joined())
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

  @Test mutating func anAddressWaitsAlsoIfANodeHadItForAMoment() {
    export(service("web/shop", 1..<2), service("ads/tracker", 100..<145))
    let known = addresses(of: "web/shop")
    export(service("ads/tracker", 100..<145))
    world.local.nodes = ["n1": [:]]
    #expect(world.publish().plan?.allocators["teams"]?.allocations[.node("n1")] == known.first)
    world.local.nodes = [:]
    export(service("ads/tracker", 100..<146))
    wait(12)
    #expect(addresses(of: "ads/tracker").isDisjoint(with: known))
    wait(4)
    #expect(addresses(of: "ads/tracker").isSuperset(of: known))
  }

  /// A leader of an earlier release passes an address on at once.
  @Test mutating func anAdoptedAddressHasNoSuccessorInItsFormerService() throws {
    export(service("web/shop", 1..<3), service("web/cart", 10..<11))
    var served = planned()
    let index = try #require(served.firstIndex { $0.target == IPAddress(v4: 0xc0a8_0002) })
    served[index].service = ServiceName(namespace: "web", name: "cart")
    served[index].target = IPAddress(v4: 0xc0a8_000b)
    world.local.inheritedEndpoints = Dictionary(grouping: served, by: \.service)
    export(service("web/shop", 1..<2), service("web/cart", 10..<12))
    world.local.inheritedEndpoints = nil
    setLag(true)
    export(service("web/shop", 1..<2), service("web/cart", 10..<11))
    for _ in 0..<2 {
      let found = planned().filter { $0.address == served[index].address }
      #expect(found.map(\.service) == [served[index].service])
      wait(30)
    }
  }

  @Test mutating func anAddressThatAFollowerGivesUpStaysWithItsService() throws {
    var allocator = AddressAllocator(block: try #require(IPPrefix("10.12.0.0/26")))
    let (shop, cart) = (service("web/shop", 0..<0).service, service("web/cart", 0..<0).service)
    let first = allocator.address(for: .endpoint(shop, "192.168.0.1"))
    let called = try #require(first)
    allocator.retain([called: shop])
    allocator.release(.endpoint(shop, "192.168.0.1"))
    let others = (0..<45).compactMap { allocator.address(for: .endpoint(cart, "192.168.1.\($0)")) }
    #expect(others.count == 45 && !others.contains(called))
  }

  @Test mutating func theDataPathDecidesWhichServiceKeepsAnAddress() throws {
    var allocator = AddressAllocator(block: try #require(IPPrefix("10.12.0.0/26")))
    let (shop, cart) = (service("web/shop", 0..<0).service, service("web/cart", 0..<0).service)
    let key = AddressAllocator.Key.endpoint(cart, "192.168.0.1")
    let first = allocator.address(for: key)
    let called = try #require(first)
    allocator.retain([called: cart])
    allocator.release(key)
    allocator.reserve(called, for: .endpoint(shop, "192.168.0.2"))
    let second = allocator.address(for: key)
    #expect(second != nil && second != called)
  }

  /// In a full block, the address of an absent Pod with a hostname is one of 46 for a node.
  @Test func nodesDoNotPreferTheAddressOfAnAbsentPod() throws {
    var allocator = AddressAllocator(block: try #require(IPPrefix("10.12.0.0/26")))
    let shop = service("web/shop", 0..<0).service
    let kept = allocator.address(for: .endpoint(shop, "db-0"))
    for pod in 0..<45 { _ = allocator.address(for: .endpoint(shop, "192.168.0.\(pod)")) }
    allocator.releaseEndpoints(except: [])
    let taken = (0..<20).compactMap { node -> IPAddress? in
      var copy = allocator
      return copy.address(for: .node("n\(node)"))
    }
    #expect(kept != nil && taken.count == 20 && taken.count { $0 == kept } < 5)
  }

  private func dualStackShop(_ pods: Range<UInt32>) -> LocalService {
    var out = service("web/shop", pods)
    out.endpoints += pods.compactMap { IPAddress("fd00::\($0)") }.map { .init(address: $0) }
    return out
  }

  @Test mutating func aFullBlockKeepsTheFamilyOfEachAddress() throws {
    try applySlice(isDualStack: true)
    export(dualStackShop(1..<24))
    let known = addresses(of: "web/shop")
    for first in UInt32(2)...10 { export(dualStackShop(first..<first + 23)) }
    #expect(known.count == 46 && addresses(of: "web/shop") == known)
  }

  @Test mutating func aRolloutKeepsTheFamilyOfEachAddress() throws {
    try applySlice(isDualStack: true)
    export(dualStackShop(1..<16))
    let known = addresses(of: "web/shop")
    setLag(true)
    for first in UInt32(2)...16 { export(dualStackShop(first..<first + 15)) }
    wait(30)
    #expect(known.count == 30)
    #expect(known.subtracting(planned().map(\.address)).isEmpty)
  }

  /// Pods and nodes come and go at random in a full block, and a lag begins at some time.
  @Test(arguments: UInt64(1)...6) mutating func noAddressReachesAnotherService(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    let names = ["web/shop", "web/cart", "ads/tracker"]
    var pods = names.indices.map { UInt32($0 * 1000)..<UInt32($0 * 1000 + 15) }
    var claims: [IPAddress: (service: ServiceName, end: Instant)] = [:]
    let lagStart = Int.random(in: 10..<40, using: &random)
    for step in 0..<60 {
      let index = Int.random(in: names.indices, using: &random)
      let first = pods[index].lowerBound + .random(in: 0...2, using: &random)
      pods[index] = first..<first + .random(in: 13...18, using: &random)
      world.local.nodes = Bool.random(using: &random) ? ["n\(step)": [:]] : [:]
      world.local.services = LocalServices(services: zip(names, pods).map { service($0, $1) })
      world.advance(.seconds(1))
      world.publish()
      let served = planned()
      #expect(served.count > 30 && Set(served.map(\.address)).count == served.count)
      let now = world.now.instant
      for endpoint in served {
        guard let claim = claims[endpoint.address], now < claim.end else { continue }
        #expect(claim.service == endpoint.service, "step \(step): \(endpoint.address)")
      }
      for export in ClustersetView(world.registers).slices["teams"]?.exports ?? [] {
        for address in export.endpoints.map(\.address) {
          claims[address] = (export.service, max(claims[address]?.end ?? now, now + .seconds(15)))
        }
      }
      guard step == lagStart else { continue }
      setLag(true)
      claims = claims.filter { now < $1.end }.mapValues { ($0.service, .distantFuture) }
    }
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
