import Base
import Controller
import Naming
import Replication
import Slices
import Testing

/// Decisions on which the platforms and the simulator once differed, one test each.
@Suite struct ControllerTests {
  /// The registers of slice `blue` with the clusters a, b and c, and the controller of a. The others export `shop/db`.
  struct World {
    var registers = RegisterTable()
    var controller = Controller(.init(cluster: "a", zones: ["slice.local"]))
    var local = LocalCluster(services: LocalServices())
    private var clock: UInt64 = 1

    init(overlay: SliceOverlay = .service, gateway: MemberGateway = MemberGateway()) throws {
      for cluster in ["a", "b", "c"] {
        set("cluster/\(cluster)", ClusterAdmission().value)
        let info = ClusterInfo(certificateAuthority: Array(cluster.utf8), peers: [])
        set("cluster/\(cluster)/info", info.value)
      }
      var members = ["a", "b", "c"].map { SliceMember(cluster: $0, namespaces: ["shop"]) }
      members[0].gateway = gateway
      let manifest = SliceManifest(
        name: "blue",
        network: SliceNetwork(cidr: IPPrefix("10.11.0.0/16"), maxClusters: 16, overlay: overlay),
        members: members)
      apply(try SlicePlan(applying: manifest, to: registers).writes)
      for (number, cluster) in ["b", "c"].enumerated() {
        var other = Controller(.init(cluster: cluster, zones: []))
        other.follow(nil, from: registers)
        let own = LocalCluster(services: Self.services(["192.168.\(number).1"]))
        apply(other.reconcile(own, from: registers, now: 1000).exportWrites)
      }
      controller.follow(nil, from: registers)
      local.clients = .all
    }

    static func services(_ addresses: [String]) -> LocalServices {
      LocalServices(services: [
        LocalService(
          service: ServiceName(namespace: "shop", name: "db"), ports: [],
          endpoints: addresses.compactMap { IPAddress($0) }.map { .init(address: $0) },
          export: .init(slice: "blue", headless: true))
      ])
    }

    mutating func set(_ path: String, _ value: Value?, in scope: Scope = .clusterset) {
      clock += 1
      registers[path, scope] = value.map {
        Register(value: $0, time: HybridTime(milliseconds: clock))
      }
    }

    mutating func apply(_ writes: [RegisterWrite]) {
      for write in writes { set(write.path, write.value, in: write.scope) }
    }

    mutating func pass(now: UInt64 = 2000) -> Controller.Decision {
      controller.reconcile(local, from: registers, now: now)
    }

    /// Clusters whose endpoints the name of `shop/db` leads to.
    mutating func answers(to client: String = "127.0.0.1") throws -> [String] {
      let names = pass().names
      let name = try #require(DomainName("db.shop.svc.slice.local"))
      let query = DNSMessage(id: 1, questions: [.init(name: name, type: RecordType.a)], edns: nil)
      let address = try #require(IPAddress(client))
      let reply = Resolver(names).answer(query.encoded(), from: address, over: .tcp)
      let found = try DNSMessage(reply).answers.compactMap { record -> IPAddress? in
        if case .address(let address) = record.data { address } else { nil }
      }
      let exports = controller.view.slices["blue"]?.exports ?? []
      return exports.filter { export in
        export.endpoints.contains { found.contains($0.address) }
      }.map(\.cluster).sorted()
    }
  }

  @Test func tunnelsDecideWhatCanBeReachedOnceGatewaysReport() throws {
    var world = try World()
    world.controller.reach(heard: ["a", "b", "c"], tunnels: [:], now: 2000)
    #expect(try world.answers() == ["b", "c"])
    world.controller.reach(heard: ["a", "b", "c"], tunnels: ["blue": ["b"]], now: 2000)
    #expect(try world.answers() == ["b"])
    // Membership alone withdraws nothing while the tunnel answers.
    world.controller.reach(heard: ["a"], tunnels: ["blue": ["b"]], now: 2000)
    #expect(try world.answers() == ["b"])
    #expect(world.controller.reachability["blue"]?.stale == ["b", "c"])
  }

