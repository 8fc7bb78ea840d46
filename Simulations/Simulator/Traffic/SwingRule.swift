internal import Base

/// Invariant 35 of `Simulations/README.md`: flapping probes do not make traffic swing.
struct SwingRule {
  private struct Caller: Hashable {
    var cluster: Int
    var service: TrafficPlan.Service
  }

  /// How often traffic may return to an endpoint. Without damping it would at each of 15 flaps or more.
  private let limit: Int
  private var used: [Caller: Set<IPAddress>] = [:]
  private var arrivals: [Caller: [IPAddress: Int]] = [:]

  /// Returns `nil` for a plan without flapping probes.
  init?(_ plan: TrafficPlan) {
    let flapping = plan.steps.count { step in
      if case .misleadProbes(_, let wrong) = step.action { wrong.phase != nil } else { false }
    }
    guard flapping > 0 else { return nil }
    // Any other step can move traffic too, or give the exporter a new leader.
    limit = 2 + 2 * flapping + plan.steps.count - flapping
  }

  /// Returns a violation, if there is one now.
  mutating func check(_ clients: [Clients]) -> String? {
    for (index, own) in clients.enumerated() {
      for service in TrafficPlan.Service.allCases {
        let (caller, current) = (
          Caller(cluster: index, service: service), own.endpoints(of: service)
        )
        for address in current.subtracting(used[caller] ?? []).sorted() {
          arrivals[caller, default: [:]][address, default: 0] += 1
          guard let count = arrivals[caller]?[address], count > limit else { continue }
          return
            "the requests of c\(index + 1) for \(service) have moved to \(address) \(count) times"
        }
        used[caller] = current
      }
    }
    return nil
  }
}
