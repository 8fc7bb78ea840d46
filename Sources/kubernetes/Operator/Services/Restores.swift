internal import Base
internal import Kubernetes

/// The namespaces into which Velero has restored objects.
///
/// It labels what it restores, creates Pods before Services, and skips a Service that exists (vmware-tanzu/velero,
/// `pkg/restore/restore.go` and `defaultRestorePriorities` in `pkg/cmd/server/config/config.go`).
struct Restores: Sendable {
  static let label = "velero.io/restore-name"
  /// How long a restore counts as under way after its latest object.
  static let milliseconds: UInt64 = 120_000
  /// The fields of Pods that are read.
  static let podFields = [["metadata", "labels", label], ["metadata", "creationTimestamp"]]

  struct Restore: Equatable, Sendable {
    /// The creation time of the latest restored object, in milliseconds.
    var latest: UInt64
    /// True if the namespace has Pods from before the restore, which may depend on its stand-ins.
    var hasBystanders = false
  }

  /// The restores, keyed by namespace.
  private(set) var restores: [String: Restore] = [:]

  mutating func observe(_ changed: Changes<ObjectID>, in objects: ClusterObjects) {
    var times: [String: [UInt64]] = [:]
    for type in [ResourceType.namespaces, .pods] {
      for key in changed.keys(of: type, or: objects[type]?.keys ?? []) {
        guard let object = objects[ObjectID(type, key)],
          object.metadata.at("labels", Self.label) != nil
        else { continue }
        times[type == .pods ? key.namespace : key.name, default: []]
          .append(object.createdMilliseconds)
      }
    }
    var starts: [String: UInt64] = [:]
    for (namespace, times) in times {
      for time in times.sorted() {
        if let latest = restores[namespace]?.latest, time < latest + Self.milliseconds {
          restores[namespace]?.latest = max(latest, time)
        } else {
          (restores[namespace], starts[namespace]) = (Restore(latest: time), time)
        }
      }
    }
    if !starts.isEmpty { findBystanders(before: starts, in: objects) }
    if changed.contains(where: { $0.type == .namespaces }) {
      restores = restores.filter { objects[ObjectID(.namespaces, ObjectKey(name: $0.key))] != nil }
    }
  }

  private mutating func findBystanders(before starts: [String: UInt64], in objects: ClusterObjects)
  {
    for key in objects[.pods]?.keys ?? [] {
      guard let start = starts[key.namespace], let pod = objects.get(K8s.Pod.self, key),
        pod.object.createdMilliseconds < start, !pod.isTerminating, !pod.isFinished
      else { continue }
      restores[key.namespace]?.hasBystanders = true
    }
  }
}
