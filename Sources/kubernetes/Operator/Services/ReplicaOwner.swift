internal import Base
internal import Kubernetes

/// A ReplicaSet or a StatefulSet: an object that says how many Pods of a template there should be.
struct ReplicaOwner: Hashable, Sendable {
  static let types = [
    .replicaSets,
    ResourceType(group: "apps", plural: "statefulsets", kind: "StatefulSet"),
  ]

  /// A Deployment notes its own count on its ReplicaSets (`SetReplicasAnnotations` in pkg/controller/deployment/util).
  private static let totalAnnotation = "deployment.kubernetes.io/desired-replicas"
  /// A generated name keeps this much of its base (`MaxGeneratedNameLength` in k8s.io/apiserver/pkg/storage/names).
  private static let baseLength = 58

  static var watches: [WatchConfiguration] {
    types.map { type in
      var watch = WatchConfiguration(type)
      (watch.isOptional, watch.mayBeForbidden, watch.isAwaited) = (true, true, false)
      watch.keeps = [
        ["metadata", "annotations", totalAnnotation], ["metadata", "ownerReferences"],
        ["spec", "replicas"], ["spec", "template", "metadata", "labels"],
      ]
      return watch
    }
  }

  /// The labels of its Pods.
  let labels: [String: String]
  /// The UID of its Deployment, or else its own.
  let workload: String
  /// The count of `workload`, which stays the same during a rollout; 0 if this object wants no Pod.
  let replicas: Int
  private let podPrefix: String

  init(_ object: KubernetesObject) {
    labels = object.spec.at("template", "metadata", "labels")?.texts ?? [:]
    podPrefix = String("\(object.name)-".prefix(Self.baseLength))
    let own = Int32(clamping: object.spec["replicas"]?.integer ?? 1)
    let deployment = object.ownerUID
    let total =
      deployment.isEmpty ? nil : object.annotations[Self.totalAnnotation].flatMap { Int32($0) }
    workload = total == nil ? object.uid : deployment
    replicas = own > 0 ? Int(max(own, total ?? 0)) : 0
  }

  func isSelected(by selector: [String: String]) -> Bool {
    selector.allSatisfy { labels[$0.key] == $0.value }
  }

  /// The name tells it well enough among the Pods of one Service, so the watch need not keep the owner of every Pod.
  func owns(_ pod: ObjectKey) -> Bool { pod.name.hasPrefix(podPrefix) }
}
