public import Kubernetes
public import Slices

/// An index of a cluster's objects by service, which finds the services that a changed object affects without reading
/// other objects.
public struct ServiceIndex: Sendable {
  private struct Group: Sendable {
    /// The EndpointSlices of the cluster's own Service.
    var endpoints: Set<ObjectKey> = []
    /// The objects that Starling created for the service.
    var made: Set<ObjectID> = []
    var isExported = false
    var hasService = false

    var isEmpty: Bool { endpoints.isEmpty && made.isEmpty && !isExported && !hasService }
  }

  private enum Role: Hashable, Sendable { case export, service, endpoints, made }

  private struct Entry: Hashable, Sendable {
    var service: ServiceName
    var role: Role
  }

  /// The types, in the version that is served.
  public let exports: ResourceType
  public let imports: ResourceType
  private var entries: [ObjectID: Entry] = [:]
  private var groups: [ServiceName: Group] = [:]

  public init(
    exports: ResourceType = .serviceExports, imports: ResourceType = .serviceImports
  ) {
    self.exports = exports
    self.imports = imports
  }

  /// Builds the index from all existing objects.
  public init(
    _ objects: ClusterObjects, exports: ResourceType = .serviceExports,
    imports: ResourceType = .serviceImports
  ) {
    self.init(exports: exports, imports: imports)
    for type in [exports, imports, .services, .endpointSlices] {
      for object in objects.all(type) { store(ObjectID(type, object.key), entry(of: object, type)) }
    }
  }

  /// All services that have an object in the index.
  public var services: [ServiceName] { Array(groups.keys) }

  func contains(_ service: ServiceName) -> Bool { groups[service] != nil }

  public func isExported(_ service: ServiceName) -> Bool { groups[service]?.isExported ?? false }

  /// Returns the EndpointSlices of the cluster's own Service, ascending.
  public func endpointSlices(
    of service: ServiceName, in objects: ClusterObjects
  ) -> [K8s.EndpointSlice] {
    (groups[service]?.endpoints ?? []).sorted().compactMap {
      objects.get(K8s.EndpointSlice.self, $0)
    }
  }

  /// Returns the objects that were made here for the service, ascending.
  public func made(for service: ServiceName) -> [ObjectID] {
    (groups[service]?.made ?? []).sorted()
  }

  /// Indexes the changed objects, and returns the services that they affect.
  public mutating func update(
    _ ids: some Sequence<ObjectID>, in objects: ClusterObjects
  ) -> Set<ServiceName> {
    var touched: Set<ServiceName> = []
    for id in ids {
      let old = entries[id]
      let new = objects[id].flatMap { entry(of: $0, id.type) }
      if let old { touched.insert(old.service) }
      if let new { touched.insert(new.service) }
      if old != new { store(id, new) }
    }
    return touched
  }

  private mutating func store(_ id: ObjectID, _ new: Entry?) {
    if let old = entries[id] {
      updateGroup(old, id, isPresent: false)
      if groups[old.service]?.isEmpty == true { groups[old.service] = nil }
    }
    entries[id] = new
    if let new { updateGroup(new, id, isPresent: true) }
  }

  private mutating func updateGroup(_ entry: Entry, _ id: ObjectID, isPresent: Bool) {
    switch entry.role {
    case .export: groups[entry.service, default: Group()].isExported = isPresent
    case .service: groups[entry.service, default: Group()].hasService = isPresent
    case .endpoints where isPresent:
      groups[entry.service, default: Group()].endpoints.insert(id.key)
    case .endpoints: groups[entry.service]?.endpoints.remove(id.key)
    case .made where isPresent: groups[entry.service, default: Group()].made.insert(id)
    case .made: groups[entry.service]?.made.remove(id)
    }
  }

  /// Returns the import for which a Service or an EndpointSlice was made, from its labels or else from its name.
  static func service(of object: KubernetesObject) -> ServiceName {
    let labels = object.labels
    return ServiceName(
      namespace: labels[ObjectNames.importNamespace] ?? object.namespace,
      name: labels[MCS.serviceNameLabel] ?? labels[DerivedEndpoints.importLabel] ?? object.name)
  }

  private func entry(of object: KubernetesObject, _ type: ResourceType) -> Entry? {
    let named = ServiceName(namespace: object.namespace, name: object.name)
    if type == exports { return Entry(service: named, role: .export) }
    guard [imports, .services, .endpointSlices].contains(type) else { return nil }
    if ObjectDiffer.isOurs(object) {
      if type == .services, K8s.Service(object).belongsToGateway,
        object.name.hasPrefix("starling-gateway")
      {
        return nil
      }
      let service = type == imports ? K8s.ServiceImport(object).service : Self.service(of: object)
      return Entry(service: service, role: .made)
    }
    if type == .services { return Entry(service: named, role: .service) }
    guard type == .endpointSlices, let label = object.labels[ObjectNames.serviceName],
      object.labels[MCS.sourceClusterLabel] == nil,
      object.labels[ObjectNames.endpointSliceManager] != ObjectNames.endpointSliceManagerName
    else { return nil }
    return Entry(
      service: ServiceName(namespace: named.namespace, name: label), role: .endpoints)
  }
}
