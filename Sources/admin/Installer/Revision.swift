public import Base
public import Kubernetes

/// The objects of one release in one cluster. An upgrade saves the revision that it replaces, and a rollback applies it.
public struct Revision: Hashable, Sendable {
  public var objects: [InstallObject]

  /// The Secret that holds the previous revision. No ServiceAccount of Starling can write it: an admin applies its content.
  public static let secret = ObjectKey(
    namespace: ClusterSurvey.namespace, name: "starling-previous")

  /// Types that a rollback leaves as they are. Secrets hold the peers' keys, and older releases accept newer CRDs. They
  /// need the NetworkPolicy too.
  public static let kept: Set<ResourceType> = [
    .namespaces, .customResources, .secrets, .networkPolicies,
  ]

  public init(_ objects: [InstallObject]) {
    self.objects = objects
  }

  /// Takes objects as the API server returns them, without the fields that the server or a scaling admin owns.
  public init(live: [InstallObject]) {
    objects = live.filter { !Self.kept.contains($0.type) }.map { item in
      var object = item.object.trimmed()
      let metadata = object.metadata
      object.json["metadata"] = .object([
        "name": metadata["name"], "namespace": metadata["namespace"], "labels": metadata["labels"],
      ])
      object.setAnnotations(item.object.installedAnnotations)
      object.json["status"] = nil
      object.json["spec"]?["replicas"] = nil
      return InstallObject(item.type, object)
    }
  }

  /// Reads what `saved` wrote; `nil` if the Secret is damaged.
  public init?(saved secret: KubernetesObject) {
    guard let bytes = secret.json.at("data", "objects")?.string.flatMap({ Base64.decode($0) }),
      let items = (try? JSON(parsing: bytes))?.array
    else { return nil }
    objects = items.compactMap { InstallObject($0) }
    guard objects.count == items.count, image != nil else { return nil }
  }

  /// The Secret that stores this revision.
  public var saved: InstallObject {
    let text = Base64.encode(JSON.array(objects.map(\.object.json)).bytes)
    return InstallObject(
      .secrets, KubernetesObject(.secrets, Self.secret, ["data": ["objects": .string(text)]]))
  }

  /// The peers' image.
  public var image: String? { objects.first { $0.type == .statefulSets }?.object.images.first }

  /// The images of all workloads, and those of the gateways that the peers make. Without node agents only the peers name
  /// the agent's image.
  public var images: Set<String> {
    let settings = objects.flatMap(\.object.containers).flatMap { $0["env"]?.array ?? [] }
    let ofGateways = settings.filter { $0["name"] == "STARLING_KUBERNETES_GATEWAY_NODE_IMAGE" }
    return Set(objects.flatMap(\.object.images) + ofGateways.compactMap { $0["value"]?.string })
  }

  /// Whether the node agents or the standby name server have another release than the peers, as after an interrupted
  /// upgrade.
  public var isMixed: Bool {
    objects.contains {
      [.daemonSets, .deployments].contains($0.type) && !$0.object.images.contains(image ?? "")
    }
  }

  /// Whether two peers of this release can share one address. The standby's Deployment came with the same release.
  public var sharesAddress: Bool {
    objects.contains { $0.id == ObjectID(.deployments, PeerSet.names) }
  }

  /// The registry of the peers' image; `nil` if the image's name has none.
  public var registry: String? {
    image.flatMap { name in name.lastIndex(of: "/").map { String(name[..<$0]) } }
  }

  /// Returns this revision with the settings of `running` that belong to the cluster: the peers' volumes, which cannot
  /// change, the resources of containers, and the type and traffic policy of Services.
  ///
  /// - Parameter hasOwnAddresses: keeps the selector of the peers' Service too, which then leads to one peer.
  public func keepingSettings(of running: Revision, hasOwnAddresses: Bool = false) -> Revision {
    Revision(
      objects.map { item in
        guard let live = running.objects.first(where: { $0.id == item.id })?.object else {
          return item
        }
        let old = live.json
        var item = item
        if live.claimTemplates.isEmpty {
          item.object.replaceClaimTemplates(
            by: live.spec.at("template", "spec", "volumes")?.array ?? [])
        }
        if item.id == ObjectID(.services, PeerSet.key) {
          for field in ["externalTrafficPolicy"] + (hasOwnAddresses ? ["selector"] : []) {
            item.object.json["spec"]?[field] = live.spec[field]
          }
        }
        let resources = item.object.containers.compactMap { $0["name"]?.string }.map {
          "spec.template.spec.containers.[name=\($0)].resources"
        }
        for path in (["spec.volumeClaimTemplates", "spec.type"] + resources).compactMap(
          FieldPath.init)
        {
          if let value = path.value(in: old) { _ = path.change(&item.object.json) { $0 = value } }
        }
        return item
      })
  }

  /// Returns this saved revision with the peers' Service of `running`, so that a rollback changes no address. Only the
  /// selector belongs to a release.
  public func keepingExposure(of running: Revision) -> Revision {
    let id = ObjectID(.services, PeerSet.key)
    return Revision(
      objects.map { item in
        guard item.id == id, var live = running.objects.first(where: { $0.id == id }) else {
          return item
        }
        live.object.json["spec"]?["selector"] = item.object.spec["selector"]
        return live
      })
  }
}

extension KubernetesObject {
  /// The containers of a workload's Pod template.
  public var containers: [JSON] { spec.at("template", "spec", "containers")?.array ?? [] }

  /// The images of `containers`.
  public var images: [String] { containers.compactMap { $0["image"]?.string } }

  /// Returns why a container of this Pod with one of `images` cannot run; `nil` if waiting can still help.
  public func startFailure(of images: Set<String>) -> String? {
    for kind in ["initContainer", "container"] {
      for container in spec["\(kind)s"]?.array ?? [] {
        let state = status["\(kind)Statuses"]?.array?.first { $0["name"] == container["name"] }
        guard let image = container["image"]?.string, images.contains(image),
          let waiting = state?.at("state", "waiting"), let reason = waiting["reason"]?.string,
          reason == "CrashLoopBackOff" || ImagePull.hasFailed(waiting)
        else { continue }
        return "\(reason), image \(image)"
      }
    }
    return nil
  }

  /// Whether all Pods of a Deployment, DaemonSet or StatefulSet have its current template and are ready.
  public var isRolledOut: Bool {
    func count(_ names: String...) -> Int64 {
      names.lazy.compactMap { status[$0]?.integer }.first ?? 0
    }
    let wanted = spec["replicas"]?.integer ?? count("desiredNumberScheduled")
    return count("observedGeneration") >= generation
      && count("updatedReplicas", "updatedNumberScheduled") == wanted
      && count("availableReplicas", "numberAvailable") == wanted
  }
}
