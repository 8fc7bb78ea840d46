internal import Base
public import Slices

/// One cluster's part of `starling access`.
public struct AccessReport: Codable, Hashable, Sendable {
  /// The connections that one rule has allowed in this cluster, or `AccessCounts.noRule`.
  public struct Rule: Codable, Hashable, Sendable {
    public var slice: String
    public var name: String
    public var outbound: Int64
    public var inbound: Int64
  }

  /// Connections of the last day that no rule allowed, and that the present rules would not allow either.
  public struct Refusal: Codable, Hashable, Sendable {
    public var slice: String
    /// `cluster:namespace`, with the service if a rule names it; the receiving cluster knows only `cluster`.
    public var from: String
    /// `namespace/name`, or an address that belongs to no service now.
    public var to: String
    /// The Service's port: `80/TCP`.
    public var port: String
    public var isEnforced: Bool
    public var connections: Int64 = 0
  }

  public var cluster: String
  /// If `false`, no peer of the cluster has answered, and the lists are empty.
  public var hasAnswered = false
  /// The rules that have counted any connection.
  public var rules: [Rule] = []
  /// The 256 most frequent refusals.
  public var refusals: [Refusal] = []

  public init(silent cluster: String) { self.cluster = cluster }

  public init(_ counts: AccessCounts, callers: Callers, slices: [SliceView], cluster: String) {
    self.cluster = cluster
    hasAnswered = true
    let flows = Dictionary(grouping: counts.flows, by: \.slice)
    var sums: [Refusal: Int64] = [:]
    for slice in slices where slice.access.mode != .off {
      rules += (slice.access.rules.map(\.name) + [AccessCounts.noRule]).map {
        Rule(
          slice: slice.name, name: $0,
          outbound: counts.count(.outbound, slice: slice.name, rule: $0),
          inbound: counts.count(.inbound, slice: slice.name, rule: $0))
      }.filter { $0.outbound + $0.inbound > 0 }
      guard let flows = flows[slice.name] else { continue }
      let exports = Dictionary(
        slice.exports.flatMap { export in export.endpoints.map { ($0.address, export) } }
      ) { $1 }
      for flow in flows {
        guard let refusal = name(flow, callers[flow.source], exports[flow.destination], slice)
        else { continue }
        sums[refusal, default: 0] += flow.count
      }
    }
    refusals = sums.sorted {
      ($1.value, $0.key.from, $0.key.to) < ($0.value, $1.key.from, $1.key.to)
    }.prefix(256).map {
      var refusal = $0.key
      refusal.connections = $0.value
      return refusal
    }
  }

  private func name(
    _ flow: AccessCounts.Flow, _ groups: Set<String>?, _ export: ServiceExport?, _ slice: SliceView
  ) -> Refusal? {
    let isInbound = flow.direction == .inbound
    let origin =
      isInbound ? slice.members.first { $0.endpointRanges.contains(flow.source) }?.cluster : cluster
    var port = flow.port
    if let export, let origin {
      let ports = export.ports.filter { $0.transport == port.transport }
      let (exact, behind) = (
        ports.first { $0.port == port.port }, ports.first { $0.targetPort == port.port }
      )
      if let known = isInbound ? behind : exact ?? behind { port.port = Int(known.port) }
      let isAllowed = slice.access.rules(from: origin, to: export.service, ports: export.ports)
        .contains { rule in
          (rule.ports.isEmpty || rule.ports.contains(port))
            && (isInbound || rule.source.group.map { groups?.contains($0) == true } ?? true)
        }
      if isAllowed { return nil }
    }
    return Refusal(
      slice: slice.name,
      from: isInbound
        ? origin ?? "\(flow.source)" : "\(cluster):\(groups?.max() ?? "\(flow.source)")",
      to: export.map { "\($0.service)" } ?? "\(flow.destination)",
      port: "\(port.port)/\(port.transport.rawValue)",
      isEnforced: slice.access.mode == .enforce)
  }
}
