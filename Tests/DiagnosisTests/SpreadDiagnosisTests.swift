import Diagnosis
import Slices
import Testing

@Suite struct SpreadDiagnosisTests {
  private func findings(cap: Int, ceiling: Int? = nil) -> [Finding] {
    var report = ReplicaReport(.scaling)
    (report.cap, report.ceiling) = (cap, ceiling)
    let spread = Spread(DeploymentName(namespace: "shop", name: "web"), replicas: 4)
    let shares = SpreadShares(spread, members: [.init("a", report)])
    return SliceDiagnosis.spreads([SpreadStatus(slice: "blue", shares, hold: shares.hold)])
  }

  @Test func explainNamesTheBoundsThatLimitADrain() {
    func member(_ name: String, cap: Int) -> SpreadShares.Member {
      var report = ReplicaReport(.scaling)
      report.cap = cap
      return .init(name, report, isDrained: name == "a")
    }
    func cures(replicas: Int, cap: Int = 1) -> [String] {
      var spread = Spread(DeploymentName(namespace: "shop", name: "web"), replicas: replicas)
      spread.perCluster = 0...2
      let shares = SpreadShares(
        spread, members: [member("a", cap: 6), member("b", cap: cap), member("c", cap: 6)])
      return Explanation(
        spread: "shop/web", among: [SpreadStatus(slice: "blue", shares, hold: shares.hold)]
      )
      .steps.filter { ["cluster b", "cluster c"].contains($0.title) }.map(\.fix)
    }
    #expect(cures(replicas: 3) == ["", ""])
    #expect(cures(replicas: 5).first?.contains("deployment web starling.dev/spread-max=3.") == true)
    #expect(cures(replicas: 5).last == "Raise perCluster.max in the entry.")
    let both = cures(replicas: 5, cap: 2).first ?? ""
    #expect(both.contains("spread-max=3.") && both.contains("Raise perCluster.max"))
  }

  @Test func podsThatAreStartingAreNoFinding() {
    #expect(findings(cap: 4) == [])
  }

  @Test func lowCapsAndLackOfRoomAreWarningsThatLeadToExplain() {
    let found = findings(cap: 3) + findings(cap: 4, ceiling: 1)
    #expect(
      found.map(\.message) == [
        "counts stay: the caps allow 3 of 4 replicas",
        "there is room for 1 of 4 replicas; a: it has room for 1",
      ])
    #expect(
      found.allSatisfy {
        $0.severity == .warning && $0.command == "starling explain spread/shop/web"
      })
  }
}
