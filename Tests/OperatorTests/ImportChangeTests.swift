import Base
import Controller
import Kubernetes
import Naming
import NodeObjects
import Nodes
import Operator
import Replication
import Slices
import Testing
import Tunnel

/// The addresses that the clients of cluster a get for `shop/web` while its exports change.
@Suite struct ImportChangeTests {
  private var world: NodeWorld
  private let web = ServiceName(namespace: "shop", name: "web")
  private let old = "10.11.32.20"
  private let new = "10.11.32.21"

  init() throws {
    world = try NodeWorld()
    world.node("node0", "192.0.2.11")
    world.pod("client", "10.100.0.3", on: "node0")
  }

  private mutating func settle(after duration: Duration = .milliseconds(100)) throws {
    try world.settle([.nodeNetworks, .serviceImports, .services, .endpointSlices], after: duration)
  }

  private mutating func settleAndAcknowledge() throws {
    for _ in 0..<5 {
      try settle()
      world.acknowledge("node0")
    }
  }

  private mutating func exportFromB(_ addresses: String..., type: ServiceType = .clusterSetIP)
    throws
  {
    let export = ServiceExport(
      cluster: "b", service: web, type: type, ports: [ServicePort(name: "http", port: 80)])
    let shard = ExportShard(
      endpoints: addresses.compactMap { IPAddress($0) }.map { .init(address: $0) })
    let path = "slice/bench/export/b/shop/web"
    world.apply([
      RegisterWrite(scope: .slice("bench"), path: path, value: export.value),
      RegisterWrite(scope: .slice("bench"), path: path + "/0", value: shard.value),
    ])
  }

  /// The addresses in the import's EndpointSlices.
  private func listed(onlyInUse: Bool = true) -> [String] {
    let slices = world.objects.all(.endpointSlices).filter {
      $0.labels[MCS.serviceNameLabel] == "web"
        && (!onlyInUse || $0.labels[ObjectNames.serviceName] != nil)
    }
    let all: [JSON] = slices.flatMap { $0.json["endpoints"]?.array ?? [] }
    let wanted = all.filter { !onlyInUse || $0.at("conditions", "ready") == true }
    return wanted.compactMap { $0["addresses"]?.array?.first?.string }.sorted()
  }

  // MARK: Access filters

  /// The remote addresses that the node's access filter knows.
  private var filtered: [String] {
    let access = (try? world.document(of: .node("node0")))?.slices.first?.access
    let outbound = access?.json["outbound"]?.array ?? []
    return outbound.flatMap { $0["addresses"]?.array ?? [] }.compactMap(\.string).sorted()
  }

  private mutating func enforce() {
    world.apply([
      RegisterWrite(path: "slice/bench/access", value: ["mode": "Enforce"]),
      RegisterWrite(
        path: "slice/bench/access/web",
        value: ["name": "web", "from": ["cluster": "a"], "to": ["service": "shop/web"]]),
    ])
  }

  /// Replaces the only endpoint of cluster b in an enforcing slice. The node may not have its new filter yet.
  private mutating func replaceFilteredEndpoint() throws {
    enforce()
    try exportFromB(old)
    try settleAndAcknowledge()
    #expect(listed() == [old] && filtered == [old])
    try exportFromB(new)
    for _ in 0..<2 { try settle() }
    #expect(listed() == [old] && filtered == [old, new])
  }

