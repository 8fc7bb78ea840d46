import Base
import Controller
import Planning
import Replication
import Slices
import Testing

/// The namespaces `ads` and `web` export from one cluster, whose block has 46 addresses for them.
@Suite struct ExportShareTests {
  private var world: World

  init() throws {
    world = try World()
    try define(ExportRules())
  }

  private mutating func define(_ rules: ExportRules) throws {
    var manifest = SliceManifest(
      name: "teams", network: SliceNetwork(cidr: IPPrefix("10.12.0.0/25"), maxClusters: 2),
      members: ["a", "b"].map { SliceMember(cluster: $0, namespaces: ["ads", "web"]) })
    manifest.exportRules = rules
    world.apply(try SlicePlan(applying: manifest, to: world.registers).writes)
  }

  private func service(
    _ name: String, _ endpoints: some Sequence<UInt32>, aliases: [String] = [], ports: UInt16 = 1
  )
    -> LocalService
  {
    let parts = name.split(separator: "/").map(String.init)
    return LocalService(
      service: ServiceName(namespace: parts[0], name: parts[1]),
      ports: (1...ports).map { ServicePort(name: "p\($0)", port: $0) },
      endpoints: endpoints.map { .init(address: IPAddress(v4: 0xc0a8_0000 + $0)) },
      export: .init(slice: "teams", aliases: aliases))
  }

  @discardableResult
  private mutating func export(_ services: [LocalService]) -> World.Pass {
    world.local.services = LocalServices(services: services)
    return world.publish()
  }

  /// Lets withdrawn addresses become free.
  private mutating func wait() {
    for _ in 0..<3 { world.apply(world.pass(after: .seconds(20)).writes) }
  }

  private var slice: SliceView? { ClustersetView(world.registers).slices["teams"] }

  private func endpoints(of namespace: String) -> Set<IPAddress> {
    Set(
      (slice?.exports ?? []).filter { $0.service.namespace == namespace }.flatMap(\.endpoints).map(
        \.address))
  }

  @Test mutating func noShareAppliesWhileAllFit() {
    let pass = export([service("ads/tracker", 1...45), service("web/shop", [200])])
    #expect(endpoints(of: "ads").count == 45 && pass.plan?.refusals.isEmpty == true)
  }

  @Test mutating func aReplacedEndpointIsBackAtOnceBesideAFullBlock() {
    let many = service("ads/tracker", 1...120)
    export([many, service("web/shop", [200])])
    for number in UInt32(201)..<205 {
      export([many, service("web/shop", [])])
      wait()
      let pass = export([many, service("web/shop", [number])])
      #expect(endpoints(of: "web").count == 1 && endpoints(of: "ads").count > 40)
      #expect(pass.plan?.refusals.keys.map(\.namespace) == ["ads"])
    }
  }

