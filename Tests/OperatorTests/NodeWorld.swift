import Base
import Controller
import Kubernetes
import Nodes
import Operator
import Planning
import Replication
import Slices

/// One cluster with nodes, Pods, gateways and exports, and its peer.
struct NodeWorld {
  let cluster: String
  var objects = ClusterObjects()
  var peer: OperatorPeer
  var registers = RegisterTable()
  var now = Now(instant: .zero, wallMilliseconds: 1_790_000_000_000)
  /// The latest pass.
  private(set) var last = OperatorPeer.Pass()
  /// The Events about the slice during the last `settle`.
  private(set) var statements: [String] = []
  /// The exported services as the operator has read them.
  private var services: [ServiceName: LocalService] = [:]
  private var clock: UInt64 = 0
  private var uids = 0

  static let namespace = OperatorPeer.namespace

  init(
    _ cluster: String = "a", slice: String = "bench", overlay: SliceOverlay = .service,
    cidr: String = "10.11.0.0/16"
  ) throws {
    self.cluster = cluster
    peer = OperatorPeer(cluster)
    for name in ["a", "b"] {
      let info = ClusterInfo(certificateAuthority: [1], peers: [], ranges: ClusterRanges())
      apply([
        RegisterWrite(path: "cluster/\(name)", value: ClusterAdmission().value),
        RegisterWrite(path: "cluster/\(name)/info", value: info.value),
      ])
    }
    let manifest = SliceManifest(
      name: slice,
      network: SliceNetwork(
        cidr: IPPrefix(cidr), maxClusters: 16, topology: .fullMesh, overlay: overlay),
      members: [
        SliceMember(cluster: "a", namespaces: ["shop"], block: 1),
        SliceMember(cluster: "b", namespaces: ["shop"], block: 2),
      ])
    apply(try SlicePlan(applying: manifest, to: registers).writes)
    let types: [ResourceType] = [
      .namespaces, .services, .endpointSlices, .serviceExports, .serviceImports, .pods, .nodes,
      .nodeNetworks, .nodeTables, .sliceGateways,
    ]
    for type in types { objects[type] = ObjectStore() }
    put(.namespaces, "", "shop")
    put(.namespaces, "", "other")
  }

  mutating func apply(_ writes: [RegisterWrite]) {
    for write in writes {
      clock += 1
      registers[write.path, write.scope] = write.value.map {
        Register(value: $0, time: HybridTime(milliseconds: clock))
      }
      peer.changedRegisters.formUnion(.only([RegisterName(scope: write.scope, path: write.path)]))
    }
  }

  mutating func put(_ object: KubernetesObject, _ type: ResourceType) {
    objects.put(object, type)
    peer.changedObjects.formUnion(.only([ObjectID(type, object.key)]))
  }

  mutating func put(
    _ type: ResourceType, _ namespace: String, _ name: String, labels: [String: String] = [:],
    _ members: [String: JSON?] = [:]
  ) {
    var object = KubernetesObject(type, ObjectKey(namespace: namespace, name: name), members)
    uids += 1
    object.json["metadata"]?["uid"] = .string("uid-\(uids)")
    if !labels.isEmpty { object.json["metadata"]?["labels"] = .texts(labels) }
    put(object, type)
  }

  mutating func remove(_ type: ResourceType, _ namespace: String, _ name: String) {
    let id = ObjectID(type, ObjectKey(namespace: namespace, name: name))
    objects.remove(id)
    peer.changedObjects.formUnion(.only([id]))
  }

  mutating func node(_ name: String, _ addresses: String...) {
    let items = addresses.map { JSON.object(["type": "InternalIP", "address": .string($0)]) }
    put(.nodes, "", name, ["status": ["addresses": .array(items)]])
  }

  mutating func pod(
    _ name: String, _ addresses: String..., on node: String, in namespace: String = "shop",
    labels: [String: String] = [:], phase: String = "Running", isHost: Bool = false
  ) {
    pod(
      name, addresses: addresses, on: node, in: namespace, labels: labels, phase: phase,
      isHost: isHost)
  }

