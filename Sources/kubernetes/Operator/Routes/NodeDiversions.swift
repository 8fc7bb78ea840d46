internal import Base
internal import NodeObjects
internal import Slices

/// The diversions of all Services, as nodes get them.
struct NodeDiversions: Sendable {
  private struct Entry: Hashable, Sendable {
    var diversion: Diversion
    /// The end of a handover or of a return.
    var end: Instant?
    /// True if the port has a remote-only diversion, and so a ready Pod.
    var hasPod = false
  }

  /// The endpoints of a slice's copied diversions together. It keeps a NodeNetwork below the size that etcd accepts.
  static let endpointLimit = 8_192
  /// How long a diversion outlives the Service's last Pod. kube-proxy learns of the borrowed endpoints only then, and
  /// refuses connections until its next pass.
  static let handoverTime: Duration = KubeProxyTiming.syncPeriod * 10
  /// How long all connections stay diverted after the Service's first ready Pod. kube-proxy may still have no endpoint, or
  /// one that has exited.
  static let returnTime: Duration = KubeProxyTiming.syncPeriod * 2

  private var entries: [ServiceName: [Entry]] = [:]
  /// The time at which each service's next handover ends.
  private var ends: [ServiceName: Instant] = [:]

  /// The time at which the next handover ends.
  var deadline: Instant? { ends.values.min() }
  var services: [ServiceName] { Array(entries.keys) }

  /// Takes the diversions of some services from their routes, and returns the services whose diversions changed.
  mutating func update(
    _ services: Changes<ServiceName>, _ routes: [ServiceName: ServiceRoutes], now: Instant
  ) -> Set<ServiceName> {
    let examined = services.elements(or: Set(routes.keys).union(entries.keys))
    return examined.union(ends.filter { $0.value <= now }.keys).filter { service in
      let old = entries[service] ?? []
      let remoteOnly = routes[service]?.remoteOnlyDiversions ?? []
      let returns = remoteOnly.compactMap { diversion -> Entry? in
        guard let last = old.first(where: { $0.diversion.hasPort(of: diversion) }),
          last.diversion.rule.permille == 1000 || last.diversion.rule.servesAfterProxy,
          let end = last.hasPod ? last.end : now + Self.returnTime, now < end
        else { return nil }
        return Entry(diversion: diversion, end: end, hasPod: true)
      }
      var new = (routes[service]?.diversions ?? []).compactMap { diversion -> Entry? in
        if returns.contains(where: { $0.diversion.hasPort(of: diversion) }) { return nil }
        guard diversion.isHandover else {
          return Entry(
            diversion: diversion, hasPod: remoteOnly.contains { $0.hasPort(of: diversion) })
        }
        let last = old.first {
          $0.diversion.hasPort(of: diversion) && !$0.diversion.rule.onlyCounts
        }
        // kube-proxy would give the flows that the node ends to the last Pod again.
        let begins = last.map { !$0.diversion.isHandover } ?? diversion.rule.servesAfterProxy
        let end = begins ? now + Self.handoverTime : last?.end
        if let end, now < end { return Entry(diversion: diversion, end: end) }
        if diversion.isOnlyForSessions { return Entry(diversion: diversion) }
        return diversion.rule.servesAfterProxy ? Entry(diversion: diversion.onlyAfterProxy) : nil
      }
      new += returns
      new += Self.lingering(old, beside: new, now: now)
      // Nodes count the calls to the remaining ports without an endpoint.
      let empty = (routes[service]?.emptyPorts ?? []).filter { port in
        !new.contains { $0.diversion.hasPort(of: port) }
      }
      new += empty.map { Entry(diversion: $0) }
      (entries[service], ends[service]) = (new.isEmpty ? nil : new, new.compactMap(\.end).min())
      return old != new
    }
  }

  /// Returns the diversions after kube-proxy that nothing replaces. They stay until it has the Service's new endpoints.
  private static func lingering(_ old: [Entry], beside new: [Entry], now: Instant) -> [Entry] {
    old.compactMap { last in
      guard last.diversion.rule.servesAfterProxy,
        !new.contains(where: { $0.diversion.hasPort(of: last.diversion) }),
        let end = last.hasPod ? last.end : now + returnTime, now < end
      else { return nil }
      var diversion = last.diversion.onlyAfterProxy
      diversion.isHandover = false
      return Entry(diversion: diversion, end: end, hasPod: true)
    }
  }

  /// Returns the diversions of a service, with all their endpoints.
  func all(of service: ServiceName, in slice: String) -> [NodeDiversion] {
    (entries[service] ?? []).filter { $0.diversion.slice == slice }.map(\.diversion.rule)
  }

  /// Returns the diversions of a slice for the NodeNetwork of a node that needs copies. An older agent keeps no
  /// sessions, so it leaves them to kube-proxy where it can.
  func copies(of slice: String, for node: String) -> [NodeDiversion] {
    let listed = entries.sorted { $0.key < $1.key }.flatMap(\.value).filter {
      $0.diversion.slice == slice && !$0.diversion.rule.onlyCounts
        && (!$0.diversion.isOnlyForSessions || $0.end != nil)
    }
    let most = NodeDiversion.listLength(count: listed.count, room: Self.endpointLimit)
    let ranked =
      listed.filter(\.diversion.rule.isExclusive) + listed.filter { !$0.diversion.rule.isExclusive }
    return ranked.prefix(NodeDiversion.limit).map {
      var copy = $0.diversion.rule.sample(most, for: node)
      copy.sessions = copy.sessions.withoutNewFields
      return copy
    }
  }
}
