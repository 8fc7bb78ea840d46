internal import Base

extension K8s {
  /// A Deployment (`DeploymentStatus` of k8s.io/api/apps/v1). The status leaves out numbers that are 0.
  public struct Deployment: ObjectView {
    public static let resource = ResourceType.deployments
    public let object: KubernetesObject

    public init(_ object: KubernetesObject) { self.object = object }

    /// The Pods that have been ready for `minReadySeconds`.
    public var availableReplicas: Int64 { object.status["availableReplicas"]?.integer ?? 0 }
    /// The Pods that have the current template.
    public var updatedReplicas: Int64 { object.status["updatedReplicas"]?.integer ?? 0 }

    /// The wanted number of Pods. The default is 1.
    public var replicas: Int64 { object.spec["replicas"]?.integer ?? 1 }
    /// The Pods that exist and are not terminating, of all templates.
    public var existingReplicas: Int64 { object.status["replicas"]?.integer ?? 0 }

    /// The annotation in which the controller counts templates.
    public static let revision = "deployment.kubernetes.io/revision"

    public var minReadySeconds: Int32 {
      Int32(clamping: object.spec["minReadySeconds"]?.integer ?? 0)
    }
    public var isPaused: Bool { object.spec["paused"]?.bool ?? false }
    public var podLabels: [String: String] {
      object.spec.at("template", "metadata", "labels")?.texts ?? [:]
    }

    /// True from a change of the template until all replicas have it and are available. Later changes of the count leave the
    /// condition as it is (`syncRolloutStatus` in pkg/controller/deployment).
    public var isRollingOut: Bool {
      existingReplicas > updatedReplicas
        || StatusCondition.all(in: object.status).contains {
          $0.type == "Progressing" && $0.reason != "NewReplicaSetAvailable"
        }
    }

    /// How many Pods a rollout may end before their successors are available. A percentage is rounded down, but not to 0 if
    /// the surge is 0 too (`ResolveFenceposts` in pkg/controller/deployment/util).
    public var maxUnavailable: Int64 {
      guard object.spec.at("strategy", "type") != "Recreate" else { return replicas }
      func hundredths(_ field: String) -> Int64 {
        let value = object.spec.at("strategy", "rollingUpdate", field)
        if let count = value?.integer { return Int64(Int32(clamping: count)) * 100 }
        let percent = value?.string.flatMap { Int32($0.dropLast()) } ?? 25
        return Int64(percent) * Int64(Int32(clamping: replicas))
      }
      return min(
        replicas, max(hundredths("maxUnavailable") / 100, hundredths("maxSurge") == 0 ? 1 : 0))
    }

    /// True if a rollout has made no progress for `progressDeadlineSeconds`.
    public var isOverdue: Bool {
      StatusCondition.all(in: object.status).contains { $0.reason == "ProgressDeadlineExceeded" }
    }

    /// True if the API server refuses new Pods, for any reason.
    public var hasRefusedPods: Bool {
      StatusCondition.all(in: object.status).contains { $0.type == "ReplicaFailure" && $0.isTrue }
    }

    /// True if a ResourceQuota refuses new Pods. The text is that of `CheckRequest` in
    /// k8s.io/apiserver/pkg/admission/plugin/resourcequota; the condition also reports Pods that are invalid.
    public var exceedsQuota: Bool {
      StatusCondition.all(in: object.status).contains {
        $0.type == "ReplicaFailure" && $0.isTrue
          && zip($0.message.split(separator: " "), $0.message.split(separator: " ").dropFirst())
            .contains { $0 == "exceeded" && $1 == "quota:" }
      }
    }

    /// True if the status describes the current spec, and not an earlier generation.
    public var isStatusCurrent: Bool {
      (object.status["observedGeneration"]?.integer ?? 0) >= generation
    }
  }
}
