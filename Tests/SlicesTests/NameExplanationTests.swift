import Base
import Diagnosis
import Replication
import Slices
import Testing
import Tunnel

@testable import Operator

/// Cluster `a` asks for the service `shop/db` of cluster `b`.
@Suite struct NameExplanationTests {
  private var world = World()
  private let db = ServiceName(namespace: "shop", name: "db")

  init() throws {
    try world.apply(slice(members: [member("a"), member("b")]))
  }

  private mutating func export(hasEndpoint: Bool = true) throws {
    let (path, scope) = ("slice/blue/export/b/shop/db", Scope.slice("blue"))
    world.set(path, ServiceExport(cluster: "b", service: db).value, in: scope)
    guard hasEndpoint else { return }
    let address = try #require(world.view.slices["blue"]?.member("b")?.block?.address(at: 50))
    world.set("\(path)/0", ExportShard(endpoints: [.init(address: address)]).value, in: scope)
    world.publishGateway("blue", "b")
  }

  private func problems(
    _ name: String = "db.shop.svc.slice.local", reachable: Set<String> = ["b"],
    _ change: (inout ClusterCondition) -> Void = { _ in }
  ) -> [String] {
    var local = ClusterCondition(cluster: "a", zones: ["slice.local"], view: world.view)
    local.slices["blue"] = .init(lastChange: "", validity: (true, ""), membership: (true, ""))
    local.reachability["blue"] = Reachability(local: "a", reachable: reachable)
    change(&local)
    return Explanation(name: name, in: local).steps.filter { $0.outcome != .passed }.map {
      "\($0.title): \($0.detail)"
    }
  }

