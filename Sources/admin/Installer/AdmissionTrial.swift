internal import Base
public import Kubernetes
internal import Operator

/// The effects of a cluster's admission policies and webhooks on Starling's objects.
public struct AdmissionFacts: Hashable, Sendable {
  /// The API server's message for each part that is refused.
  public var refusals: [AdmissionTrial.Part: String] = [:]
  /// The namespace in which the objects were tried.
  public var namespace = ClusterSurvey.namespace
  /// The keys of annotations that webhooks add to Services and EndpointSlices.
  public var serviceKeys: Set<String> = []
  /// The keys of annotations and labels that webhooks add to the Pod template of a gateway.
  public var gatewayKeys: Set<String> = []
  /// The names that webhooks give our images in a Deployment, keyed by our names.
  public var images: [String: String] = [:]

  public init() {}
}

/// An object that the preflight creates as a server-side dry run, which passes admission and stores nothing.
public struct AdmissionTrial: Hashable, Sendable {
  /// The part of Starling that an object stands for.
  public enum Part: String, CaseIterable, Hashable, Sendable {
    case namespace
    case names = "standby DNS server"
    case peers
    case gateways
    case agents = "node agents"
    case loader
    case imports
  }

  public var part: Part
  public var item: InstallObject

  /// Namespaces that every cluster has. A dry run needs one, and the peers' may not exist yet. The second is for
  /// clusters that forbid all Pods in the first.
  public static let standIns = ["default", "kube-public"]

  /// Returns the trials of a release in a namespace.
  ///
  /// - Parameter loads: whether images are imported on the nodes.
  public static func all(
    of release: Release, in namespace: String, _ survey: ClusterSurvey, loads: Bool = false
  ) -> [AdmissionTrial] {
    func first(_ type: ResourceType) -> KubernetesObject? {
      release.objects.first { $0.type == type }?.object
    }
    var workloads: [(Part, InstallObject)] = []
    for (part, type): (Part, ResourceType) in [
      (.names, .deployments), (.peers, .statefulSets), (.agents, .daemonSets),
    ] {
      if let object = first(type) { workloads.append((part, InstallObject(type, object))) }
    }
    if let image = first(.statefulSets)?.images.first, let node = first(.daemonSets)?.images.first {
      workloads.append((.gateways, gateway(image: image, nodeImage: node)))
    }
    // Security context constraints judge a Pod by rights that its ServiceAccount gets only with the install.
    let pods = survey.platform == .openShift ? [] : workloads.map { ($0, pod(of: $1.object)) }
    let node = survey.facts.nodes.first { $0.isReady && $0.isLinuxMachine }
    let loader = (loads ? node : nil).flatMap(ImageLoaderPod.pod).map { [(Part.loader, $0)] } ?? []
    var out = (workloads + pods + loader + imports.map { (.imports, $0) }).map { part, item in
      var item = item
      item.object.json["metadata"]?["namespace"] = .string(namespace)
      // An installed cluster has objects with the real names.
      let name = item.object.name + (part == .imports ? "" : "-trial")
      item.object.json["metadata"]?["name"] = .string(name)
      return AdmissionTrial(part: part, item: item)
    }
    if survey.facts.namespace == nil, let home = first(.namespaces) {
      out.append(AdmissionTrial(part: .namespace, item: InstallObject(.namespaces, home)))
    }
    return out
  }

  private static func gateway(image: String, nodeImage: String) -> InstallObject {
    let template = GatewayWorkloads.podTemplate(image: image, nodeImage: nodeImage)
    let labels = template.at("metadata", "labels") ?? .empty
    var object = KubernetesObject(
      .deployments, ObjectKey(name: "starling-gateway"),
      ["spec": ["selector": ["matchLabels": labels], "template": template]])
    object.json["metadata"]?["labels"] = labels
    return InstallObject(.deployments, object)
  }

