internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// The endpoints in NodeNetworks that another process has written: the leader, or this peer before its restart.
struct InheritedEndpoints: Sendable {
  /// The endpoints, keyed by service, ascending by slice address.
  private(set) var endpoints: [ServiceName: [ExportedEndpoint]] = [:]
  private var byNode: [String: [IPAddress: PlacedEndpoint]] = [:]

  /// Returns one of `endpoints` as its node has it.
  func placed(_ endpoint: ExportedEndpoint) -> PlacedEndpoint? {
    byNode[endpoint.node]?[endpoint.address]
  }

  /// Reads the NodeNetworks that changed.
  mutating func update(_ written: WrittenNetworks, changed: Changes<ObjectID>) {
    let keys = changed.keys(
      of: .nodeNetworks, or: Set(written.parts.keys).union(byNode.keys).map { ObjectKey(name: $0) })
    var nodes: Set<String> = []
    var gained: [ServiceName: [ExportedEndpoint]] = [:]
    for key in keys {
      let found = (written.parts[key.name] ?? []).flatMap { slice in
        slice.endpoints.compactMap { PlacedEndpoint($0, slice: slice.name, node: key.name) }
      }
      let new = Dictionary(found.map { ($0.endpoint.address, $0) }) { $1 }
      let old = exchange(&byNode[key.name], with: new.isEmpty ? nil : new) ?? [:]
      guard old != new else { continue }
      nodes.insert(key.name)
      for service in old.values.map(\.endpoint.service) where gained[service] == nil {
        gained[service] = []
      }
      for endpoint in new.values.map(\.endpoint) {
        gained[endpoint.service, default: []].append(endpoint)
      }
    }
    for (service, new) in gained {
      let all = (endpoints[service] ?? []).filter { !nodes.contains($0.node) } + new
      endpoints[service] =
        all.isEmpty ? nil : all.sorted { ($0.address, $0.node) < ($1.address, $1.node) }
    }
  }
}

extension PlacedEndpoint {
  /// Reads an entry that `NodeNetworkPlanner` has written; `nil` if it names no service.
  fileprivate init?(_ entry: SlicePart.Endpoint, slice: String, node: String) {
    guard let service = entry.service else { return nil }
    let pod = entry.pod.split(separator: "/").map { String($0) }
    self.init(
      endpoint: ExportedEndpoint(
        slice: slice, service: service, address: entry.address, target: entry.target,
        ports: entry.ports, node: node, hostname: entry.hostname),
      pod: pod.count == 2 ? ObjectKey(namespace: pod[0], name: pod[1]) : nil,
      isOutside: entry.isOutside)
  }
}
