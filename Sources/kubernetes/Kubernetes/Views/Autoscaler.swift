internal import Base

extension K8s {
  /// A HorizontalPodAutoscaler (`HorizontalPodAutoscalerSpec` of k8s.io/api/autoscaling/v2).
  public struct Autoscaler: ObjectView {
    public static let resource = ResourceType.autoscalers
    public let object: KubernetesObject

    public init(_ object: KubernetesObject) { self.object = object }

    /// The default is 1.
    public var minReplicas: Int64 { object.spec["minReplicas"]?.integer ?? 1 }
    public var maxReplicas: Int64 { object.spec["maxReplicas"]?.integer ?? 0 }

    /// True if a controller owns it. KEDA, for one, replaces an HPA whose spec has changed (controllers/keda/hpa.go).
    public var hasController: Bool {
      object.metadata.items("ownerReferences").contains { $0["controller"]?.bool == true }
    }

    /// The Deployment that it scales; `nil` for a target of another kind.
    public var deployment: ObjectKey? {
      guard let target = object.spec["scaleTargetRef"], target["kind"] == "Deployment" else {
        return nil
      }
      return target["name"]?.string.map { ObjectKey(namespace: namespace, name: $0) }
    }
  }
}
