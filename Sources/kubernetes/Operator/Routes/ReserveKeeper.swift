public import Base
public import Kubernetes
internal import Slices

/// The standby DNS server's part in failover: it turns borrowed endpoints on when a Service loses its last Pod, and off at its first.
///
/// It acts only if no peer has, needs no slice state, and changes no address. It cannot undo a peer's later
/// decision: one watch brings the own and the borrowed EndpointSlices in order, and each request names a resource version.
///
/// It switches all ports together. It cannot plan the nodes' refusals, so after its failover the outside clients time out until
/// a peer returns.
public struct ReserveKeeper: Sendable {
  /// The values of the label `ObjectNames.yieldsTo`: the own endpoints beside which borrowed ones must not be ready.
  enum Precedence: String {
    case ready, serving

    func includes(_ endpoint: K8s.EndpointSlice.Endpoint) -> Bool {
      endpoint.isReady || (self == .serving && endpoint.isDraining)
    }
  }

  /// A peer's head start. kube-proxy has just taken the Pod's change, so the request is still in time for its next pass.
  public static let headStart: Duration = KubeProxyTiming.syncPeriod * 2 / 5

  public static var watched: WatchConfiguration {
    var configuration = WatchConfiguration(.endpointSlices)
    configuration.labelSelector = ObjectNames.serviceName
    let labels = [
      ObjectNames.serviceName, ObjectNames.managedBy, ObjectNames.endpointSliceManager,
      ObjectNames.yieldsTo, DerivedEndpoints.importLabel, MCS.sourceClusterLabel,
      K8s.EndpointSlice.hidingLabel, K8s.EndpointSlice.flowsLabel,
    ]
    configuration.keeps =
      [["addressType"], ["ports"], ["endpoints"]] + labels.map { ["metadata", "labels", $0] }
    configuration.condensesEndpointsWithout = ObjectNames.yieldsTo
    configuration.pageSize = 50
    // The name server shares the Pod's memory.
    configuration.limits = ObjectStore.Limits(objects: 20_000, bytes: 12 << 20)
    return configuration
  }

  /// The time for the next call of `actions`, if nothing changes until then.
  public private(set) var deadline: Instant?
  private var index = ServiceIndex()
  /// The end of the peer's head start, for each service whose borrowed endpoints do not go with its Pods.
  private var due: [ServiceName: Instant] = [:]

  public init() {}

  /// Returns all requests that are due.
  public mutating func actions(_ objects: ClusterObjects, changed: Changes<ObjectID>, now: Instant)
    -> [ObjectDiffer.Action]
  {
    var services = Set(due.keys)
    if case .only(let ids) = changed {
      services.formUnion(index.update(ids, in: objects))
    } else {
      index = ServiceIndex(objects)
      services.formUnion(index.services)
    }
    let isHalfListed = objects[.endpointSlices]?.isHalfListed == true
    var out: [ObjectDiffer.Action] = []
    for service in services.sorted() {
      let own = index.endpointSlices(of: service, in: objects)
      let borrowed = index.made(for: service).filter { $0.type == .endpointSlices }
        .compactMap { objects.get(K8s.EndpointSlice.self, $0.key) }
      // A Service without Pods has an empty EndpointSlice (`reconcileByAddressType` in k8s.io/endpointslice). Without any, it
      // may be being replaced.
      let isKnown = !own.isEmpty && objects.isComplete(.endpointSlices, in: service.namespace)
      let found = borrowed.compactMap { Self.correction(of: $0, beside: own, mayTurnOn: isKnown) }
      let time = (isHalfListed ? nil : due[service]) ?? now + Self.headStart
      due[service] = found.isEmpty ? nil : time
      if time <= now { out += found }
    }
    deadline = due.values.filter { $0 > now }.min()
    return out
  }

  /// Returns true if an own endpoint comes before the borrowed ones, by their label.
  static func hasToYield(_ borrowed: K8s.EndpointSlice, to own: [K8s.EndpointSlice]) -> Bool {
    guard let precedence = precedence(of: borrowed) else { return false }
    let ports = (borrowed.object.json["ports"]?.array ?? []).map { $0["name"]?.string ?? "" }
    return own.contains { part in
      ports.contains { part.port(named: $0)?.number != nil }
        && part.endpoints.contains { $0.address != nil && precedence.includes($0) }
    }
  }

  private static func precedence(of borrowed: K8s.EndpointSlice) -> Precedence? {
    borrowed.labels[ObjectNames.yieldsTo].flatMap { Precedence(rawValue: $0) }
  }

  private static func correction(
    of borrowed: K8s.EndpointSlice, beside own: [K8s.EndpointSlice], mayTurnOn: Bool
  ) -> ObjectDiffer.Action? {
    let (isServed, isHidden) = (hasToYield(borrowed, to: own), borrowed.isHiddenFromProxy)
    guard precedence(of: borrowed) != nil, isServed ? !isHidden : mayTurnOn else { return nil }
    let listing: BorrowedListing = isServed ? .dormant : .ready
    let written = borrowed.object.json["endpoints"]?.array ?? []
    var wanted = written
    // Of two entries for one endpoint kube-proxy takes either (`addEndpoints` in `pkg/proxy/endpointslicecache.go`).
    let mayHaveCopy = isHidden || borrowed.labels[K8s.EndpointSlice.flowsLabel] != nil
    for (place, endpoint) in borrowed.endpoints.enumerated()
    where isServed ? endpoint.isReady : endpoint.isTerminating || mayHaveCopy {
      wanted[place]["conditions"] = listing.conditions
    }
    guard wanted != written || (isHidden && !written.isEmpty) else { return nil }
    let (id, version) = (ObjectID(.endpointSlices, borrowed.key), borrowed.object.resourceVersion)
    var patch: JSON = [
      "metadata": ["resourceVersion": .string(version)], "endpoints": .array(wanted),
    ]
    if isHidden { patch["metadata"]?["labels"] = [K8s.EndpointSlice.hidingLabel: .null] }
    return ObjectDiffer.Action(
      id: id, kind: .update, request: .mergePatch(id, patch), resourceVersion: version)
  }
}