  private static func pod(of workload: KubernetesObject) -> InstallObject {
    var workload = workload
    workload.replaceClaimTemplates()
    var pod = KubernetesObject(.pods, workload.key, ["spec": workload.spec.at("template", "spec")])
    pod.json["metadata"]?["labels"] = workload.spec.at("template", "metadata", "labels")
    // Some policies refuse Pods without a controller.
    let kind = workload.json["kind"] == "Deployment" ? "ReplicaSet" : workload.json["kind"]
    pod.json["metadata"]?["ownerReferences"] = [
      .object([
        "apiVersion": "apps/v1", "kind": kind, "name": .string(workload.name), "uid": "trial",
        "controller": true,
      ])
    ]
    return InstallObject(.pods, pod)
  }

  /// The objects that a peer makes for an import.
  private static var imports: [InstallObject] {
    let key = ObjectKey(name: "starling-0000000000000000")
    return [
      (ResourceType.services, ["spec": ["ports": [["port": 80]]]]),
      (.endpointSlices, ["addressType": "IPv4", "endpoints": .array([])]),
    ].map { (type: ResourceType, members: [String: JSON?]) in
      var object = KubernetesObject(type, key, members)
      object.json["metadata"]?["labels"] = .texts([ObjectNames.managedBy: ObjectNames.manager])
      return InstallObject(type, object)
    }
  }

  /// Returns the trial to make after `failure`: a Pod whose ServiceAccount does not exist yet gets the default one.
  public func retry(after failure: APIFailure) -> AdmissionTrial? {
    guard failure.message.contains("error looking up service account"),
      item.object.spec["serviceAccountName"] != nil
    else { return nil }
    var next = self
    next.item.object.json["spec"]?["serviceAccountName"] = nil
    return next
  }
}

extension AdmissionFacts {
  /// Records the result of a trial: the object as it would be stored, or the failure.
  ///
  /// Only the denial of a policy or a webhook counts. Pod Security and quotas depend on the namespace, for which the
  /// install brings a label and a quota.
  public mutating func record(
    _ trial: AdmissionTrial, _ result: Result<KubernetesObject, APIFailure>
  ) {
    let sent = trial.item.object
    switch result {
    case .failure(let failure):
      // Both kinds of admission say so: `denied request` and `denied the request`.
      guard
        ["' denied request", "\" denied the request"].contains(where: failure.message.contains),
        refusals[trial.part] == nil
      else { return }
      refusals[trial.part] = failure.message.split(whereSeparator: \.isWhitespace)
        .joined(separator: " ")
    case .success(let stored) where trial.part == .imports:
      serviceKeys.formUnion(stored.annotations.keys)
    case .success(let stored) where trial.part == .gateways && trial.item.type == .deployments:
      func keys(_ object: KubernetesObject) -> Set<String> {
        let metadata = object.spec.at("template", "metadata")
        return Set(["labels", "annotations"].flatMap { (metadata?[$0]?.texts ?? [:]).keys })
      }
      gatewayKeys = keys(stored).subtracting(keys(sent))
      for container in sent.containers {
        let old = container["image"]?.string
        let new = stored.containers.first { $0["name"] == container["name"] }?["image"]?.string
        if let old, let new, old != new { images[old] = new }
      }
    case .success: break
    }
  }
}

extension ClusterSurvey {
  /// Returns the first refusal of a part that a new install needs.
  func admissionProblems(_ choices: PlatformChoices) -> [InstallProblem] {
    guard facts.statefulSet == nil else { return [] }
    let admission = facts.admission
    let needed: [AdmissionTrial.Part] =
      [.namespace, .peers, .names, .gateways] + (dataPath(choices) == .nodes ? [.agents] : [])
    guard let part = needed.first(where: { admission.refusals[$0] != nil }),
      let message = admission.refusals[part]
    else { return [] }
    var fix = "Exempt the namespace \(Self.namespace) from that policy."
    if part != .namespace, admission.namespace != Self.namespace {
      fix +=
        " Then create that namespace, with the label pod-security.kubernetes.io/enforce=privileged: "
        + "without it, the dry run takes place in \(admission.namespace)."
    }
    if part == .agents { fix += " Or give --data-path gateways, which needs no agents." }
    return [.init("it refuses Starling's \(part.rawValue) in a dry run: \(message)", fix: fix)]
  }
}
