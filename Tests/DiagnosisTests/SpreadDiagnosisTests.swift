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
