internal import Base
internal import Slices

/// This cluster's exports as its own clients reach them.
///
/// The registers hold a new Pod back until the data path serves it to other clusters. Local clients do not wait for that.
struct OwnCapacity: Sendable {
  private let cluster: String
  /// The services that changed in the last `update`.
  private(set) var changed: Set<ServiceName> = []
  private var endpoints: [ServiceName: [ServiceEndpoint]] = [:]
  private var replicas: [ServiceName: Int] = [:]
  /// The services whose export has ended while the registers still have it. Their Pods are not missing.
  private var ended: Set<ServiceName> = []

  init(cluster: String) { self.cluster = cluster }

  mutating func update(_ local: LocalCluster) {
    (endpoints, changed) = (local.reached, local.readdressed)
    guard let services = local.services?.services else { return }
    let exported = Set(services.lazy.filter { $0.export != nil }.map(\.service))
    ended = ended.union(local.compared.elements(or: Set(endpoints.keys))).subtracting(exported)
      .filter { [endpoints] in endpoints[$0] != nil }
    var read: [ServiceName: Int] = [:]
    for service in services { read[service.service] = service.export?.traits.replicas }
    for name in local.compared.elements(or: Set(read.keys).union(replicas.keys))
    where replicas[name] != read[name] {
      replicas[name] = read[name]
      changed.insert(name)
    }
  }

  func hasEnded(_ export: ServiceExport) -> Bool {
    export.cluster == cluster && ended.contains(export.service)
  }

  /// Returns an export with the platform's present endpoints and count, if it is this cluster's.
  func current(_ export: ServiceExport) -> ServiceExport {
    guard export.cluster == cluster, let own = endpoints[export.service]
    else { return export }
    var out = export
    (out.endpoints, out.replicas) = (own, replicas[export.service])
    return out
  }
}
