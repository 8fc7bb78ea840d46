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

  /// Takes objects as the API server returns them, without the fields that the server or a scaling admin owns. Objects
  /// that hold only settings are left out.
  public init(live: [InstallObject]) {
    let ofSettings = [InstallSettings.optionsMap, Release.gatewayService]
    objects = live.filter { !Self.kept.contains($0.type) && !ofSettings.contains($0.id) }.map {
      item in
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

  /// Whether the admission policy of this revision lets a peer edit the forwarding of reverse zones.
  var knowsReverseZones: Bool { hasVariable("reverse", in: "starling-peer-dns") }

  /// Whether its peers keep the stand-ins of ordinary names.
  var knowsStandIns: Bool { hasVariable("maySpan", in: Release.servicePolicy) }

  /// Whether it has node agents whose feeds read NodeTables.
  var readsTables: Bool {
    objects.contains {
      $0.object.spec.at("template", "metadata", "labels", ObjectNames.readsTables) != nil
    }
  }

  /// Whether its peers know further blocks. Their right to NodeTables came with the same release.
  var knowsFurtherBlocks: Bool {
    objects.contains { item in
      item.type == .clusterRoles
        && (item.object.json["rules"]?.array ?? []).contains {
          $0["resources"]?.array?.contains(.string(ResourceType.nodeTables.plural)) == true
        }
    }
  }

  var knowsSpreads: Bool { objects.contains { $0.id.key.name == "starling-spread" } }

  private func hasVariable(_ name: String, in policy: String) -> Bool {
    objects.contains { item in
      item.id.key.name == policy
        && (item.object.spec["variables"]?.array ?? []).contains { $0["name"]?.string == name }
    }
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
    !isUpdating && count("availableReplicas", "numberAvailable") == wantedPods
  }

  /// Whether a workload lacks Pods of its current template.
  var isUpdating: Bool {
    count("observedGeneration") < generation
      || count("updatedReplicas", "updatedNumberScheduled") != wantedPods
  }

  private var wantedPods: Int64 { spec["replicas"]?.integer ?? count("desiredNumberScheduled") }

  private func count(_ names: String...) -> Int64 {
    names.lazy.compactMap { status[$0]?.integer }.first ?? 0
  }
}
