public import Base
public import Slices

/// The data that this cluster adds to a slice's view when it answers names.
public struct NameSources: Sendable {
  public var reachability: Reachability
  /// This cluster's own addresses for imported services (`spec.ips` of a ServiceImport). They replace the addresses
  /// that the exporters name.
  public var serviceAddresses: [ServiceName: [IPAddress]]
  /// Services get such addresses here: for one that has none yet its endpoints stand in only where they
  /// have the service's own ports.
  public var hasServiceAddresses: Bool
  /// The endpoints of this cluster's own exports, if they are reached directly and not by slice addresses: the same as
  /// in the cluster's EndpointSlices (KEP-1645).
  public var localEndpoints: [ServiceName: [ServiceEndpoint]]
  /// The earlier exports of other clusters, whose endpoints replace the current ones while clients cannot call those yet.
  public var delayedExports: [ServiceName: [ServiceExport]] = [:]
  /// False if clients have no route to slice addresses. Their packets would take the default route, unencrypted.
  public var routesSliceAddresses = true
  /// The namespaces whose services get `serviceAddresses`; `nil`: all.
  public var importedNamespaces: Set<String>?
  /// The namespaces for which another slice answers, if `otherMemberships` is not known.
  public var hiddenNamespaces: Set<String> = []
  /// This cluster's memberships in the other slices that clients of this slice see. Each of those slices alone answers
  /// for its namespaces.
  var otherMemberships: [MemberView] = []

  public init(
    reachability: Reachability, serviceAddresses: [ServiceName: [IPAddress]] = [:],
    hasServiceAddresses: Bool = false, localEndpoints: [ServiceName: [ServiceEndpoint]] = [:]
  ) {
    self.reachability = reachability
    self.serviceAddresses = serviceAddresses
    self.hasServiceAddresses = hasServiceAddresses
    self.localEndpoints = localEndpoints
  }

  /// The service as it is from here.
  func known(_ service: ServiceImport) -> ServiceImport {
    var service = service
    if let delayed = delayedExports[service.service] {
      for cluster in service.clusters where cluster != reachability.local {
        let endpoints = delayed.first { $0.cluster == cluster }?.endpoints ?? []
        service = service.replacingEndpoints(of: cluster, with: endpoints)
      }
    }
    guard let endpoints = localEndpoints[service.service] else { return service }
    return service.replacingEndpoints(of: reachability.local, with: endpoints)
  }

  /// Returns the endpoints of this cluster's export at their slice addresses, if clients can call those instead of
  /// `localEndpoints`.
  func ownEndpoints(of service: ServiceImport, in slice: SliceView) -> [ServiceEndpoint]? {
    guard routesSliceAddresses, slice.network?.overlay != SliceOverlay.none,
      localEndpoints[service.service] != nil
    else { return nil }
    return service.export(of: reachability.local)?.endpoints
  }

  /// Returns `localEndpoints` with the slice address of each member, an endpoint with a hostname; `nil` if that changes
  /// nothing.
  ///
  /// A member without a slice address is left out: a client could pass its real address on to another cluster. Only
  /// the slice's own Pods can call a slice address, so a slice without `dns.ordinaryNames` keeps the real ones.
  func endpointsWithMemberAddresses(
    of service: ServiceImport, in slice: SliceView
  ) -> [ServiceEndpoint]? {
    guard slice.dns.ordinaryNames, let own = ownEndpoints(of: service, in: slice),
      let local = localEndpoints[service.service],
      (local + own).contains(where: { !$0.hostname.isEmpty })
    else { return nil }
    let ready = Set(local.filter(\.ready).map(\.hostname))
    return local.filter(\.hostname.isEmpty)
      + own.filter { !$0.hostname.isEmpty }.map { member in
        var member = member
        member.ready = member.ready && ready.contains(member.hostname)
        return member
      }
  }

  /// Whether a service will get an address of its own in this cluster.
  func awaitsAddress(_ service: ServiceName) -> Bool {
    hasServiceAddresses && importedNamespaces?.contains(service.namespace) != false
  }
}
