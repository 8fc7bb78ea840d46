internal import Base

/// What the steps of a run have broken, and when.
struct Outages {
  enum Part: CaseIterable {
    /// All peers, or a leader that did not hand over.
    case peers
    case apiServer, gossip, agent, gateways
    /// The user has deleted the Service or its namespace.
    case service

    /// Returns the time that a start, the Lease and backoffs take after an outage.
    func recovery(after length: Duration) -> Duration {
      switch self {
      case .agent, .service: .zero
      case .gateways: .seconds(3)
      case .peers, .gossip: Expectations.recovery
      // A watch waits up to 30 s to resume, and as long again to list if its version has expired.
      case .apiServer: min(length * 6, .seconds(60))
      }
    }
  }

  private struct Outage {
    var part: Part
    var cluster: Int
    var start: Instant
    var length: Duration

    var end: Instant { start + length + part.recovery(after: length) }
  }

  private var all: [Outage] = []

  mutating func record(_ part: Part, of cluster: Int, from start: Instant, for length: Duration) {
    all.append(Outage(part: part, cluster: cluster, start: start, length: length))
  }

  /// Returns the start of an unbroken row of outages whose effect, which lasts `lag` longer, reaches `time`.
  func start(of parts: [Part], in clusters: [Int], at time: Instant, lag: Duration) -> Instant? {
    let earliest = all.filter {
      parts.contains($0.part) && clusters.contains($0.cluster) && $0.start <= time
        && time < $0.end + lag
    }.map(\.start).min()
    guard let earliest, earliest < time else { return earliest }
    return start(of: parts, in: clusters, at: earliest, lag: lag)
  }
}
