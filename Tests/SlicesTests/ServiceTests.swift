import Base
import Replication
import Slices
import Testing

@Suite struct ServiceImportTests {
  let db = ServiceName(namespace: "shop", name: "db")

  func export(
    _ cluster: String, created: UInt64, after: [String] = [], type: ServiceType = .clusterSetIP,
    ports: [ServicePort] = [ServicePort(name: "sql", port: 5432)], ready: Bool = true
  ) -> ServiceExport {
    ServiceExport(
      cluster: cluster, service: db, type: type, ports: ports, createdMilliseconds: created,
      after: after,
      endpoints: [ServiceEndpoint(address: IPAddress(v4: UInt32(created)), ready: ready)])
  }

  @Test func theOldestWinsAndPortsAreUnited() throws {
    let old = export(
      "b", created: 1, ports: [.init(name: "sql", port: 5432), .init(name: "web", port: 80)])
    let young = export(
      "a", created: 2, after: ["b"],
      ports: [.init(name: "sql", port: 9999), .init(name: "admin", port: 81)])
    let merged = try #require(ServiceImport(merging: [young, old]))
    #expect(merged.ports.map { "\($0.name) \($0.port)" } == ["sql 5432", "web 80", "admin 81"])
    #expect(merged.clusters == ["a", "b"] && merged.exports.map(\.cluster) == ["b", "a"])
    #expect(merged.conflicts.map(\.reason) == [.port])
    #expect(merged.conflicts.first?.winner == "b" && merged.conflicts.first?.losers == ["a"])
    #expect(ServiceImport(merging: []) == nil)
  }

  /// Regardless of an exporter's claims, it comes before none that the admin placed before it.
  @Test func theAdminsOrderDecidesTies() throws {
    let honest = [export("b", created: 5), export("a", created: 6, after: ["b"])]
    let liar = export("evil", created: 1, ports: [.init(name: "x", port: 5432)])
    let ranks = ["a": 0, "b": 1, "evil": 2]
    let merged = try #require(ServiceImport(merging: honest + [liar], ranks: ranks))
    #expect(merged.exports.map(\.cluster) == ["b", "a", "evil"])
    #expect(merged.ports.map(\.name) == ["sql"])
    // With the first one gone the others are equal again.
    let left = try #require(ServiceImport(merging: [honest[1], liar], ranks: ranks))
    #expect(left.exports.map(\.cluster) == ["a", "evil"])
  }

  @Test func anAffinityConcernsTheExportersOwnClients() throws {
    var liar = export("evil", created: 1)
    liar.affinity = .remote
    let service = try #require(ServiceImport(merging: [export("a", created: 2), liar]))
    func clusters(in cluster: String) -> [String] {
      EndpointSelection(
        service, in: SliceView(name: "blue"),
        reachability: Reachability(local: cluster, reachable: ["a", "evil"])
      ).clusters
    }
    #expect(clusters(in: "a") == ["a"] && clusters(in: "evil") == ["a"])
  }

  @Test func aLaterExportDoesNotGiveAHeadlessServiceAnAddress() {
    let exports = [export("a", created: 1, type: .headless), export("b", created: 2)]
    #expect(ServiceImport(merging: exports)?.type == .headless)
  }

  @Test(arguments: ["a", "z"])
  func anUnsetValueConflictsWithNothing(host: String) throws {
    var one = export("b", created: 2, ports: [.init(name: "sql", port: 5432, appProtocol: "pg")])
    (one.internalTrafficPolicy, one.ipFamilies) = ("Cluster", [.v4])
    (one.sessionAffinity, one.trafficDistribution) = (.clientIP(timeoutSeconds: 5), "PreferClose")
    (one.labels, one.annotations) = (["x": "y"], ["x": "y"])
    let merged = try #require(ServiceImport(merging: [export(host, created: 1), one]))
    #expect(merged.conflicts == [] && merged.sessionAffinity == one.sessionAffinity)

    // The host hides no conflict between two clusters.
    var other = one
    (other.cluster, other.sessionAffinity, other.ports[0].appProtocol) = ("c", .none, "http")
    let all = try #require(ServiceImport(merging: [export(host, created: 1), one, other]))
    #expect(all.conflicts.map(\.reason) == [.port, .sessionAffinity])
    #expect(all.conflicts.allSatisfy { $0.losers == ["c"] })
  }

