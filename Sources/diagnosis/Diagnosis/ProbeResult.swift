/// The outcome of one test with real packets.
public struct ProbeResult: Codable, Hashable, Sendable {
  public enum Outcome: String, Codable, Sendable {
    case passed, failed
    /// The test could not run, or proves nothing.
    case skipped
  }

  /// The cluster or address that sent the packets, and their destination.
  public var from = ""
  public var to = ""
  /// The test's name: `dns`, `tcp`, `udp`, `mtu`, `policy`, `tunnel`, `forwarding`, `latency` or `throughput`.
  public var check: String
  public var outcome: Outcome
  public var detail: String
  /// Figures of a benchmark, by a name that ends in the unit.
  public var figures: [String: Double]?

  public init(_ check: String, _ outcome: Outcome, _ detail: String) {
    (self.check, self.outcome, self.detail) = (check, outcome, detail)
  }

  public func between(_ from: String, _ to: String) -> ProbeResult {
    var out = self
    (out.from, out.to) = (from, to)
    return out
  }
}

extension [[ProbeResult]] {
  /// The results that stand for a cluster whose peers each ran the same tests: those with the most failures.
  public var worst: [ProbeResult]? {
    func failures(_ results: [ProbeResult]) -> Int { results.count { $0.outcome == .failed } }
    return self.max { failures($0) < failures($1) }
  }
}
