internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// Tracks the endpoints that their nodes do not serve yet. A node serves an endpoint once its agent has acknowledged a
/// generation of the NodeNetwork that lists the endpoint.
struct EndpointRollout: Sendable {
  private struct Awaited: Sendable {
    var endpoint: ExportedEndpoint
    /// The generation from which on all that were seen have listed the endpoint. A write that was under way can lack it.
    var generation: Int64?
    var lastSeen: Int64?
  }

  /// True once any agent of the cluster has acknowledged a NodeNetwork. From then on every node is awaited, also a new
  /// node and one whose agent restarts. A cluster without agents has no data path of ours to wait for.
  private(set) var hasAgents = false
  /// The endpoints, keyed by node, then by slice address.
  private var awaited: [String: [IPAddress: Awaited]] = [:]

  /// The slice addresses of the endpoints that are not served.
  var unserved: [ServiceName: Set<IPAddress>] {
    awaited.values.flatMap(\.values).reduce(into: [:]) {
      $0[$1.endpoint.service, default: []].insert($1.endpoint.address)
    }
  }

  /// Looks for agents in the NodeNetworks that changed.
  mutating func findAgents(in objects: ClusterObjects, changed: Changes<ObjectID>) {
    guard !hasAgents else { return }
    hasAgents = changed.keys(of: .nodeNetworks, or: objects[.nodeNetworks]?.keys ?? []).contains {
      objects.get(K8s.NodeNetwork.self, $0)?.acknowledgement.generation != nil
    }
  }

  /// Awaits new endpoints, and reads the agents' acknowledgements.
  mutating func update(_ difference: EndpointPlacement.Difference, _ objects: ClusterObjects) {
    guard hasAgents else { return }
    for endpoint in difference.removed.map(\.endpoint) {
      awaited[endpoint.node]?[endpoint.address] = nil
    }
    for endpoint in difference.added.map(\.endpoint) {
      awaited[endpoint.node, default: [:]][endpoint.address] = Awaited(endpoint: endpoint)
    }
    for (node, endpoints) in awaited {
      let network = objects.get(K8s.NodeNetwork.self, ObjectKey(name: node))
      let left = network.map { Self.unserved(endpoints, by: $0) } ?? endpoints
      awaited[node] = left.isEmpty ? nil : left
    }
  }

  /// The same for a cluster in which each ready gateway serves all endpoints.
  mutating func update(
    _ difference: EndpointPlacement.Difference, _ objects: ClusterObjects, gateways: Set<String>
  ) {
    func copies(_ endpoints: [PlacedEndpoint]) -> [PlacedEndpoint] {
      gateways.flatMap { name in
        endpoints.map { placed in
          var copy = placed
          copy.endpoint.node = name
          return copy
        }
      }
    }
    awaited = awaited.filter { gateways.contains($0.key) }
    update(.init(added: copies(difference.added), removed: copies(difference.removed)), objects)
  }

  private static func unserved(
    _ endpoints: [IPAddress: Awaited], by network: K8s.NodeNetwork
  ) -> [IPAddress: Awaited] {
    let acknowledgement = network.acknowledgement
    // The agent of release 0.1.0 reports conditions, and acknowledges nothing.
    if acknowledgement.generation == nil, network.hasAgentReport { return [:] }
    let isDue = endpoints.values.contains {
      $0.generation == nil || $0.lastSeen != network.generation
    }
    let targets = isDue ? targets(in: network) : [:]
    return endpoints.compactMapValues { awaited in
      var awaited = awaited
      if isDue {
        let isListed = targets[awaited.endpoint.address] == awaited.endpoint.target
        awaited.generation = isListed ? awaited.generation ?? network.generation : nil
        awaited.lastSeen = network.generation
      }
      guard let generation = awaited.generation, let applied = acknowledgement.generation,
        acknowledgement.unserved[awaited.endpoint.slice] == nil
      else { return awaited }
      // An object that was created again counts from 1.
      return applied < min(generation, network.generation) ? awaited : nil
    }
  }

  /// Returns the real addresses that a NodeNetwork lists, keyed by slice address.
  private static func targets(in network: K8s.NodeNetwork) -> [IPAddress: IPAddress] {
    var out: [IPAddress: IPAddress] = [:]
    for endpoint in network.slices.flatMap(\.endpoints) { out[endpoint.address] = endpoint.target }
    return out
  }
}
