/// Looks up single objects of a cluster.
public protocol ObjectSource {
  subscript(id: ObjectID) -> KubernetesObject? { get }
  func isServed(_ type: ResourceType) -> Bool
  /// False if the type is not watched, or its store is truncated. Single namespaces can still have `gaps`.
  func isComplete(_ type: ResourceType) -> Bool
  /// The objects of a namespace that exist and are not stored. An empty name stands for any number of objects.
  func gaps(in namespace: String) -> Set<ObjectID>
}

extension ObjectSource {
  /// Returns true if a namespace has lost no object of a type for want of room.
  public func isComplete(_ type: ResourceType, in namespace: String) -> Bool {
    isComplete(type)
      && !gaps(in: namespace).contains(ObjectID(type, ObjectKey(namespace: namespace, name: "")))
  }

  /// Returns true if the object is stored, or does not exist.
  public func isKnown(_ id: ObjectID) -> Bool {
    (isComplete(id.type, in: id.key.namespace) && !gaps(in: id.key.namespace).contains(id))
      || self[id] != nil
  }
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

  public func gaps(in namespace: String) -> Set<ObjectID> {
    var out: Set<ObjectID> = []
    for (type, store) in stores where !store.overflowed.isEmpty || !store.unreadable.isEmpty {
      var names = store.unreadable[namespace].map { Array($0.keys) } ?? []
      if store.overflowed.contains(namespace) { names.append("") }
      out.formUnion(names.map { ObjectID(type, ObjectKey(namespace: namespace, name: $0)) })
    }
    return out
  }

  /// The gaps of each namespace that has any.
  public var gaps: [String: Set<ObjectID>] {
    let namespaces = Set(stores.values.flatMap { Array($0.overflowed) + $0.unreadable.keys })
    return Dictionary(uniqueKeysWithValues: namespaces.map { ($0, gaps(in: $0)) })
  }

  /// False while a watch fails.
  public var isCurrent: Bool { stores.values.allSatisfy { $0.failure == nil } }

  /// Puts an object in as a watch would, for planning ahead of the watch and for tests.
  public mutating func put(_ object: KubernetesObject, _ type: ResourceType) {
    _ = stores[type, default: ObjectStore()].put(object, bytes: 0)
  }

  public mutating func remove(_ id: ObjectID) {
    stores[id.type]?.remove(id.key)
  }
}
