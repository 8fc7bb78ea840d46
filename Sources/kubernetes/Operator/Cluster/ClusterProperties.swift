internal import Base
public import Kubernetes

/// The well-known properties of a cluster in its ClusterSet (KEP-2149, `about.k8s.io`).
public enum ClusterProperties {
  static let clusterName = "cluster.clusterset.k8s.io"
  static let clusterSetName = "clusterset.k8s.io"
  /// The type in both versions. Of the two CRDs in kubernetes-sigs/about-api, that of config/crd/bases serves only the second.
  public static let types: [ResourceType] = [
    .clusterProperties, .clusterProperties.version("v1beta1"),
  ]

  /// Returns the properties that name the cluster and its ClusterSet.
  ///
  /// - Parameter type: the type of ClusterProperties, in the version that is served.
  public static func desired(
    cluster: String, clusterSet: String, _ type: ResourceType
  ) -> [DesiredObject] {
    [(clusterName, cluster), (clusterSetName, clusterSet)].map { name, value in
      DesiredObject(type, ObjectKey(name: name), ["spec": ["value": .string(value)]])
    }
  }
}
