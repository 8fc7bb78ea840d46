import Base
import Controller
import Naming
import Planning
import Replication
import Slices
import Testing
import Tunnel

@testable import Kubernetes
@testable import Operator

/// Cluster a restarts its peer while b is not heard. Both export `shop/web`, and the tunnel works.
@Suite("A peer's start") struct StartTests {
  enum Volume: CaseIterable {
    case current, beforeTheExport, beforeTheEndpoint, beforeTheSlice
  }

  private var world: NodeWorld
  private var volumes: [Volume: RegisterTable] = [:]
  private let remote = "10.11.32.21"

  init() throws {
    world = try NodeWorld()
    world.node("node0", "192.0.2.11")
    world.pod("client", "10.100.0.3", on: "node0")
    world.apply([RegisterWrite(path: "slice/bench/dns", value: ["policy": "all"])])
    world.gateway(0, "10.100.0.9")
    world.report(0, .established)
    replacePod("10.100.0.15")
    try settle()
    var oldest = RegisterTable()
    for path in world.registers.paths(withPrefix: "cluster/", in: .clusterset) {
      oldest[path] = world.registers[path]
    }
    (volumes[.beforeTheSlice], volumes[.beforeTheExport]) = (oldest, world.registers)
    try exportFromB("10.11.32.20")
    volumes[.beforeTheEndpoint] = world.registers
    try exportFromB(remote)
    try settle()
    volumes[.current] = world.registers
  }

  private mutating func settle() throws {
    for _ in 0..<6 {
      try world.settle([.nodeNetworks, .serviceImports, .services, .endpointSlices])
      world.acknowledge("node0")
    }
  }

  private mutating func replacePod(_ address: String) {
    world.pod("web-0", address, on: "node0")
    world.export("web", address, on: "node0", pod: "web-0")
  }

  private mutating func exportFromB(_ address: String?, as name: String = "shop/web") throws {
    let parts = name.split(separator: "/").map(String.init)
    let export = ServiceExport(
      cluster: "b", service: ServiceName(namespace: parts[0], name: parts[1]),
      ports: [ServicePort(name: "http", port: 80, targetPort: 8080)])
    let shard = address.flatMap { IPAddress($0) }.map {
      ExportShard(endpoints: [ServiceEndpoint(address: $0)]).value
    }
    let path = "slice/bench/export/b/\(name)"
    world.apply([
      RegisterWrite(scope: .slice("bench"), path: path, value: shard == nil ? nil : export.value),
      RegisterWrite(scope: .slice("bench"), path: path + "/0", value: shard),
    ])
  }

  private mutating func restart(from volume: Volume, doubt: Doubt = .everything) throws {
    world.restart()
    world.registers = try #require(volumes[volume])
    (world.peer.standing, world.peer.doubt, world.peer.heard) = (.unconfirmed, doubt, ["a"])
  }

  /// The endpoints that kube-proxy uses for the import.
  private var used: [String] {
    let derived = ServiceName(namespace: "shop", name: "web").derivedName
    let parts = world.objects.list(K8s.EndpointSlice.self).filter {
      $0.labels[ObjectNames.serviceName] == derived
    }
    let all = parts.flatMap { part in
      part.endpoints.compactMap(\.address).map { "\($0):\(part.port(named: "http")?.number ?? 0)" }
    }
    return Set(all).sorted()
  }

  @Test(arguments: Volume.allCases)
  mutating func ownPodsAreFollowedAndOtherClustersStay(_ volume: Volume) throws {
    #expect(used == ["10.100.0.15:80", "\(remote):8080"])
    replacePod("10.100.0.18")
    world.pod("late", "10.100.0.4", on: "node0")
    try restart(from: volume)
    try settle()
    #expect(used == ["10.100.0.18:80", "\(remote):8080"])
    #expect(world.texts("sources", on: "node0") == ["10.100.0.3", "10.100.0.4", "10.100.0.18"])
    #expect(!world.texts("endpoints", on: "node0").contains("10.100.0.15"))
    replacePod("10.100.0.19")
    try settle()
    #expect(used == ["10.100.0.19:80", "\(remote):8080"])
    #expect(world.plan([.nodeNetworks, .serviceImports, .services, .endpointSlices]).isEmpty)
  }

