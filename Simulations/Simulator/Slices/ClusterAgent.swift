internal import Base
internal import Controller
internal import Kubernetes
internal import Membership
internal import Naming
internal import Peer
internal import Replication
internal import Slices
internal import Tunnel

/// A simulated cluster beside its peer: the controller, the services that its API server exports, and its name server.
final class ClusterAgent {
  let cluster: String
  var view: ClustersetView { controller.view }
  private(set) var decision: Controller.Decision?
  private let number: UInt32
  private let endpoint: IPEndpoint
  /// Its addresses are on the cluster's disk: an endpoint keeps its own after a restart.
  private var controller: Controller
  private let gateways: GatewayPlanner
  private var local = LocalServices()
  private(set) var leaves: [GatewayPlanner.Place: GatewayPlanner.Leaf] = [:]

  /// The slices of a rehearsal, with the namespace that takes part in each.
  static let slices = [("blue", "shop"), ("green", "lab")]
  /// A service that every cluster exports into each of its slices, for which each uses its own endpoints.
  static let ownService = "own"

  init(cluster: String, number: Int, genesis: Genesis) {
    controller = Controller(.init(cluster: cluster, zones: genesis.zones))
    gateways = GatewayPlanner(.init(cluster: cluster, clusterSet: genesis.id))
    self.cluster = cluster
    self.number = UInt32(truncatingIfNeeded: number & 0xff)
    endpoint = IPEndpoint(IPAddress(v4: 0xc0a8_0001 | self.number << 8), port: 7_900)
  }

  /// The export of a slice's service, as the API server calls it.
  static func key(_ slice: (String, String)) -> ObjectKey {
    ObjectKey(namespace: slice.1, name: slice.0)
  }

  /// Endpoint counts by service; `nil` where one is not known yet: then nothing is said of any.
  private func services(_ endpoints: (ObjectKey) -> Int?) -> LocalServices? {
    var services: [LocalService] = []
    for (index, slice) in Self.slices.enumerated() {
      guard let count = endpoints(Self.key(slice)) else { return nil }
      guard count > 0 else { continue }
      services.append(
        LocalService(
          service: ServiceName(namespace: slice.1, name: slice.0), ports: [],
          endpoints: (1...count).map {
            .init(
              address: IPAddress(
                v4: 0xc0a9_0000 | number << 8 | UInt32(truncatingIfNeeded: 16 * index + $0)))
          },
          export: .init(slice: slice.0, headless: true)))
      services.append(
        LocalService(
          service: ServiceName(namespace: slice.1, name: Self.ownService),
          ports: [ServicePort(name: "http", port: 80)],
          endpoints: [
            .init(
              address: IPAddress(
                v4: 0xc0a9_0000 | number << 8 | UInt32(truncatingIfNeeded: 16 * index + 15)))
          ], export: .init(slice: slice.0)))
    }
    return LocalServices(services: services)
  }

  /// Reads all registers again, as after a start.
  func rebuild(from state: ReplicatedState) {
    controller.follow(nil, from: StateRegisters(state: state))
  }

  /// Whether following every change came to what reading all at once comes to.
  func hasFollowed(_ state: ReplicatedState) -> Bool {
    let other = ClustersetView(StateRegisters(state: state))
    return view.slices == other.slices && view.clusters == other.clusters
  }

  func update(_ paths: [String], from state: ReplicatedState) {
    controller.follow(paths, from: StateRegisters(state: state))
  }

  /// One pass of the controller.
  ///
  /// - Parameters:
  ///   - present: clusters that answer. Membership stands in for the tunnels' probes, which notice more, and sooner.
  ///   - endpoints: of each exported service; `nil` while that is not known.
  /// - Returns: what this cluster has to say in its slices now.
  func reconcile(
    _ peer: Peer, present: Set<String>, endpoints: (ObjectKey) -> Int?, now: Now
  ) -> [LocalRegister] {
    controller.isConfirmed = peer.isConfirmed
    controller.reach(heard: present, tunnels: [:], now: now.wallMilliseconds)
    var local = LocalCluster(services: services(endpoints))
    local.gateways = [
      LocalGateway(replica: "0", endpoints: [endpoint], key: [UInt8](repeating: 7, count: 32))
    ]
    local.replicas = ["0"]
    local.clients = .all
    let decision = controller.reconcile(
      local, from: StateRegisters(state: peer.state), now: now.wallMilliseconds)
    self.decision = decision
    self.local = local.services ?? LocalServices()
    return (decision.exportWrites + decision.gatewayWrites).map {
      LocalRegister(scope: $0.scope, path: $0.path, value: $0.value)
    }
  }

  /// Returns the packet rules that follow from the last pass.
  func rules() -> [NodeSlice] { controller.rules(for: local, decision?.endpoints ?? []) }

  /// Returns the real addresses of the endpoints in a namespace.
  func workloads(in namespace: String) -> Set<IPAddress> {
    Set(
      local.services.filter { $0.service.namespace == namespace }.flatMap(\.endpoints).map(
        \.address))
  }

  /// Renews the gateway's certificates and returns its plan. A certificate is the text of its URI.
  func gatewayPlan(now milliseconds: UInt64) -> GatewayPlan {
    guard let gateway = decision?.gateway else { return GatewayPlan() }
    leaves =
      gateways.certificates(gateway, view, replicas: ["0"], present: leaves, now: milliseconds) {
        identity, _ in
        TunnelIdentity(certificate: Array(identity.uri.utf8), privateKey: [])
      }.leaves
    return gateways.plan(
      gateway, replica: "0", leaves: leaves.mapValues(\.identity), address: \.address)
  }

  /// Whether the DNS server says that a service does not exist.
  func denies(_ slice: String, service: String) -> Bool {
    reply(slice, service).map { UInt16($0.code) } == ResponseCode.nameError.rawValue
  }

  private func reply(_ slice: String, _ service: String) -> DNSMessage? {
    guard let names = decision?.names,
      let namespace = Self.slices.first(where: { $0.0 == slice })?.1,
      let name = DomainName("\(service).\(namespace).svc.slice.local")
    else { return nil }
    let query = DNSMessage(id: 1, questions: [.init(name: name, type: RecordType.a)], edns: nil)
    let client = IPAddress(v4: 0x7f00_0001)
    return try? DNSMessage(Resolver(names).answer(query.encoded(), from: client, over: .tcp))
  }

  /// Addresses that the DNS server answers for a service of a slice, as text; `nil`: no answer at all.
  func answers(_ slice: String, service: String? = nil) -> Set<String>? {
    guard let reply = reply(slice, service ?? slice) else { return nil }
    return Set(
      reply.answers.compactMap {
        if case .address(let address) = $0.data { "\(address)" } else { nil }
      }
    )
  }
}
