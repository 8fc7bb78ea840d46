internal import Base
public import Kubernetes
internal import Slices

/// Plans the objects that belong to no single service: the policies, labels and quotas of namespaces, DNS forwarding
/// and the cluster's properties. It plans again only if an input has changed.
public struct ClusterPlanner: Sendable {
  public struct Configuration: Hashable, Sendable {
    public var cluster: String
    public var clusterSet: String
    /// The peers' namespace.
    public var namespace: String
    public var dns: ClusterDNSPlanner.Adapter
    /// The ConfigMaps with a Corefile that get the zones, besides those that the adapter knows.
    public var dnsConfigMaps: [String]
    /// The DNS zones that are forwarded to the peers.
    public var zones: [String]

    public init(
      cluster: String, clusterSet: String, namespace: String,
      dns: ClusterDNSPlanner.Adapter = .none, dnsConfigMaps: [String] = [], zones: [String] = []
    ) {
      self.cluster = cluster
      self.clusterSet = clusterSet
      self.namespace = namespace
      self.dns = dns
      self.dnsConfigMaps = dnsConfigMaps
      self.zones = zones
    }
  }

  public let configuration: Configuration
  /// The statements for people that hold as of the last `plan`; `nil` if nothing was planned.
  public private(set) var statements: Set<EventRecorder.Statement>?

  private var kept: [ObjectDiffer.Action] = []
  private var namespaces: [String: String] = [:]
  private var ports: [String: IsolationPorts] = [:]
  private var isStale = true

  public init(_ configuration: Configuration) {
    self.configuration = configuration
  }

  /// The types that this planner needs watched.
  public static let watched: [ResourceType] =
    [.networkPolicies, .limitRanges, .resourceQuotas, .configMaps] + ClusterProperties.types

  /// Returns the actions that bring the cluster's objects to the desired state.
  ///
  /// - Parameters:
  ///   - changed: the objects that changed since the last call.
  ///   - isViewChanged: true if more than the view's services changed.
  mutating func plan(
    _ view: ClustersetView, _ objects: ClusterObjects, changed: Changes<ObjectID>,
    isViewChanged: Bool, services: ServicePlanner
  ) -> [ObjectDiffer.Action] {
    let isConcerned = changed.contains {
      Self.watched.contains($0.type) || $0.type == .namespaces
        || ($0.type == .services && isRead($0.key, view))
        || ($0.type == .slices && view.slices[$0.key.name]?.isolation.enabled == true)
    }
    let oldPorts = ports
    if isViewChanged || !services.planned.isEmpty {
      ports = view.slices.compactMapValues { IsolationPorts($0, cluster: configuration.cluster) }
    }
    statements = nil
    guard
      isStale || isConcerned || isViewChanged || !services.readdressed.isEmpty
        || services.namespaces != namespaces || ports != oldPorts
    else { return kept }
    isStale = false
    namespaces = services.namespaces
    let policies = NetworkPolicyPlanner(
      view: view, objects: objects, cluster: configuration.cluster, namespaces: namespaces,
      addresses: services.addresses,
      gateways: services.configuration.dataPath == .gateways ? configuration.namespace : nil)
    var desired = policies.desired
    desired += PlacementPlanner.desired(view, namespaces: namespaces, objects)
    let properties = ClusterProperties.types.first(where: objects.isServed) ?? .clusterProperties
    desired += ClusterProperties.desired(
      cluster: configuration.cluster, clusterSet: configuration.clusterSet, properties)
    kept = ObjectDiffer.actions(
      desired.filter { objects.isServed($0.id.type) }, observed: objects,
      managed: objects.isComplete(.namespaces)
        ? [.networkPolicies, .resourceQuotas, .limitRanges, properties] : [])
    kept += ClusterDNSPlanner.actions(
      configuration.dns, configMaps: configuration.dnsConfigMaps,
      zones: configuration.zones + ReverseZones.of(configuration.cluster, in: view),
      servers: ClusterDNSPlanner.servers(objects, namespace: configuration.namespace), objects)
    statements = findings(view, objects).union(policies.statements)
    return kept
  }

  /// Whether the plan depends on a Service.
  private func isRead(_ service: ObjectKey, _ view: ClustersetView) -> Bool {
    [ClusterDNSPlanner.serviceName, ClusterDNSPlanner.standbyName].contains(service.name)
      || NetworkPolicyPlanner.dnsNamespaces.contains(service.namespace)
      || namespaces[service.namespace].flatMap { view.slices[$0] }?.isolation.enabled == true
  }

  private func findings(
    _ view: ClustersetView, _ objects: ClusterObjects
  ) -> Set<EventRecorder.Statement> {
    var out: Set<EventRecorder.Statement> = []
    for (namespace, slice) in namespaces {
      guard let object = objects[ObjectID(.namespaces, ObjectKey(name: namespace))] else {
        continue
      }
      out.insert(
        EventRecorder.Statement(
          object, .namespaces, reason: .onboarded, note: "takes part in slice \(slice)"))
    }
    for slice in view.slices(of: configuration.cluster) {
      for namespace in slice.member(configuration.cluster)?.unlabelled ?? [] {
        guard let object = objects[ObjectID(.namespaces, ObjectKey(name: namespace))] else {
          continue
        }
        out.insert(
          EventRecorder.Statement(
            object, .namespaces, isWarning: true, reason: ViewProblem.Reason.notConsented.rawValue,
            note: "slice \(slice.name) names this namespace, which takes part once it is labelled: "
              + NamespaceLabels.command(namespace, in: slice.name)))
      }
      guard let object = objects[ObjectID(.slices, ObjectKey(name: slice.name))] else { continue }
      for problem in slice.problems.prefix(MirrorPlanner.problemLimit) {
        out.insert(
          EventRecorder.Statement(
            object, .slices, isWarning: true, reason: problem.reason.rawValue,
            note: "\(problem.path): \(problem.message)"))
      }
    }
    return out
  }
}
