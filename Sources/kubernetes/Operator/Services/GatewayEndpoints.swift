internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// The gateways' Pods and ports to which imports lead, in a cluster without node agents.
///
/// It follows the written NodeNetworks, so all peers of the cluster agree. An EndpointSlice names a new port once every
/// ready gateway has confirmed it.
struct GatewayEndpoints: Sendable {
  /// The addresses of the usable gateways' Pods, ascending, keyed by slice.
  private var addresses: [String: [IPAddress]] = [:]
  /// The confirmed ports.
  private var ports: [GatewayImport.Key: UInt16] = [:]
  /// The first generation of each NodeNetwork that was seen to list a port that is not confirmed yet.
  private var awaited: [UInt16: [String: Int64]] = [:]
  /// False until the first update. The ports of that one are in use already.
  private var hasStarted = false

  /// Reads the NodeNetworks, and returns the services whose EndpointSlices change.
  mutating func update(_ objects: ClusterObjects) -> Set<ServiceName> {
    let old = self
    // A gateway that has applied nothing yet does not serve any port.
    let all = objects.list(K8s.NodeNetwork.self).filter { $0.gateway != nil }
    let parts = all.reduce(into: [:]) { $0[$1.name] = $1.slices }
    let networks = all.filter {
      $0.gateway?.isReady == true && $0.acknowledgement.generation ?? 0 > 0
    }
    (addresses, ports, awaited, hasStarted) = ([:], [:], [:], true)
    for network in networks {
      let own = network.gateway?.addresses ?? []
      for slice in parts[network.name] ?? []
      where !own.contains(where: { slice.isNewGateway(at: $0) == true }) {
        addresses[slice.name, default: []] += own
      }
    }
    addresses = addresses.mapValues { $0.sorted() }
    let listed = networks.map { network in
      Set((parts[network.name] ?? []).flatMap { $0.imports ?? [] }.map(\.port))
    }
    for (number, item) in GatewayImport.written(in: parts).sorted(by: { $0.key > $1.key }) {
      var isServed = true
      for (network, listed) in zip(networks, listed)
      where old.hasStarted && old.ports[item.key] != number {
        let first =
          old.awaited[number]?[network.name]
          ?? (listed.contains(number) ? network.generation : nil)
        awaited[number, default: [:]][network.name] = first
        // An object that was created again counts from 1.
        let needed = first.map { min($0, network.generation) } ?? .max
        if network.acknowledgement.generation ?? 0 < needed { isServed = false }
      }
      if isServed { (ports[item.key], awaited[number]) = (number, nil) }
    }
    return Set(
      Set(ports.keys).union(old.ports.keys).filter {
        ports[$0] != old.ports[$0] || addresses[$0.slice] != old.addresses[$0.slice]
      }.map(\.service))
  }

  /// Returns the gateways' Pods that serve each import, keyed by the service's port, such as `80/TCP`.
  func targets(of imports: [GatewayImport]) -> [String: [IPEndpoint]] {
    imports.reduce(into: [:]) { out, item in
      guard let number = ports[item.key] else { return }
      let port = ServicePort(port: item.key.port, transport: item.key.transport)
      out[port.key] = addresses[item.key.slice]?.map { IPEndpoint($0, port: number) }
    }
  }

  /// Returns the EndpointSlices of a service: one for each family.
  func desired(
    _ imports: [GatewayImport], of service: ServiceImport, in slice: String, owner: ObjectID
  ) -> [DesiredObject] {
    let derived = DerivedEndpoints(service: service.service, slice: slice, owner: owner)
    return [IPAddress.Family.v4, .v6].compactMap { family in
      let entries = service.ports.compactMap { port -> JSON? in
        guard
          let item = imports.first(where: {
            $0.key.port == port.port && $0.key.transport == port.transport
          }), item.targets.contains(where: { $0.address.family == family }),
          let number = ports[item.key]
        else { return nil }
        return ImportedEndpoints.json(port, at: number, isSingle: service.ports.count == 1)
      }
      let gateways = (addresses[slice] ?? []).filter { $0.family == family }
      guard !entries.isEmpty, !gateways.isEmpty else { return nil }
      return derived.object(
        "gateways-\(family == .v4 ? 4 : 6)",
        [
          "addressType": ImportPlanner.name(family), "ports": .array(entries),
          "endpoints": .array(
            gateways.map { ["addresses": [.string("\($0)")], "conditions": ["ready": true]] }),
        ])
    }
  }
}
