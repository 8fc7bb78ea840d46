public import Base

extension K8s {
  /// A Pod (`PodSpec` and `PodStatus` of k8s.io/api/core/v1).
  public struct Pod: ObjectView {
    public static let resource = ResourceType.pods
    public let object: KubernetesObject

    public init(_ object: KubernetesObject) { self.object = object }

    /// The Pod's node; `nil` until the Pod is scheduled.
    public var nodeName: String? {
      object.spec["nodeName"]?.string.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// True if the Pod shares the network and the addresses of its node. The default is false.
    public var usesHostNetwork: Bool { object.spec["hostNetwork"]?.bool ?? false }

    /// The Service whose EndpointSlices give the Pod a hostname, if it selects the Pod (`ShouldSetHostname` in
    /// Kubernetes).
    public var namingService: String? {
      guard object.spec["hostname"]?.string?.isEmpty == false else { return nil }
      return object.spec["subdomain"]?.string.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// The name of the Pod's ServiceAccount, which the API server fills in (the admission plugin `ServiceAccount`).
    public var serviceAccount: String { object.spec["serviceAccountName"]?.string ?? "default" }

    /// True if all containers have ended for good. The status keeps the addresses, but another Pod may have them now.
    public var isFinished: Bool {
      object.status["phase"] == "Succeeded" || object.status["phase"] == "Failed"
    }

    /// True if the condition `Ready` is, which puts the Pod into its Services.
    public var isReady: Bool { object.isReady }

    /// True if the scheduler has found no node, and names a volume among its reasons. The reasons are texts of its plugins
    /// `VolumeBinding` and `VolumeZone`, which differ between releases.
    public var waitsForVolume: Bool {
      StatusCondition.all(in: object.status).contains {
        $0.type == "PodScheduled" && $0.reason == "Unschedulable"
          && $0.message.lowercased().split(separator: " ").contains {
            $0 == "volume" || $0.hasPrefix("persistentvolume'")
          }
      }
    }

    /// True if a node would do if it had room (`Fits` of the scheduler's plugin `NodeResourcesFit`).
    public var lacksResources: Bool {
      StatusCondition.all(in: object.status).contains {
        $0.type == "PodScheduled"
          && $0.message.split(separator: " ").contains { $0 == "Insufficient" || $0 == "Too" }
      }
    }

    /// True if the scheduler has tried and found no node.
    public var isUnschedulable: Bool {
      StatusCondition.all(in: object.status).contains {
        $0.type == "PodScheduled" && $0.reason == "Unschedulable"
      }
    }

    /// True if the scheduler waits for a claim that is missing, unbound or being deleted (`PreFilter` of its plugin
    /// `VolumeBinding`).
    public var waitsForClaim: Bool {
      StatusCondition.all(in: object.status).contains {
        $0.type == "PodScheduled"
          && $0.message.lowercased().split(separator: " ").contains {
            $0.hasPrefix("persistentvolumeclaim")
          }
      }
    }

    /// The ReplicaSet that owns the Pod.
    public var replicaSet: ObjectKey? {
      let owner = object.metadata.items("ownerReferences").first { $0["kind"] == "ReplicaSet" }
      return owner?["name"]?.string.map { ObjectKey(namespace: namespace, name: $0) }
    }

    /// The Pod's Deployment. Its ReplicaSets are named after it and their template's hash (`getNewReplicaSet` in
    /// pkg/controller/deployment).
    public var deployment: ObjectKey? {
      guard let hash = labels["pod-template-hash"], let owner = replicaSet?.name,
        owner.hasSuffix("-\(hash)")
      else { return nil }
      return ObjectKey(namespace: namespace, name: String(owner.dropLast(hash.count + 1)))
    }

    /// The names of the claims that the Pod mounts.
    public var claimNames: [String] {
      object.spec.items("volumes").compactMap {
        $0.at("persistentVolumeClaim", "claimName")?.string
      }
    }

    /// Returns the number of a container's port; `nil` if no port has that name.
    public func port(named name: String) -> UInt16? {
      object.spec.items("containers").flatMap { $0.items("ports") }
        .first { $0["name"]?.string == name }?["containerPort"]?.portNumber
    }

    /// The Pod's addresses, ascending; at most one of each family. They come from `podIPs`, or else from `podIP`.
    public var addresses: [IPAddress] {
      let listed = object.status.items("podIPs").compactMap { $0["ip"] }
      let all = listed.isEmpty ? [object.status["podIP"] ?? .null] : listed
      return Set(all.compactMap(\.ipAddress)).sorted()
    }
  }
}
