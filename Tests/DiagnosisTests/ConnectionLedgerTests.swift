import Base
import Connections
import Nodes
import Slices
import Testing

@testable import Diagnosis

/// A workload of `a` calls `shop/web` in `b`.
@Suite struct ConnectionLedgerTests {
  private var world = ClusterWorld()
  private var ledger = ConnectionLedger(cluster: "a", startedAt: 1_000)
  private var seconds: Int64 = 100
  private let server: IPAddress

  private var now: Instant { .zero + .seconds(seconds) }

  init() throws {
    try world.apply("blue", "shop")
    world.export(from: "b", into: "blue")
    let block = world.view.slices["blue"]?.member("b")?.block
    server = try #require(block?.address(at: 50))
  }

  /// Records these counts once a second.
  private mutating func run(
    _ duration: Int, _ rates: [ConnectionCounts.Outcome: Int64], caller: UInt32 = 1,
    stop: ConnectionCounts.Stop? = nil, age: UInt64 = 0, to address: IPAddress? = nil,
    empty: ServiceName? = nil
  ) {
    let view = world.view
    for _ in 0..<duration {
      seconds += 1
      var counts = ConnectionCounts()
      for (outcome, count) in rates {
        var kind = ConnectionCounts.Kind(
          from: IPAddress(v4: caller), to: IPEndpoint(address ?? server, port: 80), .tcp, outcome,
          stop: stop)
        kind.emptyService = empty
        counts.add(kind, .init(count: count, first: 5, last: 5))
      }
      _ = ledger.record(counts, sentAt: 5 + age * 1000, keepsFlows: true, in: view, now: now) { _ in
        .init(namespace: "shop", pod: "client", node: "n1")
      }
    }
  }

  private func findings(_ found: [Finding] = [], isCut: Bool = false, isKubernetes: Bool = false)
    -> [Finding]
  {
    var member = FleetDiagnosis.Member(cluster: "a", node: "1", version: "")
    (member.slices, member.report) = (["blue"], PeerReport())
    member.report?.failingCalls = ledger.failing(now: now)
    member.isKubernetes = isKubernetes
    if isCut { member.report?.fail(.tunnelDown, to: "b") }
    return CallDiagnosis([member], view: world.view).completing(found)
  }

  @Test mutating func theCountsOfADeletedServiceEndSoonerThanThoseOfAnIdleOne() throws {
    run(1, [.answered: 1])
    run(600, [:])
    #expect(ledger.totals.count == 1)
    run(1, [.answered: 1])
    world = ClusterWorld()
    try world.apply("blue", "shop")
    run(100, [:])
    #expect(ledger.totals.count == 1)
    run(81, [:])
    #expect(ledger.totals.isEmpty)
  }

  @Test mutating func onlyLastingFailuresAreAFinding() {
    run(60, [.answered: 1_000, .refused: 1])
    run(5, [.unanswered: 50])
    #expect(findings() == [])
    run(10, [.unanswered: 50])
    #expect(findings().map(\.code) == ["ConnectionsFailing"])
    #expect(findings().map(\.advice) == [""])
    run(1, [.answered: 1])
    #expect(findings() == [])
  }

  @Test mutating func oneCallersAnswersDoNotHideAnothersFailures() {
    for _ in 0..<10 {
      run(1, [.answered: 10])
      run(1, [.unanswered: 1], caller: 2)
    }
    #expect(findings().map(\.services) == [["shop/web"]])
    run(20, [.answered: 10])
    #expect(findings() == [])
  }

  @Test mutating func aShareOfFailuresIsAFindingAndSilentDatagramsAreNone() {
    run(30, [.sent: 100])
    #expect(findings() == [])
    run(15, [.answered: 80, .refused: 20])
    #expect(findings().count == 1)
  }

  @Test mutating func aSlowCallerThatLosesSomeConnectionsIsAFinding() {
    var seen: [Bool] = []
    for second in 0..<90 {
      // Each third connection is lost, which is known 5 s later.
      let isLost = second % 3 == 0
      run(1, [isLost ? .unanswered : .answered: 1], age: isLost ? 5 : 0)
      seen.append(!findings().isEmpty)
    }
    #expect(!seen.dropFirst(30).contains(false))
    run(20, [.answered: 1])
    #expect(findings() == [])
  }

