internal import Base
internal import Controller
internal import Kubernetes
internal import Membership
internal import Naming
internal import Peer
internal import Replication
internal import Slices
internal import Standalone
internal import Tunnel

/// The platform of a cluster in a fleet: a host whose services come from an API server, and whose rules load at once.
final class ClusterAgent: SimulatedPlatform {
  let cluster: String
  var view: ClustersetView { passes?.controller.view ?? ClustersetView() }
  private(set) var passes: SimulatedPasses?
  /// The host's desired state as of the last pass.
  private(set) var plan: HostPlanner.Plan?
  /// The clusters that answered in the last pass. Membership stands in for the tunnels' probes, which notice more, and
  /// sooner.
  private(set) var present: Set<String> = []
  /// When each cluster last dropped out of `present`.
  private(set) var lostAt: [String: Instant] = [:]
  private let number: UInt32
  private let endpoint: IPEndpoint
  /// Returns the number of a service's endpoints; `nil` while that is not known.
  private let endpoints: (ObjectKey) -> Int?
  private var planner: HostPlanner
  private let gateways: GatewayPlanner
  private var local = LocalServices()
  private(set) var leaves: [GatewayPlanner.Place: GatewayPlanner.Leaf] = [:]

  /// The slices of a rehearsal, with the namespace that takes part in each.
  static let slices = [("blue", "shop"), ("green", "lab")]
  /// A service that every cluster exports into each of its slices, for which each uses its own endpoints.
  static let ownService = "own"

  init(cluster: String, number: Int, genesis: Genesis, endpoints: @escaping (ObjectKey) -> Int?) {
    planner = HostPlanner(cluster: cluster, clients: .all)
    self.endpoints = endpoints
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
  private func services() -> LocalServices? {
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

  /// Starts the controller of a new process.
  func start(_ process: SimulatedProcess, inspect: @escaping (Controller.Effect) -> Void) {
    (planner, plan) = (HostPlanner(cluster: cluster, clients: .all), nil)
    (present, lostAt) = ([], [:])
    passes = SimulatedPasses(process, platform: self)
    passes?.inspect = inspect
    passes?.wake()
  }

  /// Whether following every change came to what reading all at once comes to.
  func hasFollowed(_ state: ReplicatedState) -> Bool {
    let other = ClustersetView(StateRegisters(state: state))
    return view.slices == other.slices && view.clusters == other.clusters
  }

  func observe(_ observation: Observation) -> [Controller.Input] {
    let members = passes?.process.machine.process?.look {
      $0.membership.presentMembers.map(\.cluster)
    }
    let before = exchange(&present, with: Set(members ?? []).union([cluster]))
    for lost in before.subtracting(present) { lostAt[lost] = passes?.process.now.instant }
    let services = services()
    local = services ?? LocalServices()
    var observed = planner.observe(
      observation, services: local, network: HostPlanner.Network(),
      gateways: [
        LocalGateway(replica: "0", endpoints: [endpoint], key: [UInt8](repeating: 7, count: 32))
      ], tunnels: observation.view.slices.mapValues { _ in present })
    observed.services = services
    return [.observed(observed)]
  }

  func configure(_ plan: ClusterPlan) -> [Controller.Input] {
    self.plan = planner.plan(plan)
    return [.configured(DataPathReport())]
  }

  /// Returns the real addresses of the endpoints in a namespace.
  func workloads(in namespace: String) -> Set<IPAddress> {
    Set(
      local.services.filter { $0.service.namespace == namespace }.flatMap(\.endpoints).map(
        \.address))
  }

  /// Renews the gateway's certificates and returns its plan. A certificate is the text of its URI.
  func gatewayPlan(now milliseconds: UInt64) -> GatewayPlan {
    guard let gateway = plan?.gateway else { return GatewayPlan() }
    leaves =
      gateways.certificates(gateway, view, replicas: ["0"], present: leaves, now: milliseconds) {
        identity, _ in
        TunnelIdentity(certificate: Array(identity.uri.utf8), privateKey: [])
      }.leaves
    return gateways.plan(
      gateway, replica: "0", leaves: leaves.mapValues(\.identity), address: \.address)
  }

  /// Returns the name of a service in a slice's namespace.
  static func service(_ name: String, in slice: String) -> ServiceName {
    ServiceName(namespace: slices.first { $0.0 == slice }?.1 ?? "", name: name)
  }
}

extension NamingTable {
  /// Returns true if the name server says that a service of a fleet's slice does not exist.
  func denies(_ slice: String, service: String) -> Bool {
    reply(for: ClusterAgent.service(service, in: slice)).map { UInt16($0.code) }
      == ResponseCode.nameError.rawValue
  }

  /// Returns the addresses of a service of a fleet's slice, as text.
  func answers(_ slice: String, service: String? = nil) -> Set<String> {
    Set(
      reply(for: ClusterAgent.service(service ?? slice, in: slice))?.addresses.map { "\($0)" } ?? []
    )
  }
}
