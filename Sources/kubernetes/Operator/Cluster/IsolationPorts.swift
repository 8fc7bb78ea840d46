internal import Kubernetes
internal import Slices

/// Compares `isolation.ports`, which are ports of Pods, with the ports of services.
struct IsolationPorts: Hashable, Sendable {
  /// The ports of services that lead to an allowed port under another number, ascending. A call to a slice address still
  /// has that number when it leaves its Pod.
  private(set) var fronts: [PolicyPort] = []
  /// This cluster's exports with a closed port that is meant to be open.
  private(set) var closed: [ServiceName: ServicePort] = [:]

  static let frontLimit = 1_024

  /// Returns `nil` if the slice allows all ports.
  init?(_ slice: SliceView, cluster: String) {
    guard slice.isolation.enabled, !slice.isolation.ports.isEmpty else { return nil }
    let allowed = Set(slice.isolation.ports)
    var found: Set<PolicyPort> = []
    for service in slice.services {
      for export in service.exports {
        let open = export.ports.filter { allowed.contains($0.atPod) }
        found.formUnion(open.map(\.atService))
        guard export.cluster == cluster else { continue }
        closed[service.service] =
          Self.mistaken(export.ports, allowed) ?? (open.isEmpty ? export.ports.first : nil)
      }
    }
    let sorted = found.subtracting(allowed).sorted {
      ($0.port, $0.transport) < ($1.port, $1.transport)
    }
    fronts = Array(sorted.prefix(Self.frontLimit))
  }

  /// Returns a port of a Service that is listed in place of its Pods' port.
  /// A named `targetPort` has no number here, so it is checked only for exports.
  static func mistaken(_ service: K8s.Service, _ allowed: Set<PolicyPort>) -> ServicePort? {
    let ports = service.ports.compactMap { port -> ServicePort? in
      guard let number = port.number, let transport = TransportProtocol(rawValue: port.transport)
      else { return nil }
      return ServicePort(port: number, transport: transport, targetPort: port.targetPort)
    }
    return service.hasSelector ? mistaken(ports, allowed) : nil
  }

  private static func mistaken(_ ports: [ServicePort], _ allowed: Set<PolicyPort>) -> ServicePort? {
    ports.first { allowed.contains($0.atService) && !allowed.contains($0.atPod) }
  }
}

extension ServicePort {
  fileprivate var atService: PolicyPort { PolicyPort(port: Int(port), transport: transport) }
  fileprivate var atPod: PolicyPort { PolicyPort(port: Int(targetPort), transport: transport) }
}
