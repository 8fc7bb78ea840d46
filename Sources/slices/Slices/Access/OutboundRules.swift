public import Base

/// An endpoint of another cluster, as an access filter has to know it.
public struct RemoteEndpoint: Hashable, Sendable {
  public var address: IPAddress
  public var service: ServiceName
  /// The ports at which it serves; empty for every port.
  public var ports: [ServicePort]

  public init(address: IPAddress, service: ServiceName, ports: [ServicePort]) {
    self.address = address
    self.service = service
    self.ports = ports
  }

  /// Returns the endpoints of an export. Their ports have no names.
  public static func all(in export: ServiceExport) -> [RemoteEndpoint] {
    export.endpoints.map { endpoint in
      let ports = endpoint.ports.applied(to: export.ports).map {
        ServicePort(port: $0.port, transport: $0.transport, targetPort: $0.targetPort)
      }
      return RemoteEndpoint(address: endpoint.address, service: export.service, ports: ports)
    }
  }
}

/// The access rules of a slice for the calls that leave one cluster.
public struct OutboundRules: Hashable, Sendable {
  /// Keyed by the pattern of services.
  private let rules: [String: [AccessRule]]
  /// The groups that the rules name.
  public let groups: Set<String>

  init(_ all: [AccessRule], of cluster: String) {
    self.init(all.filter { $0.source.cluster ?? cluster == cluster })
  }

  private init(_ own: [AccessRule]) {
    let plain = own.map {
      AccessRule(
        name: $0.name, source: .init(group: $0.source.group), service: $0.service, ports: $0.ports)
    }
    rules = Dictionary(grouping: plain, by: \.service)
    groups = Set(own.compactMap(\.source.group))
  }

  /// An empty table for these rules.
  var table: DestinationTable {
    DestinationTable(rules) { AccessFilter.Permit(rule: $0.name, group: $0.source.group) }
  }

  /// Returns what the callers of these groups may reach at any address.
  public func openDestinations(for groups: Set<String>) -> [AccessFilter.Destination] {
    Self.part(of: table.destinations, for: groups)
  }

  /// Returns those of the groups that may call an endpoint only once the filter has its address, ascending.
  public func waiting(among groups: Set<String>) -> [String] {
    let named = rules.values.joined().filter(\.needsAddresses).map {
      $0.source.group ?? AccessFilter.everyone
    }
    return groups.intersection(named).sorted()
  }

  /// Returns what the callers of these groups may reach among some endpoints, and then the rest as a closed destination.
  public func destinations(among endpoints: [RemoteEndpoint], for groups: Set<String>)
    -> [AccessFilter.Destination]
  {
    var table = table
    for endpoint in endpoints {
      _ = table.add(
        endpoint.address, of: endpoint.service, endpoint.ports, limit: AccessCompiler.byteLimit)
    }
    let open = Self.part(of: table.destinations.filter { $0.addresses != nil }, for: groups)
    let listed = Set(open.flatMap { $0.addresses ?? [] })
    let rest = endpoints.map(\.address).filter { !listed.contains($0) }
    return rest.isEmpty ? open : open + [.init(addresses: rest, permits: [])]
  }

  /// Leaves out the permits of other groups.
  static func part(of all: [AccessFilter.Destination], for groups: Set<String>)
    -> [AccessFilter.Destination]
  {
    all.compactMap { destination in
      let permits = destination.permits.filter {
        groups.contains($0.group ?? AccessFilter.everyone)
      }
      return permits.isEmpty ? nil : .init(addresses: destination.addresses, permits: permits)
    }
  }
}

extension OutboundRules {
  /// The rules, ascending by name.
  public var json: JSON {
    .array(
      rules.values.joined().sorted { $0.name < $1.name }.map { rule in
        .object([
          "name": .string(rule.name), "group": rule.source.group.map { .string($0) },
          "service": .string(rule.service),
          "ports": rule.ports.isEmpty ? nil : .array(rule.ports.map { JSON($0.value) }),
        ])
      })
  }

  /// Reads `json`; `nil` if any part is not understood, because that could widen a rule.
  public init?(_ json: JSON) {
    let all = (json.array ?? []).prefix(SliceAccess.ruleLimit).map { item in
      AccessRule(
        name: item["name"]?.string ?? "", source: .init(group: item["group"]?.string),
        service: item["service"]?.string ?? "",
        ports: (item["ports"]?.array ?? []).map {
          PolicyPort(
            port: Int(UInt16(clamping: $0["port"]?.integer ?? 0)),
            transport: TransportProtocol(rawValue: $0["protocol"]?.string ?? "") ?? .tcp)
        })
    }
    self.init(all)
    guard self.json == json else { return nil }
  }
}
