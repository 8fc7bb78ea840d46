public import Base

/// The nftables sets and rules that lead from endpoints' slice addresses to the endpoints: the same on standalone hosts
/// and on Kubernetes nodes.
public struct EndpointRules: Sendable {
  /// An endpoint's slice address, its real address, and the ports that clients may use (empty: every port).
  public typealias Endpoint = (address: IPAddress, target: IPAddress, ports: [ServicePort])

  public struct Collection: Sendable {
    /// `map dst-blue`
    public var head: String
    /// `type ipv4_addr : ipv4_addr`.
    public var lines: [String]
    /// The elements of the set or map, ascending.
    public var elements: [String]

    package init(head: String, lines: [String], elements: [String]) {
      (self.head, self.lines, self.elements) = (head, lines, elements)
    }
  }

  public private(set) var collections: [Collection] = []
  /// The rules for chains of type `filter` at priority `raw`, where packets come in.
  public private(set) var tracking: [String] = []
  /// The rules for chains of type `nat`, where packets come in.
  public private(set) var translation: [String] = []

  /// Returns the rules that accept translated packets to open ports.
  ///
  /// - Parameter match: what each rule begins with.
  public static func accepting(_ match: String, slice: String, family: IPAddress.Family) -> [String]
  {
    let address = family == .v4 ? "ip daddr" : "ip6 daddr"
    return [
      "\(match) \(address) . meta l4proto . th dport @open-\(slice) accept",
      "\(match) \(address) @portless-\(slice) meta l4proto { tcp, udp, sctp } accept",
    ]
  }

  /// Returns rules that refuse matching packets that were not accepted before, so clients hear at once of a closed port
  /// or an address without an endpoint. Of TCP only SYNs are answered: rules that are incomplete for a moment end no
  /// connection.
  public static func refusal(_ match: String) -> [String] {
    [
      "\(match) tcp flags & (syn | rst | ack) == syn reject with tcp reset",
      "\(match) meta l4proto != tcp reject",
      "\(match) drop",
    ]
  }

  /// Builds the nftables rules, sets and maps for the endpoints of a slice.
  ///
  /// - Parameter blocks: the blocks of one family that contain the endpoints' addresses.
  public init(slice: String, blocks: [IPPrefix], _ endpoints: [Endpoint]) {
    let (isV4, block) = (blocks.first?.network.family == .v4, blocks.nftRanges)
    let (ip, type) = isV4 ? ("ip", "ipv4_addr") : ("ip6", "ipv6_addr")
    add(
      "map dst-\(slice)", ["type \(type) : \(type)"],
      endpoints.map { "\($0.address) : \($0.target)" })
    let key = "type \(type) . inet_proto . inet_service"
    add("set open-\(slice)", [key], Self.openings(endpoints))
    // Not a range of ports in the set above: new kernels refuse the rule that nftables 1.0.6 makes for such a set.
    let portless = Set(endpoints.filter { $0.ports.isEmpty }.map { "\($0.target)" })
    add("set portless-\(slice)", ["type \(type)"], Array(portless))
    // One map for each protocol: nftables 0.9.8 refuses a map from three fields to two.
    for transport in TransportProtocol.allCases {
      let translated = Self.translatedPorts(endpoints, transport)
      guard !translated.isEmpty else { continue }
      let name = Self.name(transport)
      add(
        "map port-\(name)-\(slice)", ["type \(type) . inet_service : \(type) . inet_service"],
        translated)
      translation.append(
        "\(ip) daddr \(block) meta l4proto \(name) dnat \(ip) addr . port to "
          + "\(ip) daddr . \(name) dport map @port-\(name)-\(slice)")
    }
    translation.append("\(ip) daddr \(block) dnat \(ip) to \(ip) daddr map @dst-\(slice)")
    let zones = endpoints.compactMap { endpoint in
      Self.zone(of: endpoint).map { "\(endpoint.address) : \($0)" }
    }
    guard !zones.isEmpty else { return }
    add("map zone-\(slice)", ["typeof \(ip) daddr : ct zone"], zones)
    let setZone = "ct original zone set \(ip) daddr map @zone-\(slice)"
    // Errors about datagrams belong to their connections: the protocol is in the header that they quote.
    let errors =
      isV4
      ? "icmp type { destination-unreachable, time-exceeded, parameter-problem } @th,136,8 17"
      : "icmpv6 type { destination-unreachable, packet-too-big, time-exceeded, parameter-problem } "
        + "@th,112,8 17"
    tracking = ["meta l4proto udp \(setZone)", "\(errors) \(setZone)"]
  }

  /// Returns a number below 32 that is equal for endpoints that need the same maps and rules.
  package static func kind(of endpoint: ExportedEndpoint) -> Int {
    var out = (endpoint.address.family == .v4 ? 1 : 0) | (endpoint.ports.isEmpty ? 2 : 0)
    for port in endpoint.ports {
      if port.transport == .udp { out |= 2 }
      guard port.port != port.targetPort else { continue }
      out |= port.transport == .tcp ? 4 : port.transport == .udp ? 8 : 16
    }
    return out
  }

  private mutating func add(_ head: String, _ lines: [String], _ elements: [String]) {
    collections.append(Collection(head: head, lines: lines, elements: elements.sorted()))
  }

  private static func name(_ transport: TransportProtocol) -> String {
    transport.rawValue.lowercased()
  }

  /// What may be reached, by real address.
  private static func openings(_ endpoints: [Endpoint]) -> [String] {
    var out: Set<String> = []
    for endpoint in endpoints {
      for port in endpoint.ports {
        out.insert("\(endpoint.target) . \(name(port.transport)) . \(port.targetPort)")
      }
    }
    return Array(out)
  }

  /// Ports of services that their endpoints have under another number. Clients use either.
  private static func translatedPorts(_ endpoints: [Endpoint], _ transport: TransportProtocol)
    -> [String]
  {
    endpoints.flatMap { endpoint in
      endpoint.ports.filter { $0.transport == transport && $0.port != $0.targetPort }.map { port in
        "\(endpoint.address) . \(port.port) : \(endpoint.target) . \(port.targetPort)"
      }
    }
  }

  /// The kernel translates as it did first for as long as a client sends from one port, and UDP clients may do so for
  /// ever. In another zone it begins again: this one differs once the endpoint is at another address or port.
  ///
  /// - Returns: `nil` for an endpoint without UDP.
  private static func zone(of endpoint: Endpoint) -> UInt16? {
    let ports = endpoint.ports.filter { $0.transport == .udp }
    guard endpoint.ports.isEmpty || !ports.isEmpty else { return nil }
    let address = stride(from: 0, to: endpoint.target.family.bits, by: 16).map {
      UInt16(truncatingIfNeeded: endpoint.target.value >> UInt128($0))
    }
    return (address + ports.flatMap { [$0.port, $0.targetPort] }).reduce(0) { $0 &* 31 &+ $1 }
  }
}
