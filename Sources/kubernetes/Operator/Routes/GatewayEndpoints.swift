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
  /// The addresses of the usable gateways' Pods, keyed by NodeNetwork.
  private var usable: [String: [IPAddress]] = [:]
  /// The confirmed ports.
  private var ports: [GatewayImport.Key: UInt16] = [:]
  /// The first generation of each NodeNetwork that was seen to list a port that is not confirmed yet.
  private var awaited: [UInt16: [String: Int64]] = [:]
  /// False until the first update. The ports of that one are in use already.
  private var hasStarted = false

  /// The gateways' Pods that serve each confirmed import.
  var targets: [GatewayImport.Key: [IPEndpoint]] {
    ports.reduce(into: [:]) { out, port in
      out[port.key] = addresses[port.key.slice]?.map { IPEndpoint($0, port: port.value) }
    }
  }

  /// Reads the NodeNetworks.
  mutating func update(_ objects: ClusterObjects) {
    let old = self
    let all = objects.list(K8s.NodeNetwork.self).filter { $0.gateway != nil }
    let parts = all.reduce(into: [:]) { $0[$1.name] = $1.slices }
    // A gateway that has applied nothing yet does not serve any port. One that was usable still serves its ports
    // when its feed replaces a generation that is ahead with 0.
    let networks = all.filter { network in
      guard let gateway = network.gateway, gateway.isReady,
        let generation = network.acknowledgement.generation
      else { return false }
      return generation > 0 || network.acknowledgement.isAhead
        || old.usable[network.name] == gateway.addresses
    }
    usable = networks.reduce(into: [:]) { $0[$1.name] = $1.gateway?.addresses }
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
  }
}

extension ServiceReader {
  /// Returns the gateways' Pods that serve each import, keyed by the service's port, such as `80/TCP`.
  func gateways(of imports: [GatewayImport]) -> [String: [IPEndpoint]] {
    imports.reduce(into: [:]) { out, item in
      out[ServicePort(port: item.key.port, transport: item.key.transport).key] =
        self[\.gatewayTargets, item.key]
    }
  }

  /// Returns what kube-proxy gets for one port of an import: the gateways in the families of its endpoints.
  func gateways(for port: ServicePort, among imports: [GatewayImport]) -> [IPEndpoint] {
    guard let item = imports.first(where: { $0.key.isFor(port) }) else { return [] }
    let families = Set(item.targets.map(\.address.family))
    return (self[\.gatewayTargets, item.key] ?? []).filter { families.contains($0.address.family) }
  }
}
