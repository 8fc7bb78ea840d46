extension K8s {
  /// A Namespace (k8s.io/api/core/v1). Only its metadata is read.
  public struct Namespace: ObjectView {
    public static let resource = ResourceType.namespaces
    public let object: KubernetesObject

    public init(_ object: KubernetesObject) { self.object = object }

    /// True if its Services must not span a slice. A misspelt `false` counts too.
    public var forbidsSpanning: Bool { labels[ObjectNames.span] ?? "true" != "true" }
  }
}
