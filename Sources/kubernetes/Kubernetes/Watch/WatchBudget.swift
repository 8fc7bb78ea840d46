/// The memory that the namespaced objects of all watches of a process may take together.
public struct WatchBudget: Sendable {
  /// The objects of one namespace that a watch has to give up.
  public struct Excess: Hashable, Sendable {
    public var type: ResourceType
    public var namespace: String
    public var bytes: Int
  }

  public let bytes: Int

  /// Leaves half of a container's memory to the rest of the process.
  public init(memoryLimit: Int) { bytes = memoryLimit / 2 }

  /// Returns a configuration whose watch cannot exceed the budget alone.
  public func limit(_ configuration: WatchConfiguration) -> WatchConfiguration {
    var out = configuration
    if out.type.isNamespaced { out.limits.bytes = min(out.limits.bytes, bytes) }
    return out
  }

  /// Returns the largest type of the largest namespace; `nil` while the stores fit.
  public func excess(in stores: [ResourceType: ObjectStore]) -> Excess? {
    let stores = stores.filter(\.key.isNamespaced)
    guard stores.values.reduce(0, { $0 + $1.bytes }) > bytes else { return nil }
    var totals: [String: Int] = [:]
    for (namespace, usage) in stores.values.flatMap(\.usage) {
      totals[namespace, default: 0] += usage.bytes
    }
    guard let namespace = totals.max(by: { ($0.value, $0.key) < ($1.value, $1.key) })?.key else {
      return nil
    }
    let sizes = stores.map { ($0.value.usage[namespace]?.bytes ?? 0, $0.key) }
    return sizes.max(by: <).map {
      Excess(type: $0.1, namespace: namespace, bytes: bytes / ObjectStore.slack)
    }
  }
}
