public import Base
public import Kubernetes

/// The facts that an API server reported about its cluster, before anything is changed there.
public struct ClusterFacts: Hashable, Sendable {
  /// The UID of the namespace `kube-system`; empty if rights are missing.
  public var uid = ""
  /// The response to `/version`.
  public var version: JSON = .null
  public var nodes: [KubernetesObject] = []
  /// Some of all namespaces.
  public var pods: [KubernetesObject] = []
  public var services: [KubernetesObject] = []
  public var storageClasses: [KubernetesObject] = []
  /// The names of the CSI drivers that are registered with the cluster or with a node.
  public var storageDrivers: Set<String> = []
  /// The ConfigMaps of `kube-system`.
  public var configMaps: [KubernetesObject] = []
  /// The Deployments and DaemonSets of `kube-system`.
  public var systemWorkloads: [KubernetesObject] = []
  /// The pools from which MetalLB or Cilium gives addresses to load balancers.
  public var addressPools: [KubernetesObject] = []
  /// OpenShift's configuration of the Pods' network.
  public var networkOperator: KubernetesObject?
  /// The results of dry runs; empty if none was made.
  public var admission = AdmissionFacts()
  public var customResources: [KubernetesObject] = []
  /// The prefixes that Services get their addresses from.
  public var serviceRanges: [String] = []
  /// The peers' namespace, if it exists.
  public var namespace: KubernetesObject?
  /// The namespace of the test request, if it exists.
  public var checkNamespace: KubernetesObject?
  /// The ClusterRoleBinding `starling`, which names the namespace of the peers wherever they are.
  public var binding: KubernetesObject?
  /// The peers' StatefulSet, and whether a claim for a peer's volume exists.
  public var statefulSet: KubernetesObject?
  public var hasVolume = false
  /// The node agents' DaemonSet, if it exists.
  public var agents: KubernetesObject?
  /// The peer's options from an earlier install, by their names in the environment.
  public var options: [String: String] = [:]
  /// Starling's ValidatingAdmissionPolicies.
  public var policies: [KubernetesObject] = []
  /// The rights that the user lacks: `create clusterroles`.
  public var missingRights: [String] = []
  /// The objects of `Release.ids` that exist.
  public private(set) var objects: [InstallObject] = []
  /// The release that the last upgrade replaced.
  public var saved: Revision?
  /// The Deployments of the gateways.
  public var gateways: [KubernetesObject] = []
  /// Those of the peers' namespace.
  public var networkPolicies: [KubernetesObject] = []
  /// Whether a rollout has left its name server.
  public var hasStandby = false
  /// The ServiceImports of all namespaces.
  public var imports: [KubernetesObject] = []
  /// The Deployments of all namespaces; read only for an uninstall and a rollback.
  public var deployments: [KubernetesObject] = []
  /// The Slice objects; read only for a rollback.
  public var slices: [KubernetesObject] = []
  /// The version of a peer that answers.
  public var peerRelease: String?
  /// Whether the cluster has the key of a peer that has joined.
  public var isMember = false

  public init() {}

  /// Sets `objects`, and the facts that follow from them.
  public mutating func setObjects(_ live: [InstallObject]) {
    objects = live
    namespace = live.first { $0.type == .namespaces }?.object
    binding = object(InstallSettings.binding)?.object
    statefulSet = object(Release.peers)?.object
    agents = object(Release.agents)?.object
    policies = live.filter { $0.type == .admissionPolicies }.map(\.object)
    options =
      object(InstallSettings.optionsMap).map { $0.object.json["data"]?.texts ?? [:] }
      ?? InstallSettings(storedOn: binding)?.options ?? [:]
    let exposed = [Release.peerService, Release.gatewayService]
    services.removeAll { exposed.contains(ObjectID(.services, $0.key)) }
    services += exposed.compactMap { object($0)?.object }
  }

  public func object(_ id: ObjectID) -> InstallObject? { objects.first { $0.id == id } }

  /// Returns an option of the installed peers. The chart sets options in their environment.
  func option(_ name: String) -> String? {
    let environment = statefulSet?.containers.first?["env"]?.array ?? []
    return environment.first { $0["name"] == .string(name) }?["value"]?.string ?? options[name]
  }
}

/// A problem that has to be put right before a cluster can take part.
public struct InstallProblem: Hashable, Sendable {
  public var what: String
  /// Advice on how to fix the problem.
  public var fix: String

  public init(_ what: String, fix: String) {
    self.what = what
    self.fix = fix
  }
}