  mutating func pod(
    _ name: String, addresses: [String], on node: String, in namespace: String = "shop",
    labels: [String: String] = [:], phase: String = "Running", isHost: Bool = false
  ) {
    put(
      .pods, namespace, name, labels: labels,
      [
        "spec": ["nodeName": .string(node), "hostNetwork": .bool(isHost)],
        "status": [
          "phase": .string(phase), "podIPs": .array(addresses.map { ["ip": .string($0)] }),
        ],
      ])
  }

  mutating func gateway(_ replica: Int, _ address: String, _ other: String? = nil) {
    pod(
      "gateway-\(replica)", addresses: [address] + (other.map { [$0] } ?? []), on: "node0",
      in: Self.namespace,
      labels: [
        ObjectNames.component: ObjectNames.gatewayComponent,
        ObjectNames.gatewayReplica: "\(replica)",
      ])
  }

  /// What a gateway's feed says of its tunnel.
  mutating func report(_ replica: Int, _ state: TunnelState, pathSize: Int64? = nil) {
    var tunnel = TunnelReport(remote: "b", replica: "0", state: state)
    tunnel.figures[.pathSize] = pathSize
    put(
      .sliceGateways, "", "bench.\(replica)",
      [
        "spec": ["slice": "bench", "gateway": .string("\(replica)")],
        "status": [
          "pod": .string("gateway-\(replica)"), "reported": "2026-01-01T00:00:00Z",
          "tunnels": [tunnel.json],
        ],
      ])
  }

  /// A Service with one Pod, exported.
  ///
  /// - Parameter pod: which it is, where the endpoint says it.
  mutating func export(
    _ name: String, _ address: String, on node: String, pod: String? = nil
  ) {
    let target = pod.map { JSON.object(["kind": "Pod", "name": .string($0)]) }
    let isV6 = address.contains(":")
    put(
      .services, "shop", name,
      [
        "spec": [
          "ports": [["name": "http", "port": 80]], "clusterIP": isV6 ? "fd96::9" : "10.96.0.9",
          "ipFamilies": [isV6 ? "IPv6" : "IPv4"],
        ]
      ])
    put(
      .endpointSlices, "shop", "\(name)-x", labels: [ObjectNames.serviceName: name],
      [
        "addressType": isV6 ? "IPv6" : "IPv4", "ports": [["name": "http", "port": 80]],
        "endpoints": [
          .object([
            "addresses": [.string(address)], "nodeName": .string(node), "targetRef": target,
          ])
        ],
      ])
    put(.serviceExports, "shop", name)
  }

  /// Runs one pass of the peer, and applies its writes to the registers.
  ///
  /// - Returns: the requests for objects of these types.
  @discardableResult
  mutating func plan(
    _ types: Set<ResourceType> = [.nodeNetworks], after duration: Duration = .milliseconds(100)
  ) -> [ObjectDiffer.Action] {
    now.instant = now.instant + duration
    now.wallMilliseconds += UInt64(duration.nanoseconds / 1_000_000)
    last = peer.pass(objects, registers, now: now)
    apply(last.writes)
    services = services.filter { !last.local.compared.contains($0.key) }
    for service in last.local.services?.services ?? [] { services[service.service] = service }
    return last.actions.filter { types.contains($0.id.type) }
  }

  /// Runs one pass, and carries out its requests for objects of these types.
  ///
  /// - Returns: names of objects that were written.
  @discardableResult
  mutating func settle(
    _ types: Set<ResourceType> = [.nodeNetworks], after duration: Duration = .milliseconds(100)
  ) throws -> [String] {
    let actions = plan(types, after: duration)
    statements = last.events.filter {
      $0["type"] == "Warning" && $0.at("regarding", "kind") == "Slice"
    }.map { "\($0.at("regarding", "name")?.string ?? ""): \($0["note"]?.string ?? "")" }
    // NodeNetworks go with the NodeTables.
    let tables = last.actions.filter { $0.id.type == .nodeTables && types.contains(.nodeNetworks) }
    for action in tables + actions { try carryOut(action) }
    return actions.map(\.id.key.name)
  }

