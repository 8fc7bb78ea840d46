import Base
import Naming
import Replication
import Rulesets
import Slices
import Standalone
import Testing

@testable import Controller

@Suite struct ReconcileTests {
  func local(_ endpoints: Int = 1, headless: Bool = false) throws -> LocalServices {
    try LocalServices([
      "services": [
        [
          "namespace": "shop", "name": "db",
          "ports": [["name": "sql", "port": 5432]],
          "endpoints": .list(
            (0..<endpoints).map {
              [
                "address": .string("192.168.\($0 / 250).\($0 % 250 + 1)"),
                "hostname": .string("db-\($0)"),
              ]
            }),
          "export": ["slice": "blue", "headless": .bool(headless), "aliases": ["store"]],
        ],
        ["namespace": "other", "name": "web", "export": ["slice": "blue"]],
        ["namespace": "shop", "name": "quiet"],
        ["namespace": "shop", "name": "lost", "export": ["slice": "red"]],
      ],
      "workloads": [["namespace": "shop", "addresses": ["192.168.9.9"]]],
    ])
  }

  func export(
    _ world: inout World, _ local: LocalServices,
    _ allocators: inout [String: AddressAllocator]
  ) -> (
    writes: [RegisterWrite], endpoints: [ExportedEndpoint],
    refusals: [ServiceExportReconciler.Refusal]
  ) {
    let plan = ServiceExportReconciler.plan(
      world.view, cluster: "a", local: local, allocators: &allocators)
    let writes = ServiceExportReconciler.writes(
      plan.exports, world.view, cluster: "a", observed: world.table,
      now: WallTime(milliseconds: 1000))
    world.apply(writes)
    return (writes, plan.endpoints, plan.refusals)
  }

