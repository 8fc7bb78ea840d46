import Base
import Kubernetes
import NodeObjects
import Operator
import Planning
import Replication
import Slices

/// Cluster `a` with one node and one gateway, beside the exporters `b` and `c`.
struct RouteWorld {
  /// The data path, and what else decides how the cluster can deliver connections.
  enum Platform: String, CaseIterable {
    case agents, podOverlay, olderAgents, withoutKubeProxy, cilium, istio, unlabelled, gateways
    case noOverlay
  }

  /// One Service of the namespace `shop`.
  struct Kind {
    var name: String
    /// The fields in which the Service of cluster `a` differs from a plain one; `nil` if `a` has no Service.
    var spec: [String: JSON?]? = [:]
    var annotations: [String: String] = [:]
    var ports = [ServicePort(name: "http", port: 80, targetPort: 8080)]
    /// The ports of `c`, if they differ.
    var portsOfC: [ServicePort]?
    var isHeadless = false
    var hasAffinity = false
    var isExported = true
    var namespace = "shop"
  }

  enum Pods: CaseIterable { case ready, terminating, unready, none }

  var world: NodeWorld
  let platform: Platform
  let kinds: [Kind]
  /// What the agents report.
  private var translation: ClusterIPTranslation?

  private static let types: Set<ResourceType> = [
    .nodeNetworks, .nodeTables, .services, .endpointSlices, .serviceImports, .serviceExports,
  ]

  init(_ platform: Platform, _ kinds: [Kind]) throws {
    (self.platform, self.kinds) = (platform, kinds)
    let reports: [Platform: ClusterIPTranslation?] = [
      .olderAgents: nil, .cilium: .withoutKubeProxy, .gateways: .unknown,
    ]
    translation = reports[platform] ?? .afterAgent
    let overlay: SliceOverlay =
      platform == .noOverlay ? .none : platform == .podOverlay ? .pod : .service
    world = try NodeWorld(overlay: overlay, cidr: overlay == .none ? "" : "10.11.0.0/16")
    world.peer = OperatorPeer("a", usesGatewayPath: platform == .gateways)
    world.peer.heard = ["a", "b", "c"]
    try addSlice(overlay)
    addCluster()
    for number in kinds.indices {
      addService(number)
      setPods(.ready, of: number)
      for cluster in ["b", "c"] { export(number, from: cluster) }
    }
    try settle(for: 40)
  }

  private mutating func addSlice(_ overlay: SliceOverlay) throws {
    set("cluster/c", ClusterAdmission().value)
    for (block, cluster) in [(32, "b"), (48, "c")] {
      let pods = overlay == .none ? [IPPrefix("10.11.\(block).0/20")].compactMap { $0 } : []
      let info = ClusterInfo(certificateAuthority: [1], peers: [], ranges: .init(pods: pods))
      set("cluster/\(cluster)/info", info.value)
    }
    let manifest = SliceManifest(
      name: "bench",
      network: SliceNetwork(
        cidr: overlay == .none ? nil : IPPrefix("10.11.0.0/16"), maxClusters: 16,
        topology: .fullMesh, overlay: overlay),
      members: ["a", "b", "c"].enumerated().map {
        SliceMember(cluster: $1, namespaces: ["shop"] + ($1 == "a" ? [] : ["far"]), block: $0 + 1)
      }, dns: SliceDNS(ordinaryNames: true))
    world.apply(try SlicePlan(applying: manifest, to: world.registers).writes)
    setPolicy(nil)
  }

  private mutating func addCluster() {
    var labels = platform == .unlabelled ? [:] : [ObjectNames.slice: "bench"]
    if platform == .istio { labels["istio-injection"] = "enabled" }
    world.put(.namespaces, "", "shop", labels: labels)
    world.node("node0", "192.0.2.1")
    world.pod("client", "10.100.0.2", on: "node0")
    world.gateway(0, "10.100.9.1")
    world.objects[.configMaps] = ObjectStore()
    if platform == .cilium {
      world.put(
        .configMaps, "kube-system", "cilium-config", ["data": ["kube-proxy-replacement": "true"]])
    } else if platform == .olderAgents {
      world.objects.setServed(.nodeTables, false)
    } else if platform == .gateways {
      world.put(
        .deployments, NodeWorld.namespace, "starling-gateway-0",
        labels: [ObjectNames.component: ObjectNames.gatewayComponent],
        ["status": ["readyReplicas": 1]])
    }
  }

  mutating func set(_ path: String, _ value: Value?) {
    world.apply([RegisterWrite(path: path, value: value)])
  }

  mutating func setPolicy(_ policy: Value?) {
    set(
      "slice/bench/traffic", ["frontDoor": true, "policies": .list(policy.map { [$0] } ?? [])])
  }

  private static func json(_ ports: [ServicePort], _ number: KeyPath<ServicePort, UInt16>) -> JSON {
    .array(
      ports.map {
        [
          "name": .string($0.name), "port": .integer(Int64($0[keyPath: number])),
          "protocol": .string($0.transport.rawValue),
        ]
      })
  }

