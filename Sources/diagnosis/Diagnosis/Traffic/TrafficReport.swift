internal import Base
internal import Slices

/// One host's attempt to connect to an exported port of another cluster, through the tunnel.
public struct ConnectionTest: Codable, Hashable, Sendable {
  public var slice: String
  public var exporter: String
  /// `namespace/name`.
  public var service: String
  /// The slice address, and the service's port.
  public var endpoint: String
  /// The reason for the failure; `nil` if the server answered.
  public var error: String?

  public init(_ port: TrafficPlan.Port, error: String?) {
    (slice, exporter, service) = (port.slice, port.exporter, "\(port.service)")
    (endpoint, self.error) = ("\(port.endpoint)", error)
  }
}

/// The answer to `doctor`'s second question, which goes to both ends of failed connections.
public struct TrafficReport: Codable, Hashable, Sendable {
  /// An exported port that the exporter serves, and reaches itself.
  public struct Served: Codable, Hashable, Sendable {
    public var slice: String
    public var endpoint: String
    /// The finding that applies if other clusters cannot connect.
    public var cause: Finding?

    public init(_ port: TrafficPlan.Port, cause: Finding?) {
      (slice, endpoint, self.cause) = (port.slice, "\(port.endpoint)", cause)
    }
  }

  /// The connections that failed twice more.
  public var failures: [ConnectionTest]
  public var served: [Served]

  public init(failures: [ConnectionTest] = [], served: [Served] = []) {
    (self.failures, self.served) = (failures, served)
  }
}