  @Test(arguments: [Volume.current, .beforeTheExport, .beforeTheEndpoint])
  mutating func aDeadTunnelTakesAKeptClusterOutOfUse(_ volume: Volume) throws {
    try restart(from: volume)
    try settle()
    world.report(0, .connecting)
    try settle()
    #expect(used == ["10.100.0.15:80"])
    world.report(0, .established)
    try settle()
    #expect(used == ["10.100.0.15:80", "\(remote):8080"])
  }

  @Test mutating func anExportEndsWhenItsClusterAgreesWhileAnotherIsAbsent() throws {
    var doubt = Doubt(clusterSet: .init(awaited: ["b", "c"]))
    try restart(from: .beforeTheExport, doubt: doubt)
    try settle()
    #expect(used.count == 2)
    doubt.slices["bench"] = .init(awaited: ["c"], agreed: ["b"])
    world.peer.doubt = doubt
    try settle()
    #expect(used == ["10.100.0.15:80"])
  }

  @Test mutating func aChangeAfterTheStartTakesEffect() throws {
    try restart(from: .beforeTheEndpoint)
    try settle()
    try exportFromB("10.11.32.22")
    try settle()
    #expect(used == ["10.100.0.15:80", "10.11.32.22:8080"])
    world.apply(try SlicePlan(deleting: "bench", from: world.registers, force: true).writes)
    try settle()
    #expect(used == [] && world.slice(on: "node0") == .null)
  }

  @Test mutating func anUnknownSliceEndsWhenItsMembersAgreeWhileAnotherClusterIsAbsent() throws {
    try restart(from: .beforeTheSlice, doubt: Doubt(clusterSet: .init(awaited: ["b", "c"])))
    try settle()
    #expect(used.count == 2)
    world.peer.doubt = Doubt(clusterSet: .init(awaited: ["c"], agreed: ["b"]))
    try settle()
    #expect(used == [] && world.slice(on: "node0") == .null)
  }

  @Test mutating func aRevokedClusterIsNotKept() throws {
    var doubt = Doubt.everything
    doubt.revoked = ["b"]
    volumes[.current]?["slice/bench/member/b"] = nil
    try restart(from: .current, doubt: doubt)
    try settle()
    #expect(used == ["10.100.0.15:80"])
  }

  @Test mutating func aNamespaceOfClientsThatTheStateLacksStaysUntilAnAdminRemovesAnother() throws {
    func setNamespaces(_ names: [String]) throws {
      var manifest = try #require(try SliceManifest(named: "bench", in: world.registers))
      manifest.members[0].namespaces = names
      world.apply(try SlicePlan(applying: manifest, to: world.registers).writes)
    }
    world.put(.namespaces, "", "front", labels: [ObjectNames.slice: "bench"])
    world.pod("web", "10.100.0.30", on: "node0", in: "front")
    try setNamespaces(["front", "shop"])
    try settle()
    try restart(from: .current)
    try settle()
    #expect(world.texts("sources", on: "node0") == ["10.100.0.3", "10.100.0.15", "10.100.0.30"])
    try setNamespaces(["other"])
    try settle()
    #expect(world.texts("sources", on: "node0") == [])
  }

  @Test mutating func anOldVolumeEndsNoEnforcement() throws {
    world.apply([RegisterWrite(path: "slice/bench/access", value: ["mode": "Enforce"])])
    try settle()
    try restart(from: .current)
    try settle()
    #expect(world.slice(on: "node0")["access"] != nil)
    (world.peer.standing, world.peer.doubt) = (.confirmed, nil)
    try settle()
    #expect(world.slice(on: "node0")["access"] == nil)
  }

