import Base
import Slices
import Testing

@testable import Operator

@Suite struct DeparturesTests {
  /// Returns the first second without a hold, and the first without a notice. The order stands until `orderEnd`.
  private func ends(writtenAt: Int, orderEnd: Int, leadsFrom: Int = 0) -> [Int?] {
    let name = DeploymentName(namespace: "shop", name: "web")
    let emptied: [DeploymentName: Set<ServiceName>] = [
      name: [ServiceName(namespace: "shop", name: "web")]
    ]
    var departures = Departures()
    let states = (0..<200).map { second -> (holds: Bool, isNoticed: Bool) in
      let now = Instant.zero + .seconds(second)
      departures.update(second < orderEnd ? emptied : [:], mayWrite: second >= leadsFrom, now: now)
      departures.confirm(now: now) { _ in second < writtenAt }
      return (departures.holds(name, now: now), !departures.services(now: now).isEmpty)
    }
    return [states.lastIndex { $0.holds }, states.lastIndex { $0.isNoticed }].map {
      $0.map { $0 + 1 }
    }
  }

  @Test func theOrderFollowsTheWrittenNotice() {
    #expect(ends(writtenAt: 0, orderEnd: 6) == [5, 11])
    #expect(ends(writtenAt: 10, orderEnd: 16) == [15, 21])
    #expect(ends(writtenAt: 101, orderEnd: 107, leadsFrom: 100) == [106, 112])
  }

  @Test func refusalsProlongNeitherTheHoldNorTheNotice() {
    #expect(ends(writtenAt: .max, orderEnd: 31) == [30, 36])
    #expect(ends(writtenAt: 0, orderEnd: 150) == [5, 60])
  }
}