  @Test func membershipDecidesWithoutTunnels() throws {
    var world = try World(overlay: .none)
    world.controller.reach(heard: ["a", "c"], tunnels: ["blue": []], now: 2000)
    #expect(world.controller.reachability["blue"]?.reachable == ["c"])
  }

  @Test func drainedClustersReceiveNoNewConnections() throws {
    var world = try World()
    var admission = ClusterAdmission()
    admission.isDrained = true
    world.set("cluster/b", admission.value)
    world.controller.follow(["cluster/b"], from: world.registers)
    world.controller.reach(heard: ["a", "b", "c"], tunnels: [:], now: 2000)
    #expect(try world.answers() == ["c"])
  }

  @Test func exportsAreWithdrawnOnlyWhenTheServiceIsKnownToBeGone() throws {
    var world = try World()
    world.local.services = World.services(["192.168.9.1"])
    world.apply(world.pass().exportWrites)
    world.controller.follow(nil, from: world.registers)
    world.local.services = nil
    #expect(world.pass().exportWrites.isEmpty)
    world.local.services = LocalServices()
    world.local.isComplete = false
    #expect(world.pass().exportWrites.isEmpty)
    world.local.isComplete = true
    world.local.compared = [ServiceName(namespace: "shop", name: "other")]
    #expect(world.pass().exportWrites.isEmpty)
    world.local.compared = nil
    let writes = world.pass().exportWrites
    #expect(writes.count == 2 && writes.allSatisfy { $0.value == nil })
  }

  @Test func gatewaysThatAreGoneAreDeleted() throws {
    var world = try World()
    let endpoint = try #require(IPEndpoint("10.0.0.1:7900"))
    let key = [UInt8](repeating: 7, count: 32)
    world.local.gateways = ["0", "1"].map {
      LocalGateway(replica: $0, endpoints: [endpoint], key: key)
    }
    #expect(world.pass().gatewayWrites.isEmpty)
    world.local.replicas = ["0", "1"]
    let writes = world.pass().gatewayWrites
    #expect(writes.count == 2)
    world.apply(writes)
    world.controller.follow(nil, from: world.registers)
    // One that does not answer for a moment stays; one that there should not be goes.
    world.local.gateways = []
    #expect(world.pass().gatewayWrites.isEmpty)
    world.local.replicas = ["0"]
    #expect(world.pass().gatewayWrites.map(\.path) == ["slice/blue/gateway/a/1"])
  }

  @Test func aSliceIsReadyWhenItsPacketsReachEveryClusterThatIsHeard() throws {
    var world = try World()
    let endpoint = try #require(IPEndpoint("10.0.0.1:7900"))
    world.local.gateways = [
      LocalGateway(replica: "0", endpoints: [endpoint], key: [UInt8](repeating: 7, count: 32))
    ]
    world.local.replicas = ["0"]
    world.controller.reach(heard: ["a", "b"], tunnels: ["blue": []], now: 2000)
    // Others do not know this cluster's gateway yet.
    let first = world.pass(now: 1_000)
    #expect(first.unready == ["blue"])
    world.apply(first.gatewayWrites)
    world.controller.follow(nil, from: world.registers)
    // A cluster that publishes no gateway is waited for, but not for ever.
    #expect(world.pass(now: 2_000).unready == ["blue"])
    #expect(world.pass(now: 4_000).unready.isEmpty)
    var other = Controller(.init(cluster: "b", zones: []))
    other.follow(nil, from: world.registers)
    var own = world.local
    own.services = nil
    world.apply(other.reconcile(own, from: world.registers, now: 4_000).gatewayWrites)
    world.controller.follow(nil, from: world.registers)
    #expect(world.pass(now: 4_001).unready == ["blue"])
    world.controller.reach(heard: ["a", "b"], tunnels: ["blue": ["b"]], now: 2000)
    #expect(world.pass(now: 4_002).unready.isEmpty)
    world.controller.reach(heard: ["a"], tunnels: ["blue": []], now: 2000)
    #expect(world.pass(now: 4_003).unready.isEmpty)
  }

