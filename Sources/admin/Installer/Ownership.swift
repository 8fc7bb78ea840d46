public import Base
public import Kubernetes

/// Tells Starling's objects in a cluster from those of others, which `starling uninstall` leaves.
public enum Ownership {
  public enum Owner: Hashable, Sendable {
    case starling
    /// Kubernetes puts it into every namespace, or deletes it with another object.
    case kubernetes
    case other
  }

  /// The field manager of `starling install`, which keeps its fields apart from those of the peer.
  public static let installer = "starling-install"
  static let partOf = "app.kubernetes.io/part-of"
  /// On a namespace that was there before the install: a merge patch that restores its labels.
  private static let formerLabels = "starling.dev/former-labels"

  /// Whether the installer applied the object.
  public static func isApplied(_ object: KubernetesObject) -> Bool {
    object.managers.contains(installer)
  }

  // MARK: - The peers' namespace

  /// Returns who owns an object in the peers' namespace.
  ///
  /// - Parameter manifests: the objects of `deploy/kubernetes`, which someone may have applied by hand.
  public static func owner(of item: InstallObject, manifests: Set<ObjectID>) -> Owner {
    let object = item.object
    switch (item.type.kind, object.name) {
    case ("ConfigMap", "starling-peer"), ("Secret", "starling-join"): return .starling
    case ("PersistentVolumeClaim", let name) where isPeerClaim(name): return .starling
    case ("ConfigMap", "kube-root-ca.crt"), ("ServiceAccount", "default"): return .kubernetes
    // OpenShift, GKE and Istio put these into every namespace.
    case ("ConfigMap", "openshift-service-ca.crt"), ("ServiceAccount", "builder"),
      ("ServiceAccount", "deployer"), ("RoleBinding", "system:image-pullers"),
      ("RoleBinding", "system:image-builders"), ("RoleBinding", "system:deployers"),
      ("ResourceQuota", "gke-resource-quotas"), ("ConfigMap", "istio-ca-root-cert"):
      return .kubernetes
    // The AWS Load Balancer Controller deletes it with the Service.
    case ("TargetGroupBinding", _)
    where [PeerSet.key.name, Exposure.gateways.name].contains(
      object.spec.at("serviceRef", "name")?.string):
      return .kubernetes
    default: break
    }
    if manifests.contains(item.id) || ObjectDiffer.isOurs(object) || isApplied(object)
      || object.managers.contains(ObjectNames.manager)
    {
      return .starling
    }
    return object.ownerUID.isEmpty ? .other : .kubernetes
  }

  /// Whether the peers' StatefulSet gives a PersistentVolumeClaim this name.
  public static func isPeerClaim(_ name: String) -> Bool {
    let prefix = "data-starling-"
    return name.hasPrefix(prefix) && UInt(name.dropFirst(prefix.count)) != nil
  }

  /// Returns the types whose objects someone would miss if their namespace were deleted.
  public static func contentTypes(customResources: [KubernetesObject]) -> [ResourceType] {
    let builtIn: [ResourceType] = [
      .pods, .services, .endpointSlices, .configMaps, .secrets, .serviceAccounts, .claims, .leases,
      .deployments, .statefulSets, .daemonSets, .roles, .roleBindings, .networkPolicies,
      .resourceQuotas, .limitRanges, .podDisruptionBudgets,
      .init(plural: "replicationcontrollers", kind: "ReplicationController"),
      .init(group: "apps", plural: "replicasets", kind: "ReplicaSet"),
      .init(group: "batch", plural: "jobs", kind: "Job"),
      .init(group: "batch", plural: "cronjobs", kind: "CronJob"),
      .init(group: "networking.k8s.io", plural: "ingresses", kind: "Ingress"),
      .init(
        group: "autoscaling", plural: "horizontalpodautoscalers", kind: "HorizontalPodAutoscaler"),
    ]
    return builtIn + customResources.compactMap(resourceType(definedBy:)).filter(\.isNamespaced)
  }

