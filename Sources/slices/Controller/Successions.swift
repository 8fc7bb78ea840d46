internal import Base
internal import Slices

/// Leads the address of an endpoint that has gone to a *successor*, a ready endpoint of the same service, for as long as
/// one of the `LaggingMembers` may call it.
///
/// An endpoint with a hostname has no successor, and neither has one of a headless service: clients mean that very endpoint.
/// Its address is only `reserved`.
struct Successions: Sendable {
  /// The present state of one service.
  struct Service {
    /// `nil` if it is not exported.
    var export: ServiceExport?
    var endpoints: [ExportedEndpoint]
    /// The slice addresses of endpoints that are shutting down and still serve.
    var stillServing: Set<IPAddress>
    /// The slice addresses of endpoints that fail their probes.
    var failing: Set<IPAddress>
    var withdrawn: [ExportedEndpoint]
    /// The endpoints in the data path, if another process writes it.
    var inherited: [ExportedEndpoint]
  }

  /// The present use of an address whose endpoint has gone.
  enum Use {
    case free
    /// A node, or an endpoint of the other IP family, has it. It has no successor meanwhile, and stays `reserved`.
    case held
    /// Another service has it, or it is no longer in this cluster's blocks.
    case foreign
  }

  /// The time in which a member that begins to lag may know an address.
  private struct Life: Sendable {
    var slice: String
    var start: Instant
    /// `distantFuture` while the address is exported.
    var end = Instant.distantFuture
    /// The real address to which it led last.
    var target: IPAddress
    /// True if the endpoint has a hostname.
    var isNamed: Bool
    /// True if it left while it was ready. It then keeps its address for the time of a withdrawal, for all other clients.
    var wasReady = true
    var isCalled = false
    var isFree = true

    var needsSuccessor: Bool { isCalled && isFree && !isNamed }

    func includes(any moments: Set<Instant>) -> Bool {
      moments.contains { start <= $0 && $0 <= end }
    }
  }

  /// The successors under the addresses that they have taken over.
  private(set) var endpoints: [ServiceName: [ExportedEndpoint]] = [:]
  private var exported: [ServiceName: [IPAddress: Life]] = [:]
  private var gone: [ServiceName: [IPAddress: Life]] = [:]
  private var isFollowing = false

  var addresses: Set<IPAddress> { Set(endpoints.values.joined().map(\.address)) }
  /// The addresses of gone endpoints that a member may call, also one whose lag is not known yet. No other service gets them.
  var reserved: Set<IPAddress> { Set(gone.values.flatMap(\.keys)) }

  /// Returns the addresses, exported or gone, that a member may have known at one of these moments.
  func addresses(in slice: String, knownAt moments: Set<Instant>) -> [(
    address: IPAddress, service: ServiceName
  )] {
    guard !moments.isEmpty else { return [] }
    return [exported, gone].joined().flatMap { name, lives in
      lives.filter { $1.slice == slice && $1.includes(any: moments) }.map { ($0.key, name) }
    }
  }

  /// Returns the time at which the next address can cease to be `reserved`.
  ///
  /// - Parameter lagEnd: the time at which the next member has caught up.
  func nextRelease(after now: Instant, lagEnd: Instant) -> Instant {
    gone.values.flatMap(\.values).map { $0.isCalled ? lagEnd : $0.end }.filter { now < $0 }.min()
      ?? .distantFuture
  }

  /// - Parameters:
  ///   - changed: the services whose state may have changed.
  ///   - moments: see `LaggingMembers.moments`.
  ///   - isFollowing: true if services have `inherited` endpoints.
  ///   - use: returns the use of a service's former address in a slice.
  /// - Returns: the services whose `endpoints` have changed.
  mutating func update(
    _ changed: Set<ServiceName>, moments: [String: Set<Instant>], isFollowing: Bool, now: Instant,
    service: (ServiceName) -> Service, use: (ServiceName, IPAddress, String) -> Use
  ) -> Set<ServiceName> {
    for name in changed { follow(service(name), as: name, now: now) }
    var examined = changed
    if exchange(&self.isFollowing, with: isFollowing) != isFollowing {
      examined.formUnion(gone.keys)
    }
    let copied = isFollowing ? addresses : []
    for (name, lives) in gone {
      let kept = lives.compactMap { address, life -> (IPAddress, Life)? in
        var life = life
        let use = use(name, address, life.slice)
        (life.isCalled, life.isFree) = (life.includes(any: moments[life.slice] ?? []), use == .free)
        return (life.isCalled || now < life.end || copied.contains(address)) && use != .foreign
          ? (address, life) : nil
      }
      let called = Set(kept.filter(\.1.needsSuccessor).map(\.0))
      if called != Set(lives.filter(\.value.needsSuccessor).keys) { examined.insert(name) }
      gone[name] = kept.isEmpty ? nil : Dictionary(uniqueKeysWithValues: kept)
    }
    return examined.filter { name in
      let new =
        gone[name] == nil
        ? [] : isFollowing ? copy(service(name), as: name) : assign(service(name), as: name)
      return exchange(&endpoints[name], with: new.isEmpty ? nil : new) ?? [] != new
    }
  }