  @Test func aClusterThatNeedsNoGatewayWaitsForNone() throws {
    var world = try World()
    world.local.replicas = []
    world.controller.reach(heard: ["a"], tunnels: [:], now: 2000)
    #expect(world.pass(now: 1_000).unready.isEmpty)
  }

  @Test func onlyWorkloadsOfASliceResolveItsNames() throws {
    var world = try World()
    world.controller.reach(heard: ["a", "b", "c"], tunnels: [:], now: 2000)
    world.local.clients = .workloads
    world.local.services = World.services(["192.168.9.1"])
    #expect(try world.answers(to: "192.168.9.2").isEmpty)
    #expect(try world.answers(to: "192.168.9.1").contains("b"))
  }

  /// Its register says which exports were there before it. What others claim later changes nothing.
  @Test func anExportStaysWhereItBegan() throws {
    var world = try World()
    world.set("slice/blue/export/b/shop/db", nil, in: .slice("blue"))
    world.set("slice/blue/export/c/shop/db", nil, in: .slice("blue"))
    world.controller.follow(nil, from: world.registers)
    world.local.services = World.services(["192.168.9.1"])
    world.apply(world.pass().exportWrites)
    let liar = ServiceExport(
      cluster: "c", service: ServiceName(namespace: "shop", name: "db"), type: .headless,
      createdMilliseconds: 1)
    world.set("slice/blue/export/c/shop/db", liar.value, in: .slice("blue"))
    world.controller.follow(nil, from: world.registers)
    #expect(world.pass().exportWrites.isEmpty)
    #expect(world.controller.view.slices["blue"]?.exports.map(\.cluster) == ["a", "c"])
  }

  /// Where the slice names the exporters of a service, no cluster uses the endpoints of others, and these learn why.
  @Test func onlyPermittedClustersExport() throws {
    var world = try World()
    world.controller.reach(heard: ["a", "b", "c"], tunnels: [:], now: 2000)
    #expect(try world.answers() == ["b", "c"])
    world.set("slice/blue/exports", ["rules": [["services": ["shop/*"], "clusters": ["c"]]]])
    world.controller.follow(["slice/blue/exports"], from: world.registers)
    #expect(try world.answers() == ["c"])
    let problems = world.controller.view.slices["blue"]?.problems ?? []
    #expect(problems.map(\.reason) == [.notPermitted])
    world.local.services = World.services(["192.168.9.1"])
    let decision = world.pass()
    #expect(decision.exportWrites.isEmpty)
    #expect(decision.refusals.map(\.reason) == ["slice blue allows only c to export shop/db"])
  }

  @Test(arguments: 1...5 as ClosedRange<UInt64>)
  func exportsAroundTheLimitGiveTheViewOfARestart(seed: UInt64) throws {
    var world = try World()
    var rng = SeededGenerator(seed: seed)
    world.set("slice/blue/exports", ["servicesPerCluster": 3])
    world.controller.follow(nil, from: world.registers)
    for _ in 0..<150 {
      let paths = (0...rng.next() % 4).map { _ in
        let service = ServiceName(namespace: "shop", name: "s\(rng.next() % 8)")
        let isShard = rng.next() % 2 == 0
        let path = "slice/blue/export/b/\(service)" + (isShard ? "/0" : "")
        let value =
          isShard
          ? ExportShard(endpoints: [ServiceEndpoint(address: IPAddress("192.0.2.1")!)]).value
          : ServiceExport(cluster: "b", service: service, createdMilliseconds: 1 + rng.next() % 9)
            .value
        world.set(path, rng.next() % 3 == 0 ? nil : value, in: .slice("blue"))
        return path
      }
      world.controller.follow(paths, from: world.registers)
      try #require(ClustersetView(world.registers).slices == world.controller.view.slices)
    }
  }

