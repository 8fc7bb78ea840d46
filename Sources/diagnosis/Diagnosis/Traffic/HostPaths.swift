public import Base
internal import Nodes
public import Slices
public import Standalone

/// Follows the connections of slices through the firewall of a standalone host, without sending a packet.
public struct HostPaths: Sendable {
  private typealias Packet = FirewallRules.Packet

  /// A route of the main table.
  public struct Route: Sendable {
    var range: IPPrefix
    var device: String
    /// The host's own address on it.
    var source: IPAddress?

    /// Reads the output of `ip -j route`.
    public static func all(in listing: JSON, family: IPAddress.Family) -> [Route] {
      (listing.array ?? []).compactMap { route in
        let name = route["dst"]?.string ?? ""
        let text = name == "default" ? (family == .v4 ? "0.0.0.0/0" : "::/0") : name
        guard let range = IPPrefix(text) ?? IPPrefix("\(text)/\(family.bits)"),
          let device = route["dev"]?.string
        else { return nil }
        return Route(
          range: range, device: device, source: route["prefsrc"]?.string.flatMap { IPAddress($0) })
      }
    }
  }

  /// The endpoint behind one of the host's exported ports.
  public struct Server: Sendable {
    /// Its real address and port.
    public var endpoint: IPEndpoint
    /// The host's address in the slice; `nil` if the server needs no route to it.
    public var gatewayAddress: IPAddress?
  }

  private var rules: FirewallRules
  private let slices: [String: HostSlice]
  private let own: Set<IPAddress>
  private let routes: [Route]

  /// Takes the host's firewall, its slices, its own addresses and its routes.
  public init(_ rules: FirewallRules, slices: [HostSlice], own: Set<IPAddress>, routes: [Route]) {
    self.rules = rules
    self.own = own.union(slices.flatMap(\.sources).filter(\.isLoopback))
    self.slices = Dictionary(slices.map { ($0.slice, $0) }) { $1 }
    self.routes = routes.sorted { $0.range.length > $1.range.length }
  }

  /// Returns one finding for each chain that certainly drops connections between clusters.
  ///
  /// - Parameter service: `nil`: all.
  public mutating func findings(_ plan: TrafficPlan, service: ServiceName? = nil) -> [Finding] {
    guard !rules.isEmpty else { return [] }
    var (out, seen): ([Finding], Set<FirewallChain>) = ([], [])
    func add(_ found: [FirewallRules.Obstacle], _ text: @autoclosure () -> String) {
      for obstacle in found where obstacle.isCertain && seen.insert(obstacle.chain).inserted {
        out.append(finding(obstacle, "drops \(text())"))
      }
    }
    for port in plan.served where service ?? port.service == port.service {
      guard let server = server(of: port) else { continue }
      for (cluster, block) in plan.callers(of: port) {
        add(
          obstacles(from: block, to: server, port),
          "\(port.transport.rawValue) from \(cluster) to \(server.endpoint), or its answers")
      }
    }
    for port in plan.callable where service ?? port.service == port.service {
      guard let slice = slices[port.slice] else { continue }
      for source in slice.sampleSources.prefix(32)
      where source.family == port.endpoint.address.family {
        add(
          obstacles(from: own.contains(source) ? nil : source, to: port),
          "\(port.transport.rawValue) from \(source) to \(port.endpoint) in \(port.exporter), or its answers"
        )
      }
    }
    return out
  }

  /// Returns one finding for each chain that certainly drops all calls of a guest, or those to one of its exported ports.
  mutating func findings(of guests: Set<IPAddress>) -> [Finding] {
    var (out, seen): ([Finding], Set<FirewallChain>) = ([], [])
    for slice in slices.values.sorted(by: { $0.slice < $1.slice }) {
      let far = Packet.End(slice.cidr, device: slice.device)
      func isGuest(_ address: IPAddress) -> Bool {
        guests.contains(address) && address.family == slice.cidr.network.family
      }
      let calls = slice.sampleSources.filter(isGuest).prefix(32).map {
        (Packet(from: end($0), to: far, .tcp, isTranslated: false), "from \($0) to the slice")
      }
      let served = slice.endpoints.filter { isGuest($0.target) }.prefix(32).flatMap { endpoint in
        endpoint.ports.prefix(4).map { port in
          (
            Packet(
              from: far, to: end(endpoint.target, port: port.targetPort), port.transport,
              isTranslated: true),
            "from the slice to \(IPEndpoint(endpoint.target, port: port.targetPort))"
          )
        }
      }
      for (packet, way) in served + calls {
        for obstacle in rules.obstacles(for: packet) + rules.obstacles(for: packet.answer)
        where obstacle.isCertain && seen.insert(obstacle.chain).inserted {
          out.append(finding(obstacle, "drops \(packet.transport.rawValue) \(way), or its answers"))
        }
      }
    }
    return out
  }

