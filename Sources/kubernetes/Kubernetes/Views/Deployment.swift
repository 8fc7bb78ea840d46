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
