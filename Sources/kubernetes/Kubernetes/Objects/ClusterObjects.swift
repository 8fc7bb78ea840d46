/// Looks up single objects of a cluster.
public protocol ObjectSource {
  subscript(id: ObjectID) -> KubernetesObject? { get }
  func isServed(_ type: ResourceType) -> Bool
  /// Whether absence of an object of this type means that it does not exist.
  func isComplete(_ type: ResourceType) -> Bool
}

/// The watched objects of this cluster's API server, by type.
public struct ClusterObjects: ObjectSource, Sendable {
  private var stores: [ResourceType: ObjectStore] = [:]
  /// Types that are not served.
  public private(set) var unserved: Set<ResourceType> = []

  public init() {}

  public subscript(type: ResourceType) -> ObjectStore? {
    get { stores[type] }
    set { stores[type] = newValue }
  }

  public subscript(id: ObjectID) -> KubernetesObject? { stores[id.type]?[id.key] }

  /// Returns the objects of a type, ascending by key; empty if the type is not watched.
  public func all(_ type: ResourceType) -> [KubernetesObject] { stores[type]?.objects ?? [] }

  /// The watched types, ascending.
  public var types: [ResourceType] { stores.keys.sorted() }

  public func isServed(_ type: ResourceType) -> Bool { !unserved.contains(type) }

  public mutating func setServed(_ type: ResourceType, _ isServed: Bool) {
    if isServed { unserved.remove(type) } else { unserved.insert(type) }
  }

  public func isComplete(_ type: ResourceType) -> Bool {
    stores[type].map { !$0.isTruncated } ?? false
  }

  /// Puts an object in as a watch would, for planning ahead of the watch and for tests.
  public mutating func put(_ object: KubernetesObject, _ type: ResourceType) {
    _ = stores[type, default: ObjectStore()].put(object, bytes: 0)
  }

  public mutating func remove(_ id: ObjectID) {
    stores[id.type]?.remove(id.key)
  }
}