  /// Whether the host's firewall lets the peer itself connect. If not, a failed probe says nothing about workloads.
  public mutating func canProbe(_ port: TrafficPlan.Port) -> Bool {
    slices[port.slice] != nil && !obstacles(from: nil, to: port).contains(where: \.isCertain)
  }

  /// Returns a port's endpoint; `nil` if the host does not serve the port now.
  public func server(of port: TrafficPlan.Port) -> Server? {
    guard let slice = slices[port.slice],
      let endpoint = slice.endpoints.first(where: { $0.address == port.endpoint.address }),
      let served = endpoint.ports.first(where: {
        $0.port == port.endpoint.port && $0.transport == port.transport
      })
    else { return nil }
    return Server(
      endpoint: IPEndpoint(endpoint.target, port: served.targetPort),
      gatewayAddress: own.contains(endpoint.target) || slice.masqueraded.contains(endpoint.address)
        ? nil : slice.gatewayAddress)
  }

  /// Returns the likely reason why other clusters cannot connect to a port that the host itself reaches.
  ///
  /// - Parameter answersSlice: whether the server answered a connection from the host's address in the slice.
  public mutating func cause(at port: TrafficPlan.Port, answersSlice: Bool) -> Finding? {
    guard let server = server(of: port), let cidr = slices[port.slice]?.cidr else { return nil }
    guard answersSlice else {
      return Finding(
        .noRouteBack, "service/\(port.service)",
        "\(server.endpoint) answers this host, but no address of \(cidr)",
        facts: Facts(range: cidr, router: route(to: server.endpoint.address)?.source))
    }
    return obstacles(from: cidr, to: server, port).first.map {
      finding($0, "has a rule or policy that can drop connections to \(server.endpoint)")
    }
  }

  private func finding(_ obstacle: FirewallRules.Obstacle, _ text: String) -> Finding {
    let (chain, isForwarded) = (obstacle.chain, obstacle.hook == .forward)
    let blocks = slices.values.flatMap { $0.blocks.withTwins(in: $0.ipv6Cidr) }.sorted()
    var facts = Facts(chain: chain, hook: obstacle.hook, blocks: Array(blocks.prefix(8)))
    facts.firewall = rules.isOfUFW(chain) ? .ufw : nil
    return Finding(
      isForwarded ? .firewallDropsForwarding : .firewallDropsConnections, "chain/\(chain.path[2])",
      "the chain \(chain) \(text)",
      facts: facts)
  }

  private func route(to address: IPAddress) -> Route? {
    routes.first { $0.range.contains(address) }
  }

  private func end(_ address: IPAddress, port: UInt16? = nil) -> Packet.End {
    Packet.End(
      IPPrefix(only: address), port: port,
      device: own.contains(address) ? "" : route(to: address)?.device)
  }

  /// Filter chains see an arriving connection with its real destination.
  private mutating func obstacles(from range: IPPrefix, to server: Server, _ port: TrafficPlan.Port)
    -> [FirewallRules.Obstacle]
  {
    let packet = Packet(
      from: Packet.End(range, device: slices[port.slice]?.device),
      to: end(server.endpoint.address, port: server.endpoint.port), port.transport,
      isTranslated: true)
    return rules.obstacles(for: packet) + rules.obstacles(for: packet.answer)
  }

  /// Filter chains see a leaving connection with its real source.
  ///
  /// - Parameter workload: `nil`: the host, whose programs send from the address of the slice's device.
  private mutating func obstacles(from workload: IPAddress?, to port: TrafficPlan.Port)
    -> [FirewallRules.Obstacle]
  {
    guard let slice = slices[port.slice] else { return [] }
    let packet = Packet(
      from: workload.map { end($0) }
        ?? Packet.End(IPPrefix(only: slice.gatewayAddress), device: ""),
      to: Packet.End(
        IPPrefix(only: port.endpoint.address), port: port.endpoint.port, device: slice.device),
      port.transport, isTranslated: false)
    return rules.obstacles(for: packet) + rules.obstacles(for: packet.answer)
  }
}
