public import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// The NodeNetworks of all nodes. A gateway follows them, and so does a node whose cluster has no NodeTables.
public struct Neighbourhood: Sendable {
  private let type: ResourceType
  private var specs: [String: NodeNetworkSpec] = [:]
  /// The parts as neighbours, keyed by node, then by slice.
  private var neighbours: [String: [String: Neighbour]] = [:]
  /// The keys of `specs`, ascending.
  private var names: [String] = []

  /// Grows whenever a spec may have changed.
  public private(set) var version = 0

  /// Nodes of which something is taken.
  public static let limit = 16_384

  init(_ type: ResourceType) { self.type = type }

  var count: Int { names.count }

  /// Reads the objects that changed. Of a damaged one, the last version stays.
  mutating func update(_ objects: ClusterObjects, changed: Changes<ObjectID>) {
    if changed == .all || objects[type] == nil {
      (specs, neighbours, names, version) = ([:], [:], [], version + 1)
    }
    var hasOtherNames = false
    for key in changed.keys(of: type, or: objects[type]?.keys ?? []) {
      let old = specs[key.name]
      let spec = objects[ObjectID(type, key)].flatMap { (try? NodeNetworkSpec($0.spec)) ?? old }
      guard old != spec else { continue }
      (specs[key.name], version) = (spec, version + 1)
      hasOtherNames = hasOtherNames || old == nil || spec == nil
      neighbours[key.name] = spec.map { spec in
        Dictionary(spec.slices.map { ($0.name, $0.neighbour(at: spec.underlay)) }) { $1 }
      }
    }
    if hasOtherNames { names = Array(specs.keys.sorted().prefix(Self.limit)) }
  }

  /// Returns the nodes that have the slice as `part` has it.
  func nodes(beside part: SlicePart) -> [Neighbour] {
    names.compactMap { name in
      let isSame = specs[name]?.slices.contains {
        $0.name == part.name && $0.block == part.block && $0.network == part.network
      }
      return isSame == true ? neighbours[name]?[part.name] : nil
    }
  }

  /// Returns the spec of the gateway with this address; `nil` if no NodeNetwork knows it. Its `gateway` is set if it has a
  /// NodeNetwork of its own, with all Pods of the cluster.
  func gateway(_ underlay: IPAddress) -> NodeNetworkSpec? {
    guard !specs.values.contains(where: { $0.gateway != nil }) else {
      return names.lazy.compactMap { specs[$0] }.first { $0.underlay == underlay }
    }
    var parts: [String: SlicePart] = [:]
    for name in names {
      for slice in specs[name]?.slices ?? [] where parts[slice.name] == nil {
        guard let own = slice.gateways.first(where: { $0.underlay == underlay }) else { continue }
        var part = SlicePart(
          name: slice.name, overlay: slice.overlay, cidr: slice.cidr, block: slice.block,
          nodeAddress: own.address, network: slice.network, tunnelMTU: slice.tunnelMTU)
        (part.ipv6Cidr, part.gateways) = (slice.ipv6Cidr, slice.gateways)
        part.furtherBlocks = slice.furtherBlocks
        parts[slice.name] = part
      }
    }
    let sorted = parts.sorted { $0.key < $1.key }.map(\.value)
    return sorted.isEmpty ? nil : NodeNetworkSpec(underlay: underlay, slices: sorted)
  }

  /// This cluster's exported services and their addresses in its slices, for a gateway that counts its traffic: ascending by
  /// slice and service, with the addresses ascending.
  public var services: [JSON] {
    var found: [String: [ServiceName: Set<IPAddress>]] = [:]
    for slice in specs.values.lazy.flatMap(\.slices) {
      for endpoint in slice.endpoints {
        guard let service = endpoint.service else { continue }
        found[slice.name, default: [:]][service, default: []].insert(endpoint.address)
      }
    }
    return found.sorted { $0.key < $1.key }.flatMap { slice, services in
      services.sorted { $0.key < $1.key }.map { service, addresses -> JSON in
        [
          "slice": .string(slice), "namespace": .string(service.namespace),
          "name": .string(service.name),
          "addresses": .array(addresses.sorted().map { .string("\($0)") }),
        ]
      }
    }
  }
}
