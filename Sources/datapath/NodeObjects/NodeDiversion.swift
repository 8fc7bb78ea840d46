public import Base
public import Slices

/// A port of a ClusterIP whose new connections the node places itself, before kube-proxy does.
///
/// kube-proxy divides them evenly among a Service's own Pods and its borrowed endpoints. That cannot drain the own Pods,
/// and it sends callers from outside of the slice to addresses that they may not use.
public struct NodeDiversion: Hashable, Sendable {
  /// The Service whose address it is. A feed passes on no diversion without one.
  public var service: ServiceName?
  public var clusterIP: IPEndpoint
  public var transport: TransportProtocol
  /// The share of the slice's callers that goes to `targets`. kube-proxy places the rest.
  public var permille: Int
  public var sessions: Sessions
  /// The borrowed endpoints.
  public var targets: [IPEndpoint]
  /// The Service's own endpoints, for all other callers.
  public var local: [IPEndpoint]
  public var weights = ClusterWeights()
  /// True if the slice's callers must never get the Service's own Pods. They wait while no target is left, and so does a
  /// caller that the node does not know. Such a diversion has no lease.
  public var isExclusive = false
  /// True if `targets` also get the slice's connections for which kube-proxy has no endpoint. That needs no lease, because
  /// kube-proxy comes first again with the Service's next Pod. Without targets, the node counts those connections.
  public var isAfterProxy = false

  /// The most diversions of a slice on a node.
  public static let limit = 1_024
  /// The most endpoints in each list of one on a node.
  public static let endpointLimit = 64

  public init(
    service: ServiceName?, clusterIP: IPEndpoint, transport: TransportProtocol, permille: Int,
    sessions: Sessions, targets: [IPEndpoint], local: [IPEndpoint]
  ) {
    self.service = service
    self.clusterIP = clusterIP
    self.transport = transport
    self.permille = permille
    self.sessions = sessions
    self.targets = targets
    self.local = local
  }

  /// True if it places no connection.
  public var isIdle: Bool { targets.isEmpty && local.isEmpty && sessions.spares.isEmpty }
  /// True if it has targets for the connections that kube-proxy would refuse.
  public var servesAfterProxy: Bool { isAfterProxy && !targets.isEmpty }
  /// True if kube-proxy alone would send its callers to the wrong Pods, or to none. Nodes leave such diversions out last.
  public var isEssential: Bool { isExclusive || servesAfterProxy }
  /// True if the node has no rule for it but that of the connection counts.
  public var onlyCounts: Bool { isAfterProxy && isIdle && !isExclusive }

  /// Returns the length of a node's lists, if `count` diversions share `room` endpoints.
  public static func listLength(count: Int, room: Int) -> Int {
    min(endpointLimit, room / (2 * max(1, min(count, limit))))
  }

  /// Returns at most `most` endpoints. Each node takes others of a long list, so that all get traffic.
  public static func sample(_ all: [IPEndpoint], most: Int, for node: String) -> [IPEndpoint] {
    guard all.count > most else { return all }
    let ranked = all.map { (StableHash.of("\(node) \($0)"), $0) }.sorted { $0 < $1 }
    return ranked.prefix(most).map(\.1).sorted()
  }

  /// Returns it with lists of at most `most` endpoints.
  public func sample(_ most: Int, for node: String) -> NodeDiversion {
    func sample(_ all: [IPEndpoint]) -> [IPEndpoint] { Self.sample(all, most: most, for: node) }
    var out = self
    out.local = sample(local)
    if targets.count > most {
      // Each cluster keeps an endpoint, and with it its weight.
      let groups = weights.groups(of: targets).sorted { $0.weight > $1.weight }.prefix(most)
      out.targets = groups.flatMap { Self.sample($0.targets, most: most / groups.count, for: node) }
        .sorted()
    }
    out.sessions.spares = sample(sessions.spares)
    return out
  }

  public var json: JSON {
    let members: [String: JSON?] = [
      "service": service.map(JSON.text), "clusterIP": .text(clusterIP),
      "transport": .string(transport.rawValue), "permille": .integer(Int64(permille)),
      "targets": JSON.list(targets).unlessEmpty, "local": JSON.list(local).unlessEmpty,
      "weights": weights.json, "exclusive": isExclusive ? true : nil,
      "afterProxy": isAfterProxy ? true : nil,
    ]
    return .object(members.merging(sessions.members) { $1 })
  }

  public init(_ json: JSON) throws(FieldProblem) {
    guard let clusterIP = Self.endpoint(json["clusterIP"]),
      let transport = json["transport"]?.string.flatMap(TransportProtocol.init),
      let permille = json["permille"]?.integer, (0...1_000).contains(permille),
      let targets = Self.endpoints(json["targets"], clusterIP.address.family),
      let local = Self.endpoints(json["local"], clusterIP.address.family)
    else { throw FieldProblem("diversions: one is not valid") }
    self.init(
      service: json.service, clusterIP: clusterIP, transport: transport, permille: Int(permille),
      sessions: try Sessions(json), targets: targets, local: local)
    weights = try ClusterWeights(in: json)
    (isExclusive, isAfterProxy) = (json["exclusive"] == true, json["afterProxy"] == true)
    if isExclusive { self.permille = 1_000 }
  }

  private static func endpoint(_ json: JSON?) -> IPEndpoint? {
    json?.string.flatMap { IPEndpoint($0) }.flatMap { $0.port > 0 ? $0 : nil }
  }

  private static func endpoints(_ json: JSON?, _ family: IPAddress.Family) -> [IPEndpoint]? {
    let items = json?.array ?? []
    let all = items.compactMap(endpoint).filter { $0.address.family == family }
    return all.count == items.count ? all : nil
  }
}
