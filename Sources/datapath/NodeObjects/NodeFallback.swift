public import Base
public import Slices

/// The endpoints to which a node sends the connections to one port of a service, if their endpoint or its cluster does not answer.
public struct NodeFallback: Hashable, Sendable {
  public var service: ServiceName
  public var transport: TransportProtocol
  /// The service's port.
  public var port: UInt16
  /// Whether the service has the affinity `ClientIP`.
  public var isSticky = false
  /// Whether a node may probe an endpoint that leaves its calls unanswered, and then avoid it.
  public var isProbed = false
  /// The endpoints that the traffic policy selects now, then those that it selects without their clusters, and so on.
  public var tiers: [[IPEndpoint]] = []
  /// The other endpoints that kube-proxy may have.
  public var others: [IPEndpoint] = []

  public init(service: ServiceName, transport: TransportProtocol, port: UInt16) {
    self.service = service
    self.transport = transport
    self.port = port
  }

  public var endpoints: [IPEndpoint] { tiers.joined() + others }

  public var json: JSON {
    .object([
      "service": .text(service), "transport": .string(transport.rawValue),
      "port": .integer(Int64(port)), "sticky": isSticky ? true : nil,
      "probed": isProbed ? true : nil,
      "tiers": .array(tiers.map { ["targets": .list($0)] }),
      "others": JSON.list(others).unlessEmpty,
    ])
  }

  public init(_ json: JSON) throws(FieldProblem) {
    guard let service = json.service else { throw FieldProblem("service: missing or not valid") }
    self.init(service: service, transport: try json.transport(), port: try json.port("port"))
    isSticky = json["sticky"] == true
    isProbed = json["probed"] == true && transport == .tcp
    tiers = try json.list("tiers") { (tier) throws(FieldProblem) in
      try tier.parsedList("targets", Self.endpoint)
    }
    others = try json.parsedList("others", Self.endpoint)
  }

  private static func endpoint(_ text: String) -> IPEndpoint? {
    IPEndpoint(text).flatMap { $0.port > 0 ? $0 : nil }
  }
}