  /// Of more services than the slice lets a cluster export, the oldest count.
  @Test func oneClustersExportsAreLimited() throws {
    var world = try World()
    world.set("slice/blue/exports", ["servicesPerCluster": 2])
    world.controller.follow(nil, from: world.registers)
    func export(_ name: String, created: UInt64) -> String {
      let service = ServiceName(namespace: "shop", name: name)
      let path = "slice/blue/export/b/shop/\(name)"
      let export = ServiceExport(cluster: "b", service: service, createdMilliseconds: created)
      world.set(path, export.value, in: .slice("blue"))
      return path
    }
    func services() -> [String] {
      let exports = world.controller.view.slices["blue"]?.exports ?? []
      return exports.filter { $0.cluster == "b" }.map(\.service.name)
    }
    // `db` was made at 1000.
    world.controller.follow([export("x", created: 2000)], from: world.registers)
    #expect(services() == ["db", "x"])
    world.controller.follow([export("y", created: 3000)], from: world.registers)
    #expect(services() == ["db", "x"])
    world.controller.follow([export("a", created: 500)], from: world.registers)
    #expect(services() == ["a", "db"])
    #expect(
      world.controller.view.slices["blue"]?.problems.map(\.message) == [
        "b exports 4 services; only the oldest 2 are used"
      ])
    world.set("slice/blue/export/b/shop/db", nil, in: .slice("blue"))
    world.controller.follow(["slice/blue/export/b/shop/db"], from: world.registers)
    #expect(services() == ["a", "x"])
    let whole = ClustersetView(world.registers)
    #expect(whole.slices == world.controller.view.slices)
  }

  /// Without an overlay addresses are real ones: a cluster leads others only where it says that it is itself.
  @Test func endpointsAreInTheRangesThatTheirClusterPublishes() throws {
    var world = try World(overlay: .none)
    func publish(_ cluster: String, _ pods: String) throws {
      var info = ClusterInfo(certificateAuthority: [], peers: [])
      info.ranges.pods = [try #require(IPPrefix(pods))]
      world.set("cluster/\(cluster)/info", info.value)
    }
    func endpoints(of cluster: String) -> [String] {
      let exports = world.controller.view.slices["blue"]?.exports ?? []
      return exports.filter { $0.cluster == cluster }.flatMap {
        $0.endpoints.map { "\($0.address)" }
      }
    }
    func export(_ addresses: [String], from cluster: String) {
      let shard = ExportShard(
        endpoints: addresses.compactMap { IPAddress($0) }.map { ServiceEndpoint(address: $0) })
      world.set("slice/blue/export/\(cluster)/shop/db/0", shard.value, in: .slice("blue"))
    }
    export(["172.20.0.1", "172.21.0.1", "169.254.169.254", "127.0.0.1"], from: "c")
    world.controller.follow(nil, from: world.registers)
    #expect(endpoints(of: "c").isEmpty)
    try publish("b", "172.20.0.0/16")
    try publish("c", "172.16.0.0/12")
    world.controller.follow(["cluster/b/info", "cluster/c/info"], from: world.registers)
    #expect(endpoints(of: "c") == ["172.21.0.1"])
    // What b claims later shuts out no other cluster.
    try publish("b", "172.16.0.0/12")
    world.controller.follow(["cluster/b/info"], from: world.registers)
    #expect(endpoints(of: "c") == ["172.21.0.1"])
    try publish("c", "0.0.0.0/0")
    world.controller.follow(["cluster/c/info"], from: world.registers)
    #expect(endpoints(of: "c").isEmpty)
  }
}