  @Test mutating func clientsMoveOnceTheFiltersHaveHadThreeSeconds() throws {
    try replaceFilteredEndpoint()
    try settle(after: .milliseconds(2_800))
    #expect(
      listed() == [old]
        && world.peer.controller.nextDeadline == world.now.instant + .milliseconds(100))
    try settle()
    #expect(listed() == [new] && filtered == [old, new])
    try settle(after: .seconds(60))
    #expect(filtered == [new])
  }

  @Test mutating func aRemovedEndpointDoesNotWaitForANewOne() throws {
    let other = "10.11.32.22"
    enforce()
    try exportFromB(old, other)
    try settleAndAcknowledge()
    try exportFromB(new, other)
    // Nodes that join meanwhile have their writes waiting too.
    for number in 1...30 { world.node("node\(number)", "192.0.2.\(20 + number)") }
    try settle()
    #expect(listed() == [other] && filtered == [old, new, other])
    let types = world.last.actions.map(\.id.type)
    #expect(types.first == .endpointSlices && types.count { $0 == .nodeNetworks } == 30)
    #expect(!types.drop { $0 == .endpointSlices }.contains(.endpointSlices))
    // The watch brings the written table.
    try settle()
    try settle(after: .milliseconds(2_900))
    #expect(listed() == [new, other])
  }

  @Test(arguments: [true, false])
  mutating func aRestartedPeerKeepsAWithdrawnAddressInTheFilters(keepsRule: Bool) throws {
    try replaceFilteredEndpoint()
    try settle(after: .seconds(3))
    try settleAndAcknowledge()
    world.restart(keeping: false)
    try settle()
    #expect(listed() == [new] && filtered == [old, new])
    if keepsRule {
      try settle(after: try #require(world.last.report.recheckAfter))
      #expect(filtered == [new])
    } else {
      world.apply([RegisterWrite(path: "slice/bench/access/web", value: nil)])
      try settle()
      #expect(filtered.isEmpty)
    }
  }

  // MARK: A second peer

  @Test mutating func aNewFollowerAnswersFromTheLeadersObjects() throws {
    try exportFromB(old, type: .headless)
    try settleAndAcknowledge()
    try exportFromB(new, type: .headless)
    world.restart()
    world.peer.leadership = .init(holder: "other")
    try settle()
    #expect(try answers() == [old])
    // A leader that writes nothing does not keep the names old.
    try settle(after: try #require(world.last.report.recheckAfter))
    #expect(try answers() == [new])
  }

  @Test mutating func aFollowerWithAnOldStateLeavesNewerImportsAlone() throws {
    try settleAndAcknowledge()
    var follower = OperatorPeer("a")
    (follower.leadership, follower.standing) = (.init(holder: "other"), .unconfirmed)
    let oldState = world.registers
    _ = follower.pass(world.objects, oldState, now: world.now)
    try exportFromB(old)
    try settleAndAcknowledge()
    follower.changedObjects = .all
    follower.leadership = world.peer.leadership
    let pass = follower.pass(world.objects, oldState, now: world.now)
    #expect(listed() == [old] && pass.report.inheritedSlices == ["bench"])
    #expect(!pass.actions.contains { $0.kind == .delete })
  }

  // MARK: A cluster without peers

  @Test mutating func aDemotedClusterStaysSoAfterARestart() throws {
    world.pod("web-0", "10.100.0.2", on: "node0")
    world.export("web", "10.100.0.2", on: "node0", pod: "web-0")
    world.apply([RegisterWrite(path: "slice/bench/dns", value: ["policy": "all"])])
    world.gateway(0, "10.100.0.9")
    world.report(0, .established)
    try exportFromB(old)
    try settleAndAcknowledge()
    world.peer.heard = ["a"]
    try settle()
    #expect(listed() == ["10.100.0.2", old])
    try settle(after: .seconds(15))
    #expect(listed() == ["10.100.0.2"])
    world.restart(keeping: false)
    world.peer.heard = ["a"]
    try settle()
    #expect(listed() == ["10.100.0.2"])
    // A new process may take a dead member for alive at first.
    world.peer.heard = ["a", "b"]
    try settle()
    #expect(listed() == ["10.100.0.2"])
    try settle(after: .seconds(15))
    try settle(after: .seconds(5))
    #expect(listed() == ["10.100.0.2", old])
  }

  // MARK: Names without the state

  private mutating func export(
    _ name: String, aliases: [String], created: UInt64, annotations: [String: String] = [:]
  ) throws {
    let export = ServiceExport(
      cluster: "b", service: ServiceName(namespace: "shop", name: name), type: .headless,
      createdMilliseconds: created, aliases: aliases, annotations: annotations)
    let address = try #require(IPAddress(name == "web" ? old : new))
    let path = "slice/bench/export/b/shop/\(name)"
    world.apply([
      RegisterWrite(scope: .slice("bench"), path: path, value: export.value),
      RegisterWrite(
        scope: .slice("bench"), path: path + "/0",
        value: ExportShard(endpoints: [ServiceEndpoint(address: address)]).value),
    ])
    try settleAndAcknowledge()
  }

  /// Returns the addresses and TTLs that a name server without the state answers.
  private func inherited(_ text: String) throws -> [String] {
    let table = NamingTable(
      InheritedServices(world.objects, imports: .serviceImports),
      .init(cluster: "", zones: ["slice.local"]))
    let name = try #require(DomainName(text))
    let query = DNSMessage(id: 1, questions: [.init(name: name, type: RecordType.a)], edns: nil)
    let reply = Resolver(table).answer(query.encoded(), from: IPAddress(v4: 1), over: .tcp)
    return try DNSMessage(reply).answers.compactMap {
      if case .address(let address) = $0.data { "\(address) \($0.ttl)" } else { nil }
    }
  }

  @Test mutating func objectsHaveAliasesAndTheTTL() throws {
    world.apply([
      RegisterWrite(path: "slice/bench/dns", value: ["ttl": "4s", "suffixes": ["corp"]])
    ])
    try export("web", aliases: ["store", "web.corp"], created: 1)
    try export("zoo", aliases: ["store"], created: 2)
    #expect(try inherited("store.slice.local") == ["\(old) 4"])
    #expect(try inherited("web.corp") == ["\(old) 4"])
    try export("web", aliases: [], created: 1)
    #expect(try inherited("store.slice.local") == ["\(new) 4"])
  }

  @Test mutating func anExporterCannotSupplyTheAnnotationsOfNames() throws {
    let forged = [
      ObjectNames.aliases: "bank", "starling.dev/dns-ttl": "5s",
      "starling.dev/demoted-clusters": "c",
    ]
    try export("web", aliases: [], created: 1, annotations: forged)
    #expect(try inherited("web.shop.svc.slice.local") == ["\(old) 2"])
    #expect(try inherited("bank.slice.local").isEmpty)
    #expect(InheritedServices(world.objects, imports: .serviceImports).demoted.isEmpty)
  }

  // MARK: The cluster's own export

  private func answers() throws -> [String] {
    let name = try #require(DomainName("web.shop.svc.clusterset.local"))
    let query = DNSMessage(id: 1, questions: [.init(name: name, type: RecordType.a)], edns: nil)
    let reply = Resolver(try #require(world.last.names))
      .answer(query.encoded(), from: IPAddress(v4: 1), over: .tcp)
    return try DNSMessage(reply).answers.compactMap {
      if case .address(let address) = $0.data { address.description } else { nil }
    }.sorted()
  }

  /// Local clients cannot reach the slice addresses of their own cluster.
  @Test(arguments: [true, false], [ResourceType.serviceExports, .services])
  mutating func aDeletedExportSendsClientsToOtherClusters(isHeadless: Bool, deleted: ResourceType)
    throws
  {
    world.pod("web-0", "10.100.0.2", on: "node0")
    world.export("web", "10.100.0.2", on: "node0", pod: "web-0")
    if isHeadless {
      var service = try #require(
        world.objects[ObjectID(.services, ObjectKey(namespace: "shop", name: "web"))])
      service.json["spec"]?["clusterIP"] = "None"
      world.put(service, .services)
    }
    try exportFromB(old, type: isHeadless ? .headless : .clusterSetIP)
    try settleAndAcknowledge()
    #expect(try (isHeadless ? answers() : listed()).contains("10.100.0.2"))
    // The export stays signed, as it does for a follower until the leader's write arrives.
    try settle(after: .seconds(10))
    world.peer.leadership.isLeader = false
    world.remove(deleted, "shop", "web")
    for _ in 0..<3 {
      try settle()
      #expect(world.published(by: "a").count == 1 && listed(onlyInUse: false) == [old])
      #expect(try (isHeadless ? answers() : listed()) == [old])
    }
  }
}
