internal import Base
internal import Kubernetes
internal import Slices

/// Keeps room for a team's own Services under the ResourceQuotas of its namespace, which count Starling's Services too.
///
/// New stand-ins leave half of the places free that the team's Services leave, at least one and at most `reserve`. Services
/// that exist may have clients, so one gives way each time that the quota is full.
struct ServiceQuotas: Sendable {
  static let reserve = 10
  /// Both count all Services (kubernetes.io/docs/concepts/policy/resource-quotas, "Object Count Quota").
  private static let resources = ["services", "count/services"]

  /// One of the Services of an import.
  struct Use: Hashable, Sendable {
    /// An `address` gives way first, because it can move to the peers' namespace.
    enum Kind: Comparable, Sendable { case name, address }

    var kind: Kind
    var service: ServiceName
  }

  /// The account of a namespace with a quota.
  private struct Room: Sendable {
    var limit = 0
    /// The number of the team's Services.
    var own = 0
    /// The same with those that were deleted a moment ago, and may be created again.
    var recent = 0
    /// The Services that exist and may stay, or that are being created.
    var admitted: [Use.Kind: Set<ServiceName>] = [:]
    var refused: Set<Use> = []

    var left: Int { limit - recent }
    var allowance: Int { max(0, left - min(reserve, max(1, left / 2))) }

    func fits(_ kind: Use.Kind) -> Bool {
      let (names, addresses) = (admitted[.name]?.count ?? 0, admitted[.address]?.count ?? 0)
      // A move changes the address, so one begins here only if it is likely to stay beside its stand-in.
      return kind == .name ? names < allowance : max(names, addresses) + addresses < left - reserve
    }
  }

  private var limits: [String: Int] = [:]
  private var rooms: [String: Room] = [:]
  /// The time until which each namespace's deleted Services count; `nil` before the next `due`.
  private var pauses: [String: UInt64?] = [:]
  /// The Services of each namespace by name, with their use; `nil` for the team's.
  private var services: [String: [String: Use?]] = [:]

  /// Returns the services that may have gained or lost their room.
  mutating func observe(_ changed: Changes<ObjectID>, in objects: ClusterObjects) -> Set<
    ServiceName
  > {
    var stale = Set(changed.keys(of: .namespaces, or: []).map(\.name))
    if changed == .all { (services, stale) = ([:], Set(rooms.keys)) }
    for key in changed.keys(of: .services, or: objects[.services]?.keys ?? []) {
      let use = objects.get(K8s.Service.self, key).map(Self.use)
      if exchange(&services[key.namespace, default: [:]][key.name], with: use) != use {
        stale.insert(key.namespace)
      }
      if services[key.namespace]?.isEmpty == true { services[key.namespace] = nil }
    }
    if changed.contains(where: { $0.type == .resourceQuotas }) {
      let old = exchange(&limits, with: Self.limits(in: objects))
      stale.formUnion(Set(old.keys).union(limits.keys).filter { old[$0] != limits[$0] })
    }
    return stale.reduce(into: []) { $0.formUnion(recount($1, objects)) }
  }

  /// Returns true if a quota limits the Services of the namespace.
  func isLimited(_ namespace: String) -> Bool { limits[namespace] != nil }

  /// Returns the services that may have the places of deleted Services now.
  mutating func due(at now: WallTime) -> [ServiceName] {
    var out: [ServiceName] = []
    for (namespace, end) in pauses {
      let end = min(end ?? .max, now.milliseconds + NameClaims.pauseMilliseconds)
      pauses[namespace] = end
      guard end <= now.milliseconds else { continue }
      pauses.removeValue(forKey: namespace)
      guard let room = rooms[namespace] else { continue }
      rooms[namespace]?.recent = room.own
      out += room.refused.map(\.service)
    }
    return out
  }

  /// The wall-clock milliseconds at which `due` next has an effect.
  var deadline: UInt64? { pauses.values.compactMap { $0 }.min() }

  /// Returns true if the namespace has room for a Service, and keeps that room until `release`.
  ///
  /// - Parameter isElsewhere: true if the Service works in another namespace, so that free room is not a reason to move it.
  mutating func admit(_ use: Use, in objects: some ObjectSource, isElsewhere: Bool = false) -> Bool
  {
    let namespace = use.service.namespace
    guard let fits = rooms[namespace]?.fits(use.kind), !Self.isAskedFor(use, objects),
      rooms[namespace]?.admitted[use.kind]?.contains(use.service) != true
    else { return true }
    let isAdmitted = fits && !isElsewhere
    if isAdmitted {
      rooms[namespace]?.admitted[use.kind, default: []].insert(use.service)
    } else {
      rooms[namespace]?.refused.insert(use)
    }
    return isAdmitted
  }

  mutating func release(_ use: Use) {
    rooms[use.service.namespace]?.admitted[use.kind]?.remove(use.service)
    rooms[use.service.namespace]?.refused.remove(use)
  }

  private mutating func recount(_ namespace: String, _ objects: ClusterObjects) -> [ServiceName] {
    let old = rooms.removeValue(forKey: namespace) ?? Room()
    guard let limit = limits[namespace] else { return old.refused.map(\.service) }
    let all = services[namespace] ?? [:]
    let present = Set(all.values.compactMap { $0 }.filter { !Self.isAskedFor($0, objects) })
    let own = all.count - present.count
    var room = Room(limit: limit, own: own, recent: max(own, old.recent))
    if own < old.own { pauses.updateValue(nil, forKey: namespace) }
    let promised = old.admitted.flatMap { kind, names in names.map { Use(kind: kind, service: $0) }
    }
    var uses =
      Array(present) + promised.filter { !present.contains($0) && !Self.isAskedFor($0, objects) }
    var kept = uses.count
    if kept >= limit - own {
      kept = max(room.allowance, min(limit - own - 1, present.count))
      func rank(_ use: Use) -> (Use.Kind, Int, ServiceName) {
        (use.kind, present.contains(use) ? 0 : 1, use.service)
      }
      uses.sort { rank($0) < rank($1) }
    }
    for use in uses.prefix(kept) {
      room.admitted[use.kind, default: []].insert(use.service)
    }
    rooms[namespace] = room
    return old.refused.union(uses.dropFirst(kept)).map(\.service)
  }

  /// The Services of a name for which the team has asked count as its own.
  private static func isAskedFor(_ use: Use, _ objects: some ObjectSource) -> Bool {
    objects.get(K8s.Namespace.self, ObjectKey(name: use.service.namespace))?
      .standInWish(for: use.service.name) == "true"
  }

  private static func use(of service: K8s.Service) -> Use? {
    let name = ServiceName(
      namespace: service.namespace, name: ServiceIndex.service(of: service.object).name)
    if service.isPlaceholder { return Use(kind: .name, service: name) }
    return service.isOurs && service.name == name.derivedName
      ? Use(kind: .address, service: name) : nil
  }

  private static func limits(in objects: ClusterObjects) -> [String: Int] {
    let all = objects.all(.resourceQuotas).flatMap { quota in
      resources.compactMap { quota.spec.at("hard", $0)?.string.flatMap(ResourceQuantity.init) }
        .map { (quota.namespace, Int(clamping: $0.millis / 1000)) }
    }
    return Dictionary(all, uniquingKeysWith: min)
  }
}
