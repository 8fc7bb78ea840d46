internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// The cluster's nodes, Pods and gateways, and the settings of its slices that all nodes share.
struct ClusterLayout: Sendable {
  struct Slice: Hashable, Sendable {
    var name: String
    var overlay: SliceOverlay
    var cidr: IPPrefix
    var ipv6Cidr: IPPrefix?
    var block: IPPrefix
    var furtherBlocks: [IPPrefix]
    var network: UInt32
    var namespaces: [String]
    /// Ascending by replica.
    var gateways: [Gateway]
    var tunnelMTU: Int
    var traffic: SliceTraffic

    /// Returns true if a Pod can send into the slice from this address.
    func admits(_ address: IPAddress) -> Bool {
      ipv6Cidr != nil || address.family == cidr.network.family
    }
  }

  struct Gateway: Hashable, Sendable {
    var address: IPAddress
    /// The addresses of its Pod.
    var underlays: [IPAddress]
    /// Those of its node.
    var hosts: [IPAddress]
    /// True if this gateway has had no tunnel yet, and another gateway has.
    var isNew: Bool
  }

  /// What an update has changed.
  struct Difference {
    /// The nodes that changed, or whose Pods did.
    var nodes: Set<String> = []
    /// True if `slices` or `namespaces` changed.
    var isCommon = false
  }

  let cluster: String
  private(set) var pods: NodePods
  /// The internal addresses, keyed by node.
  private(set) var hosts: [String: [IPAddress]] = [:]
  /// The nodes that do not answer.
  private(set) var away: Set<String> = []
  /// The slice of each namespace that takes part.
  private(set) var namespaces: [String: String] = [:]
  private(set) var slices: [Slice] = []
  /// The slices in which each gateway Pod has had a tunnel.
  private var connected: [ObjectKey: Set<String>] = [:]
  private var frames = FrameSizes()

  /// - Parameter namespace: the peers' namespace, in which gateways run.
  init(cluster: String, namespace: String) {
    self.cluster = cluster
    pods = NodePods(namespace: namespace)
  }

  mutating func agePods(now: Instant) { pods.age(now: now) }

  mutating func update(
    _ view: ClustersetView, isViewChanged: Bool, _ objects: ClusterObjects,
    changed: Changes<ObjectID>, namespaces current: [String: String]
  ) -> Difference {
    if changed == .all { self = ClusterLayout(cluster: cluster, namespace: pods.namespace) }
    var out = Difference()
    let before = (pods.gateways, connected, gatewayHosts)
    for key in changed.keys(of: .nodes, or: objects[.nodes]?.keys ?? []) {
      let node = objects.get(K8s.Node.self, key)
      hosts[key.name] = node?.internalIPs
      if node?.isDown == true { away.insert(key.name) } else { away.remove(key.name) }
      out.nodes.insert(key.name)
    }
    for key in changed.keys(of: .pods, or: objects[.pods]?.keys ?? []) {
      out.nodes.formUnion(pods.update(key, objects.get(K8s.Pod.self, key)))
      if pods.gateways[key] == nil { connected[key] = nil }
    }
    readReports(objects, changed: changed)
    let areFramesChanged = frames.update(objects, changed: changed)
    out.isCommon = exchange(&namespaces, with: current) != current
    if changed == .all || isViewChanged || out.isCommon || areFramesChanged
      || before != (pods.gateways, connected, gatewayHosts)
    {
      let new = slices(in: view)
      if exchange(&slices, with: new) != new { out.isCommon = true }
    }
    return out
  }

  private var gatewayHosts: [ObjectKey: [IPAddress]] {
    pods.gateways.compactMapValues { hosts[$0.node] }
  }

  private mutating func readReports(_ objects: ClusterObjects, changed: Changes<ObjectID>) {
    for key in changed.keys(of: .sliceGateways, or: objects[.sliceGateways]?.keys ?? []) {
      guard let report = objects[ObjectID(.sliceGateways, key)].flatMap({ SliceGatewayReport($0) }),
        !report.reachable.isEmpty
      else { continue }
      let pod = ObjectKey(namespace: pods.namespace, name: report.pod)
      if pods.gateways[pod] != nil { connected[pod, default: []].insert(report.slice) }
    }
  }

  private func slices(in view: ClustersetView) -> [Slice] {
    var networks: Set<UInt32> = []
    return view.slices(of: cluster).compactMap { slice in
      guard slice.isActive(cluster), let network = slice.network,
        network.overlay != SliceOverlay.none, let cidr = network.cidr,
        let block = slice.member(cluster)?.block
      else { return nil }
      // Every peer computes the same number. After a collision, the slice with the later name takes the next number.
      var number = UInt32(truncatingIfNeeded: StableHash.of("\(cluster)/\(slice.name)")) & 0xff_ffff
      while number == 0 || !networks.insert(number).inserted { number = (number + 1) & 0xff_ffff }
      return Slice(
        name: slice.name, overlay: network.overlay, cidr: cidr, ipv6Cidr: network.ipv6Cidr,
        block: block, furtherBlocks: slice.member(cluster)?.furtherBlocks ?? [], network: number,
        namespaces: namespaces.filter { $0.value == slice.name }.keys.sorted(),
        gateways: gateways(of: slice.name, in: block), tunnelMTU: frames.mtu(of: slice.name),
        traffic: slice.traffic)
    }
  }

  /// Returns the gateways of a slice, with one Pod for each replica.
  func gateways(of slice: String, in block: IPPrefix) -> [Gateway] {
    var found: [Int: (underlays: [IPAddress], node: String, isNew: Bool)] = [:]
    for (key, pod) in pods.gateways.sorted(by: { $0.key < $1.key }) {
      guard let gateway = pod.gateway, gateway.slice.isEmpty || gateway.slice == slice,
        !pod.addresses.isEmpty
      else { continue }
      if found[gateway.replica] == nil {
        found[gateway.replica] = (
          pod.addresses, pod.node, isNew: connected[key]?.contains(slice) != true
        )
      }
    }
    let areAllNew = found.values.allSatisfy(\.isNew)
    return found.sorted { $0.key < $1.key }.compactMap { replica, pod in
      AddressAllocator.gateway(replica, in: block).map {
        Gateway(
          address: $0, underlays: pod.underlays, hosts: hosts[pod.node] ?? [],
          isNew: pod.isNew && !areAllNew)
      }
    }
  }
}

extension [ClusterLayout.Gateway] {
  /// Returns the gateways as a node sees them: both ends of a VXLAN packet need addresses of the same family.
  ///
  /// - Parameter leaders: the node's part as the leader has written it, if this peer follows. Only the leader may remember
  ///   that a gateway once had a tunnel.
  func neighbours(of underlay: IPAddress, leaders: SlicePart?) -> [Neighbour] {
    compactMap { gateway in
      gateway.underlays.first { $0.family == underlay.family }.map {
        Neighbour(
          address: gateway.address, underlay: $0,
          isNew: leaders?.isNewGateway(at: $0) ?? gateway.isNew,
          node: gateway.hosts.first { $0.family == underlay.family })
      }
    }
  }
}
