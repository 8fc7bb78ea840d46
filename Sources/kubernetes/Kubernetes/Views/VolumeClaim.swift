internal import Base

extension K8s {
  /// A PersistentVolumeClaim (k8s.io/api/core/v1).
  public struct VolumeClaim: ObjectView {
    public static let resource = ResourceType(
      plural: "persistentvolumeclaims", kind: "PersistentVolumeClaim")
    public let object: KubernetesObject

    public init(_ object: KubernetesObject) { self.object = object }

    /// True if a provisioner has made the claim's volume, and so will make one for a new claim (`AnnStorageProvisioner` of
    /// k8s.io/component-helpers/storage/volume). A volume that an admin made may be the only one.
    public var isProvisioned: Bool {
      object.status["phase"] == "Bound"
        && annotations["volume.kubernetes.io/storage-provisioner"] != nil
    }

    /// The node for which the volume was made (`AnnSelectedNode` of the same package); `nil` if it was made before a Pod.
    public var selectedNode: String? { annotations["volume.kubernetes.io/selected-node"] }
  }
}
