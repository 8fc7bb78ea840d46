internal import Base
public import Kubernetes
public import Operator
public import Slices

/// The Services of a Kubernetes cluster, which give ordinary names their meaning.
public struct ClusterServices: Sendable {
  /// The objects that a cluster has for one service.
  public struct Entry: Hashable, Sendable {
    public var holder: Holder
    /// Whether the service has a ServiceImport, which needs its namespace.
    public var isImported: Bool
    /// Whether the namespace has the label `starling.dev/span: "false"`.
    public var isExcluded: Bool
    /// Whether a label of the namespace forbids a stand-in of this name.
    var isOptedOut = false
    /// Whether the ServiceImport waits for its ClusterIP.
    var lacksAddress = false
    /// The tool that deploys the Service.
    var tool: GitOpsTool?

    public init(_ holder: Holder, isImported: Bool = true, isExcluded: Bool = false) {
      (self.holder, self.isImported, self.isExcluded) = (holder, isImported, isExcluded)
    }
  }

  /// The Service that has the ordinary name.
  public enum Holder: Hashable, Sendable {
    case missing
    /// The ExternalName Service of `dns.clusterLocal`.
    case alias
    case standIn
    /// A user's Service, with its annotation `starling.dev/span`. A front door implies `true`.
    case own(isExported: Bool, span: String?)
  }

  /// The key of the annotation of a Service, and of the label of a namespace.
  static let spanKey = "starling.dev/span"

  /// The cluster's domain, if it is known.
  let domain: String?
  public let entry: @Sendable (ServiceName) -> Entry
  /// Returns the tool that deploys a namespace.
  private(set) var tool: @Sendable (String) -> GitOpsTool? = { _ in nil }

  /// Returns the operator's routes; `nil` for a service that the cluster does not import.
  public var routes: @Sendable (ServiceName) -> ServiceRoutes? = { _ in nil }
  /// Returns the NetworkPolicies that are sure to shut a Service's Pods off from a range.
  private(set) var closedPolicies: @Sendable (ServiceName, IPPrefix) -> [String] = { _, _ in [] }

  public init(domain: String? = nil, entry: @escaping @Sendable (ServiceName) -> Entry) {
    (self.domain, self.entry) = (domain, entry)
  }

  /// Reads the Services from the cluster's objects.
  public init(_ objects: ClusterObjects, domain: String? = nil) {
    self.init(domain: domain) { name in
      let key = ObjectKey(namespace: name.namespace, name: name.name)
      func has(_ type: ResourceType) -> Bool {
        MCS.versions.contains { objects[ObjectID(type.version($0), key)] != nil }
      }
      let holder = objects.get(K8s.Service.self, key).map { service -> Holder in
        if ObjectDiffer.isOurs(service.object) { return service.isExternalName ? .alias : .standIn }
        let door = service.annotations[ObjectNames.frontDoor] == "true" ? "true" : nil
        return .own(
          isExported: has(.serviceExports), span: service.annotations[Self.spanKey] ?? door)
      }
      let namespace = objects[ObjectID(.namespaces, ObjectKey(name: name.namespace))]
      var entry = Entry(
        holder ?? .missing, isImported: has(.serviceImports),
        isExcluded: namespace?.labels[Self.spanKey] == "false")
      entry.tool = objects[ObjectID(.services, key)].flatMap(GitOpsTool.init)
      entry.isOptedOut = namespace?.labels[ObjectNames.standInWish + name.name] == "false"
      entry.lacksAddress = MCS.versions.contains {
        let spec = objects[ObjectID(.serviceImports.version($0), key)]?.spec
        return spec?["type"] == "ClusterSetIP" && (spec?["ips"]?.array ?? []).isEmpty
      }
      return entry
    }
    closedPolicies = { Self.policies(closing: $0, to: $1, in: objects) }
    tool = { objects[ObjectID(.namespaces, ObjectKey(name: $0))].flatMap(GitOpsTool.init) }
  }

  /// The Pods' labels are not watched, so the Service's selector stands for them.
  private static func policies(
    closing name: ServiceName, to range: IPPrefix, in objects: ClusterObjects
  ) -> [String] {
    let key = ObjectKey(namespace: name.namespace, name: name.name)
    // Without node agents, the calls come from the gateways' Pods.
    guard let labels = objects[ObjectID(.services, key)]?.spec["selector"]?.texts, !labels.isEmpty,
      objects.all(.nodeNetworks).contains(where: { $0.spec["gateway"] == nil })
    else { return [] }
    var closing: [String] = []
    for policy in objects.list(K8s.NetworkPolicy.self)
    where policy.namespace == name.namespace && policy.limitsIngress {
      let selector = policy.object.spec["podSelector"]
      let wanted = selector?["matchLabels"]?.texts ?? [:]
      guard wanted.allSatisfy({ labels[$0.key] ?? $0.value == $0.value }) else { continue }
      if policy.sources.contains(where: { $0.overlaps(range) }) { return [] }
      if wanted.keys.allSatisfy({ labels[$0] != nil }),
        (selector?["matchExpressions"]?.array ?? []).isEmpty
      {
        closing.append(policy.name)
      }
    }
    return closing
  }
}
