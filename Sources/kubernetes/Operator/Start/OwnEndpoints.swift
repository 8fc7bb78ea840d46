internal import Base
internal import Kubernetes
internal import Slices

/// An EndpointSlice with this cluster's Pods, of an import that the state does not know.
struct OwnEndpoints {
  /// The API server's limit for one EndpointSlice.
  private static let endpointLimit = 1_000

  private let part: K8s.EndpointSlice
  private let service: ServiceName

  /// Returns `nil` for any other object.
  init?(_ id: ObjectID, of cluster: String, _ objects: ClusterObjects) {
    guard id.type == .endpointSlices, let part = objects.get(K8s.EndpointSlice.self, id.key)
    else { return nil }
    let service = ServiceIndex.service(of: part.object)
    let prefix = ImportedEndpoints.name(service.name, from: cluster)
    let copy = service.derivedName + prefix.dropFirst(service.name.count)
    guard part.name.hasPrefix(prefix + "-") || part.name.hasPrefix(copy + "-") else { return nil }
    (self.part, self.service) = (part, service)
  }

  /// Returns the request that makes the object list the present Pods; `nil` if it does. New Pods go into the first of several.
  func update(_ objects: ClusterObjects, _ index: ServiceIndex) -> ObjectDiffer.Action? {
    let prefix = String(part.name.reversed().drop(while: \.isNumber).reversed())
    let group = index.made(for: service).filter {
      $0.type == .endpointSlices && $0.key.name.hasPrefix(prefix)
        && Int($0.key.name.dropFirst(prefix.count)) != nil
    }
    let listed = Set(
      group.flatMap { objects.get(K8s.EndpointSlice.self, $0.key)?.endpoints ?? [] }
        .compactMap(\.address))
    let here = Set(part.endpoints.compactMap(\.address))
    var present: [IPAddress: ServiceEndpoint] = [:]
    let sources = index.isExported(service) ? index.endpointSlices(of: service, in: objects) : []
    for item in sources.filter({ $0.family == part.family }).flatMap(\.endpoints) {
      guard let address = item.address,
        item.pod.flatMap({ objects.get(K8s.Pod.self, $0) })?.isOptedOut != true,
        here.contains(address) || (!listed.contains(address) && group.first?.key == part.key)
      else { continue }
      present[address] = ServiceEndpoint(
        address: address, hostname: item.hostname ?? "", ready: item.isReady)
    }
    let wanted = present.values.sorted { $0.address < $1.address }.prefix(Self.endpointLimit)
      .map { ImportedEndpoints.endpoint($0) }
    guard wanted != part.object.json["endpoints"]?.array ?? [] else { return nil }
    let id = ObjectID(.endpointSlices, part.key)
    return ObjectDiffer.Action(
      id: id, kind: .update, request: .mergePatch(id, ["endpoints": .array(wanted)]),
      resourceVersion: part.object.resourceVersion)
  }
}
