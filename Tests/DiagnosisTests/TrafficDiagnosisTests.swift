import Base
import Testing

@testable import Diagnosis
@testable import Slices

/// Five hosts in one slice, in which `b` exports `shop/web`.
@Suite struct TrafficDiagnosisTests {
  private static let names = ["a", "b", "c", "d", "e"]
  private var slice: SliceView
  private var hosts = Set(names)
  private var members: [FleetDiagnosis.Member]
  private var answers: [String: TrafficReport] = [:]

  init() throws {
    slice = SliceView(name: "blue", network: SliceNetwork(cidr: IPPrefix("10.11.0.0/16")))
    slice.members = Self.names.map { MemberView(cluster: $0) }
    slice.network?.topology = .custom(
      links: Self.names.filter { $0 != "b" }.map { ClusterPair($0, "b") })
    slice.linked = Self.names
    slice.services = [try Self.service("web", endpoints: 1)]
    members = Self.names.map { name in
      var member = FleetDiagnosis.Member(cluster: name, node: name, version: "0.2.0")
      (member.slices, member.report) = (["blue"], PeerReport())
      member.report?.connections = []
      return member
    }
  }

  private static func service(_ name: String, endpoints: UInt32) throws -> ServiceImport {
    let export = ServiceExport(
      cluster: "b", service: ServiceName(namespace: "shop", name: name),
      ports: [ServicePort(port: 80), ServicePort(name: "udp", port: 80, transport: .udp)],
      endpoints: (0..<endpoints).map { ServiceEndpoint(address: IPAddress(v4: 0x0a0b_1002 + $0)) })
    return try #require(ServiceImport(merging: [export]))
  }

  private func plan(_ cluster: String, drained: Set<String> = []) -> TrafficPlan {
    TrafficPlan([slice], cluster: cluster, hosts: hosts, drained: drained)
  }

  private var probers: [String] {
    Self.names.filter { hosts.contains($0) && !plan($0).probes.isEmpty }
  }

  @Test mutating func fewHostsConnectToFewPorts() throws {
    #expect(probers == ["c", "d", "e"])
    hosts.remove("d")
    #expect(probers == ["a", "c", "e"])
    slice.services.insert(try Self.service("large", endpoints: 500), at: 0)
    #expect(plan("b").served.count == 64)
    #expect(plan("c").probes == plan("b").served.filter { $0.transport == .tcp })
    #expect(plan("c").probes.contains { $0.service.name == "web" })
  }

  @Test(arguments: [SliceAccess.Mode.enforce, .dryRun])
  mutating func onlyHostsThatAnAccessRuleAllowsConnect(mode: SliceAccess.Mode) {
    slice.access.mode = mode
    #expect(probers == [])
    slice.access.rules = [
      AccessRule(name: "all", source: .init(cluster: "a"), service: "shop/web"),
      AccessRule(name: "group", source: .init(cluster: "c", group: "shop"), service: "*"),
      AccessRule(name: "port", source: .init(cluster: "d"), service: "*", ports: [.init(port: 81)]),
    ]
    #expect(probers == ["a"])
  }

  @Test mutating func portsThatMayBeClosedAreLeftAlone() {
    #expect(plan("c", drained: ["b"]).probes.isEmpty)
    slice.isolation.enabled = true
    #expect(probers.count == 3)
    hosts.remove("b")
    #expect(probers == [])
    slice.isolation.enabled = false
    #expect(probers.count == 3)
    slice.services[0].exports[0].endpoints[0].isTerminating = true
    #expect(probers == [])
  }

  /// Lets `c` fail in both rounds, and `b` serve the port.
  private mutating func fail(cause: Finding? = nil) throws -> TrafficPlan.Port {
    let port = try #require(plan("c").probes.first)
    let test = ConnectionTest(port, error: "no answer")
    members[2].report?.connections = [test]
    answers = [
      "c": TrafficReport(failures: [test]), "b": TrafficReport(served: [.init(port, cause: cause)]),
    ]
    return port
  }

  private var found: [String] {
    TrafficDiagnosis(members).findings(answers).map { "\($0.code) \($0.cluster)" }
  }

  @Test mutating func theEvidenceNamesTheSide() throws {
    _ = try fail()
    #expect(TrafficDiagnosis(members).witnesses == ["b", "c"])
    #expect(found == ["ExportUnreachable b"])
    _ = try fail(cause: Finding(.routeConflict, "route", "", arguments: ["default"]))
    #expect(found == ["ExportUnreachable b"])
    let port = try fail(cause: Finding(.noRouteBack, "service/shop/web", ""))
    #expect(found == ["NoRouteBack b"])
    members[3].report?.connections = [ConnectionTest(port, error: nil)]
    #expect(found == ["ExportUnreachable c"])
  }

  @Test(arguments: ["b", "c"])
  mutating func aFailureThatDoesNotLastIsNoFinding(node: String) throws {
    _ = try fail()
    answers[node] = TrafficReport()
    #expect(found == [])
    answers[node] = nil
    #expect(found == [])
  }

  @Test mutating func anExporterOfAnEarlierReleaseIsNotAsked() throws {
    _ = try fail()
    members[1].report?.connections = nil
    answers["b"] = nil
    #expect(TrafficDiagnosis(members).witnesses == ["c"])
    #expect(found == ["ExportUnreachable b"])
    members[1].report = nil
    #expect(found == [])
  }

  @Test(arguments: [
    (1, FindingCode.endpointUnreachable), (1, .forwardingOff), (1, .firewallDropsConnections),
    (2, .routeConflict),
  ])
  mutating func anExplainedFailureIsNotRepeated(index: Int, code: FindingCode) throws {
    _ = try fail()
    members[index].report?.findings = [Finding(code, "service/shop/web", "")]
    #expect(TrafficDiagnosis(members).witnesses.isEmpty && found == [])
  }
}