  @Test func exportsOnceAndOnlyWhatTakesPart() throws {
    var world = World()
    try world.apply(slice(members: [member("a"), member("b")]))
    var allocators: [String: AddressAllocator] = [:]
    let plan = export(&world, try local(), &allocators)
    #expect(
      plan.writes.map(\.path) == ["slice/blue/export/a/shop/db", "slice/blue/export/a/shop/db/0"])
    #expect(plan.writes.allSatisfy { $0.scope == .slice("blue") })
    #expect(plan.refusals.map(\.service.name) == ["web", "lost"])
    let endpoint = try #require(plan.endpoints.first)
    #expect(endpoint.target == IPAddress("192.168.0.1"))
    let view = try #require(world.view.slices["blue"])
    #expect(view.exports.first?.endpoints.first?.address == endpoint.address)
    #expect(view.exports.first?.createdMilliseconds == 1000 && view.problems.isEmpty)
    // Level-triggered: nothing changed, nothing to write. Without the allocations as well.
    #expect(export(&world, try local(), &allocators).writes.isEmpty)
    var lost: [String: AddressAllocator] = [:]
    #expect(export(&world, try local(), &lost).writes.isEmpty)
    // The last export goes with its shards.
    let gone = export(&world, LocalServices(), &allocators)
    #expect(gone.writes.count == 2 && gone.writes.allSatisfy { $0.value == nil })
    #expect(allocators["blue"]?.allocations.isEmpty == true)
  }

  @Test(arguments: [
    ("10.11.0.0/16", "192.168.0.1", "fd64::2"), ("fd11::/48", "fd64::2", "192.168.0.1"),
  ])
  func anEndpointOfAnotherFamilyIsLeftOut(cidr: String, kept: String, left: String) throws {
    var world = World()
    try world.apply(slice(cidr: cidr, members: [member("a")]))
    var allocators: [String: AddressAllocator] = [:]
    var services = try local()
    services.services[0].endpoints = [left, kept].compactMap { IPAddress($0) }.map {
      .init(address: $0)
    }
    let plan = export(&world, services, &allocators)
    #expect(plan.endpoints.map(\.target.description) == [kept])
    #expect(
      world.view.slices["blue"]?.exports.first?.endpoints.map(\.address)
        == plan.endpoints.map(\.address))
    #expect(allocators["blue"]?.allocations.count == 1)
    #expect(plan.refusals.contains { $0.reason.hasPrefix("\(left) is not in the IP family") })
  }

  @Test func oneEndpointCostsOneShard() throws {
    var world = World()
    try world.apply(slice(members: [member("a")]))
    var allocators: [String: AddressAllocator] = [:]
    var services = try local(250)
    #expect(export(&world, services, &allocators).writes.count == 1 + 25)
    #expect(world.view.slices["blue"]?.exports.first?.endpoints.count == 250)
    services.services[0].endpoints[120].ready = false
    #expect(export(&world, services, &allocators).writes.count == 1)
    services.services[0].endpoints.remove(at: 3)
    #expect(export(&world, services, &allocators).writes.count == 1)
    services.services[0].endpoints.append(
      .init(address: try #require(IPAddress("192.168.8.8")), hostname: "new"))
    #expect(export(&world, services, &allocators).writes.count == 1)
    #expect(world.view.slices["blue"]?.exports.first?.endpoints.count == 250)
    for path in world.table.paths(withPrefix: "slice/blue/export/a/shop/db/", in: .slice("blue")) {
      let value = try #require(world.table.value(path, in: .slice("blue")))
      #expect(try ExportShard(value).endpoints.count <= ServiceExport.endpointsPerNewShard)
    }
  }

  @Test func gateways() throws {
    var world = World()
    try world.apply(
      slice(
        members: [member("a"), member("b"), member("c")], topology: .hubAndSpoke(hubs: ["a"])))
    world.publishGateway("blue", "b")
    var (state, waiting) = GatewayReconciler.desired(world.view, cluster: "a")
    let device = try #require(state.devices.first)
    #expect(device.device == "sl-blue" && device.block.contains(device.address))
    #expect(state.tunnels.map(\.cluster) == ["b"])
    #expect(state.tunnels[0].certificateAuthority == Array("b".utf8))
    #expect(
      waiting.map(\.cluster) == ["c"] && waiting[0].reason.contains("published no gateway"))
    #expect(
      GatewayReconciler.desired(world.view, cluster: "c").waiting.map(\.cluster) == ["a"])
    world.set("slice/blue/member/b", nil)
    (state, waiting) = GatewayReconciler.desired(world.view, cluster: "a")
    #expect(state.devices == [device] && state.tunnels.isEmpty)
    world.set("slice/blue/member/a", nil)
    (state, _) = GatewayReconciler.desired(world.view, cluster: "a")
    #expect(state == GatewayState())
  }

  /// Datagrams of a client that keeps its port follow an endpoint to its next address and port.
  @Test func datagramsAreTrackedByWhereTheirEndpointIs() throws {
    let block = try #require(IPPrefix("10.11.16.0/20"))
    let address = try #require(IPAddress("10.11.16.9"))
    func rules(_ target: String, _ ports: [ServicePort]) throws -> [String] {
      let rules = EndpointRules(
        slice: "blue", blocks: [block], [(address, try #require(IPAddress(target)), ports)])
      #expect(rules.tracking.isEmpty == !rules.sets.contains { $0.name == "zone-blue" })
      return rules.sets.flatMap { [$0.name] + ($0.elements ?? []).map(\.description) }
    }
    let dns = ServicePort(port: 53, transport: .udp)
    let all = try [
      rules("10.100.0.2", [dns]), rules("10.100.0.3", [dns]), rules("10.101.0.2", [dns]),
      rules("10.100.0.2", [ServicePort(port: 53, transport: .udp, targetPort: 5353)]),
    ]
    #expect(Set(all.compactMap(\.last)).count == 4)
    #expect(try !rules("10.100.0.2", [ServicePort(port: 80)]).contains { $0.contains("zone") })
    let endpoints: [EndpointRules.Endpoint] = [(address, address, []), (address, address, [dns])]
    let sets = EndpointRules(slice: "blue", blocks: [block], endpoints).sets[1...2]
    #expect(
      sets.map { $0.elements?.map(\.description) } == [["10.11.16.9 . udp . 53"], ["10.11.16.9"]])
  }

  @Test func publicationKeepsItsAge() throws {
    var world = World()
    try world.apply(slice(members: [member("a")]))
    let key = [UInt8](repeating: 1, count: 32)
    func publish(_ key: [UInt8], now: UInt64) throws -> RegisterWrite? {
      GatewayReconciler.publication(
        try #require(world.view.slices["blue"]), cluster: "a", endpoints: [], key: key, now: now)
    }
    let first = try #require(try publish(key, now: 10))
    world.apply([first])
    #expect(try publish(key, now: 20) == nil)
    let other = try #require(try publish([UInt8](repeating: 2, count: 32), now: 30))
    #expect(other.value?["since"] == 10)
    let block = try #require(world.view.slices["blue"]?.member("a")?.blockIndex)
    world.set("slice/blue/member/a", ["block": .integer(Int64(block ^ 1))])
    #expect(try publish(key, now: 40)?.value?["since"] == 40)
  }

  @Test func deviceNamesFit() {
    #expect(GatewayDevice.deviceName(of: "blue") == "sl-blue")
    #expect(GatewayDevice.deviceName(of: "twelve-chars") == "sl-twelve-chars")
    let long = GatewayDevice.deviceName(of: "thirteen-char")
    #expect(long.utf8.count == 15 && long.hasPrefix("sl-thirt-"))
  }

  @Test func nodes() throws {
    var world = World()
    try world.apply(slice(members: [member("a"), member("b")]))
    var allocators: [String: AddressAllocator] = [:]
    let services = try local()
    let endpoints = export(&world, services, &allocators).endpoints
    NodeAddresses.allot(
      [HostSlices.nodeName: [:]], world.view, cluster: "a", allocators: &allocators)
    let desired = HostSlices.desired(
      world.view, cluster: "a", local: services, endpoints: endpoints, allocators: allocators)
    let node = try #require(desired.first)
    #expect(node.sources.map { "\($0)" } == ["192.168.0.1", "192.168.9.9"])
    #expect(node.block.contains(node.nodeAddress) && node.nodeAddress != node.gatewayAddress)
    let rules = HostSliceRules.script(desired)
    #expect(rules.contains("elements = { \(endpoints[0].address) : 192.168.0.1 }"))
    #expect(rules.contains("snat ip to \(node.nodeAddress)"))
    #expect(rules.contains("\(endpoints[0].address) . tcp . 5432"))
    #expect(
      rules.contains("\"sl-blue\" tcp flags & (syn | rst | ack) == syn reject with tcp reset"))
  }

  @Test func clientsSeeTheirSlices() throws {
    var world = World()
    try world.apply(slice(members: [member("a")]))
    let services = try local()
    let clients = ClientViews(world.view, cluster: "a", local: services).clients
    #expect(clients.count == 2 && clients.values.allSatisfy { $0 == ["blue"] })
    #expect(ClientViews(world.view, cluster: "b", local: services).clients.isEmpty)
  }

  @Test func badServicesFilesNameTheField() {
    let bad: Value = [
      "services": [
        ["namespace": "shop", "name": "DB", "endpoints": [["address": "1.2.3"]]],
        ["namespace": "shop", "name": "web", "ports": [["port": 80], ["port": 81]]],
        ["namespace": "shop", "name": "web", "export": ["slce": "blue"]],
      ], "workload": [],
    ]
    #expect {
      try LocalServices(bad)
    } throws: { error in
      let text = "\(error)"
      let wanted = [
        "services[0].name: \"DB\"", "services[0].endpoints[0].address", "services[1].ports[0].name",
        "services[2].export.slce: unknown field; did you mean slice?", "workload: unknown field",
        "services[2].export.slice: is missing",
      ]
      for part in wanted where !text.contains(part) { Issue.record("\(part) not in \(text)") }
      return true
    }
  }
}
