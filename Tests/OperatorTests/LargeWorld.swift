import Base
import Controller
import Kubernetes
import Nodes
import Operator
import Replication
import Slices

/// A drained cluster with ordinary names and an access rule. It and cluster b export the same Services, of five Pods each.
struct LargeWorld {
  /// The cost of a change.
  struct Cost {
    /// The peer's requests.
    var writes = 0
    /// The nodes' writes of their status.
    var confirmations = 0
    /// The bytes of the events that every node gets, and of those that only one gets.
    var shared = 0
    var own: [String: Int] = [:]

    var mostBytes: Int { shared + (own.values.max() ?? 0) }
  }

  var world: NodeWorld
  let nodes: Int
  private var members: [[Int]] = []
  private var remotes: [[Int]] = []
  private var serial = 0

  private static let types: Set<ResourceType> = [
    .nodeNetworks, .nodeTables, .services, .endpointSlices, .serviceImports, .serviceExports,
  ]
  /// What an API server adds to an event: its type, and `managedFields` above all.
  private static let envelope = 900

  init(nodes: Int, exports: Int, fillsNodeCopies: Bool = false) throws {
    self.nodes = nodes
    world = try NodeWorld()
    world.peer = OperatorPeer("a", fillsNodeCopies: fillsNodeCopies, checksPlans: false)
    world.put(.namespaces, "", "shop", labels: [ObjectNames.slice: "bench"])
    for node in 0..<nodes { world.node("node\(node)", "192.168.\(node / 250).\(node % 250 + 1)") }
    world.gateway(0, "10.99.0.1")
    world.apply([
      RegisterWrite(path: "slice/bench/dns", value: ["ordinaryNames": true]),
      RegisterWrite(path: "slice/bench/access", value: ["mode": "Enforce"]),
      RegisterWrite(path: "cluster/a", value: ClusterAdmission(isDrained: true).value),
    ])
    allow(from: ["cluster": "*", "namespace": "shop"])
    for service in 0..<exports {
      let address = JSON.string("\(IPAddress(v4: 0x0a60_1000 + UInt32(service)))")
      let spec: JSON = [
        "ports": [["name": "http", "port": 80, "targetPort": 8080]], "ipFamilies": ["IPv4"],
        "clusterIP": address, "clusterIPs": [address],
      ]
      world.put(.services, "shop", "service-\(service)", ["spec": spec])
      world.put(.serviceExports, "shop", "service-\(service)")
      let own = (0..<5).map { _ in addPod() }
      members.append(own)
      remotes.append((0..<5).map { 5 * service + $0 })
      listPods(of: service)
      exportFromB(service)
    }
    try settle()
  }

  mutating func allow(from source: Value) {
    let rule: Value = ["name": "shop", "from": source, "to": ["service": "shop/*"]]
    world.apply([RegisterWrite(path: "slice/bench/access/shop", value: rule)])
  }

  private func address(ofPod number: Int) -> String {
    "\(IPAddress(v4: 0x0ac8_0000 + UInt32(number)))"
  }

  private mutating func addPod() -> Int {
    serial += 1
    world.pod("app-\(serial)", address(ofPod: serial), on: "node\(serial % nodes)")
    return serial
  }

  private mutating func listPods(of service: Int) {
    let endpoints = members[service].map { number -> JSON in
      [
        "addresses": [.string(address(ofPod: number))],
        "nodeName": .string("node\(number % nodes)"),
        "targetRef": ["kind": "Pod", "name": .string("app-\(number)")],
      ]
    }
    world.put(
      .endpointSlices, "shop", "service-\(service)",
      labels: [ObjectNames.serviceName: "service-\(service)"],
      [
        "addressType": "IPv4", "ports": [["name": "http", "port": 8080]],
        "endpoints": .array(endpoints),
      ])
  }

  private mutating func exportFromB(_ service: Int) {
    let export = ServiceExport(
      cluster: "b", service: ServiceName(namespace: "shop", name: "service-\(service)"),
      ports: [ServicePort(name: "http", port: 80, targetPort: 8080)])
    let endpoints = remotes[service].map {
      ServiceEndpoint(address: IPAddress(v4: 0x0a0b_2020 + UInt32($0)))
    }
    let path = "slice/bench/export/b/shop/service-\(service)"
    world.apply([
      RegisterWrite(scope: .slice("bench"), path: path, value: export.value),
      RegisterWrite(
        scope: .slice("bench"), path: path + "/0", value: ExportShard(endpoints: endpoints).value),
    ])
  }

  /// One step of a rollout: the new Pod, the EndpointSlice and the end of the old Pod are three events.
  mutating func replaceLocalPod(of service: Int) throws -> Cost {
    var cost = Cost()
    let (old, new) = (members[service].removeFirst(), addPod())
    try pass(&cost)
    members[service].append(new)
    listPods(of: service)
    try pass(&cost)
    world.remove(.pods, "shop", "app-\(old)")
    return try settle(cost)
  }

  mutating func replaceRemotePod(of service: Int) throws -> Cost {
    serial += 1
    remotes[service] = remotes[service].dropFirst() + [5 * remotes.count + serial % 1_000]
    exportFromB(service)
    return try settle()
  }

  /// Runs passes until all timers of a change have ended.
  @discardableResult
  mutating func settle(_ earlier: Cost = Cost()) throws -> Cost {
    var cost = earlier
    for pause in [Duration.milliseconds(100), .seconds(3), .seconds(8)] {
      try pass(&cost, after: pause)
      while try pass(&cost) {}
    }
    return cost
  }

  /// Runs a pass, carries out its requests, and confirms them. Returns true if anything was written.
  @discardableResult
  mutating func pass(_ cost: inout Cost, after pause: Duration = .milliseconds(100)) throws -> Bool
  {
    let actions = world.plan(Self.types, after: pause)
    for action in actions {
      try world.carryOut(action)
      cost.writes += 1
      let (name, size) = (action.id.key.name, (action.request.body?.count ?? 0) + Self.envelope)
      if action.id.type == .nodeTables { cost.shared += size }
      guard action.id.type == .nodeNetworks else { continue }
      world.acknowledge(name)
      cost.confirmations += 1
      cost.own[name, default: 0] += 2 * size
    }
    return !actions.isEmpty || !world.last.writes.isEmpty
  }
}