  private mutating func addService(_ number: Int) {
    let kind = kinds[number]
    guard let own = kind.spec else { return }
    let address = JSON.string(kind.isHeadless ? "None" : "10.96.0.\(number + 1)")
    let spec: [String: JSON?] = [
      "ports": Self.json(kind.ports, \.port), "ipFamilies": ["IPv4"], "clusterIP": address,
      "clusterIPs": [address], "selector": ["app": .string(kind.name)],
      "sessionAffinity": kind.hasAffinity ? "ClientIP" : nil,
    ]
    var service = KubernetesObject(
      .services, ObjectKey(namespace: "shop", name: kind.name),
      ["spec": .object(spec.merging(own) { $1 })])
    service.json["metadata"]?["annotations"] = .texts(kind.annotations)
    world.put(service, .services)
    if kind.isExported { world.put(.serviceExports, "shop", kind.name) }
  }

  mutating func setPods(_ pods: Pods, of number: Int, count: Int = 1) {
    let kind = kinds[number]
    guard kind.spec != nil else { return }
    let conditions: JSON = [
      "ready": .bool(pods == .ready), "serving": .bool(pods != .unready),
      "terminating": .bool(pods == .terminating),
    ]
    let endpoints = (0..<(pods == .none ? 0 : count)).map { place -> JSON in
      let (name, address) = ("\(kind.name)-\(place)", "10.100.\(place + 1).\(number + 1)")
      world.pod(name, address, on: "node0")
      return .object([
        "addresses": [.string(address)], "nodeName": "node0", "conditions": conditions,
        "hostname": kind.isHeadless ? .string(name) : nil,
        "targetRef": ["kind": "Pod", "namespace": "shop", "name": .string(name)],
      ])
    }
    world.put(
      .endpointSlices, "shop", "\(kind.name)-x", labels: [ObjectNames.serviceName: kind.name],
      [
        "addressType": "IPv4", "ports": Self.json(kind.ports, \.targetPort),
        "endpoints": .array(endpoints),
      ])
  }

  /// By default `b` has two endpoints, and `c` has one.
  mutating func export(
    _ number: Int, from cluster: String, count: Int? = nil,
    _ change: (inout ServiceEndpoint) -> Void = { _ in }
  ) {
    let (kind, isB) = (kinds[number], cluster == "b")
    var export = ServiceExport(
      cluster: cluster, service: ServiceName(namespace: kind.namespace, name: kind.name),
      type: kind.isHeadless ? .headless : .clusterSetIP,
      ports: isB ? kind.ports : kind.portsOfC ?? kind.ports,
      sessionAffinity: kind.hasAffinity ? .clientIP(timeoutSeconds: 10_800) : .none)
    export.answeredPorts = export.ports.filter { $0.transport == .tcp }.map(\.port).sorted()
    let endpoints = (0..<(count ?? (isB ? 2 : 1))).map { place in
      let address = (isB ? 0x0a0b_2100 : 0x0a0b_3100) + 256 * place + number + 1
      var endpoint = ServiceEndpoint(
        address: IPAddress(v4: UInt32(address)),
        hostname: kind.isHeadless ? "\(kind.name)-\(place)" : "")
      change(&endpoint)
      return endpoint
    }
    let path = "slice/bench/export/\(cluster)/\(export.service)"
    world.apply([
      RegisterWrite(scope: .slice("bench"), path: path, value: export.value),
      RegisterWrite(
        scope: .slice("bench"), path: path + "/0", value: ExportShard(endpoints: endpoints).value),
    ])
  }

  /// Lets the agents report another result of their probes.
  mutating func report(_ translation: ClusterIPTranslation?) {
    self.translation = translation
    for network in world.objects.all(.nodeNetworks) { acknowledge(network) }
  }

  private mutating func acknowledge(_ network: KubernetesObject) {
    var status = NodeAcknowledgement(generation: network.generation)
    status.hasKubeProxy = platform != .withoutKubeProxy && translation ?? .unknown <= .afterAgent
    status.translation = translation
    world.setStatus(status.patch, of: network.name)
  }

  /// Runs passes until nothing is written, and again after some seconds.
  mutating func settle(for seconds: Int = 0) throws {
    while try pass(after: .milliseconds(100)) {}
    guard seconds > 0 else { return }
    try pass(after: .seconds(seconds))
    try settle()
  }

  /// Returns true if anything was written.
  @discardableResult
  private mutating func pass(after pause: Duration) throws -> Bool {
    let actions = world.plan(Self.types, after: pause)
    for action in actions {
      try world.carryOut(action)
      guard var object = world.objects[action.id] else { continue }
      if action.id.type == .nodeNetworks {
        acknowledge(object)
      } else if object.spec["clusterIP"] == "10.96.1.1" {
        let address = JSON.string("10.97.0.\(StableHash.of(object.name) % 250 + 1)")
        object.json["spec"]?["clusterIP"] = address
        object.json["spec"]?["clusterIPs"] = [address]
        world.put(object, .services)
      }
    }
    return !actions.isEmpty || !world.last.writes.isEmpty
  }
}
