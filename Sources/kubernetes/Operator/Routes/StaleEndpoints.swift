public import Base
public import Kubernetes
internal import NodeObjects
public import Slices

/// Finds the services whose clients lose requests because nothing of Starling writes to their cluster's API server.
public struct StaleEndpoints: Sendable {
  /// The types that it reads. In this order no table has a Pod that is newer than the EndpointSlices.
  public static let types: [ResourceType] = [.nodeTables, .endpointSlices]

  /// The addresses that clients still get, and that their exporter or the Service itself no longer offers.
  public private(set) var withdrawn: [ServiceName: Set<IPAddress>] = [:]
  /// The Services whose borrowed endpoints have not yielded to their own Pods.
  public private(set) var unyielding: Set<ServiceName> = []

  /// Compares what clients get with what other clusters offer.
  ///
  /// - Parameters:
  ///   - blocks: of the other clusters whose exports are known.
  ///   - offered: the endpoints in those blocks that are ready, and do not fail their probes.
  public init(_ objects: ClusterObjects, blocks: [IPPrefix], offered: Set<IPAddress>) {
    var given: [ServiceName: Set<IPAddress>] = [:]
    var gone: [ServiceName: Set<IPAddress>] = [:]
    let index = ServiceIndex(objects)
    for part in objects.list(K8s.EndpointSlice.self)
    where ObjectDiffer.isOurs(part.object) && part.labels[ObjectNames.serviceName] != nil {
      let service = ServiceIndex.service(of: part.object)
      let ready = part.endpoints.filter(\.isReady).compactMap(\.address)
      given[service, default: []].formUnion(ready)
      if !ready.isEmpty, !part.isHiddenFromProxy,
        ReserveKeeper.hasToYield(part, to: index.endpointSlices(of: service, in: objects))
      {
        unyielding.insert(service)
      }
    }
    for entry in objects.all(.nodeTables).flatMap({ $0.spec["diversions"]?.array ?? [] }) {
      guard let diversion = try? NodeDiversion(entry), let service = diversion.service else {
        continue
      }
      given[service, default: []].formUnion(diversion.targets.map(\.address))
      let own = index.endpointSlices(of: service, in: objects).flatMap(\.endpoints)
      let serving = own.filter { $0.isReady || $0.isDraining }.compactMap(\.address)
      gone[service, default: []].formUnion(Set(diversion.local.map(\.address)).subtracting(serving))
    }
    withdrawn = given.mapValues { addresses in
      addresses.subtracting(offered).filter { address in blocks.contains { $0.contains(address) } }
    }.merging(gone) { $0.union($1) }.filter { !$1.isEmpty }
  }
}