  /// Carries a request out as a server does that has no rules.
  mutating func carryOut(_ action: ObjectDiffer.Action) throws {
    if action.kind == .delete {
      return remove(action.id.type, action.id.key.namespace, action.id.key.name)
    }
    if action.request.contentType == APIRequest.mergePatch, var old = objects[action.id] {
      for member in try JSON(parsing: action.request.body ?? []).members ?? []
      where member.name != "metadata" {
        old.json[member.name] = member.value
      }
      return put(old, action.id.type)
    }
    guard let body = action.request.body, var object = KubernetesObject(try JSON(parsing: body))
    else { return }
    let old = objects[action.id]
    if action.kind == .status {
      guard var old else { return }
      old.json["status"] = object.json["status"]
      return put(old, action.id.type)
    }
    if action.id.type == .services, object.spec["clusterIP"] == nil {
      object.json["spec"]?["clusterIP"] = "10.96.1.1"
      object.json["spec"]?["clusterIPs"] = ["10.96.1.1"]
    }
    uids += 1
    object.json["status"] = old?.json["status"]
    object.json["metadata"]?["uid"] = .string(old?.uid ?? "uid-\(uids)")
    object.json["metadata"]?["generation"] = .integer((old?.generation ?? 0) + 1)
    put(object, action.id.type)
  }

  /// The peer begins again, with what its store had or without.
  mutating func restart(keeping isKept: Bool = true) {
    peer = OperatorPeer(cluster, allocators: isKept ? allocators : [:])
  }

  var allocators: [String: AddressAllocator] { peer.allocators }

  func network(of node: String) -> KubernetesObject? {
    objects[ObjectID(.nodeNetworks, ObjectKey(name: node))]
  }

  mutating func setStatus(_ status: JSON, of node: String) {
    guard var network = network(of: node) else { return }
    network.json["status"] = .object(
      Dictionary(
        uniqueKeysWithValues: (status.members ?? []).filter { $0.value != .null }.map {
          ($0.name, Optional($0.value))
        }))
    put(network, .nodeNetworks)
  }

  /// The agents of these nodes apply their current NodeNetworks.
  mutating func acknowledge(_ nodes: String..., unserved: [String: String] = [:]) {
    for node in nodes {
      let generation = network(of: node)?.generation
      setStatus(NodeAcknowledgement(generation: generation, unserved: unserved).patch, of: node)
    }
  }

  /// Returns the endpoints that the registers have for a cluster.
  func published(by cluster: String) -> [ServiceEndpoint] {
    ClustersetView(registers).slices.values.flatMap(\.exports).filter { $0.cluster == cluster }
      .flatMap(\.endpoints)
  }

  var networks: [String: JSON] {
    objects.all(.nodeNetworks).reduce(into: [:]) { $0[$1.name] = $1.spec }
  }

  /// Returns the document that a new feed would write; `nil` if it would wait.
  func document(of subject: NodeComposer.Subject) throws -> NodeDocument? {
    var (composer, objects) = (NodeComposer(subject, checksConsent: false), objects)
    objects[.neighbours] = objects[.nodeNetworks]
    return try composer.compose(objects, changed: .all).map {
      try NodeDocument(JSON(parsing: $0.bytes))
    }
  }

  /// Why services are not exported.
  var refusals: [String] { peer.core.refusals.map { "\($0.service): \($0.reason)" } }

  func export(of name: String) -> LocalService? {
    services[ServiceName(namespace: "shop", name: name)]
  }

  /// Of the only slice.
  func slice(on node: String) -> JSON { networks[node]?["slices"]?.array?.first ?? .null }

  func texts(_ field: String, on node: String) -> [String] {
    (slice(on: node)[field]?.array ?? []).compactMap { $0.string ?? $0["target"]?.string }
  }
}
