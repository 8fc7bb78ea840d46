internal import Base
internal import Controller
internal import Peer
internal import Replication
internal import Slices

/// Runs a controller beside each peer of slice `blue`. Every cluster exports `shop/api`, and gossip carries its readiness.
public struct ServingClusters {
  private let simulation: Simulation
  private let pods: Int
  private var controllers: [Controller]
  private var versions: [UInt64?]
  private static let service = ServiceName(namespace: "shop", name: "api")

  public init(_ simulation: Simulation, pods: Int) {
    self.simulation = simulation
    self.pods = pods
    controllers = simulation.machines.map {
      Controller(.init(cluster: $0.configuration.cluster, zones: []))
    }
    versions = controllers.map { _ in nil }
  }

  /// Runs one pass of a cluster whose first `ready` Pods are ready.
  ///
  /// - Returns: the Pods to which its clients send requests, by the numbers of their machines and their own.
  public mutating func pass(_ index: Int, ready: Int) -> [(cluster: Int, pod: Int)] {
    guard let peer = simulation.machines[index].process?.peer else { return [] }
    let (registers, now) = (
      StateRegisters(state: peer.state), simulation.clock(of: simulation.machines[index])
    )
    if exchange(&versions[index], with: peer.stateVersion) != peer.stateVersion {
      controllers[index].follow(nil, from: registers)
    }
    controllers[index].reach(
      heard: peer.heardClusters(now: now.instant), tunnels: [:], now: now.wallMilliseconds)
    let endpoints = (0..<pods).map {
      LocalService.Endpoint(
        address: IPAddress(v4: 0xc0a9_0001 + UInt32($0)), hostname: "\($0)", ready: $0 < ready)
    }
    let own = LocalService(
      service: Self.service, ports: [ServicePort(port: 80)], endpoints: endpoints,
      export: .init(slice: "blue"))
    let writes = controllers[index].reconcile(
      LocalCluster(services: LocalServices(services: [own])), from: registers,
      now: now.wallMilliseconds
    ).exportWrites
    if !writes.isEmpty {
      simulation.handle(
        .publish(writes.map { LocalRegister(scope: $0.scope, path: $0.path, value: $0.value) }),
        at: index)
    }
    guard let slice = controllers[index].view.slices["blue"],
      let service = slice.service(Self.service),
      let reachability = controllers[index].reachability["blue"]
    else { return [] }
    let selection = EndpointSelection(service, in: slice, reachability: reachability)
    return controllers.map(\.configuration.cluster).enumerated().flatMap { number, cluster in
      selection.endpoints(of: cluster, among: service.export(of: cluster)?.endpoints ?? []).map {
        (number, Int($0.hostname) ?? .max)
      }
    }
  }
}
