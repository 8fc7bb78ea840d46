internal import Base
internal import Kubernetes
internal import Slices

/// The only access of one service's plan to its inputs. It records each read for `ServiceInputs`.
///
/// A plan always depends on its own service's exports, and on the objects that `ServiceIndex` has for the service.
@dynamicMemberLookup
final class ServiceReader: ObjectSource {
  private typealias Read = ServiceInputs.Read
  private typealias Source = ServiceInputs.Source

  let service: ServiceName
  let configuration: ServicePlanner.Configuration
  let now: WallTime
  private(set) var reads: Set<ServiceInputs.Read> = []
  /// The wall-clock milliseconds at which the plan changes by itself.
  private(set) var deadline: UInt64?
  private let objects: ClusterObjects
  private let view: ClustersetView
  private let facts: ServiceFacts
  private let index: ServiceIndex
  private let reachability: [String: Reachability]

  init(
    _ service: ServiceName, _ configuration: ServicePlanner.Configuration, _ inputs: ServiceInputs,
    _ objects: ClusterObjects, _ view: ClustersetView, now: WallTime
  ) {
    (self.service, self.configuration, self.now) = (service, configuration, now)
    (self.objects, self.view) = (objects, view)
    (facts, index, reachability) = (inputs.facts, inputs.index, inputs.reachability)
  }

  var cluster: String { configuration.cluster }
  /// The key of the service's Service, ServiceExport and ServiceImport.
  var key: ObjectKey { ObjectKey(namespace: service.namespace, name: service.name) }

  /// True if an object or a slice has the service.
  var exists: Bool { index.contains(service) || !slicesWithService.isEmpty }

  /// Asks for another plan at a later time, in wall-clock milliseconds.
  func planAgain(at time: UInt64) {
    if time > now.milliseconds, time < deadline ?? .max { deadline = time }
  }

  // MARK: Facts

  subscript<Fact>(dynamicMember path: WritableKeyPath<ServiceFacts, Fact>) -> Fact {
    reads.insert(Read(path))
    return facts[keyPath: path]
  }

  subscript<Key, Fact>(path: WritableKeyPath<ServiceFacts, [Key: Fact]>, key: Key) -> Fact? {
    reads.insert(Read(path, key))
    return facts[keyPath: path][key]
  }

  // MARK: Objects

  subscript(id: ObjectID) -> KubernetesObject? {
    reads.insert(Read(id))
    return objects[id]
  }

  func isServed(_ type: ResourceType) -> Bool { !self.unservedTypes.contains(type) }
  func isComplete(_ type: ResourceType) -> Bool { self.completeTypes.contains(type) }
  func gaps(in namespace: String) -> Set<ObjectID> { self[\.gaps, namespace] ?? [] }

  var namespace: K8s.Namespace? { self.get(K8s.Namespace.self, ObjectKey(name: service.namespace)) }
  var schema: MCSSchema { MCSSchema(self, imports: configuration.imports) }
  var isExported: Bool { index.isExported(service) }
  /// The EndpointSlices of the cluster's own Service, ascending.
  var ownEndpointSlices: [K8s.EndpointSlice] { index.endpointSlices(of: service, in: objects) }
  /// The objects that Starling has made for the service, ascending.
  var made: [ObjectID] { index.made(for: service) }

  /// The EndpointSlices among `made`.
  var writtenEndpointSlices: [K8s.EndpointSlice] {
    made.filter { $0.type == .endpointSlices }.compactMap {
      objects[$0].map(K8s.EndpointSlice.init)
    }
  }

  // MARK: Slices

  /// The slice from which the service's namespace gets imports. Plans may read only their own service in a slice.
  var slice: SliceView? { self[\.importing, service.namespace].flatMap(slice(named:)) }

  func slice(named name: String) -> SliceView? {
    reads.insert(Read(Source.slice, name))
    return view.slices[name]
  }

  /// The service, if its namespace imports it. A slice that gains the service causes a plan in any case.
  var imported: ServiceImport? {
    guard let name = self[\.importing, service.namespace],
      let found = view.slices[name]?.service(service)
    else { return nil }
    return slice?.isActive(cluster) == true ? found : nil
  }

  /// The cluster's slices that have the service, ascending.
  var slicesWithService: [SliceView] {
    let found = view.slices(of: cluster).filter { $0.service(service) != nil }
    reads.formUnion(found.map { Read(Source.slice, $0.name) })
    return found
  }

  /// All slices of the cluster, ascending.
  var allSlices: [SliceView] {
    reads.insert(Read(Source.allSlices))
    return view.slices(of: cluster)
  }

  func reachability(in slice: SliceView) -> Reachability {
    reads.insert(Read(Source.reachability, slice.name))
    return reachability[slice.name] ?? Reachability(local: cluster)
  }
}
