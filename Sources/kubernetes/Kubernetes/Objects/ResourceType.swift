/// A kind of object that an API server serves: group, version and the names it goes by.
public struct ResourceType: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The API group; empty for the core group.
  public var group: String
  public var version: String
  /// The plural name in lower case, as it stands in paths: `endpointslices`.
  public var plural: String
  public var kind: String
  public var isNamespaced: Bool
  /// Tells apart two watches of one type, which select different objects and keep different fields.
  public private(set) var selection = ""

  public init(
    group: String = "", version: String = "v1", plural: String, kind: String,
    isNamespaced: Bool = true
  ) {
    self.group = group
    self.version = version
    self.plural = plural
    self.kind = kind
    self.isNamespaced = isNamespaced
  }

  /// `v1`, `discovery.k8s.io/v1`.
  public var apiVersion: String { group.isEmpty ? version : "\(group)/\(version)" }

  /// `services`, `endpointslices.discovery.k8s.io`: what RBAC and people call it.
  public var description: String { group.isEmpty ? plural : "\(plural).\(group)" }

  public static func < (a: Self, b: Self) -> Bool {
    (a.group, a.plural, a.version, a.selection) < (b.group, b.plural, b.version, b.selection)
  }

  public static let namespaces = ResourceType(
    plural: "namespaces", kind: "Namespace", isNamespaced: false)
  public static let nodes = ResourceType(plural: "nodes", kind: "Node", isNamespaced: false)
  public static let pods = ResourceType(plural: "pods", kind: "Pod")
  public static let services = ResourceType(plural: "services", kind: "Service")
  public static let secrets = ResourceType(plural: "secrets", kind: "Secret")
  public static let resourceQuotas = ResourceType(plural: "resourcequotas", kind: "ResourceQuota")
  public static let limitRanges = ResourceType(plural: "limitranges", kind: "LimitRange")
  public static let configMaps = ResourceType(plural: "configmaps", kind: "ConfigMap")
  public static let endpointSlices = ResourceType(
    group: "discovery.k8s.io", plural: "endpointslices", kind: "EndpointSlice")
  public static let leases = ResourceType(
    group: "coordination.k8s.io", plural: "leases", kind: "Lease")
  public static let events = ResourceType(
    group: "events.k8s.io", plural: "events", kind: "Event")
  public static let networkPolicies = ResourceType(
    group: "networking.k8s.io", plural: "networkpolicies", kind: "NetworkPolicy")
  /// The type of the ranges from which Services get their addresses.
  public static let serviceCIDRs = ResourceType(
    group: "networking.k8s.io", plural: "servicecidrs", kind: "ServiceCIDR", isNamespaced: false)
  public static let deployments = ResourceType(
    group: "apps", plural: "deployments", kind: "Deployment")
  /// The Deployments of all namespaces. A peer watches `deployments` only in its own.
  public static let workloads = deployments.selecting("workloads")
  public static let replicaSets = ResourceType(
    group: "apps", plural: "replicasets", kind: "ReplicaSet")
  /// The ReplicaSets, with the fields that a spread needs of a rollout.
  public static let revisions = replicaSets.selecting("revisions")
  public static let unscheduledPods = pods.selecting("unscheduled")
  public static let autoscalers = ResourceType(
    group: "autoscaling", version: "v2", plural: "horizontalpodautoscalers",
    kind: "HorizontalPodAutoscaler")
  public static let podDisruptionBudgets = ResourceType(
    group: "policy", plural: "poddisruptionbudgets", kind: "PodDisruptionBudget")
  /// The type of the properties of a cluster in its ClusterSet (KEP-2149).
  public static let clusterProperties = ResourceType(
    group: "about.k8s.io", version: "v1alpha1", plural: "clusterproperties",
    kind: "ClusterProperty", isNamespaced: false)
  /// The type of the entries of a cluster inventory (KEP-4322).
  public static let clusterProfiles = ResourceType(
    group: MCS.group, version: "v1alpha1", plural: "clusterprofiles", kind: "ClusterProfile")
  /// The ServiceExport type of the Multi-Cluster Services API, in the newer of its versions.
  public static let serviceExports = ResourceType(
    group: MCS.group, version: MCS.versions[0], plural: "serviceexports", kind: "ServiceExport")
  public static let serviceImports = ResourceType(
    group: MCS.group, version: MCS.versions[0], plural: "serviceimports", kind: "ServiceImport")

  /// This project's own: mirrors of what the peer sees, and changes that are handed in.
  public static let slices = own("slices", "Slice")
  public static let clusterPeers = own("clusterpeers", "ClusterPeer")
  public static let sliceGateways = own("slicegateways", "SliceGateway")
  public static let signedChangesets = own("signedchangesets", "SignedChangeset")
  /// The configuration of node agents.
  public static let nodeNetworks = own("nodenetworks", "NodeNetwork")
  /// The NodeNetworks of all nodes. A node's feed watches `nodeNetworks` only for its own.
  public static let neighbours = nodeNetworks.selecting("neighbours")
  /// The shards of what all nodes have to know.
  public static let nodeTables = own("nodetables", "NodeTable")

  private static func own(_ plural: String, _ kind: String) -> ResourceType {
    ResourceType(
      group: "starling.dev", version: "v1alpha1", plural: plural, kind: kind, isNamespaced: false)
  }

  private func selecting(_ selection: String) -> ResourceType {
    var out = self
    out.selection = selection
    return out
  }

  /// The same objects in another served version.
  public func version(_ version: String) -> ResourceType {
    var out = self
    out.version = version
    return out
  }
}