  /// Returns the merge patch that marks a namespace of someone else before `wanted` is applied over it; `nil` if it needs
  /// none.
  public static func borrowing(_ found: KubernetesObject, for wanted: KubernetesObject) -> JSON? {
    guard found.labels[partOf] != ObjectNames.manager, found.annotations[formerLabels] == nil
    else { return nil }
    var former = JSON.empty
    for name in wanted.labels.keys {
      former[name] = found.labels[name].map { JSON.string($0) } ?? JSON.null
    }
    let text = String(decoding: former.bytes, as: UTF8.self)
    return ["metadata": ["annotations": [formerLabels: .string(text)]]]
  }

  /// Whether Starling created the peers' namespace.
  public static func isCreated(namespace: KubernetesObject) -> Bool {
    namespace.labels[partOf] == ObjectNames.manager && namespace.annotations[formerLabels] == nil
  }

  /// Returns the merge patch that takes Starling's labels, one of which allows privileged Pods, from a namespace that stays.
  public static func returning(_ found: KubernetesObject, from wanted: KubernetesObject) -> JSON {
    let former = found.annotations[formerLabels].flatMap { try? JSON(parsing: $0) }
    var labels = JSON.empty
    for name in wanted.labels.keys where found.labels[partOf] == ObjectNames.manager {
      labels[name] = former?[name] ?? JSON.null
    }
    var annotations = JSON.empty
    for name in found.annotations.keys where name.hasPrefix("starling.dev/") {
      annotations[name] = JSON.null
    }
    return ["metadata": ["labels": labels, "annotations": annotations]]
  }

  // MARK: - Other namespaces, and types

  /// Whether a user applied a Service over an alias, and no peer has taken its label off since.
  public static func isTakenAlias(_ service: KubernetesObject) -> Bool {
    guard service.labels[MCS.serviceNameLabel] == service.name else { return false }
    return service.spec["type"] != "ExternalName" || service.spec["ports"]?.array?.isEmpty == false
      || service.spec["selector"]?.members?.isEmpty == false
  }

  /// Whether a peer made a Service, such as a stand-in or an alias, and no user has taken it over.
  public static func isOfPeer(service object: KubernetesObject) -> Bool {
    let service = K8s.Service(object)
    if service.isStandIn { return !service.isTakenStandIn }
    return ObjectDiffer.isOurs(object) && !isTakenAlias(object)
  }

  /// Whether the installer created a CRD of the MCS API, and no other program has applied it since.
  public static func isCreated(definition: KubernetesObject) -> Bool {
    definition.labels[partOf] == ObjectNames.manager
      && definition.managedFields.allSatisfy {
        $0["manager"] == .string(installer) || $0.at("fieldsV1", "f:spec") == nil
      }
  }

  /// Returns the type that a CRD defines; `nil` if it serves no version.
  public static func resourceType(definedBy definition: KubernetesObject) -> ResourceType? {
    let spec = definition.spec
    guard let group = spec["group"]?.string, let plural = spec.at("names", "plural")?.string,
      let kind = spec.at("names", "kind")?.string,
      let version = spec["versions"]?.array?.first(where: { $0["served"] == true })?["name"]?.string
    else { return nil }
    return ResourceType(
      group: group, version: version, plural: plural, kind: kind,
      isNamespaced: spec["scope"] == "Namespaced")
  }
}

extension KubernetesObject {
  fileprivate var managedFields: [JSON] { metadata["managedFields"]?.array ?? [] }

  /// The annotations that the installer has applied. Its next apply removes those that it leaves out.
  var installedAnnotations: [String: String] {
    let fields = managedFields.filter { $0["manager"] == .string(Ownership.installer) }
    return annotations.filter { key, _ in
      fields.contains { $0.at("fieldsV1", "f:metadata", "f:annotations", "f:\(key)") != nil }
    }
  }

  /// The programs that have set a field.
  fileprivate var managers: [String] { managedFields.compactMap { $0["manager"]?.string } }
}
