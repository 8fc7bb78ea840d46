import Base
import Controller
import Naming
import Planning
import Replication
import Slices
import Testing

@Suite struct HostileExportTests {
  private var world: World

  init() throws {
    world = try .init()
    world.heard.insert("evil")
  }

  private mutating func export(
    _ name: String, from cluster: String, into slice: String = "blue", ports: [ServicePort] = [],
    endpoints: [EndpointPorts] = [EndpointPorts()]
  ) throws {
    let block = try #require(ClustersetView(world.registers).slices[slice]?.member(cluster)?.block)
    let shard = ExportShard(
      endpoints: try endpoints.enumerated().map { index, ports in
        ServiceEndpoint(address: try #require(block.address(at: UInt128(20 + index))), ports: ports)
      })
    let export = ServiceExport(
      cluster: cluster, service: ServiceName(namespace: "shop", name: name), type: .headless,
      ports: ports,
      createdMilliseconds: 1)
    let path = "slice/\(slice)/export/\(cluster)/shop/\(name)"
    world.set(path, export.value, in: .slice(slice))
    world.set("\(path)/0", shard.value, in: .slice(slice))
    world.pass()
  }

  private mutating func answerCount(_ name: String, _ type: UInt16 = RecordType.a) throws -> Int {
    let names = world.pass().names
    return try #require(names).reply(to: name, type: type).answers.count
  }

  private var web: ServiceImport? {
    world.controller.view.slices["blue"]?.service(ServiceName(namespace: "shop", name: "web"))
  }

  @Test mutating func anotherSliceDoesNotAnswerForANamespace() throws {
    world.set("cluster/evil", ClusterAdmission().value)
    let amber = SliceManifest(
      name: "amber", network: SliceNetwork(cidr: IPPrefix("10.12.0.0/16")),
      members: [
        .init(cluster: "a", namespaces: ["other"]), .init(cluster: "evil", namespaces: ["shop"]),
      ])
    world.apply(try SlicePlan(applying: amber, to: world.registers).writes)
    for name in ["db", "new"] { try export(name, from: "evil", into: "amber") }
    #expect(try world.answers() == ["b", "c"])
    #expect(try answerCount("new.shop.svc.clusterset.local") == 0)
    #expect(try answerCount("db.shop.amber.slice.local") == 1)
  }

  private mutating func publish(_ cluster: String, pods: String) throws {
    let ranges = ClusterRanges(pods: [try #require(IPPrefix(pods))])
    let path = "cluster/\(cluster)/info"
    world.set(path, ClusterInfo(certificateAuthority: [], peers: [], ranges: ranges).value)
  }

  @Test mutating func noNameLeadsIntoTheImporter() throws {
    world = try .init(overlay: .none)
    let endpoints = ["10.96.0.1", "10.120.0.1"].compactMap { IPAddress($0) }
    let shard = ExportShard(endpoints: endpoints.map { ServiceEndpoint(address: $0) })
    world.set("slice/blue/export/b/shop/db/0", shard.value, in: .slice("blue"))
    try publish("b", pods: "10.96.0.0/11")
    world.heard = ["a", "b"]
    #expect(try answerCount("db.shop.svc.slice.local") == 2)
    var networks = LocalNetworks()
    networks.services = [try #require(IPPrefix("10.96.0.0/12"))]
    world.run(.networks(networks))
    #expect(try answerCount("db.shop.svc.slice.local") == 1)
    #expect(try answerCount("10-96-0-1.b.db.shop.svc.slice.local") == 0)
    #expect(try answerCount("10-120-0-1.b.db.shop.svc.slice.local") == 1)
  }

  @Test mutating func claimsThatComeAndGoCauseFewWrites() throws {
    world = try .init(overlay: .none)
    try publish("c", pods: "10.3.0.0/16")
    var writes = 0
    for step in 0..<100 as Range<UInt64> {
      try publish("b", pods: step % 3 == 0 ? "10.3.0.0/16" : "10.2.0.0/16")
      let decided = world.pass(after: .milliseconds(300)).writes
      writes += decided.count { $0.path == "cluster/a/claims" }
      world.apply(decided)
    }
    #expect((2...3).contains(writes))
  }

  @Test mutating func aLaterExportCannotTakeAGeneratedPortName() throws {
    try export("web", from: "b", ports: [ServicePort(port: 80)])
    try export("web", from: "c", ports: [ServicePort(name: "p80-tcp", port: 81)])
    #expect(web?.ports == [ServicePort(port: 80)])
  }

  @Test mutating func combinationsOfTargetPortsAreLimited() throws {
    let endpoints = (1...100).map { EndpointPorts(["80/TCP": UInt16($0)]) }
    try export("web", from: "b", ports: [ServicePort(port: 80)], endpoints: endpoints)
    #expect(web?.exports[0].endpoints.count == ServiceExport.portSetLimit)
    #expect(world.controller.view.slices["blue"]?.problems.map(\.reason) == [.invalidEndpoint])
  }

  @Test mutating func srvRecordsDoNotMultiply() throws {
    let ports = (1...128).map { ServicePort(name: "p\($0)", port: UInt16($0)) }
    try export(
      "web", from: "b", ports: ports, endpoints: Array(repeating: EndpointPorts(), count: 100))
    #expect(try answerCount("_p16._tcp.web.shop.svc.slice.local", RecordType.srv) == 100)
    #expect(try answerCount("_p128._tcp.web.shop.svc.slice.local", RecordType.srv) == 0)
  }
}
