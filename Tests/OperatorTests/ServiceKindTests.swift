import Base
import Kubernetes
import Slices
import Testing

@testable import Operator

/// Services as people have them: each works, or its ServiceExport says why not.
@Suite("Kinds of Services") struct ServiceKindTests {
  private func slice(
    _ name: String, _ endpoints: [JSON], ports: JSON = [["name": "http", "port": 8080]],
    type: JSON = "IPv4", of service: String = "web", in world: inout MCSWorld
  ) {
    world.put(
      .endpointSlices, "shop", name, labels: [ObjectNames.serviceName: service],
      ["addressType": type, "ports": ports, "endpoints": .array(endpoints)], in: "a")
  }

  /// What kube-proxy of the importing cluster uses: `hostname ports`.
  private func used(_ service: String = "web", in world: MCSWorld) -> [String] {
    world.slices(of: service, in: "b").filter { $0.labels[ObjectNames.serviceName] != nil }
      .flatMap { slice -> [String] in
        let ports = (slice.json["ports"]?.array ?? []).map {
          "\($0["name"]?.string ?? "")=\($0["port"]?.integer ?? 0)"
        }.sorted().joined(separator: ",")
        return (slice.json["endpoints"]?.array ?? []).filter {
          $0.at("conditions", "ready") == true
        }.map { "\($0["hostname"]?.string ?? "-") \(ports)" }
      }.sorted()
  }

  private func message(_ world: MCSWorld, _ service: String = "web") -> String {
    (world[.serviceExports, service, in: "a"]?.status["conditions"]?.array ?? [])
      .first { $0["type"] == "Ready" }?["message"]?.string ?? ""
  }

  /// Both names end up in one object's name, whose parts are separated by dashes too.
  @Test func namesThatEndAndBeginAlikeStayApart() throws {
    var world = try MCSWorld(["eu-west", "west", "x"])
    world.export("web", in: "eu-west")
    world.export("web-eu", in: "west")
    let isSettled = world.settle()
    #expect(isSettled, "two services never write one object")
    for cluster in ["eu-west", "west", "x"] {
      let (web, other) = (
        world.slices(of: "web", in: cluster), world.slices(of: "web-eu", in: cluster)
      )
      #expect(web.map { $0.labels[MCS.sourceClusterLabel] } == ["eu-west"])
      #expect(other.map { $0.labels[MCS.sourceClusterLabel] } == ["west"])
    }
  }

  @Test func conditionsThatAreAbsentMeanReady() throws {
    var world = try MCSWorld()
    world.export("web", in: "a")
    slice("web-x", [["addresses": ["192.168.0.1"], "hostname": "one"]], in: &world)
    world.settle()
    #expect(used(in: world) == ["one http=8080"])
  }

  /// The last Pods of a Service serve until they end, as in the cluster itself.
  @Test func podsThatTerminateServeWhileNoOtherDoes() throws {
    var world = try MCSWorld()
    world.export("web", in: "a")
    let ending: JSON = ["ready": false, "serving": true, "terminating": true]
    let old: JSON = ["addresses": ["192.168.0.1"], "hostname": "old", "conditions": ending]
    slice("web-x", [old], in: &world)
    world.settle()
    #expect(used(in: world) == ["old http=8080"])
    #expect(world.condition("Ready", of: "web", in: "a")! == ("True", "Exported"))
    slice("web-x", [old, ["addresses": ["192.168.0.2"], "hostname": "new"]], in: &world)
    world.settle()
    #expect(used(in: world) == ["new http=8080"])
  }

  /// After cilium/cilium#27096.
  @Test func readyPodsOfAnotherClusterComeBeforeTerminatingOnes() throws {
    var world = try MCSWorld()
    for cluster in ["a", "b"] { world.export("web", in: cluster) }
    let ending: JSON = ["ready": false, "serving": true, "terminating": true]
    slice("web-x", [["addresses": ["192.168.0.1"], "conditions": ending]], in: &world)
    world.settle()
    let used = world.slices(of: "web", in: "a").filter { $0.labels[ObjectNames.serviceName] != nil }
    #expect(used.map { $0.labels[MCS.sourceClusterLabel] } == ["b"])
  }

