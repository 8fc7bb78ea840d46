import Slices
import Testing

@testable import Diagnosis

@Suite struct FleetDiagnosisTests {
  private var members = ["a", "b", "c", "d"].map { name in
    var member = FleetDiagnosis.Member(cluster: name, node: name, version: "0.2.0")
    var report = PeerReport()
    (report.receivedAt, report.answeredAt, report.digests) = (1e6, 1e6, ["clusterset": "1"])
    member.report = report
    return member
  }

  private var findings: [Finding] {
    FleetDiagnosis(members, askedAt: 1e6, clockTolerance: 1000).findings
  }
  private var found: [String] { findings.map { "\($0.code) \($0.cluster)" }.sorted() }

  @Test mutating func theCommonEndOfFailedPathsIsAtFault() {
    for index in [0, 2] { members[index].report?.fail(.tunnelDown, to: "b") }
    members[1].report?.fail(.tunnelDown, to: "d")
    #expect(found == ["TunnelDown b"])
    members[1].report = nil
    #expect(found == ["PeerUnreachable b"])
  }

  @Test mutating func aMemberGetsNoAccessByItsFindings() {
    members[3].report?.findings = [
      Finding(.namespaceNotInSlice, "", "", arguments: ["pay", "prod"]),
      Finding(.clusterDrained, "", ""),
    ]
    for other in ["a", "b", "c"] { members[3].report?.fail(.gossipTCPBlocked, to: other) }
    #expect(found == ["GossipTCPBlocked d"])
  }

  @Test mutating func theMinorityDiffers() {
    members[0].report?.digests = ["clusterset": "2"]
    members[1].version = "0.3.0"
    (members[2].version, members[2].report) = ("0.1.0", nil)
    #expect(found == ["StateDiffers a", "VersionSkew b", "VersionSkew c"])
  }

  @Test mutating func anUpgradeIsUnfinishedWhileOnePeerOfAClusterLacksIt() {
    for index in members.indices {
      members[index].version = "0.3.0"
      members[index].published = [.current, .current]
    }
    #expect(found.isEmpty)
    members[1].published = [AbilitySet(), AbilitySet()]
    members[2].report = nil
    #expect(found == ["PeerUnreachable c", "VersionSkew b"])
  }

  @Test mutating func aSlowAnswerIsNotAWrongClock() {
    members[1].elapsed = 4000
    #expect(found.isEmpty)
    members[1].report?.receivedAt = .greatestFiniteMagnitude
    #expect(found == ["ClockOffset b"])
  }

  @Test(arguments: ["a;b", "$(b)", "--key", "a b", "a\nb", ""])
  mutating func aMemberCannotWriteTheCommand(_ argument: String) {
    var finding = Finding(.routeConflict, "route", "\u{1b}[2J", arguments: [argument])
    (finding.cluster, finding.command) = ("a", "echo chosen")
    members[3].report?.findings = Array(repeating: finding, count: 1000)
    #expect(findings.count == 16)
    #expect(
      findings.allSatisfy {
        $0.cluster == "d" && $0.command.isEmpty && !$0.message.contains("\u{1b}")
      })
  }
}
