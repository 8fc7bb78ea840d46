/// The shares that clusters get of one name's new connections.
public struct TrafficSplit: Hashable, Sendable {
  public struct Part: Hashable, Sendable {
    public var cluster: String
    /// The share, from 0 to 1.
    public var fraction: Double
    /// The reason, for people.
    public var reason: String

    public init(cluster: String, fraction: Double, reason: String) {
      (self.cluster, self.fraction, self.reason) = (cluster, fraction, reason)
    }

    /// The share for people: `67%`. A small share does not become `0%`.
    public var percent: String {
      let tenths = Int((fraction * 1_000).rounded())
      if fraction > 0, tenths < 5 { return "0.\(max(1, tenths))%" }
      return "\(Int((fraction * 100 + 1e-9).rounded()))%"
    }
  }

  /// Two shares count as equal if they differ by less than half a percentage point.
  private static let tolerance = 0.005

  /// The shares, in the order of preference. A part without a share names a cluster that is passed over.
  public private(set) var parts: [Part]

  /// Creates a split from shares in any unit.
  public init(_ parts: [Part] = []) {
    self.parts = parts
    let total = parts.reduce(0) { $0 + $1.fraction }
    for index in parts.indices where total > 0 { self.parts[index].fraction /= total }
  }

  /// The clusters that get connections, ascending.
  public var clusters: [String] { parts.filter { $0.fraction > 0 }.map(\.cluster).sorted() }

  /// One text for each cluster: `b 67% (spillover to region)`.
  public var summary: [String] { parts.map { "\($0.cluster) \($0.percent) (\($0.reason))" } }

  public subscript(cluster: String) -> Double {
    parts.first { $0.cluster == cluster }?.fraction ?? 0
  }

  /// Returns true if a cluster has another share in `other`.
  public func differs(from other: TrafficSplit) -> Bool {
    (parts + other.parts).contains { abs(self[$0.cluster] - other[$0.cluster]) >= Self.tolerance }
  }
}
