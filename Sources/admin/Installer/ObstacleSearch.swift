internal import Base
public import Kubernetes

/// Finds out from Events and conditions why objects in the peers' namespace do not work yet.
///
/// An Event outlives its cause by an hour, so it counts only while its object still lacks what the Event is about.
public struct ObstacleSearch: Sendable {
  /// The types of the objects that are examined.
  public static let types: [ResourceType] = [
    .services, .claims, .pods, .statefulSets, .daemonSets, replicaSets,
  ]
  public static let replicaSets = ResourceType(
    group: "apps", plural: "replicasets", kind: "ReplicaSet")
  /// The older API of Events, which returns those of both APIs.
  public static let events = ResourceType(plural: "events", kind: "Event")

  /// Rights, quotas and policies that were applied a moment ago need some seconds to take effect.
  private static let admissionPatience: Duration = .seconds(30)
  /// How long an address pool may be empty. `install` then uses node ports, or stops if a flag asked for the load balancer.
  private static let addressPatience: Duration = .seconds(10)
  /// The messages of admission plugins that refuse a Pod for what it is, and not for a passing fault.
  private static let refusals = [
    "insufficient quota to match", "exceeded quota", "failed quota", "violates PodSecurity",
    "security context constraint", "denied the request", "denied request", "no PriorityClass",
  ]

  private let objects: [InstallObject]
  /// The Events by the UID of their object, the latest first.
  private let events: [String: [KubernetesObject]]

  public init(_ objects: [InstallObject], events: [KubernetesObject]) {
    self.objects = objects.filter { !$0.object.isTerminating }
    self.events = Dictionary(grouping: events.sorted { $0.lastSeen > $1.lastSeen }) {
      $0.json.at("involvedObject", "uid")?.string ?? ""
    }
  }

  public var obstacles: [Obstacle] {
    objects.filter { $0.object.name.hasPrefix("starling") || Ownership.isPeerClaim($0.object.name) }
      .compactMap { item in
        switch item.type {
        case .services: ofService(item)
        case .claims: ofClaim(item)
        case .pods: ofPod(item)
        default: ofWorkload(item)
        }
      }
  }

  private func warnings(_ item: InstallObject) -> [KubernetesObject] {
    events[item.object.uid, default: []].filter { $0.json["type"] == "Warning" }
  }

  /// - Parameter source: an Event, a condition or the state of a container.
  private func obstacle(_ item: InstallObject, _ source: JSON) -> Obstacle {
    Obstacle(item.id, source["reason"]?.string ?? "", source["message"]?.string ?? "")
  }

  private func ofService(_ item: InstallObject) -> Obstacle? {
    let service = item.object
    guard service.spec["type"] == "LoadBalancer", service.loadBalancerAddresses.isEmpty else {
      return nil
    }
    let conditions = (service.status["conditions"]?.array ?? []).filter {
      ($0["type"] == "LoadBalancerPortsError" && $0["status"] == "True")
        || ($0["type"] == "cilium.io/IPAMRequestSatisfied" && $0["status"] == "False")
    }
    let found = (conditions + warnings(item).map(\.json)).compactMap { source -> Obstacle? in
      var found = obstacle(item, source)
      // The texts are those of cloud-provider-aws and cloud-provider-gcp. The latter never resets its condition.
      if found.message.mentions(["mixed protocol", "multiple protocols"]) {
        guard service.protocols.count > 1 else { return nil }
        (found.patience, found.advice) = (.zero, "Give --peer-protocols tcp.")
        found.isAboutProtocols = true
      } else if found.message.mentions(["Protocol UDP not supported"]) {
        guard service.protocols.contains("UDP"), service.annotations[LoadBalancers.awsType] != "nlb"
        else { return nil }
        found.patience = .zero
        found.advice = "Give --service-annotation \(LoadBalancers.awsType)=nlb."
      } else if source["status"] != nil || found.reason == "AllocationFailed" {
        // A condition, or MetalLB without a free address.
        found.patience = Self.addressPatience
      }
      return found
    }
    return found.first { $0.patience != nil } ?? found.first
  }

  private func ofClaim(_ item: InstallObject) -> Obstacle? {
    guard item.object.status["phase"] != "Bound" else { return nil }
    if let warning = warnings(item).first { return obstacle(item, warning.json) }
    // A provisioner that does not run causes only a normal Event, as does one that takes its time.
    let waiting = events[item.object.uid]?.first {
      $0.json["reason"] == "ExternalProvisioning" || $0.json["reason"] == "FailedBinding"
    }
    var found = waiting.map { obstacle(item, $0.json) }
    found?.grace = .seconds(10)
    found?.advice = "Without a provisioner, uninstall and then install with --no-volume."
    return found
  }

  private func ofPod(_ item: InstallObject) -> Obstacle? {
    let status = item.object.status
    let unscheduled = status["conditions"]?.array?.first {
      $0["type"] == "PodScheduled" && $0["status"] == "False"
    }
    if let unscheduled { return obstacle(item, unscheduled) }
    let waiting = ["initContainerStatuses", "containerStatuses"]
      .flatMap { status[$0]?.array ?? [] }.compactMap { $0.at("state", "waiting") }
    guard status["phase"] == "Pending" || !waiting.isEmpty else { return nil }
    // A peer that waits for its admission fails its probe, and a Pod with a node is past the scheduler.
    let warning = warnings(item).first { event in
      !["Unhealthy", "FailedScheduling"].contains(event.json["reason"]?.string)
        // The kubelet follows the cause of a failed pull with Events that only name the state.
        && !["Error: ErrImagePull", "Error: ImagePullBackOff"].contains(
          event.json["message"]?.string)
    }
    return (warning?.json ?? waiting.first { $0["message"] != nil }).map { obstacle(item, $0) }
  }

  private func ofWorkload(_ item: InstallObject) -> Obstacle? {
    let workload = item.object
    func count(_ name: String) -> Int64 { workload.status[name]?.integer ?? 0 }
    let pods = objects.map(\.object).filter { $0.ownerUID == workload.uid }
    let lacksPods =
      workload.spec["replicas"]?.integer.map { pods.count < $0 }
      ?? (count("currentNumberScheduled") < count("desiredNumberScheduled")
        || count("observedGeneration") < workload.generation)
    guard lacksPods,
      let event = warnings(item).first(where: { $0.json["reason"] == "FailedCreate" }),
      pods.allSatisfy({ $0.createdMilliseconds < event.lastSeen })
    else { return nil }
    var found = obstacle(item, event.json)
    if found.message.mentions(Self.refusals) { found.patience = Self.admissionPatience }
    return found
  }
}

extension String {
  func mentions(_ phrases: [String]) -> Bool {
    phrases.contains { phrase in indices.contains { self[$0...].hasPrefix(phrase) } }
  }
}

extension KubernetesObject {
  /// When an Event last occurred, in milliseconds since 1970.
  fileprivate var lastSeen: UInt64 {
    [json.at("series", "lastObservedTime"), json["lastTimestamp"], json["eventTime"]]
      .compactMap { $0?.string.flatMap { CivilDate.milliseconds(rfc3339: $0) } }.max()
      ?? createdMilliseconds
  }
}
