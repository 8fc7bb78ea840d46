public import Connections

/// Alike connections from one caller to one endpoint in another cluster: a line of `starling flows` and of the flow log.
public struct Flow: Codable, Hashable, Sendable {
  /// The start of the first connection by the node's clock, as in RFC 3339.
  public var time: String
  public var slice: String
  /// The caller's cluster, node and address.
  public var cluster: String
  public var node: String?
  public var source: String?
  public var namespace: String?
  public var pod: String?
  public var serviceAccount: String?
  /// True for the callers of a front door, whose addresses are not known.
  public var frontDoor: Bool?
  /// The `namespace/name`; `nil` if the address belongs to no service.
  public var service: String?
  /// Empty if the service had no endpoint.
  public var toCluster: String
  /// The slice address and the port; without an endpoint, the ClusterIP.
  public var destination: String
  public var `protocol`: String
  /// The access rule that allows them.
  public var rule: String?
  public var outcome: ConnectionCounts.Outcome
  public var stoppedBy: ConnectionCounts.Stop?
  public var connections: Int64

  /// The caller for people: its Pod, or else its namespace and its address.
  public var caller: String {
    if frontDoor == true { return "a front door" }
    return [namespace, pod ?? source ?? "?"].compactMap { $0 }.joined(separator: "/")
  }
}

/// The answer to `GET /v1/flows`.
public struct FlowPage: Codable, Hashable, Sendable {
  /// Oldest first.
  public var flows: [Flow] = []
  /// The connections since the last page that are in no flow, keyed by the callers' cluster.
  public var dropped: [String: Int64] = [:]
  /// The members whose peers did not answer, ascending.
  public var silent: [String] = []
  /// The parameter `after` for the next page.
  public var cursor = ""

  /// The most peers that one request asks, so that its cursor fits into a header.
  public static let peerLimit = 400

  /// Combines the answers of peers, each with its cluster and the short form of its node ID.
  public init(
    _ answers: [(cluster: String, node: String, part: FlowBuffer.Part?)], slice: String,
    after last: String?
  ) {
    var positions = Self.positions(in: last ?? "")
    positions = positions.filter { node, _ in answers.contains { $0.node == node } }
    for (cluster, node, part) in answers {
      guard let part else { continue }
      positions[node] = part.position
      if part.dropped > 0 { dropped[cluster, default: 0] += min(part.dropped, 1 << 40) }
      // A peer speaks for its own cluster alone.
      flows += part.flows.prefix(FlowBuffer.pageRows).filter {
        $0.cluster == cluster && $0.slice == slice
      }
    }
    flows.sort { $0.time < $1.time }
    let heard = answers.filter { $0.part != nil }.map(\.cluster)
    silent = Set(answers.map(\.cluster)).subtracting(heard).sorted()
    cursor = positions.sorted { $0.key < $1.key }.map { "\($0)-\($1)" }.joined(separator: ".")
  }

  /// Returns the position of each peer in a cursor.
  public static func positions(in cursor: String) -> [String: Int64] {
    cursor.split(separator: ".").reduce(into: [:]) { out, item in
      let parts = item.split(separator: "-")
      if parts.count == 2 { out[String(parts[0])] = Int64(parts[1]) }
    }
  }
}
