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
    } else if borrower.delivery == .exposed(isDiverted: false), !borrower.remote.isEmpty {
      out.append(misled(by: borrower))
    } else if rules.readers == .proxy, borrower.hasServingPod, borrowed.hasReady {
      let note =
        "with \(ObjectNames.span)=true, kube-proxy now has endpoints of other clusters beside the local Pods, "
        + "and clients outside of the slice can fail on them. If the Service has such clients, remove the annotation"
      out.append(risk(for: service, note))
    }
    guard !borrowed.addresses.isEmpty, borrower.delivery != .leavingWithMesh else { return out }
    if rules.readers == .meshes || rules.readers == .proxy {
      let client = rules.readers == .meshes ? "a mesh or an ingress controller" : "any client"
      let note =
        "with \(ObjectNames.span)=true, \(client) can get an endpoint in another cluster, which only Pods of the "
        + "slice reach. If the Service has other clients, export it without the annotation, or give it a front door"
      out.append(.init(service.object, .services, reason: .remoteEndpoints, note: note))
    } else if rules.chooser == .dns, rules.readers == .nobody, !service.isPlaceholder {
      let note =
        "the name also lists members in other clusters, which only Pods of the slice reach. "
        + "Give other clients a Service that is not exported"
      out.append(.init(service.object, .services, reason: .remoteMembers, note: note))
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
      service.object, .services, isWarning: true, reason: .outsideClientsUnserved, note: note)
  }

  private static func misled(by borrower: Borrower) -> EventRecorder.Statement {
    let note =
      "if its Pods here stop, this Service lists the endpoints of other clusters as ready, because node agents "
      + "cannot redirect all clients of the slice. Outside clients cannot reach those. If its load balancer or DNS "
      + "controller reads EndpointSlices, let it check the port instead, or annotate the Service with "
      + "\(ObjectNames.span)=false and call \(borrower.imported.service.clustersetName) from the slice"
    return risk(for: borrower.service, note)
  }

  private static func risk(for service: K8s.Service, _ note: String) -> EventRecorder.Statement {
    .init(service.object, .services, isWarning: true, reason: .outsideClientsAtRisk, note: note)
  }

  static func closedDoor(of service: K8s.Service, because reason: String) -> EventRecorder.Statement
  {
    limitedDoor(of: service, "\(ObjectNames.frontDoor) has no effect, because \(reason)")
  }

  private static func limitedDoor(of service: K8s.Service, _ note: String)
    -> EventRecorder.Statement
  {
    .init(service.object, .services, isWarning: true, reason: .frontDoorLimited, note: note)
  }
}

extension K8s.Service {
  /// See `ServiceExport.outside`.
  var outsideReach: OutsideReach? {
    wantsFrontDoor && needsOwnPods == nil ? .frontDoor : isReachedFromOutside ? .local : nil
  }
}