  @Test func conflictsCarryTheReasonsOfTheAPI() throws {
    var odd = export("b", created: 2, type: .headless, ports: [.init(port: 1)])
    odd.sessionAffinity = .clientIP(timeoutSeconds: 5)
    odd.labels = ["x": "y"]
    odd.annotations = ["x": "y"]
    odd.internalTrafficPolicy = "Local"
    odd.trafficDistribution = "PreferClose"
    odd.ipFamilies = [.v6]
    var plain = export("a", created: 1)
    (plain.internalTrafficPolicy, plain.ipFamilies) = ("Cluster", [.v4])
    let merged = try #require(ServiceImport(merging: [plain, odd]))
    #expect(merged.type == .clusterSetIP)
    #expect(
      ExportConflict.conditionReason(merged.conflicts)
        == "PortConflict,TypeConflict,SessionAffinityConflict,AnnotationsConflict,LabelsConflict,"
        + "InternalTrafficPolicyConflict,TrafficDistributionConflict,IPFamilyConflict")
    #expect(ExportConflict.conditionReason([]) == "NoConflicts")
    var first = export("a", created: 1)
    var second = export("b", created: 2)
    first.sessionAffinity = .clientIP(timeoutSeconds: 5)
    second.sessionAffinity = .clientIP(timeoutSeconds: 6)
    let timeouts = try #require(ServiceImport(merging: [first, second]))
    #expect(timeouts.conflicts.map(\.reason) == [.sessionAffinityConfig])
  }

  func select(
    _ policy: SliceDNS.Policy, affinity: EndpointAffinity? = nil, keepLast: Bool = false,
    type: ServiceType = .clusterSetIP, exporters: [String] = ["a", "b", "c"],
    reachable: Set<String> = ["b", "c"], drained: Set<String> = [], unready: Set<String> = []
  ) throws -> [String] {
    let service = try #require(
      ServiceImport(
        merging: exporters.enumerated().map {
          var export = export($1, created: UInt64($0), type: type, ready: !unready.contains($1))
          export.affinity = affinity
          return export
        }))
    var slice = SliceView(name: "blue")
    slice.dns = SliceDNS(policy: policy, keepLast: keepLast)
    return EndpointSelection(
      service, in: slice,
      reachability: Reachability(
        local: "a", reachable: reachable, drained: drained,
        rttMicroseconds: ["b": 900, "c": 300])
    ).clusters
  }

  @Test func policies() throws {
    #expect(try select(.local) == ["a"])
    #expect(try select(.all) == ["a", "b", "c"])
    #expect(try select(.nearest) == ["a"])
    #expect(try select(.local, exporters: ["b", "c"]) == ["b", "c"])
    #expect(try select(.nearest, exporters: ["b", "c"]) == ["c"])
    #expect(try select(.nearest, exporters: ["b", "c"], reachable: ["b"]) == ["b"])
    #expect(try select(.local, unready: ["a"]) == ["b", "c"])
    #expect(try select(.local, drained: ["a"]) == ["b", "c"])
    #expect(try select(.local, type: .headless) == ["a", "b", "c"])
  }

  @Test func affinityOverrulesThePolicy() throws {
    #expect(try select(.all, affinity: .local) == ["a"])
    #expect(try select(.local, affinity: EndpointAffinity.none) == ["a", "b", "c"])
    #expect(try select(.local, affinity: .remote) == ["b", "c"])
    #expect(try select(.nearest, affinity: .remote) == ["c"])
    #expect(try select(.local, affinity: .remote, reachable: []) == ["a"])
  }

  @Test func nobodyReachable() throws {
    #expect(try select(.all, exporters: ["b", "c"], reachable: []) == [])
    #expect(
      try select(.all, keepLast: true, exporters: ["b", "c"], reachable: []) == ["b", "c"])
    #expect(
      try select(.all, keepLast: true, exporters: ["b", "c"], reachable: [], unready: ["b"])
        == ["c"])
  }

  @Test func aliasesClashVisibly() throws {
    var world = World()
    try world.apply(slice(members: [member("a"), member("b")]))
    world.set("slice/blue/dns", ["suffixes": ["corp"]])
    for (name, created) in [("db", 5), ("cache", 3)] {
      let export = ServiceExport(
        cluster: "a", service: ServiceName(namespace: "shop", name: name),
        createdMilliseconds: UInt64(created), aliases: ["store", "\(name).corp", "x.shop.red"])
      world.set("slice/blue/export/a/shop/\(name)", export.value, in: .slice("blue"))
    }
    let view = try #require(world.view.slices["blue"])
    #expect(
      view.aliases.map { "\($0.name) \($0.service)" }
        == ["cache.corp shop/cache", "db.corp shop/db", "store shop/cache"])
    #expect(view.problems.filter { $0.reason == .aliasConflict }.count == 3)
  }
}