  @Test mutating func aHeadlessServiceNeedsNodeAgents() throws {
    try export()
    #expect(problems { $0.routesSliceAddresses = false }.isEmpty)
    let headless = ServiceExport(cluster: "b", service: db, type: .headless)
    world.set("slice/blue/export/b/shop/db", headless.value, in: .slice("blue"))
    #expect(problems().isEmpty)
    #expect(
      problems { $0.routesSliceAddresses = false } == [
        "Pods of other clusters can be reached by name: this cluster has no node agents"
      ])
  }

  @Test mutating func followsTheExportStepByStep() throws {
    #expect(problems() == ["shop/db is exported into slice blue: no cluster exports it"])
    try export(hasEndpoint: false)
    #expect(
      problems(reachable: []) == [
        "b has ready endpoints: 0 of 0", "b can be reached: b has published no gateway yet",
        "the name has endpoints: no cluster qualifies",
      ])
    try export()
    #expect(problems() == [])
    #expect(problems(reachable: []).first == "b can be reached: its tunnel does not answer")
  }

  @Test mutating func namesANameOfNoService() throws {
    try export()
    #expect(problems("db") == ["the name belongs to a service: it has one label"])
    #expect(
      problems("db.shop.example.org") == [
        "the name belongs to a service: it is in no zone of this ClusterSet"
      ])
  }

  @Test mutating func agreesWithTheNameServerOnSimilarNames() throws {
    try export()
    for name in ["none.db.shop.svc.slice.local", "db.shop.slice.local", "db..shop.svc.slice.local"]
    {
      #expect(problems(name).first?.hasSuffix("has no such name for shop/db") == true, "\(name)")
    }
    #expect(problems("DB.shop.svc.clusterset.local.") == [])
    #expect(problems("db.shop.blue.slice.local") == [])
  }

  /// A Kubernetes cluster with these objects for every service.
  private func cluster(
    _ holder: ClusterServices.Holder = .missing, isImported: Bool = true, isExcluded: Bool = false,
    ordinary: OrdinaryRoutes? = .init(delivery: .diverted)
  ) -> (inout ClusterCondition) -> Void {
    let entry = ClusterServices.Entry(holder, isImported: isImported, isExcluded: isExcluded)
    return {
      $0.services = ClusterServices(domain: "corp") { _ in entry }
      let routes = ServiceRoutes(slice: "blue", ordinary: ordinary)
      $0.services?.routes = { _ in routes }
    }
  }

  @Test(arguments: ["db.shop", "db.shop.svc", "DB.shop.svc.cluster.local.", "db.shop.svc.corp"])
  mutating func explainsAnOrdinaryName(_ name: String) throws {
    try export()
    func reason(_ change: (inout ClusterCondition) -> Void) -> String {
      problems(name, reachable: ["b"], change).joined(separator: "; ")
    }
    #expect(reason(cluster()).hasSuffix("this cluster has no Service shop/db"))
    #expect(reason(cluster(.alias)) == "")
    #expect(reason(cluster(.own(isExported: true, span: nil))).hasSuffix("does not span Services"))

    world.set("slice/blue/dns", ["ordinaryNames": true])
    #expect(reason(cluster(.standIn)) == "")
    #expect(reason(cluster(.own(isExported: true, span: nil))) == "")
    #expect(reason(cluster(.own(isExported: false, span: "true"))) == "")
    // The operator has the last word, whatever the Service asks for.
    let asking = ClusterServices.Holder.own(isExported: true, span: "true")
    #expect(reason(cluster(asking, ordinary: nil)).contains("has only this cluster's endpoints"))
    #expect(
      reason(cluster(asking, ordinary: .init(delivery: .nodeLocal))).hasSuffix(
        "internalTrafficPolicy: Local"))
    #expect(
      reason(cluster(.own(isExported: false, span: nil))).hasSuffix("because it is not exported"))
    #expect(reason(cluster(.own(isExported: true, span: "false"))).hasSuffix(#"says "false""#))
    #expect(reason(cluster(isExcluded: true)).hasSuffix("starling.dev/span=false"))
    #expect(reason(cluster()).hasSuffix("has not created the Service shop/db"))
    #expect(reason(cluster(isImported: false)).hasSuffix("does not take part in this cluster"))
  }

  @Test mutating func anOrdinaryNameNeedsKubernetesAnExportAndItsMember() throws {
    let standIn = cluster(.standIn)
    #expect(
      problems("db.shop.svc.cluster.local", reachable: ["b"], standIn)
        == ["shop/db is exported into slice blue: no cluster exports it"])
    try export()
    #expect(problems("db.shop").first?.hasSuffix("have cluster.local names") == true)
    #expect(
      problems("db-0.db.shop.svc.cluster.local", reachable: ["b"], standIn)
        == ["a ready endpoint has the hostname db-0: no cluster exports one"])
  }

  @Test mutating func explainsTheNameOfOneClustersCopy() throws {
    try export()
    let name = "b.db.shop.svc.slice.local"
    #expect(problems(name) { $0.reachability["blue"]?.drained = ["b"] } == [])
    #expect(problems(name, reachable: []) == ["b can be reached: its tunnel does not answer"])
    #expect(problems(name) { $0.routesSliceAddresses = false }.first?.hasSuffix("agents") == true)
    #expect(problems("b.db.shop.svc.clusterset.local").first?.contains("no such name") == true)
  }

  @Test mutating func aCallerNeedsTheNamespaceOnlyWithoutNodeAgents() throws {
    try export()
    let lacking = cluster(isImported: false)
    #expect(problems("db.shop.svc.slice.local", reachable: ["b"], lacking) == [])
    let found = problems {
      lacking(&$0)
      $0.routesSliceAddresses = false
    }
    #expect(found == ["clients need no import of shop/db: this cluster has no node agents"])
  }

  @Test mutating func namesAnUnconfirmedStateFirst() throws {
    #expect(problems { $0.isConfirmed = false }.first?.contains("no synced peer") == true)
    try export()
    #expect(problems { $0.isConfirmed = false } == [])
  }

  @Test mutating func namesProblemsOfThisCluster() throws {
    try export()
    #expect(problems { $0.gatewayProblem = "no device" } == ["the gateway runs: no device"])
    #expect(
      problems { $0.failedSlices["blue"] = "refused" } == [
        "its rules are in force on this host: refused"
      ])
    #expect(problems { $0.failedSlices["green"] = "refused" } == [])
  }

  @Test mutating func namesOnlyTunnelsToExporters() throws {
    try export()
    let tunnels = ["b", "c"].map {
      ClusterCondition.GatewayTunnel(
        gateway: "0",
        TunnelStatus(LinkID(slice: "blue", cluster: $0, replica: "0"), state: .unreachable))
    }
    #expect(
      problems { $0.tunnels = tunnels } == ["the tunnel to b in blue carries traffic: unreachable"])
  }

  @Test mutating func aDeadTunnelBreaksNoNameWhileAnotherCarriesIt() throws {
    try export()
    var dead = TunnelStatus(LinkID(slice: "blue", cluster: "b", replica: "0"), state: .unreachable)
    dead.endpoint = IPEndpoint("203.0.113.9:7319")
    let alive = TunnelStatus(LinkID(slice: "blue", cluster: "b", replica: "1"), state: .established)
    var local = ClusterCondition(cluster: "a", zones: ["slice.local"], view: world.view)
    local.slices["blue"] = .init(lastChange: "", validity: (true, ""), membership: (true, ""))
    local.reachability["blue"] = Reachability(local: "a", reachable: ["b"])
    local.tunnels = [.init(gateway: "1", dead), .init(gateway: "1", alive)]
    let explanation = Explanation(name: "db.shop.svc.slice.local", in: local)
    #expect(!explanation.hasFailed)
    let step = try #require(explanation.steps.first { $0.outcome == .warning })
    #expect(step.title == "the tunnel from gateway 1 to gateway 0 of b in blue carries traffic")
    let published = try #require(world.view.slices["blue"]?.member("b")?.gateway?.endpoints.first)
    #expect(step.fix.contains("\(published)") && !step.fix.contains("7319"))
  }

  @Test mutating func theEndpointsOfASilentClusterAreStale() throws {
    try export()
    let found = problems { $0.reachability["blue"]?.stale = ["b"] }
    #expect(found.count == 1)
    #expect(found.first?.hasPrefix("b has ready endpoints: 1 of 1 at its last report") == true)
  }
}