  @Test mutating func lateFailuresDoNotUndoARecovery() {
    run(20, [.unanswered: 3], age: 5)
    run(4, [.answered: 3, .unanswered: 3], age: 5)
    #expect(findings() == [])
  }

  @Test mutating func aFindingOutlastsThePausesOfALargeCluster() {
    run(1, [.unanswered: 9], age: 5)
    for _ in 0..<3 {
      seconds += 15
      run(1, [.unanswered: 9], age: 6)
    }
    seconds += 16
    #expect(findings().count == 1)
    seconds += 17
    #expect(findings() == [])
  }

  @Test mutating func callsWithoutAnEndpointHaveNoExporter() throws {
    run(15, [.refused: 2], to: IPAddress("10.96.0.9"), empty: ServiceName("shop/web"))
    #expect(ledger.totals.map { [$0.key.to, "\($0.value[.refused] ?? 0)"] } == [["", "30"]])
    #expect(ledger.flows(of: "blue", after: nil).flows.map(\.caller).first == "shop/client")
    #expect(findings() == [], "the service has an endpoint again")
    world = ClusterWorld()
    try world.apply("blue", "shop")
    #expect(findings().map(\.message).joined().hasPrefix("connections from a to shop/web fail"))
    let cause = Finding(.noReadyEndpoints, "service/shop/web", "").attributed(to: "b")
    #expect(
      findings([cause]).map { [$0.code] + ($0.services ?? []) } == [[cause.code, "shop/web"]])
  }

  @Test(arguments: ["shop", "*"])
  mutating func anOutsideCallerIsShownTheFrontDoor(namespace: String) throws {
    world = ClusterWorld()
    try world.apply("blue", namespace)
    world.export(from: "b", into: "blue")
    run(15, [.refused: 1], stop: .membership)
    let finding = try #require(findings(isKubernetes: true).first)
    #expect(finding.advice.contains("-n shop annotate service web starling.dev/front-door=true"))
    #expect(finding.advice.contains("starling.dev/slice=blue") == (namespace == "*"))
    #expect(finding.command == (namespace == "*" ? "" : "starling edit slice blue"))
  }

  @Test mutating func anAddressOfNoServiceIsAFinding() throws {
    let block = try #require(world.view.slices["blue"]?.member("b")?.block)
    run(15, [.refused: 1], to: block.address(at: 99))
    #expect(findings().map(\.advice) == ["Let the caller look the name up again, or restart it."])
  }

  @Test mutating func onlyTheCallersNodeTakesTheBlame() {
    run(15, [.unanswered: 1], stop: .nodeFilter)
    let codes = ["node/n1", "node/n2"].map {
      findings([Finding(.nodeAgentFailing, $0, "it crashes").attributed(to: "a")]).map(\.code)
    }
    #expect(codes == [["NodeAgentFailing"], ["NodeAgentFailing", "ConnectionsFailing"]])
  }

  @Test mutating func aRareFailureIsFoundAmongManyAnswers() {
    run(1, [.refused: 1])
    run(5_000, [.answered: 1])
    let failed = FlowFilter(["failed": "true"])
    let part = ledger.flows(of: "blue", after: nil, failed)
    #expect(part.flows.map(\.outcome) == [.refused])
    run(900, [.answered: 1])
    run(1, [.unanswered: 1])
    let next = ledger.flows(of: "blue", after: part.position, failed)
    #expect(next.flows.map(\.outcome) == [.unanswered] && next.dropped == 0)
  }

  @Test mutating func failuresJoinTheirCause() {
    run(15, [.refused: 2])
    let probe = Finding(.probeFailing, "service/shop/web", "1 of 1").attributed(to: "b")
    let other = Finding(.probeFailing, "service/shop/db", "1 of 1").attributed(to: "b")
    let tunnel = Finding(.tunnelDown, "port/7900", "no tunnel").attributed(to: "b")
    let found = findings([other, probe])
    #expect(found.map(\.severity) == [.warning, .error])
    #expect(
      found[1].lines == ["1 of 1", "connections from a to shop/web in b fail: 30 refused in 14 s"])
    #expect(found[1].advice.hasPrefix("Nothing listens"))
    let route = Finding(.noRouteBack, "service/shop/web", "no route").attributed(to: "b")
    #expect(findings([other, probe, route]).map(\.code) == ["ProbeFailing", "NoRouteBack"])
    // The tunnel that is down may lead to a third cluster.
    #expect(findings([tunnel]).map(\.code) == ["TunnelDown", "ConnectionsFailing"])
    #expect(findings([probe, tunnel], isCut: true).map(\.services) == [nil, ["shop/web"]])
  }

  @Test mutating func aRefusalByTheRulesIsAWarningWithItsCure() {
    run(15, [.refused: 1], stop: .accessRules)
    #expect(findings().map(\.severity) == [.warning])
    #expect(findings().map(\.command) == ["starling edit slice blue"])
  }

  @Test mutating func aStrangerLearnsOfAnOutageButNoName() {
    run(15, [.refused: 1])
    var member = FleetDiagnosis.Member(cluster: "a", node: "1", version: "")
    member.report = PeerReport()
    member.report?.failingCalls = ledger.failing(now: now).map(\.redacted)
    let found = CallDiagnosis([member], view: ClustersetView()).completing([])
    #expect(found.map(\.code) == ["ConnectionsFailing"])
    #expect(!"\(found)".contains("shop") && !"\(found)".contains("\(server)"))
  }

  @Test mutating func aReaderGetsEachConnectionOrItsCount() {
    run(1, [.answered: 7])
    var position = ledger.flows(of: "blue", after: nil).position
    run(3_000, [.answered: 2])
    var (shown, dropped) = (Int64(0), Int64(0))
    for _ in 0..<9 {
      let part = ledger.flows(of: "blue", after: position)
      #expect(part.flows.count <= FlowBuffer.pageRows)
      shown += part.flows.map(\.connections).reduce(0, +)
      (dropped, position) = (dropped + part.dropped, part.position)
    }
    #expect(shown >= 2_048 && dropped > 0 && shown + dropped == 6_000)

    ledger = ConnectionLedger(cluster: "a", startedAt: 9_000)
    run(1, [.answered: 3])
    let part = ledger.flows(of: "blue", after: position)
    #expect(part.flows.map(\.connections) == [3] && part.dropped == 0)
    // A peer cannot speak for another cluster.
    #expect(FlowPage([("c", "1", part)], slice: "blue", after: nil).flows.isEmpty)
    #expect(FlowPage([("a", "1", nil)], slice: "blue", after: "1-5.2-6").cursor == "1-5")
  }

  @Test func aFindingIsASentenceWithEvidenceAndItsCureIsShort() {
    let finding = Finding(.tunnelDown, "", "no tunnel (at a; heard at b); the cause can be there")
    #expect(finding.lines == ["no tunnel (at a; heard at b)", "the cause can be there"])
    let facts = Facts(slice: "blue", namespace: "starling-system", pod: "starling-1")
    for code in FindingCode.allCases {
      let cure = Cure(code: code, cluster: "a", facts: facts)
      #expect(cure.advice.count <= 170 && cure.command.count <= 180, "\(code)")
      #expect(!cure.command.contains("&&") && !cure.command.contains("||"), "\(code)")
    }
  }

  @Test func ufwGetsItsOwnCommand() {
    var facts = Facts(chain: .init(path: ["ip", "filter", "INPUT"]), hook: .input)
    facts.firewall = .ufw
    let commands = [FindingCode.firewallDropsConnections, .firewallDropsForwarding].map {
      Finding($0, "", "", facts: facts).attributed(to: "a").command
    }
    #expect(
      commands == [
        "ufw allow in on sl-+", "ufw route allow in on sl-+; ufw route allow out on sl-+",
      ])
  }

  @Test mutating func anAliasOutsideOfTheSuffixesHasItsOwnCure() {
    world.export(from: "a", into: "blue", aliases: ["web.example.com"])
    #expect(world.findings()["ExportConflict"]?.advice.contains("dns.suffixes") == true)
  }
}
