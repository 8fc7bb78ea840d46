internal import Base
internal import Controller
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// Decides which endpoints send from their own slice address, and which Pods have to wait for theirs.
///
/// A connection keeps its first source address. So a new Pod that will be an endpoint with a hostname stays out of the slice
/// until its EndpointSlice lists it. Its first packets are dropped, and TCP sends them again.
struct NodeMembers: Sendable {
  /// How long a Pod with an address waits at most. Its Service may never select it.
  static let waitingTime: Duration = .seconds(10)

  /// The endpoints of a node that send from their own address, and the Pods that wait to become such endpoints.
  struct Found {
    /// Keyed by slice address.
    var sources: [IPAddress: MemberSource] = [:]
    var waiting: Set<ObjectKey> = []
  }

  private struct Node: Sendable {
    /// The end of each Pod's waiting time; `distantFuture` while it has no address.
    var ends: [ObjectKey: Instant] = [:]
    /// The services whose endpoints in other clusters the node has to know.
    var followed: Set<ServiceName> = []
  }

  private var nodes: [String: Node] = [:]
  private var previous: [ObjectKey: Instant] = [:]
  private var withdrawn: Set<IPAddress> = []
  private var now = Instant.distantFuture

  /// The time at which the next Pod stops waiting.
  var deadline: Instant? {
    nodes.values.flatMap(\.ends.values).filter { $0 > now && $0 != .distantFuture }.min()
  }

  /// Begins a pass, and returns the nodes that have to be planned again.
  ///
  /// - Parameter imports: the services that may have changed in any cluster.
  mutating func update(
    _ plan: ClusterPlan, _ placement: EndpointPlacement, imports: Set<ServiceName>, now: Instant
  ) -> Set<String> {
    let last = exchange(&self.now, with: now)
    var out = Set(
      nodes.filter { _, node in
        node.ends.values.contains { last < $0 && $0 <= now }
          || !node.followed.isDisjoint(with: imports)
      }.keys)
    let shifted = exchange(&withdrawn, with: plan.withdrawnEndpoints).symmetricDifference(withdrawn)
    guard !shifted.isEmpty else { return out }
    for service in plan.changedServices.elements(or: Set(plan.endpoints.keys)) {
      for endpoint in placement.endpoints(of: service).map(\.endpoint)
      where !endpoint.hostname.isEmpty && shifted.contains(endpoint.address) {
        out.insert(endpoint.node)
      }
    }
    return out
  }

  /// Begins to plan a node. Call `find` for each of its slices afterwards.
  mutating func begin(_ node: String) { previous = nodes.removeValue(forKey: node)?.ends ?? [:] }

  mutating func find(in slice: ClusterLayout.Slice, on node: String, _ pass: NodePass) -> Found {
    var out = Found(
      sources: sources(
        among: pass.placement.endpoints(of: slice.name, on: node), on: node,
        own: pass.layout.hosts[node] ?? [], in: pass.plan.view.slices[slice.name]))
    // A Pod that can send already goes on, also when its Service is exported later.
    let settled = Set(
      out.sources.values.map(\.target) + (pass.written[node, slice.name]?.sources ?? []))
    for (key, pod) in pass.layout.pods.pods(on: node)
    where pass.layout.namespaces[key.namespace] == slice.name {
      guard let name = pod.namingService, !pod.isOptedOut,
        pass.services.index.isExported(ServiceName(namespace: key.namespace, name: name)),
        settled.isDisjoint(with: pod.addresses),
        pod.addresses.isEmpty || pod.addresses.contains(where: slice.admits)
      else { continue }
      if waits(key, pod) { out.waiting.insert(key) }
    }
    return out
  }

  /// Returns the sources of a node's endpoints in one slice, keyed by slice address.
  ///
  /// - Parameter own: the node's addresses.
  private mutating func sources(
    among endpoints: [PlacedEndpoint], on node: String, own: [IPAddress], in slice: SliceView?
  ) -> [IPAddress: MemberSource] {
    // An EndpointSlice can list any address, and must not change how the Pods of another namespace send.
    let members = endpoints.filter { placed in
      let endpoint = placed.endpoint
      return !withdrawn.contains(endpoint.address)
        && placed.pod.map { $0.namespace == endpoint.service.namespace }
          ?? own.contains(endpoint.target)
    }.map(\.endpoint)
    let sources = Dictionary(MemberSource.all(of: members, in: slice).map { ($0.address, $0) }) {
      $1
    }
    for endpoint in members where sources[endpoint.address]?.peers.isEmpty == false {
      nodes[node, default: Node()].followed.insert(endpoint.service)
    }
    return sources
  }

  /// Returns true if a Pod that expects a slice address of its own, and has not sent yet, has to wait.
  private mutating func waits(_ key: ObjectKey, _ pod: NodePods.Pod) -> Bool {
    let end =
      pod.addresses.isEmpty
      ? .distantFuture : min(previous[key] ?? .distantFuture, now + Self.waitingTime)
    nodes[pod.node, default: Node()].ends[key] = end
    return now < end
  }
}
