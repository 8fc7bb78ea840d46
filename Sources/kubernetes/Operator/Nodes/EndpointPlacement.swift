internal import Base
internal import Controller
internal import Kubernetes
internal import Slices

/// An exported endpoint on the node that serves it.
struct PlacedEndpoint: Hashable, Sendable {
  /// The endpoint, with the serving node as its `node`.
  var endpoint: ExportedEndpoint
  /// The Pod at the endpoint's real address; `nil` if none is known.
  var pod: ObjectKey?
  /// True if the real address is outside the cluster, and the node only forwards to it.
  var isOutside: Bool
}

/// Decides which node serves each endpoint of the controller's plan.
struct EndpointPlacement: Sendable {
  /// The facts of a cluster that placement depends on.
  struct Cluster {
    var pods: NodePods
    /// The addresses of all nodes.
    var hosts: [String: [IPAddress]]
    /// The nodes that do not answer.
    var away: Set<String>
    /// The slice of each namespace that takes part.
    var namespaces: [String: String]
    var inherited: InheritedEndpoints?
  }

  /// The endpoints that nodes gained and lost in an update.
  struct Difference {
    var added: [PlacedEndpoint] = []
    var removed: [PlacedEndpoint] = []
  }

  private var endpoints: [ServiceName: [PlacedEndpoint]] = [:]
  private var servicesByNode: [String: Set<ServiceName>] = [:]
  /// The services whose placement depends on Pods and Nodes: an endpoint names no node, or is withdrawn. Or it has a
  /// hostname, so its Pod sends from its address, and the watch of Pods can be the slower one.
  private var floating: Set<ServiceName> = []

  /// Returns the endpoints of a slice on a node, ascending by slice address.
  func endpoints(of slice: String, on node: String) -> [PlacedEndpoint] {
    (servicesByNode[node] ?? []).flatMap { endpoints[$0] ?? [] }
      .filter { $0.endpoint.node == node && $0.endpoint.slice == slice }
      .sorted { $0.endpoint.address < $1.endpoint.address }
  }

  /// Returns the endpoints of a slice on all nodes, ascending by slice address, one for each address.
  func endpoints(of slice: String) -> [PlacedEndpoint] {
    var seen: Set<IPAddress> = []
    return endpoints.values.joined().filter { $0.endpoint.slice == slice }
      .sorted { ($0.endpoint.address, $0.endpoint.node) < ($1.endpoint.address, $1.endpoint.node) }
      .filter { seen.insert($0.endpoint.address).inserted }
  }

  func endpoints(of service: ServiceName) -> [PlacedEndpoint] { endpoints[service] ?? [] }

  var services: [ServiceName] { Array(endpoints.keys) }

  func services(on node: String) -> Set<ServiceName> { servicesByNode[node] ?? [] }

  /// Places the endpoints of the services that changed.
  ///
  /// - Parameter mayMove: true if Pods or Nodes changed.
  mutating func update(
    _ changed: Changes<ServiceName>, mayMove: Bool, _ plan: ClusterPlan, in cluster: Cluster
  ) -> Difference {
    var difference = Difference()
    let services = changed.elements(or: Set(plan.endpoints.keys).union(endpoints.keys))
    for service in services.union(mayMove ? floating : []) {
      let (planned, old) = (plan.endpoints[service] ?? [], endpoints[service] ?? [])
      if planned.contains(where: {
        $0.node.isEmpty || !$0.hostname.isEmpty || plan.withdrawnEndpoints.contains($0.address)
      }) {
        floating.insert(service)
      } else {
        floating.remove(service)
      }
      let previous = Dictionary(old.map { ($0.endpoint.address, $0) }) { $1 }
      let new = planned.compactMap { endpoint in
        plan.withdrawnEndpoints.contains(endpoint.address)
          ? cluster.keep(endpoint, previous: previous[endpoint.address])
          : cluster.place(endpoint)
      }
      guard old != new else { continue }
      endpoints[service] = new.isEmpty ? nil : new
      for node in Set(old.map(\.endpoint.node)) {
        servicesByNode[node]?.remove(service)
        if servicesByNode[node]?.isEmpty == true { servicesByNode[node] = nil }
      }
      for node in Set(new.map(\.endpoint.node)) {
        servicesByNode[node, default: []].insert(service)
      }
      difference.added += Set(new).subtracting(old)
      difference.removed += Set(old).subtracting(new)
    }
    return difference
  }
}

extension EndpointPlacement.Cluster {
  fileprivate func place(_ endpoint: ExportedEndpoint) -> PlacedEndpoint? {
    let place = pods.place(of: endpoint.target)
    let home = endpoint.node.isEmpty ? place?.node : endpoint.node
    guard let node = home ?? carrier(to: endpoint.target) else { return nil }
    var placed = PlacedEndpoint(endpoint: endpoint, pod: place?.pod, isOutside: home == nil)
    placed.endpoint.node = node
    return placed
  }

  /// Returns a withdrawn endpoint at the place that this process or an earlier one gave it; `nil` if its workload is gone.
  fileprivate func keep(_ endpoint: ExportedEndpoint, previous: PlacedEndpoint?) -> PlacedEndpoint?
  {
    if let previous, previous.endpoint.target == endpoint.target {
      return isSameWorkload(previous) ? previous : nil
    }
    guard var placed = inherited?.placed(endpoint), isSameWorkload(placed) else { return nil }
    placed.pod = pods.place(of: endpoint.target)?.pod
    return placed
  }

  /// Returns the node that forwards to an address outside the cluster: the same node for as long as it answers.
  private func carrier(to address: IPAddress) -> String? {
    hosts.filter { node in
      !away.contains(node.key) && node.value.contains { $0.family == address.family }
    }.keys.min { StableHash.of("\($0) \(address)") < StableHash.of("\($1) \(address)") }
  }

  /// Returns true if a withdrawn endpoint's real address still belongs to the workload that was exported, and the
  /// workload still takes part in the slice. The address of a deleted Pod goes to another Pod.
  private func isSameWorkload(_ placed: PlacedEndpoint) -> Bool {
    let endpoint = placed.endpoint
    guard namespaces[endpoint.service.namespace] == endpoint.slice else { return false }
    guard let current = pods.place(of: endpoint.target)?.pod else {
      return placed.isOutside || hosts[endpoint.node]?.contains(endpoint.target) == true
    }
    // The Pod's watch can be slower than that of the EndpointSlice, so the Pod may not have been known.
    let isSame =
      placed.pod.map { $0 == current } ?? (current.namespace == endpoint.service.namespace)
    return isSame && pods[current]?.isOptedOut == false
  }
}