  private mutating func follow(_ service: Service, as name: ServiceName, now: Instant) {
    var (before, present) = (exported[name] ?? [:], [IPAddress: Life]())
    var lives = gone[name] ?? [:]
    let end = now + LaggingMembers.noticeTime
    let ready = Set(
      (service.export?.endpoints ?? []).filter { $0.ready && !$0.isTerminating }.map(\.address))
    for endpoint in service.endpoints {
      let known =
        before.removeValue(forKey: endpoint.address) ?? lives.removeValue(forKey: endpoint.address)
      present[endpoint.address] = Life(
        slice: endpoint.slice, start: known?.start ?? now, target: endpoint.target,
        isNamed: !endpoint.hostname.isEmpty, wasReady: ready.contains(endpoint.address))
    }
    for (address, life) in before {
      lives[address] = life
      lives[address]?.end = end
    }
    for endpoint in service.withdrawn where lives[endpoint.address] == nil {
      lives[endpoint.address] = Life(
        slice: endpoint.slice, start: now, end: end, target: endpoint.target,
        isNamed: !endpoint.hostname.isEmpty)
    }
    (exported[name], gone[name]) = (present.isEmpty ? nil : present, lives.isEmpty ? nil : lives)
  }

  /// A follower judges lags at other times than its leader. With successors of its own it would wait for a data path that
  /// never comes, and report no change in force.
  private mutating func copy(_ service: Service, as name: ServiceName) -> [ExportedEndpoint] {
    let byTarget = Dictionary(service.endpoints.map { ($0.target, $0) }) { first, _ in first }
    var found: [IPAddress: ExportedEndpoint] = [:]
    for written in service.inherited {
      guard let life = gone[name]?[written.address], life.isFree, !life.isNamed,
        var successor = byTarget[written.target]
      else { continue }
      gone[name]?[written.address]?.target = written.target
      gone[name]?[written.address]?.wasReady = false
      (successor.address, successor.hostname) = (written.address, "")
      found[written.address] = successor
    }
    return found.values.sorted { $0.address < $1.address }
  }

  /// An address stays with its successor while that serves, because a change can end its connections. Otherwise it goes to
  /// the ready endpoint that has taken over the fewest.
  private mutating func assign(_ service: Service, as name: ServiceName) -> [ExportedEndpoint] {
    let withdrawn = Set(service.withdrawn.map(\.address))
    let called = (gone[name] ?? [:]).filter { address, life in
      life.needsSuccessor && !(life.wasReady && withdrawn.contains(address))
    }.sorted { $0.key < $1.key }
    guard !called.isEmpty, let export = service.export, export.type != .headless else { return [] }
    var ready = Set(export.endpoints.filter(\.ready).map(\.address))
    if !ready.isSubset(of: service.failing) { ready.subtract(service.failing) }
    let serving = service.endpoints.filter {
      ready.contains($0.address) || service.stillServing.contains($0.address)
    }
    let byTarget = Dictionary(serving.map { ($0.target, $0) }) { first, _ in first }
    let candidates = serving.filter { ready.contains($0.address) }
    var loads = Dictionary(called.map { ($0.value.target, 1) }, uniquingKeysWith: +)
    return called.compactMap { address, life in
      let found =
        byTarget[life.target]
        ?? candidates.lazy.filter { $0.address.family == address.family }.min {
          (loads[$0.target] ?? 0, $0.address) < (loads[$1.target] ?? 0, $1.address)
        }
      guard var successor = found, successor.slice == life.slice else { return nil }
      if successor.target != life.target { loads[successor.target, default: 0] += 1 }
      gone[name]?[address]?.target = successor.target
      (successor.address, successor.hostname) = (address, "")
      return successor
    }
  }
}
