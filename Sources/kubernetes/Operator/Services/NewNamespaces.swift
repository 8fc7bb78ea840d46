internal import Base
internal import Kubernetes
internal import Slices

/// The namespaces that get no imports yet, because their ResourceQuota may be on its way.
///
/// Helm and restores create a namespace, its quota and its Services in a row. Imports that got ahead of the quota would take
/// the places of those Services. Meanwhile the names of the imports resolve as they did without the namespace.
struct NewNamespaces: Sendable {
  /// How long after its creation a namespace waits. The time of the creation is in whole seconds.
  static let milliseconds: UInt64 = 3_000

  /// The wall-clock milliseconds in which each namespace waits.
  private var waits: [String: Range<UInt64>] = [:]

  func contains(_ namespace: String) -> Bool { waits[namespace] != nil }

  /// Notes a namespace that has entered a slice. It waits if it is new, and imports are there before it.
  mutating func add(_ namespace: K8s.Namespace, to slice: SliceView, now: WallTime) {
    let (start, span) = (namespace.object.createdMilliseconds, Self.milliseconds)
    // The API server's clock may be ahead.
    let time = start - min(start, span)..<start + span
    guard time.contains(now.milliseconds),
      slice.services.contains(where: {
        $0.service.namespace == namespace.name && namespace.creation(after: $0) != nil
      })
    else { return }
    waits[namespace.name] = time
  }

  /// Ends the waits that are over, and those of namespaces with a Service or a quota on them. Returns true if any has ended.
  mutating func release(in objects: ClusterObjects, _ quotas: ServiceQuotas, now: WallTime) -> Bool
  {
    guard !waits.isEmpty else { return false }
    let count = waits.count
    waits = waits.filter { $0.value.contains(now.milliseconds) && !quotas.isLimited($0.key) }
    for key in objects[.services]?.keys ?? [] { waits[key.namespace] = nil }
    return waits.count < count
  }

  /// The wall-clock milliseconds at which the next wait is over.
  var deadline: UInt64? { waits.values.map(\.upperBound).min() }
}