  @Test mutating func theObjectsAnswerForAServiceWithoutANamespace() throws {
    func answer(_ table: NamingTable) throws -> [String] {
      let name = try #require(DomainName("db.data.svc.slice.local"))
      let query = DNSMessage(id: 1, questions: [.init(name: name, type: RecordType.a)], edns: nil)
      let reply = try DNSMessage(
        Resolver(table).answer(query.encoded(), from: IPAddress(v4: 1), over: .tcp))
      return reply.answers.compactMap {
        if case .address(let address) = $0.data { "\(address)" } else { nil }
      }
    }
    func standby() -> NamingTable {
      NamingTable(
        InheritedServices(world.objects, imports: .serviceImports),
        .init(cluster: "", zones: ["slice.local"]))
    }
    let member = RegisterWrite(
      path: "slice/bench/member/b", value: ["namespaces": ["data", "shop"], "block": 2])
    world.apply([member])
    volumes[.current] = world.registers
    try exportFromB("10.11.32.30", as: "data/db")
    try settle()
    #expect(try answer(try #require(world.last.names)) == ["10.11.32.30"])
    #expect(try answer(standby()) == ["10.11.32.30"])
    try restart(from: .current)
    try settle()
    #expect(try answer(try #require(world.last.names)) == ["10.11.32.30"])
    (world.peer.standing, world.peer.doubt) = (.confirmed, nil)
    try settle()
    #expect(try answer(standby()) == [])
    #expect(!world.objects.all(.endpointSlices).contains { $0.namespace == NodeWorld.namespace })
  }

  @Test func aFurtherBlockStaysInAGatewayWhileItsTunnelsAreKept() {
    func plan(_ blocks: [String]) -> GatewayPlan {
      GatewayPlan(slices: [
        TunnelSliceConfig(
          slice: "blue", device: "sl-blue", addresses: [],
          localBlocks: blocks.compactMap { IPPrefix($0) },
          identity: TunnelIdentity(certificate: [], privateKey: []))
      ])
    }
    let (written, planned) = (plan(["10.11.0.0/20", "10.11.48.0/20"]), plan(["10.11.0.0/20"]))
    var inherited = InheritedTunnels(written: written, planned: planned)
    for isKept in [true, false] {
      var out = planned
      inherited.release(
        planned: planned, keeping: isKept ? [SliceTrace.Link(slice: "blue", cluster: "b")] : [])
      inherited.apply(to: &out, doubted: [])
      #expect(out == (isKept ? written : planned))
    }
  }

  @Test func writtenTunnelsStayUntilTheStateAsksForOthers() {
    func plan(_ keys: [String: UInt8]) -> GatewayPlan {
      GatewayPlan(
        peers: keys.sorted { $0.key < $1.key }.map {
          TunnelPeerConfig(
            slice: "blue", cluster: $0.key, replica: "0", endpoints: [], staticKey: [$0.value],
            certificateAuthority: [], spiffeURI: "", remoteBlocks: [])
        })
    }
    var inherited = InheritedTunnels(
      written: plan(["b": 2, "c": 2]), planned: plan(["b": 1, "former": 1]))
    func result(of planned: GatewayPlan, keeping clusters: [String]) -> GatewayPlan {
      var out = planned
      let links = Set(clusters.map { SliceTrace.Link(slice: "blue", cluster: $0) })
      inherited.release(planned: planned, keeping: links)
      inherited.apply(to: &out, doubted: [])
      return out
    }
    #expect(
      result(of: plan(["b": 1, "former": 1]), keeping: ["b", "c", "former"])
        == plan(["b": 2, "c": 2]))
    #expect(result(of: plan(["b": 3]), keeping: ["b", "c"]) == plan(["b": 3, "c": 2]))
    #expect(result(of: plan(["b": 3]), keeping: ["b"]) == plan(["b": 3]))
  }
}
