import Testing

@testable import Diagnosis

/// Cluster `a` has the peers 0 and 1, `b` has 2 and 3, and the host `c` has 4.
@Suite struct SiblingDiagnosisTests {
  private var members = ["a", "a", "b", "b", "c"].enumerated().map { index, cluster in
    var member = FleetDiagnosis.Member(cluster: cluster, node: "n\(index)", version: "0.2.0")
    var report = PeerReport()
    (report.receivedAt, report.answeredAt) = (1e6, 1e6)
    (member.report, member.isKubernetes) = (report, cluster != "c")
    member.silence.addresses = ["\(cluster).example.org:7946"]
    return member
  }

  private var findings: [Finding] {
    FleetDiagnosis(members, askedAt: 1e6, clockTolerance: 1000).findings
  }
  private var found: [String] { findings.map { "\($0.code) \($0.cluster)" }.sorted() }

  private mutating func lose(_ indices: Int...) {
    for index in indices { (members[index].report, members[index].isAlive) = (nil, false) }
  }

  @Test mutating func siblingsReportAProblemOfTheirClusterOnce() {
    #expect(found == [])
    for index in [0, 1] {
      members[index].version = "0.3.0"
      members[index].report?.findings = [Finding(.clusterDNSNotForwarding, "zone", "try \(index)")]
      members[index].report?.fail(.gossipTCPBlocked, to: "a")
    }
    #expect(found == ["ClusterDNSNotForwarding a", "VersionSkew a"])
  }

  @Test mutating func aServiceWithoutUDPIsNoProblem() {
    members[0].report?.fail(.gossipUDPBlocked, to: "b")
    members[2].report?.fail(.gossipUDPBlocked, to: "a")
    #expect(findings.map(\.code) == ["GossipUDPBlocked"])
    members[3].report?.isTCPOnly = true
    #expect(found == [])
    members[0].report?.fail(.gossipTCPBlocked, to: "b")
    #expect(found == ["GossipTCPBlocked b"])
  }

  @Test mutating func aProblemOfOnePeerNamesItsPod() {
    for index in [0, 1] {
      members[index].report?.pod = "starling-\(index)"
      members[index].report?.findings = [Finding(.storageLow, "option/dataDir", "1 MiB left")]
    }
    #expect(findings.map(\.message) == ["starling-0: 1 MiB left", "starling-1: 1 MiB left"])
  }

  @Test mutating func aSilentClusterGetsARepairUnlessTheAskerIsCutOff() {
    lose(2, 3)
    #expect(findings.first?.withFaults([]).command == "")
    #expect(findings.first?.withFaults(["it is gone"]).message.hasPrefix("it is gone; ") == true)
    lose(4)
    for index in 2...4 { members[index].silence.contact = .noAnswer }
    #expect(findings.count == 2 && findings.allSatisfy { $0.advice.contains("asked peer first") })
  }

  @Test mutating func oneLostPeerIsOneWarning() throws {
    lose(2)
    members[0].report?.fail(.gossipUDPBlocked, to: "b")
    members[0].report?.lastHeard = ["n2": 50]
    members[3].report?.lastHeard = ["n2": 41]
    #expect(found == ["PeerDegraded b"])
    #expect(findings.first?.severity == .warning)

    members[3].report?.findings = [
      Finding(
        .peerDegraded, "pod/starling-0", "its node is down",
        arguments: ["nodeDown", "mesh", "starling-0"])
    ]
    #expect(found == ["PeerDegraded b"])
    let finding = try #require(findings.first)
    #expect(finding.message.hasPrefix("its node is down; b last heard n2 41 s ago"))
    #expect(finding.command == "kubectl -n mesh delete pod starling-0 --force")
  }

  @Test mutating func aClusterWithoutPeersIsOneError() throws {
    lose(2, 3)
    members[4].report?.fail(.tunnelDown, to: "b")
    #expect(found == ["PeerUnreachable b"])
    let finding = try #require(findings.first)
    for part in ["none of its 2 peers", "b.example.org:7946", "no tunnel from c", "frozen"] {
      #expect(finding.message.contains(part))
    }
    #expect(finding.severity == .error && finding.command == "starling repair --cluster b")
  }

  @Test mutating func aDeadGatewayIsFoundFromTheLivingSide() {
    lose(2, 3)
    members[2].gateways = ["0": ["192.0.2.1:30001"], "1": ["192.0.2.2:30002"]]
    for index in [0, 1, 4] { members[index].report?.silentGateways = ["b": ["1"]] }
    #expect(found == ["PeerUnreachable b", "TunnelDegraded b"])
    #expect(findings.last?.message == "it answers no tunnel from a, c at 192.0.2.2:30002")

    members[2].report = members[0].report
    members[2].report?.findings = [Finding(.gatewayDegraded, "gateway", "it has no Pod")]
    #expect(found == ["GatewayDegraded b", "PeerDegraded b"])
  }

  @Test(arguments: [
    (Silence.Contact.refused, false, "systemctl start"), (.accepted, false, "journalctl -u"),
    (.noAnswer, false, "systemctl status"), (.noAnswer, true, ""),
  ])
  mutating func theCureFitsTheEvidence(contact: Silence.Contact, isAlive: Bool, start: String) {
    lose(4)
    (members[4].silence.contact, members[4].isAlive) = (contact, isAlive)
    let words = findings.map { $0.command.split(separator: " ").prefix(2).joined(separator: " ") }
    #expect(words == [start])
  }

  @Test func theAnswersOfSiblingsAreCombined() {
    var (old, new) = (Activity(), Activity())
    (old.startedAt, old.inForce, old.sent) = (1, ["x": 5, "y": 9], ["web": 7])
    (new.startedAt, new.inForce, new.sent) = (6, ["y": 8], ["web": 7])
    let both = Activity(siblings: [new, old])
    #expect(both?.startedAt == 1)
    #expect(both?.inForce == ["x": 5, "y": 8])
    #expect(both?.sent == ["web": 7])

    let (good, bad) = ([ProbeResult("dns", .passed, "")], [ProbeResult("dns", .failed, "")])
    #expect([good, bad].worst == bad && [bad, good].worst == bad)
  }
}
