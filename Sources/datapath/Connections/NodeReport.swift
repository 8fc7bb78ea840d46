public import Base

/// The message in which the feed of a node or a gateway gives its `ConnectionCounts` to a peer of its cluster.
public struct NodeReport: Hashable, Sendable {
  /// The route on the peer's port for metrics.
  public static let path = "/connections"
  /// The field of a NodeNetwork's status with the SHA-256 of the feed's secret, and that with its problem.
  public static let keyField = "connectionKey"
  public static let problemField = "connectionProblem"

  /// The name of the sender's NodeNetwork. Only that feed may write its status.
  public var network: String
  public var secret: String
  /// The node's time, in milliseconds since 1970.
  public var sentAt: UInt64
  /// Every peer gets the counts, and one of them keeps the flows.
  public var keepsFlows: Bool
  public var counts: ConnectionCounts

  public init(
    network: String, secret: String, sentAt: UInt64, keepsFlows: Bool, counts: ConnectionCounts
  ) {
    (self.network, self.secret, self.sentAt) = (network, secret, sentAt)
    (self.keepsFlows, self.counts) = (keepsFlows, counts)
  }

  public init(_ json: JSON) {
    self.init(
      network: json["network"]?.string ?? "", secret: json["secret"]?.string ?? "",
      sentAt: UInt64(clamping: json["sentAt"]?.integer ?? 0),
      keepsFlows: json["keepsFlows"] == true, counts: ConnectionCounts(json["counts"] ?? .null))
  }

  public var json: JSON {
    [
      "network": .string(network), "secret": .string(secret),
      "sentAt": .integer(Int64(clamping: sentAt)), "keepsFlows": .bool(keepsFlows),
      "counts": counts.json,
    ]
  }
}
