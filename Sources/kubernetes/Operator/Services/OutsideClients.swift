internal import Kubernetes

/// What the owner of a Service has to know about its clients outside of the slice, which reach no borrowed endpoint.
enum OutsideClients {
  static func unserved(by service: K8s.Service) -> EventRecorder.Statement {
    EventRecorder.Statement(
      service.object, .services, isWarning: true, reason: "OutsideClientsUnserved",
      note: "only other clusters serve this Service, and the clients of its load balancer, node "
        + "ports and external IPs cannot reach them. Run a Pod of it here, or send those clients "
        + "to another cluster")
  }

  static func remoteMembers(of service: K8s.Service) -> EventRecorder.Statement {
    EventRecorder.Statement(
      service.object, .services, reason: "RemoteMembers",
      note: "the name also lists members in other clusters, which only Pods of the slice reach. "
        + "Give other clients a Service that is not exported")
  }
}

extension K8s.Service {
  /// True if Google's load balancers send straight to the Pods. Their controller refuses a ready endpoint without a
  /// node (kubernetes/ingress-gce, `pkg/neg/syncers/utils.go`).
  var hasDirectBalancer: Bool { annotations["cloud.google.com/neg-status"] != nil }
}
