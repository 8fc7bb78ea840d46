import Testing

@testable import Diagnosis

/// The hosts `a`, `b` and `c` have the public addresses 203.0.113.1 to 3.
@Suite struct AddressDiagnosisTests {
  private var members = ["a", "b", "c"].enumerated().map { index, name in
    var member = FleetDiagnosis.Member(cluster: name, node: name, version: "0.2.0")
    var report = PeerReport()
    (report.receivedAt, report.answeredAt, report.gatewayPort) = (1e6, 1e6, 7900)
    report.heardAt = ["a": "203.0.113.1:7946", "b": "203.0.113.2:7946", "c": "203.0.113.3:7946"]
    report.inputChains = ["ip", "filter", "INPUT"]
    member.report = report
    member.gateways = ["0": ["203.0.113.\(index + 1):7900"]]
    return member
  }

  private var findings: [Finding] {
    FleetDiagnosis(members, askedAt: 1e6, clockTolerance: 1000).findings
  }
  private var found: [String] { findings.map { "\($0.code) \($0.cluster)" }.sorted() }

  private mutating func publish(_ address: String, at index: Int) {
    members[index].gateways = ["0": ["\(address):7900"]]
    members[index].addresses = ["\(address):7946"]
    members[index].silence.addresses = members[index].addresses
  }

  @Test(arguments: [
    ("127.0.0.1", false, "[loopback]", "Set `gateway.advertise`"),
    ("[fe80::1]", false, "[link-local]", "Set `gateway.advertise`"),
    ("203.0.113.9", true, "[stale", "Correct `gateway.advertise`"),
    ("192.168.1.2", false, "[private, behind NAT]", "Allow outgoing UDP"),
    ("100.64.0.2", false, "[private, behind NAT]", "Allow outgoing UDP"),
    ("[fd00::2]", false, "[private]", "If the clusters share"),
    ("203.0.113.2", true, "203.0.113.2:7900)", "Allow UDP to port 7900"),
  ])
  mutating func aTunnelsCureFitsItsAddress(
    address: String, isMissing: Bool, label: String, cure: String
  ) throws {
    publish(address, at: 1)
    members[1].report?.missingAddresses = isMissing ? ["\(address):7900"] : []
    for other in ["a", "c"] { members[1].report?.fail(.tunnelDown, to: other) }
    #expect(found == ["TunnelDown b"])
    let finding = try #require(findings.first)
    #expect(finding.message.contains(label) && finding.advice.hasPrefix(cure))
    #expect(finding.command.isEmpty != finding.advice.contains("llow UDP to port 7900"))
  }

  @Test mutating func ofTwoEndsTheOneThatCanBeMendedIsNamed() {
    members[0].report?.fail(.tunnelDown, to: "b")
    publish("192.168.1.2", at: 1)
    #expect(found == ["TunnelDown a"])
    #expect(findings.first?.message.contains("192.168.1.2:7900 [private, behind NAT]") == true)
    publish("127.0.0.1", at: 1)
    #expect(found == ["TunnelDown b"])
  }

  @Test(arguments: [FindingCode.tunnelDetour, .gossipUDPBlocked, .gossipTCPBlocked, .tunnelDown])
  mutating func aRelayBetweenTwoSitesBehindNATIsNormal(code: FindingCode) {
    members[1].report?.fail(code, to: "c")
    publish("192.168.1.2", at: 1)
    #expect(findings.count == 1)
    publish("192.168.2.2", at: 2)
    #expect(findings.isEmpty == (code != .tunnelDown))
  }

  @Test mutating func aForwardedGatewayPortThatFailsIsReported() {
    publish("192.168.1.2", at: 1)
    publish("192.168.2.2", at: 2)
    members[2].gateways = ["0": ["203.0.113.3:7900"]]
    members[1].report?.fail(.tunnelDetour, to: "c")
    #expect(found == ["TunnelDetour c"])
  }

  @Test mutating func twoSitesBehindOneRouterNeedNoOpenPortButBetweenThem() {
    publish("192.168.1.2", at: 1)
    publish("192.168.1.3", at: 2)
    members[0].report?.heardAt = ["b": "203.0.113.2:7946", "c": "203.0.113.2:1024"]
    members[1].report?.heardAt = ["a": "203.0.113.1:7946", "c": "192.168.1.3:7946"]
    members[2].report?.heardAt = ["a": "203.0.113.1:7946", "b": "192.168.1.2:7946"]
    members[1].report?.observedAt = ["192.168.1.2:7946", "203.0.113.2:7946"]
    for other in ["b", "c"] { members[0].report?.fail(.gossipTCPBlocked, to: other) }
    #expect(found == [])
    members[1].report?.fail(.gossipTCPBlocked, to: "c")
    #expect(found == ["GossipTCPBlocked c"])
  }

  @Test mutating func sitesBehindNATNeedNoOpenPort() {
    publish("192.168.1.2", at: 1)
    publish("192.168.2.2", at: 2)
    for other in ["b", "c"] { members[0].report?.fail(.gossipTCPBlocked, to: other) }
    #expect(found == [])
  }

  @Test(arguments: [FindingCode.tunnelDetour, .gossipUDPBlocked, .gossipTCPBlocked, .tunnelDown])
  mutating func sitesWithoutACommonFamilyGetNoFirewallAdvice(code: FindingCode) {
    publish("203.0.113.2", at: 1)
    publish("[2001:db8::3]", at: 2)
    members[1].report?.fail(code, to: "c")
    #expect(
      findings.map { $0.message.contains("no IP family in common") }
        == (code == .tunnelDown ? [true] : []))
  }

  @Test mutating func aRefusedCertificateIsNotABlockedPort() {
    members[0].report?.fail(.tunnelDown, to: "b")
    members[0].report?.findings = [Finding(.certificateInvalid, "tunnel/blue/b", "")]
    #expect(found == ["CertificateInvalid a"])

    var lost = members[1]
    (lost.node, lost.report, lost.isAlive) = ("old", nil, false)
    members.append(lost)
    #expect(found == ["CertificateInvalid a", "PeerDegraded b"])
    members[1].hasClusterCA = false
    #expect(found == ["ClusterRebuilt b"])
    #expect(findings.first?.command == "starling replace b")
  }

  private mutating func silence(_ address: String, _ contact: Silence.Contact) {
    publish(address, at: 1)
    (members[1].report, members[1].isAlive, members[1].silence.contact) = (nil, false, contact)
    members[2].report?.lastHeard = ["b": 30]
  }

  private func expectCure(_ start: String) {
    #expect(findings.first { $0.cluster == "b" }?.advice.hasPrefix(start) == true)
  }

  @Test mutating func aSilentPeersCureFitsTheEvidence() {
    silence("192.168.1.2", .refused)
    expectCure("The peer is behind NAT")
    #expect(
      findings.first?.message.contains("c last heard b 30 s ago from 203.0.113.2:7946") == true)
    silence("127.0.0.1", .accepted)
    expectCure("Other peers do not reach the published address")
    silence("203.0.113.9", .noAnswer)
    expectCure("Other peers do not reach the published address")
    silence("203.0.113.2", .refused)
    expectCure("Start the peer")
    members[0].report?.answeringClusters = ["b"]
    expectCure("The host runs")
    silence("203.0.113.2", .noAnswer)
    members[2].report = nil
    expectCure("Check the network and the firewall of the asked peer")
    members[1].silence.clockOffset = 90_000
    expectCure("Set the clock")
  }
}
