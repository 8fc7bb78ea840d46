public import Base
public import Kubernetes

/// An object that `starling install` makes, with the type by which the API server knows it.
public struct InstallObject: Hashable, Sendable {
  public var type: ResourceType
  public var object: KubernetesObject

  public init(_ type: ResourceType, _ object: KubernetesObject) {
    self.type = type
    self.object = object
  }

  /// Reads an object from JSON; `nil` for a kind that no manifest has.
  public init?(_ json: JSON) {
    guard let object = KubernetesObject(json),
      let type = ResourceType.installed.first(where: {
        json["kind"] == .string($0.kind) && json["apiVersion"] == .string($0.apiVersion)
      })
    else { return nil }
    self.init(type, object)
  }

  public var id: ObjectID { ObjectID(type, object.key) }
}

extension ResourceType {
  public static let customResources = ResourceType(
    group: "apiextensions.k8s.io", plural: "customresourcedefinitions",
    kind: "CustomResourceDefinition", isNamespaced: false)
  public static let serviceAccounts = ResourceType(
    plural: "serviceaccounts", kind: "ServiceAccount")
  public static let claims = ResourceType(
    plural: "persistentvolumeclaims", kind: "PersistentVolumeClaim")
  public static let volumes = ResourceType(
    plural: "persistentvolumes", kind: "PersistentVolume", isNamespaced: false)
  public static let statefulSets = ResourceType(
    group: "apps", plural: "statefulsets", kind: "StatefulSet")
  public static let daemonSets = ResourceType(
    group: "apps", plural: "daemonsets", kind: "DaemonSet")
  public static let storageClasses = ResourceType(
    group: "storage.k8s.io", plural: "storageclasses", kind: "StorageClass", isNamespaced: false)
  public static let clusterRoles = rights("clusterroles", "ClusterRole", isNamespaced: false)
  public static let clusterRoleBindings = rights(
    "clusterrolebindings", "ClusterRoleBinding", isNamespaced: false)
  public static let roles = rights("roles", "Role")
  public static let roleBindings = rights("rolebindings", "RoleBinding")
  public static let admissionPolicies = ResourceType(
    group: "admissionregistration.k8s.io", plural: "validatingadmissionpolicies",
    kind: "ValidatingAdmissionPolicy", isNamespaced: false)
  public static let admissionBindings = ResourceType(
    group: "admissionregistration.k8s.io", plural: "validatingadmissionpolicybindings",
    kind: "ValidatingAdmissionPolicyBinding", isNamespaced: false)

  private static func rights(
    _ plural: String, _ kind: String, isNamespaced: Bool = true
  ) -> ResourceType {
    ResourceType(
      group: "rbac.authorization.k8s.io", plural: plural, kind: kind, isNamespaced: isNamespaced)
  }

  /// All that the manifests have.
  static let installed: [ResourceType] = [
    .namespaces, .customResources, .serviceAccounts, .secrets, .configMaps, .services,
    .statefulSets, .daemonSets, .clusterRoles, .clusterRoleBindings, .roles, .roleBindings,
    .admissionPolicies, .admissionBindings, .deployments, .podDisruptionBudgets, .resourceQuotas,
    .networkPolicies,
  ]
}