  @Test func anEndpointInTwoSlicesHasThePortsOfBoth() throws {
    var world = try MCSWorld()
    world.export(
      "web", in: "a", ports: [["name": "http", "port": 80], ["name": "metrics", "port": 9090]])
    let pod: JSON = ["addresses": ["192.168.0.1"], "hostname": "one"]
    slice("web-x", [pod], in: &world)
    slice("web-y", [pod], ports: [["name": "metrics", "port": 9100]], in: &world)
    world.settle()
    #expect(used(in: world) == ["one http=8080,metrics=9100"])
  }

  /// A Pod without the named port is in a slice without ports.
  @Test func aPodWithoutThePortServesNoClient() throws {
    var world = try MCSWorld()
    world.export("web", in: "a", ports: [["name": "http", "port": 80, "targetPort": "http"]])
    slice("web-x", [["addresses": ["192.168.0.1"], "hostname": "one"]], in: &world)
    slice("web-y", [["addresses": ["192.168.0.2"], "hostname": "two"]], ports: [], in: &world)
    world.settle()
    #expect(used(in: world) == ["one http=8080"])
    world.remove(.endpointSlices, "web-x", in: "a")
    world.settle()
    #expect(used(in: world).isEmpty)
  }

  /// The exporter translates 8080 to 9090, so the endpoint behind port 80 is asked for by that.
  @Test func portsThatAreOneAnothersTargetsStayApart() throws {
    var world = try MCSWorld()
    world.export(
      "web", in: "a", ports: [["name": "http", "port": 80], ["name": "x", "port": 8080]])
    slice(
      "web-x", [["addresses": ["192.168.0.1"], "hostname": "one"]],
      ports: [["name": "http", "port": 8080], ["name": "x", "port": 9090]], in: &world)
    world.settle()
    #expect(used(in: world) == ["one http=80,x=9090"])
  }

  @Test func portsMayChangeWhileAServiceIsExported() throws {
    var world = try MCSWorld()
    world.export("web", in: "a")
    world.settle()
    world.service("web", in: "a", ports: [["name": "web", "port": 81, "protocol": "SCTP"]])
    let isSettled = world.settle()
    #expect(isSettled)
    let derived = ServiceName(namespace: "shop", name: "web").derivedName
    let ports = world[.services, derived, in: "b"]?.spec["ports"]?.array
    #expect(ports?.map { $0["port"]?.integer } == [81] && ports?[0]["protocol"] == "SCTP")
    #expect(used(in: world) == ["web-0 web=81"])
  }

  @Test func anImportThatCarriesNoTrafficIsNotReady() throws {
    var world = try MCSWorld()
    world.export("web", in: "a", pods: [])
    world.export("db", in: "a", pods: [], spec: ["clusterIP": "None"])
    world.settle()
    for service in ["web", "db"] {
      #expect(world.condition("Ready", of: service, in: "a")! == ("True", "Exported"))
      let imported = world[.serviceImports, service, in: "b"]?.status["conditions"]?.array?.first
      #expect(imported?["status"] == "False")
    }
    // An import whose only exporter cannot be reached.
    world.service("web", in: "a")
    world.settle()
    func isReady() -> JSON? {
      world[.serviceImports, "web", in: "b"]?.status["conditions"]?.array?.first?["status"]
    }
    #expect(isReady() == "True")
    world.reachable["b"] = []
    world.settle()
    #expect(isReady() == "False")
  }

  @Test func whatCannotBeExportedSaysWhy() throws {
    var world = try MCSWorld()
    world.export("web", in: "a")
    slice("web-x", [["addresses": ["db.example.com"]]], type: "FQDN", in: &world)
    world.export(
      "many", in: "a",
      ports: .array((1...200).map { ["name": .string("p\($0)"), "port": .integer(Int64($0))] }))
    world.service("out", in: "a", spec: ["type": "ExternalName"])
    world.put(.serviceExports, "shop", "out", in: "a")
    // Condition, Event and `starling explain` have the same reason.
    let objects = try #require(world.objects["a"])
    var planner = ServicePlanner(.init(cluster: "a", consent: .all))
    planner.observe(.all, in: objects, world.view, nil, now: world.now)
    _ = planner.readExports(objects, world.view)
    _ = planner.plan(objects, world.view, reachability: [:], refusals: [:], now: world.now)
    #expect(planner.refusals.map(\.service.name) == ["many", "out", "web"])
    let events = planner.statements.values.joined().filter(\.isWarning).map(\.note).sorted()
    world.settle()
    let reasons = ["many", "out", "web"].map { message(world, $0) }
    #expect(events == reasons.sorted())
    #expect(reasons[0].contains("200 ports") && reasons[2].contains("are names"))
  }
}
