internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// What the owner of a Service has to know about its clients outside of the slice.
enum OutsideClients {
  /// - Parameter isDoorFull: true if the Service's open door has no room for all borrowed endpoints.
  static func statements(about borrower: Borrower, _ borrowed: BorrowedEndpoints, isDoorFull: Bool)
    -> [EventRecorder.Statement]
  {
    let (service, rules) = (borrower.service, borrower.delivery.rules)
    var out: [EventRecorder.Statement] = []
    if case .refused(let reason) = borrower.door {
      out.append(closedDoor(of: service, because: reason))
    } else if borrower.door == .open, let reason = service.needsOwnPods {
      let note = "the clients of its load balancer and node ports do not reach other clusters"
      out.append(limitedDoor(of: service, "\(note). \(reason)"))
    }
    if isDoorFull {
      let note = "a front door holds \(NodeDoor.targetLimit) ports of endpoints"
      out.append(limitedDoor(of: service, "\(note), and outside clients do not reach the rest"))
    }
    if borrowed.hasFailedOver, !borrower.awaitsPods, service.isReachedFromOutside,
      rules.readers != .allClients || service.object.spec["externalTrafficPolicy"] == "Local"
    {
      out.append(unserved(by: service))
    }
    guard !borrowed.addresses.isEmpty, borrower.delivery != .leavingWithMesh else { return out }
    if rules.readers == .meshes || rules.readers == .proxy {
      let client = rules.readers == .meshes ? "a mesh or an ingress controller" : "any client"
      let note =
        "with \(ObjectNames.span)=true, \(client) can get an endpoint in another cluster, which only Pods of the "
        + "slice reach. If the Service has other clients, export it without the annotation, or give it a front door"
      out.append(.init(service.object, .services, reason: "RemoteEndpoints", note: note))
    } else if rules.chooser == .dns, rules.readers == .nobody, !service.isPlaceholder {
      let note =
        "the name also lists members in other clusters, which only Pods of the slice reach. "
        + "Give other clients a Service that is not exported"
      out.append(.init(service.object, .services, reason: "RemoteMembers", note: note))
    }
    return out
  }

  private static func unserved(by service: K8s.Service) -> EventRecorder.Statement {
    let cure =
      service.needsOwnPods ?? (service.wantsFrontDoor ? "Its front door is closed" : nil)
    let advice =
      cure.map { "\($0). Run a Pod of it here, or send those clients to another cluster" }
      ?? "Run a Pod of it here, or open its front door in this cluster: kubectl -n \(service.namespace) annotate service \(service.name) \(ObjectNames.frontDoor)=true"
    let note =
      "only other clusters serve this Service, and the clients of its load balancer, node "
      + "ports and external IPs cannot reach them. \(advice)"
    return .init(
      service.object, .services, isWarning: true, reason: "OutsideClientsUnserved", note: note)
  }

  static func closedDoor(of service: K8s.Service, because reason: String) -> EventRecorder.Statement
  {
    limitedDoor(of: service, "\(ObjectNames.frontDoor) has no effect, because \(reason)")
  }

  private static func limitedDoor(of service: K8s.Service, _ note: String)
    -> EventRecorder.Statement
  {
    .init(service.object, .services, isWarning: true, reason: "FrontDoorLimited", note: note)
  }
}

extension K8s.Service {
  var wantsFrontDoor: Bool { annotations[ObjectNames.frontDoor] == "true" }

  /// True if clients outside of the cluster reach the Service through its nodes or a load balancer.
  var isReachedFromOutside: Bool {
    ["NodePort", "LoadBalancer"].contains(object.spec["type"]?.string ?? "")
      || object.spec["externalIPs"]?.array?.isEmpty == false || hasDirectBalancer
  }

  /// True if a cloud's load balancers send straight to the Pods. Google's controller refuses a ready endpoint without a
  /// node (kubernetes/ingress-gce, `pkg/neg/syncers/utils.go`), and Amazon's skips one without a Pod
  /// (kubernetes-sigs/aws-load-balancer-controller, `pkg/backend/endpoint_resolver.go`).
  var hasDirectBalancer: Bool {
    let types = [
      "service.beta.kubernetes.io/aws-load-balancer-nlb-target-type",
      "alb.ingress.kubernetes.io/target-type",
    ]
    return annotations["cloud.google.com/neg-status"] != nil
      || types.contains { annotations[$0] == "ip" }
      || annotations["service.beta.kubernetes.io/aws-load-balancer-type"] == "nlb-ip"
  }

  /// The reason why no front door helps the clients of its load balancer, as a sentence without its full stop.
  var needsOwnPods: String? {
    if hasDirectBalancer { return "Its cloud sends them straight to Pods" }
    return object.spec["externalTrafficPolicy"] == "Local"
      ? "With externalTrafficPolicy: Local, unlike Cluster, they get only the Pods of the node that they reach"
      : nil
  }

  /// See `ServiceExport.outside`.
  var outsideReach: OutsideReach? {
    wantsFrontDoor && needsOwnPods == nil ? .frontDoor : isReachedFromOutside ? .local : nil
  }
}
