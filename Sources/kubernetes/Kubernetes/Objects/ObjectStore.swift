internal import Base

/// The objects of one type, as of the last list and the events since. When it is full, the largest namespace loses objects.
public struct ObjectStore: Sendable {
  public struct Limits: Hashable, Sendable {
    public var objects: Int
    /// The limit on the memory that the objects take, in bytes.
    public var bytes: Int

    public static let standard = Limits(objects: 100_000, bytes: 1 << 30)

    public init(objects: Int, bytes: Int) {
      self.objects = objects
      self.bytes = bytes
    }
  }

  /// The room that objects take.
  struct Usage: Sendable {
    var objects = 0
    var bytes = 0
  }

  /// A full store frees this fraction of its limit at once, because finding the objects of a namespace takes a pass over all.
  static let slack = 64
  /// A namespace with more unreadable objects counts as overflowed.
  private static let unreadableLimit = 16

  private var entries: [ObjectKey: Entry] = [:]
  public let limits: Limits
  public private(set) var bytes = 0
  /// Keyed by namespace.
  private(set) var usage: [String: Usage] = [:]
  /// The namespaces that lack objects for want of room. An absent object may still exist there.
  public private(set) var overflowed: Set<String> = []
  /// The reasons why objects were not stored, keyed by namespace, then by name.
  public private(set) var unreadable: [String: [String: String]] = [:]
  /// Set while the watch fails, so that the objects may be outdated.
  public var failure: WatchFailure?
  /// True between the pages of a list, while some objects are newer than others.
  public var isHalfListed = false

  private struct Entry: Sendable {
    var object: KubernetesObject
    var bytes: Int
  }

  public init(limits: Limits = .standard) {
    self.limits = limits
  }

  public var count: Int { entries.count }

  public subscript(key: ObjectKey) -> KubernetesObject? { entries[key]?.object }

  /// The keys, ascending.
  public var keys: [ObjectKey] { entries.keys.sorted() }

  /// The objects, ascending by key.
  public var objects: [KubernetesObject] { keys.compactMap { entries[$0]?.object } }

  /// True if cluster-scoped objects did not fit.
  public var isTruncated: Bool { overflowed.contains("") }

  /// Stores an object. If the object does not fit, removes its old version and marks its namespace as overflowed.
  ///
  /// - Returns: whether anything but the resource version changed; if the object did not fit, whether an old version
  ///   was removed.
  public mutating func put(_ object: KubernetesObject, bytes size: Int) -> Bool {
    let (key, object) = (object.key, object.trimmed())
    let old = remove(key)
    guard bytes + size <= limits.bytes, entries.count < limits.objects else {
      overflowed.insert(key.namespace)
      // An outdated object is worse than a gap.
      return old != nil
    }
    entries[key] = Entry(object: object, bytes: size)
    count(Usage(objects: 1, bytes: size), in: key.namespace)
    return old?.withoutVersion != object.withoutVersion
  }

  /// Removes the old version of an object that cannot be read, and records the reason.
  ///
  /// - Returns: true if the object was not known to be unreadable.
  mutating func setAside(_ key: ObjectKey, because reason: String) -> Bool {
    let isNew = unreadable[key.namespace]?[key.name] == nil
    remove(key)
    if unreadable[key.namespace]?.count ?? 0 < Self.unreadableLimit {
      unreadable[key.namespace, default: [:]][key.name] = reason
    } else {
      overflowed.insert(key.namespace)
    }
    return isNew
  }

  /// Returns true if the object is stored, or known to be unreadable.
  func lists(_ key: ObjectKey) -> Bool {
    entries[key] != nil || unreadable[key.namespace]?[key.name] != nil
  }

  @discardableResult
  public mutating func remove(_ key: ObjectKey) -> KubernetesObject? {
    unreadable[key.namespace]?[key.name] = nil
    if unreadable[key.namespace]?.isEmpty == true { unreadable[key.namespace] = nil }
    guard let old = entries.removeValue(forKey: key) else { return nil }
    count(Usage(objects: -1, bytes: -old.bytes), in: key.namespace)
    return old.object
  }

  private mutating func count(_ change: Usage, in namespace: String) {
    var new = usage[namespace] ?? Usage()
    (new.objects, new.bytes) = (new.objects + change.objects, new.bytes + change.bytes)
    usage[namespace] = new.objects == 0 ? nil : new
    bytes += change.bytes
  }

  /// Makes room for an object at the cost of larger namespaces.
  ///
  /// - Returns: the keys of the removed objects.
  mutating func makeRoom(for key: ObjectKey, bytes size: Int) -> [ObjectKey] {
    var gone: [ObjectKey] = []
    let need = Usage(objects: entries[key] == nil ? 1 : 0, bytes: size - (entries[key]?.bytes ?? 0))
    while true {
      let lacksBytes = bytes + need.bytes > limits.bytes
      guard lacksBytes || entries.count + need.objects > limits.objects else { return gone }
      let measure: KeyPath<Usage, Int> = lacksBytes ? \.bytes : \.objects
      let own = (usage[key.namespace] ?? Usage())[keyPath: measure] + need[keyPath: measure]
      let largest = usage.max {
        ($0.value[keyPath: measure], $0.key) < ($1.value[keyPath: measure], $1.key)
      }
      guard let largest, largest.value[keyPath: measure] > own else { return gone }
      let amount =
        lacksBytes
        ? Usage(bytes: limits.bytes / Self.slack) : Usage(objects: limits.objects / Self.slack)
      gone += shed(amount, of: largest.key)
    }
  }

  /// Removes the largest objects of a namespace, at least one, until this much room is free.
  ///
  /// - Returns: the keys of the removed objects.
  mutating func shed(_ amount: Usage, of namespace: String) -> [ObjectKey] {
    var (gone, freed) = ([ObjectKey](), 0)
    let own = entries.filter { $0.key.namespace == namespace }.map { ($0.value.bytes, $0.key) }
    for (size, key) in own.sorted(by: >) {
      remove(key)
      gone.append(key)
      freed += size
      if gone.count >= amount.objects, freed >= amount.bytes { break }
    }
    overflowed.insert(namespace)
    return gone
  }

  /// Ends a full list, and removes the objects that were not in it.
  ///
  /// - Returns: the keys that went, ascending.
  mutating func keepOnly(_ listed: Set<ObjectKey>) -> [ObjectKey] {
    let aside = unreadable.flatMap { space in
      space.value.keys.map { ObjectKey(namespace: space.key, name: $0) }
    }
    let gone =
      (entries.keys.filter { !listed.contains($0) } + aside.filter { !listed.contains($0) })
    for key in gone { remove(key) }
    overflowed = Set(listed.lazy.filter { [self] in !lists($0) }.map(\.namespace))
    return gone.sorted()
  }
}

extension KubernetesObject {
  fileprivate var withoutVersion: JSON {
    var out = json
    out["metadata"]?["resourceVersion"] = nil
    return out
  }
}
