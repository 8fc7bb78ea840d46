internal import Base
public import Kubernetes
internal import Operator

/// The objects of a name server that stands in for the peers during a rollout.
///
/// Without it CoreDNS answers SERVFAIL for some seconds. If that hits only the A query of a lookup, glibc does not ask again.
public enum StandbyObjects {
  /// The name of the Pod and of its EndpointSlice.
  public static let key = ObjectKey(
    namespace: ClusterSurvey.namespace, name: "starling-standby-dns")
  private static let port: Int64 = 5353

  /// Returns a Pod with the image, rights and placement of a revision's peers; `nil` if the revision has none.
  public static func pod(of revision: Revision) -> InstallObject? {
    guard let peers = revision.objects.first(where: { $0.type == .statefulSets })?.object,
      var spec = peers.spec.at("template", "spec"), let peer = peers.containers.first
    else { return nil }
    spec["restartPolicy"] = "Never"
    spec["terminationGracePeriodSeconds"] = 0
    spec["containers"] = [
      .object([
        "name": "dns", "image": peer["image"], "securityContext": peer["securityContext"],
        "resources": peer["resources"],
        "command": ["starling", "standby-dns", .string("--port=\(port)")],
        "readinessProbe": ["tcpSocket": ["port": .integer(port)], "periodSeconds": 1],
      ])
    ]
    var pod = KubernetesObject(.pods, key, ["spec": spec])
    // The NetworkPolicy of the manifests selects this label.
    pod.json["metadata"]?["labels"] = .texts([Ownership.partOf: ObjectNames.manager])
    return InstallObject(.pods, pod)
  }

  /// Returns the EndpointSlice that adds the Pod to the peers' DNS Service. The endpoint counts as terminating, so
  /// kube-proxy uses it only while no peer is ready (KEP-1669): the Pod knows no aliases.
  public static func endpoints(of pod: KubernetesObject) -> InstallObject {
    let address = pod.status["podIP"]?.string ?? ""
    let endpoint: JSON = [
      "addresses": [.string(address)],
      "conditions": ["ready": false, "serving": true, "terminating": true],
    ]
    let ports: JSON = [
      ["name": "dns", "protocol": "UDP", "port": .integer(port)],
      ["name": "dns-tcp", "protocol": "TCP", "port": .integer(port)],
    ]
    var slice = KubernetesObject(
      .endpointSlices, key,
      [
        "addressType": address.contains(":") ? "IPv6" : "IPv4", "endpoints": [endpoint],
        "ports": ports,
      ])
    slice.json["metadata"]?["labels"] = .texts([
      ObjectNames.serviceName: ClusterDNSPlanner.serviceName
    ])
    slice.json["metadata"]?["ownerReferences"] = [pod.ownerReference(.pods)]
    return InstallObject(.endpointSlices, slice)
  }
}
