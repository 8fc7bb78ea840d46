public import Base

/// The shares of several clusters in the connections to a list of their endpoints.
///
/// A cluster is named by its address ranges. So its share stays when its endpoints change, or when a node uses only some.
public struct ClusterWeights: Hashable, Sendable {
  public struct Cluster: Hashable, Sendable {
    public var ranges: [IPPrefix]
    /// The weight, from 1 to `scale`.
    public var weight: Int

    public init(ranges: [IPPrefix], weight: Int) { (self.ranges, self.weight) = (ranges, weight) }
  }

  /// The endpoints that share one weight evenly.
  public typealias Group = (weight: Int, targets: [IPEndpoint])

  /// The largest weight.
  public static let scale = 1_000
  /// The most clusters, as in a traffic policy.
  private static let limit = 256

  /// Empty if every endpoint has the same share.
  public let clusters: [Cluster]

  public init(_ clusters: [Cluster] = []) { self.clusters = clusters }

  /// Returns the endpoints by cluster, without empty groups. If no cluster has any, they form one group.
  public func groups(of targets: [IPEndpoint]) -> [Group] {
    var found = [[IPEndpoint]](repeating: [], count: clusters.count)
    for target in targets where !clusters.isEmpty {
      let index = clusters.firstIndex { $0.ranges.contains { $0.contains(target.address) } }
      if let index { found[index].append(target) }
    }
    let groups: [Group] = zip(clusters, found).filter { !$1.isEmpty }.map { ($0.weight, $1) }
    return groups.isEmpty && !targets.isEmpty ? [(1, targets)] : groups
  }

  /// Returns each endpoint with a whole number that is proportional to its share.
  public func parts(of targets: [IPEndpoint]) -> [(target: IPEndpoint, part: Int)] {
    let groups = groups(of: targets)
    guard groups.count > 1 else { return groups.flatMap(\.targets).map { ($0, 1) } }
    // The sum stays near a million, so that thousandths of it fit into 32 bits.
    let total = groups.reduce(0) { $0 + $1.weight }
    return groups.flatMap { weight, targets in
      targets.map { ($0, max(1, 1_000_000 * weight / (total * targets.count))) }
    }
  }

  /// `nil` without weights.
  var json: JSON? {
    JSON.array(clusters.map { ["ranges": .list($0.ranges), "weight": .integer(Int64($0.weight))] })
      .unlessEmpty
  }

  /// Reads the member `weights` of an object.
  init(in json: JSON) throws(FieldProblem) {
    clusters = try json.list("weights") { (item) throws(FieldProblem) in
      guard let weight = item["weight"]?.integer, (1...Int64(Self.scale)).contains(weight) else {
        throw FieldProblem("weight: 1 to \(Self.scale)")
      }
      return Cluster(ranges: try item.parsedList("ranges") { IPPrefix($0) }, weight: Int(weight))
    }
    guard clusters.count <= Self.limit else {
      throw FieldProblem("weights: more than \(Self.limit)")
    }
  }
}