  @Test mutating func aNewcomerGetsAddressesOnceTheirFormerClientsHaveLeft() {
    let many = service("ads/tracker", 1...120)
    export([many])
    let before = endpoints(of: "ads")
    #expect(before.count == 46)
    export([many, service("web/shop", 200..<210)])
    #expect(endpoints(of: "web").isEmpty && endpoints(of: "ads").isStrictSubset(of: before))
    wait()
    #expect(
      endpoints(of: "web").count == 10
        && endpoints(of: "web").isDisjoint(with: endpoints(of: "ads")))
    export([many])
    wait()
    #expect(endpoints(of: "ads").count == 46)
  }

  @Test mutating func oneEndpointTooManyTakesNoAddressAway() {
    export([service("ads/tracker", 1...45), service("web/shop", [200])])
    let before = endpoints(of: "ads")
    export([service("ads/tracker", 1...46), service("web/shop", [200])])
    #expect(endpoints(of: "ads") == before)
  }

  @Test mutating func aNamespaceThatKeepsReplacingItsEndpointsStarvesNoOther() {
    export([service("ads/tracker", 1...23)])
    export([service("ads/tracker", 101...123)])
    for turn in UInt32(0)..<20 {
      let first = turn % 2 * 100 + 1
      world.advance(.seconds(1))
      export([service("ads/tracker", first..<first + 23), service("web/shop", 200..<205)])
    }
    #expect(endpoints(of: "web").count == 5)
  }

  @Test mutating func aNewNodeGetsAnAddressOfAFullBlock() {
    world.local.nodes = ["n1": [:]]
    export([service("ads/tracker", 1...120)])
    world.local.nodes = ["n1": [:], "n2": [:]]
    #expect(world.publish().plan?.allocators["teams"]?.allocations[.node("n2")] != nil)
    #expect(endpoints(of: "ads").count == 44)
  }

  @Test mutating func theLargestNamespaceLosesExportsAtTheSlicesLimit() throws {
    try define(ExportRules(servicesPerCluster: 10))
    let many = (0..<10).map { service("ads/s\($0)", []) }
    export(many)
    let pass = export(many + (0..<3).map { service("web/s\($0)", []) })
    #expect(
      slice?.exports.count { $0.service.namespace == "web" } == 3 && slice?.exports.count == 10)
    #expect(pass.plan?.refusals.keys.map(\.namespace) == ["ads", "ads", "ads"])
    export(many)
    #expect(slice?.exports.count { $0.service.namespace == "ads" } == 10)
  }

  @Test mutating func theExportsOfAllNamespacesFitTheClustersQuota() {
    // 100 clusters have 2.4 MiB each.
    for number in 0..<97 {
      world.set("cluster/x\(number)", ClusterAdmission().value)
      world.set("cluster/x\(number)/info", ClusterInfo(certificateAuthority: [1], peers: []).value)
    }
    world.local.services = LocalServices(
      services: (0..<100).map { service("ads/s\($0)", [], ports: 128) } + [
        service("web/shop", [200])
      ])
    let pass = world.pass()
    let held = pass.exportWrites.reduce(0) {
      $0 + ($1.value?.heldBytes ?? 0) + JSON($1.value ?? .null).bytes.count
    }
    #expect((1 << 20..<StateLimits().clusterBytes / 100).contains(held))
    world.apply(pass.writes)
    #expect(
      endpoints(of: "web").count == 1
        && Set(pass.plan?.refusals.keys.map(\.namespace) ?? []) == ["ads"])
  }

  @Test mutating func theFirstHolderKeepsAnAlias() {
    let (holder, other) = (
      service("web/pay", [1], aliases: ["payments"]), service("ads/pay", [2], aliases: ["payments"])
    )
    export([service("ads/pay", [2])])
    export([service("ads/pay", [2]), holder])
    world.local.services = LocalServices(services: [other, holder])
    world.apply(world.pass().writes)
    world.restart()
    world.publish()
    #expect(slice?.aliases.map(\.service) == [holder.service])
    #expect(slice?.problems.map(\.path) == ["slice/teams/export/a/ads/pay"])
    // An earlier release reads only this field.
    #expect(slice?.service(other.service)?.aliases == [])

    export([other])
    world.publish()
    #expect(slice?.aliases == [])
    export([other, holder])
    #expect(slice?.aliases.map(\.service) == [holder.service])

    export([other])
    wait()
    #expect(slice?.aliases.map(\.service) == [other.service] && slice?.problems == [])
  }

  @Test mutating func aClusterThatJoinedEarlierTakesNoAliasEither() {
    let holder = service("web/pay", [1], aliases: ["payments"])
    world.apply(
      world.pass(of: "b", LocalCluster(services: LocalServices(services: [holder]))).exportWrites
        .filter { $0.scope == .slice("teams") })
    export([service("ads/pay", [2], aliases: ["payments"])])
    #expect(slice?.aliases.map(\.service) == [holder.service])
  }
}
