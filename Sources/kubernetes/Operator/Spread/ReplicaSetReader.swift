internal import Base
internal import Kubernetes

/// Tells which Pods of a rollout are ready. A Deployment's status counts the old and the new ones together.
///
/// A cluster has many ReplicaSets, so they are watched only while a rollout needs them.
struct ReplicaSetReader: Sendable {
  private struct Revision: Hashable, Sendable {
    /// The UID of the Deployment.
    var owner: String
    var number: String?
  }

  private var isWatching = false
  private var keys: [Revision: ObjectKey] = [:]
  private var revisions: [ObjectKey: Revision] = [:]

  private static var watch: WatchConfiguration {
    var watch = WatchConfiguration(.revisions)
    (watch.mayBeForbidden, watch.isAwaited) = (true, false)
    watch.keeps = [
      ["metadata", "annotations", K8s.Deployment.revision], ["metadata", "ownerReferences"],
      ["status", "availableReplicas"],
    ]
    return watch
  }

  /// - Parameter hasRollouts: the watch lasts for as long, so that a rollout causes one list at most.
  mutating func follow(isNeeded: Bool, hasRollouts: Bool, effects: inout [Operator.Effect]) {
    let isWanted = isNeeded || (isWatching && hasRollouts)
    guard isWanted != isWatching else { return }
    (isWatching, keys, revisions) = (isWanted, [:], [:])
    effects.append(isWanted ? .watch([Self.watch]) : .unwatch([.revisions]))
  }

  mutating func update(_ objects: ClusterObjects, changed: Changes<ObjectID>) {
    guard isWatching else { return }
    let examined: Changes<ObjectID> = revisions.isEmpty ? .all : changed
    if case .all = examined { (keys, revisions) = ([:], [:]) }
    for id in examined.elements(
      or: Set(objects.all(.revisions).map { ObjectID(.revisions, $0.key) }))
    where id.type == .revisions {
      let new = objects[id].map {
        Revision(owner: $0.ownerUID, number: $0.annotations[K8s.Deployment.revision])
      }
      if let old = exchange(&revisions[id.key], with: new), keys[old] == id.key { keys[old] = nil }
      if let new { keys[new] = id.key }
    }
  }

  /// Returns the ReplicaSet of the present template; `nil` if it is not known. It has the Deployment's revision, also after
  /// an undo (`getNewReplicaSet` in pkg/controller/deployment).
  func newest(of deployment: K8s.Deployment, in objects: ClusterObjects) -> (
    key: ObjectKey, ready: Int
  )? {
    let revision = Revision(
      owner: deployment.object.uid, number: deployment.annotations[K8s.Deployment.revision])
    return keys[revision].flatMap { objects[ObjectID(.revisions, $0)] }.map {
      ($0.key, Int($0.status["availableReplicas"]?.integer ?? 0))
    }
  }
}
