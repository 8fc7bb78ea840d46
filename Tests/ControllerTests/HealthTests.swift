import Base
import Controller
import Replication
import Slices
import Testing

/// Cluster a exports `shop/api` with two endpoints, and b with three. The clients are in a.
@Suite struct HealthTests {
  private var world: World
  private var check: EndpointProbes.Check?
  private let service = ServiceName(namespace: "shop", name: "api")

  init() throws {
    world = try World()
    world.pass(after: .seconds(1000))
    world.apply(world.pass(of: "b", LocalCluster(services: services([7, 8, 9]))).exportWrites)
    world.local.services = services([1, 2])
    world.publish()
  }

  private func services(_ numbers: [UInt32]) -> LocalServices {
    LocalServices(services: [
      LocalService(
        service: service, ports: [ServicePort(port: 80)],
        endpoints: numbers.map { .init(address: IPAddress(v4: 0xc0a8_0900 + $0)) },
        export: .init(slice: "blue"))
    ])
  }

  private var own: ServiceExport? {
    world.controller.view.slices["blue"]?.service(service)?.export(of: "a")
  }

  /// Reports an outcome for each own endpoint, and returns one letter for each selected endpoint.
  @discardableResult
  private mutating func probe(_ outcomes: ProbeOutcome..., after seconds: Int = 5) throws -> String
  {
    world.advance(.seconds(seconds))
    world.report.probes = [:]
    for (endpoint, outcome) in zip(own?.endpoints.filter(\.ready) ?? [], outcomes) {
      var found = EndpointProbes()
      (found.ports[80], found.check) = (outcome, check)
      world.report.probes[service, default: [:]][endpoint.address] = found
    }
    world.publish()
    let slice = try #require(world.controller.view.slices["blue"])
    let imported = try #require(slice.service(service))
    let selection = EndpointSelection(
      imported, in: slice, reachability: try #require(world.controller.reachability["blue"]))
    return imported.exports.flatMap { export in
      selection.endpoints(of: export.cluster, among: export.endpoints).map { _ in export.cluster }
    }.sorted().joined()
  }

  @Test mutating func trafficLeavesAtOnceAndReturnsAfterAHold() throws {
    #expect(try probe(.answered, .answered) == "aa")
    #expect(try probe(.unanswered, .unanswered) == "bbb")
    #expect(try probe(.answered, .answered) == "bbb")
    #expect(try probe(.answered, .answered, after: 9) == "bbb")
    #expect(try probe(.answered, .answered, after: 1).hasPrefix("aa"))
  }

  @Test mutating func aFailedProbeRemovesNothing() throws {
    world.set("slice/blue/traffic", ["policies": [["services": ["*"], "order": ["local"]]]])
    try probe(.answered, .answered)
    #expect(try probe(.unanswered, .answered) == "a")
    #expect(try probe(.unanswered, .unanswered) == "aa")
    #expect(own?.endpoints.map(\.ready) == [true, true])
  }

  @Test mutating func aProbeThatHasNeverSucceededSwitchesNothing() throws {
    for _ in 0..<3 { #expect(try probe(.unanswered, .unanswered, after: 100) == "aa") }
    #expect(own?.silentPorts == [80])
  }

  @Test mutating func aNewCheckHasToPassOnceBeforeItDemotes() throws {
    try probe(.answered, .answered)
    check = .init(digest: "mistyped", port: 80, outcome: .unanswered)
    #expect(try probe(.answered, .answered) == "aa")
    #expect(try probe(.unanswered, .answered).count { $0 == "a" } == 1)
    check = .init(digest: "right", port: 80, outcome: .answered)
    try probe(.answered, .answered)
    world.restart()
    check?.outcome = .unanswered
    try probe(.answered, .answered)
    #expect(try probe(.answered, .answered) == "bbb")
  }

  @Test mutating func aSilentExportGetsNoSpillover() throws {
    world.set("slice/blue/traffic", ["policies": [["services": ["*"], "minReadyEndpoints": 3]]])
    #expect(try probe(.answered, .answered) == "aab")
    var silent = ServiceExport(cluster: "b", service: service, ports: [ServicePort(port: 80)])
    silent.silentPorts = [80]
    world.set("slice/blue/export/b/shop/api", silent.value, in: .slice("blue"))
    #expect(try probe(.answered, .answered) == "aa")
    #expect(try probe(.unanswered, .unanswered) == "bbb")
  }

  @Test mutating func flappingProbesMoveTrafficEverMoreRarely() throws {
    try probe(.answered, .answered)
    var (returns, last) = (0, "a")
    // Each answers for 15 s of every 20 s, for an hour.
    for step in 0..<720 {
      let outcome: ProbeOutcome = step % 4 == 0 ? .unanswered : .answered
      let now = try probe(outcome, outcome)
      if now.contains("a"), !last.contains("a") { returns += 1 }
      last = now
    }
    #expect(returns == 1)
  }

  @Test mutating func nothingIsWrittenWhileAllIsWell() throws {
    try probe(.answered, .answered)
    let version = world.version
    for _ in 0..<5 { try probe(.answered, .answered, after: 100) }
    #expect(world.version == version)
  }

  @Test mutating func aNewProcessKeepsTheVerdictUntilItHasMeasured() throws {
    try probe(.answered, .answered)
    try probe(.unanswered, .unanswered)
    world.restart()
    #expect(try probe() == "bbb")
    #expect(try probe(.unanswered, .unanswered, after: 100) == "bbb")
  }

  @Test mutating func aVerdictDoesNotOutlastItsProbesForLong() throws {
    try probe(.answered, .answered)
    try probe(.unanswered, .unanswered)
    for _ in 0..<3 { try probe(after: 30) }
    #expect(own?.endpoints.map(\.health) == [.answering, .answering])
  }

  @Test mutating func theSliceCanTurnProbesOff() throws {
    try probe(.answered, .answered)
    try probe(.unanswered, .unanswered)
    world.set("slice/blue/traffic", ["skipProbes": ["shop/*"]])
    #expect(try probe(.unanswered, .unanswered).hasPrefix("aa"))
    #expect(own?.answeredPorts == [])
  }
}
