public import Base
public import Rulesets

/// The nftables sets and rules that lead from endpoints' slice addresses to the endpoints: the same on standalone hosts
/// and on Kubernetes nodes.
public struct EndpointRules: Sendable {
  /// An endpoint's slice address, its real address, and the ports that clients may use (empty: every port).
  public typealias Endpoint = (address: IPAddress, target: IPAddress, ports: [ServicePort])

  private typealias Element = ElementSet.Element

  public private(set) var sets: [ElementSet] = []
  /// The rules for chains of type `filter` at priority `raw`, where packets come in.
  public private(set) var tracking: [String] = []
  /// The rules for chains of type `nat`, where packets come in.
  public private(set) var translation: [String] = []

  /// Returns the rules that accept translated packets to open ports. Several services can have one real address, so the
  /// slice address that the client dialled decides.
  ///
  /// - Parameter match: what each rule begins with.
  public static func accepting(_ match: String, slice: String, family: IPAddress.Family) -> [String]
  {
    let address = "ct original \(family.nftName) daddr"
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
    let (family, block) = (blocks.first?.network.family ?? .v6, blocks.nftRanges)
    let (ip, type) = (family.nftName, family.nftType)
    let targets = endpoints.map { Element(.address($0.address), .address($0.target)) }
    let open = endpoints.flatMap { endpoint in
      endpoint.ports.map {
        Element(
          .port(
            IPEndpoint(endpoint.address, port: $0.targetPort), transport: Self.name($0.transport)))
      }
    }
    sets = [
      ElementSet("dst-\(slice)", ["type \(type) : \(type)"], targets),
      ElementSet("open-\(slice)", ["type \(type) . inet_proto . inet_service"], open),
      // Not a range of ports in the set above: new kernels refuse the rule that nftables 1.0.6 makes for such a set.
      ElementSet(
        "portless-\(slice)", family, addresses: endpoints.filter(\.ports.isEmpty).map(\.address)),
    ]
    // One map for each protocol: nftables 0.9.8 refuses a map from three fields to two.
    for transport in TransportProtocol.allCases {
      let translated = Self.translatedPorts(endpoints, transport)
      guard !translated.isEmpty else { continue }
      let name = Self.name(transport)
      let declaration = "type \(type) . inet_service : \(type) . inet_service"
      sets.append(ElementSet("port-\(name)-\(slice)", [declaration], translated))
      translation.append(
        "\(ip) daddr \(block) meta l4proto \(name) dnat \(ip) addr . port to "
          + "\(ip) daddr . \(name) dport map @port-\(name)-\(slice)")
    }
    translation.append("\(ip) daddr \(block) dnat \(ip) to \(ip) daddr map @dst-\(slice)")
    let zones = endpoints.compactMap { endpoint in
      Self.zone(of: endpoint).map { Element(.address(endpoint.address), .number($0)) }
    }
    guard !zones.isEmpty else { return }
    sets.append(ElementSet("zone-\(slice)", ["typeof \(ip) daddr : ct zone"], zones))
    let setZone = "ct original zone set \(ip) daddr map @zone-\(slice)"
    // Errors about datagrams belong to their connections: the protocol is in the header that they quote.
    let errors =
      family == .v4
      ? "icmp type { destination-unreachable, time-exceeded, parameter-problem } @th,136,8 17"
      : "icmpv6 type { destination-unreachable, packet-too-big, time-exceeded, parameter-problem } "
        + "@th,112,8 17"
    tracking = ["meta l4proto udp \(setZone)", "\(errors) \(setZone)"]
  }

  private static func name(_ transport: TransportProtocol) -> String {
    transport.rawValue.lowercased()
  }

  /// Ports of services that their endpoints have under another number. Clients use either.
  private static func translatedPorts(_ endpoints: [Endpoint], _ transport: TransportProtocol)
    -> [Element]
  {
    endpoints.flatMap { endpoint in
      endpoint.ports.filter { $0.transport == transport && $0.port != $0.targetPort }.map { port in
        Element(
          .endpoint(IPEndpoint(endpoint.address, port: port.port)),
          .endpoint(IPEndpoint(endpoint.target, port: port.targetPort)))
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
