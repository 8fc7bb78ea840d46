public import Base

/// Allots addresses inside the own cluster's blocks, alone and for good: the same key gets the same
/// address again after a restart, and as a rule also after the loss of what was persisted, since the
/// first choice follows from the key.
///
/// Layout: offset 0 is never used, 1...16 (fewer in small blocks) belong to gateways, the greatest
/// (IPv4's broadcast) is never used, all others are for nodes, services and endpoints.
public struct AddressAllocator: Hashable, Sendable {
  /// The purpose of an address.
  public enum Key: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// A node of the cluster: source of traffic into the slice.
    case node(String)
    /// A service's own address.
    case service(ServiceName)
    /// An endpoint of an exported service, by its name in the cluster.
    case endpoint(ServiceName, String)

    public var description: String {
      switch self {
      case .node(let name): "node/\(name)"
      case .service(let service): "service/\(service)"
      case .endpoint(let service, let name): "endpoint/\(service)/\(name)"
      }
    }

    /// Reads `description` back; `nil` for any other text.
    public init?(_ text: String) {
      let parts = text.split(separator: "/", maxSplits: 3, omittingEmptySubsequences: false)
        .map { String($0) }
      switch (parts.first, parts.count) {
      case ("node", 2...): self = .node(parts.dropFirst().joined(separator: "/"))
      case ("service", 3): self = .service(ServiceName(namespace: parts[1], name: parts[2]))
      case ("endpoint", 4):
        self = .endpoint(ServiceName(namespace: parts[1], name: parts[2]), parts[3])
      default: return nil
      }
    }

    /// The service of an endpoint.
    var owner: ServiceName? {
      if case .endpoint(let service, _) = self { service } else { nil }
    }

    /// The namespace of an endpoint.
    var namespace: String? { owner?.namespace }

    /// The real address of an endpoint that has no hostname.
    var target: IPAddress? {
      if case .endpoint(_, let name) = self { IPAddress(name) } else { nil }
    }

    /// True for an endpoint that is known by its hostname, and not by its real address.
    var isNamed: Bool { owner != nil && target == nil }

    public static func < (a: Key, b: Key) -> Bool { a.description < b.description }
  }

  public let block: IPPrefix
  /// Blocks of the same size and layout, for the keys that find no room in `block`.
  public private(set) var furtherBlocks: [IPPrefix]
  /// The allocated addresses, keyed by purpose. Persist them unchanged; see `init(block:furtherBlocks:persisted:)`.
  public private(set) var allocations: [Key: IPAddress] = [:]
  private var holders: [IPAddress: Key] = [:]
  /// The number of endpoints with an address, keyed by namespace.
  private var held: [String: Int] = [:]
  /// The most addresses that one namespace gets; `nil` while all endpoints fit.
  private var share: Int?
  /// The namespace that gets no address until a smaller one has got those that it has released.
  public private(set) var paused: String?
  /// The services of the released addresses that clients may still call. In another service, they would reach the wrong Pod.
  private var withdrawn: [IPAddress: ServiceName] = [:]
  /// The addresses that a lagging member calls, with their services. Once released, they stay `withdrawn` until it has caught up.
  private var retained: [IPAddress: ServiceName] = [:]
  /// The last keys of released addresses that clients may still use. Other keys get such an address only in a full block.
  private var released: [IPAddress: Key] = [:]
  /// The endpoints with a hostname that are gone. Their addresses stay in `released`, for the Pods that replace them.
  private var absent: [Key: Absence] = [:]

  private struct Absence: Hashable, Sendable {
    var address: IPAddress
    /// Greater for a later absence.
    var order: Int
  }

  /// The limit of allocations, even in a large block, so that memory is bounded.
  public static let allocationLimit = 65_536
  public static let gatewayLimit = 16
  /// The limit on absent endpoints whose addresses are kept. They get a quarter of the block at most.
  static let absenceLimit = 1024
  /// While not all endpoints fit, one address in this many stays free, so that a small namespace does not wait for a large one.
  static let headroom = 16

  /// Allocations outside the blocks or with an address twice are dropped: they are of another block.
  public init(block: IPPrefix, furtherBlocks: [IPPrefix] = [], persisted: [Key: IPAddress] = [:]) {
    self.block = block
    self.furtherBlocks = furtherBlocks
    for (key, address) in persisted.sorted(by: { $0.key < $1.key }) where isUsable(address) {
      if allocations.count < Self.allocationLimit, holders[address] == nil {
        assign(address, to: key)
      }
    }
  }

  /// Creates the allocator of a member, with those allocations of `old` that lie in its blocks; `nil` if it has no block.
  init?(of cluster: String, in slice: SliceView, keeping old: AddressAllocator?) {
    let blocks = (slice.member(cluster)?.blocks ?? []).map {
      PodChunks.allotted(of: $0, overlay: slice.network?.overlay)
    }
    guard let first = blocks.first else { return nil }
    let further = Array(blocks.dropFirst())
    guard let old, old.block == first else {
      self.init(block: first, furtherBlocks: further, persisted: old?.allocations ?? [:])
      return
    }
    self = old
    guard furtherBlocks != further else { return }
    furtherBlocks = further
    for (key, address) in old.allocations where !isUsable(address) { release(key) }
    absent = old.absent.filter { isUsable($0.value.address) }
  }

  /// All blocks, `block` first.
  public var blocks: [IPPrefix] { [block] + furtherBlocks }

  /// Addresses of gateway replica 0, 1, ...: `nil` beyond what the block sets aside.
  public static func gateway(_ replica: Int, in block: IPPrefix) -> IPAddress? {
    (0..<reserved(in: block)).contains(replica) ? block.address(at: UInt128(replica) + 1) : nil
  }

  private static func hostBits(_ block: IPPrefix) -> Int {
    block.network.family.bits - block.length
  }

  /// A quarter of a small block, at most 16.
  private static func reserved(in block: IPPrefix) -> Int {
    hostBits(block) >= 6 ? gatewayLimit : (1 << hostBits(block)) / 4
  }

  /// First offset and number of addresses that keys may get.
  private var range: (first: UInt64, count: UInt64) {
    let first = UInt64(Self.reserved(in: block)) + 1
    // Of a huge IPv6 block the first 2^48 addresses are enough to keep collisions rare.
    let size = UInt64(1) << UInt64(min(Self.hostBits(block), 48))
    return size > first + 1 ? (first, size - first - 1) : (first, 0)
  }

  /// How many keys fit in all.
  public var capacity: Int {
    min(Int(clamping: range.count) * (1 + furtherBlocks.count), Self.allocationLimit)
  }

  /// The number of addresses without a key that wait for a lagging member.
  public var retainedCount: Int { retained.keys.count { holders[$0] == nil } }

  /// How many more keys fit.
  public var free: Int { capacity - allocations.count }

  private func isUsable(_ address: IPAddress) -> Bool {
    let home = block.contains(address) ? block : furtherBlocks.first { $0.contains(address) }
    guard let block = home else { return false }
    let offset = address.value - block.network.value
    return offset >= UInt128(range.first)
      && offset < UInt128(range.first) + UInt128(range.count)
  }

  /// The key's address, allotted now where it has none; `nil` if the blocks are full.
  public mutating func address(for key: Key) -> IPAddress? {
    if let address = allocations[key] { return address }
    guard hasRoom(for: key.owner) else { return nil }
    let last = absent.removeValue(forKey: key)?.address
    if let address = last ?? recycled(for: key), holders[address] == nil,
      !isBarred(address, for: key.owner)
    {
      assign(address, to: key)
      return address
    }
    let seed = StableHash.of(key.description)
    let (first, count) = range
    // Random probes find a free place soon while the block is not nearly full; then every place is
    // looked at once, from the last probe on, so that the last free address is found too.
    var offset = seed % count
    for block in blocks {
      for attempt in UInt64(0)..<32 {
        offset = StableHash.mix(seed &+ attempt) % count
        let last = block.address(at: UInt128(first + offset)).flatMap { released[$0] }
        guard last == nil || last == key else { continue }
        if let address = claim(first + offset, in: block, for: key) { return address }
      }
    }
    // Clients may still call a released address, and reach its new endpoint only in the same IP family.
    let family = key.target?.family
    let choices: [(Key) -> Bool] = [
      { _ in false }, { family != nil && $0.target?.family == family }, { _ in true },
    ]
    for mayFollow in choices {
      for block in blocks {
        for step in 1...count {
          let place = first + (offset + step) % count
          if let address = block.address(at: UInt128(place)), let last = released[address],
            last != key, isBarred(address, for: key.owner) || !mayFollow(last)
          {
            continue
          }
          if let address = claim(place, in: block, for: key) { return address }
        }
      }
    }
    return nil
  }

  /// Returns a retained address of the key's service and IP family if only the headroom is left, which other services need.
  /// This comes late because the lagging member's calls fail until the new endpoint is ready.
  private func recycled(for key: Key) -> IPAddress? {
    guard let service = key.owner, free - withdrawn.count <= max(1, capacity / Self.headroom),
      let family = key.target?.family
    else { return nil }
    return retained.keys.lazy
      .filter { withdrawn[$0] == service && released[$0]?.target?.family == family }.min()
  }

  private mutating func claim(_ offset: UInt64, in block: IPPrefix, for key: Key) -> IPAddress? {
    guard let address = block.address(at: UInt128(offset)), holders[address] == nil else {
      return nil
    }
    assign(address, to: key)
    return address
  }

  private mutating func assign(_ address: IPAddress, to key: Key) {
    (allocations[key], holders[address], withdrawn[address]) = (address, key, nil)
    if let namespace = key.namespace { held[namespace, default: 0] += 1 }
  }

  private func isBarred(_ address: IPAddress, for service: ServiceName?) -> Bool {
    service != nil && withdrawn[address] ?? service != service
  }

  /// Returns true if another endpoint of a service, or another node (`nil`), gets an address now.
  public func hasRoom(for service: ServiceName?) -> Bool {
    guard let service else { return free > 0 }
    let namespace = service.namespace
    guard namespace != paused, held[namespace, default: 0] < share ?? .max else { return false }
    return free > withdrawn.count || free > withdrawn.values.count { $0 != service }
  }

  /// Limits the largest namespaces if not all endpoints fit, and releases as many of their addresses as the others wait for.
  ///
  /// - Parameters:
  ///   - waiting: the number of endpoints without an address, for each namespace that exports a service.
  ///   - nodes: the number of nodes without an address.
  /// - Returns: the services that have lost addresses.
  mutating func divide(waiting: [String: Int], nodes: Int) -> Set<ServiceName> {
    let demands = held.merging(waiting, uniquingKeysWith: +)
    // The nodes count as one more namespace, so they displace no smaller one.
    let placed = allocations.count - held.values.reduce(0, +)
    let forNodes =
      FairShare.limit(for: Array(demands.values) + [placed + nodes], in: capacity) ?? .max
    let room = capacity - max(placed, min(placed + nodes, forNodes))
    let spare = demands.count > 1 ? max(1, capacity / Self.headroom) : 0
    let fits = demands.values.reduce(0, +) <= room
    share = fits ? nil : FairShare.limit(for: demands.values, in: room - spare).map { max(1, $0) }
    let granted = demands.mapValues { min($0, share ?? .max) }.merging(held, uniquingKeysWith: max)
    let most = FairShare.limit(for: granted.values, in: room) ?? .max
    let displaced = Set(held.keys.flatMap { releaseSurplus(of: $0, above: most) })
    pauseLargest(for: granted.mapValues { min($0, most) })
    return displaced
  }

  /// A namespace that keeps replacing its endpoints would otherwise keep all free addresses withdrawn.
  /// Retained addresses do not count, because a pause would not free them.
  private mutating func pauseLargest(for demands: [String: Int]) {
    var own: [String: Int] = [:]
    for (address, service) in withdrawn where retained[address] == nil {
      own[service.namespace, default: 0] += 1
    }
    paused = nil
    guard let (size, name) = own.map({ ($0.value + held[$0.key, default: 0], $0.key) }).max(by: <)
    else { return }
    func need(_ namespace: String) -> Int {
      demands[namespace, default: 0] - held[namespace, default: 0]
    }
    let left = max(0, free - withdrawn.count - need(name))
    if demands.contains(where: {
      $0.key != name && $0.value < size && need($0.key) > left + own[$0.key, default: 0]
    }) {
      paused = name
    }
  }

  /// The services with the most endpoints lose addresses first.
  private mutating func releaseSurplus(of namespace: String, above most: Int) -> Set<ServiceName> {
    guard held[namespace, default: 0] > most else { return [] }
    var counts: [ServiceName: Int] = [:]
    var ranked: [(turn: Int, service: ServiceName, key: Key)] = []
    for key in allocations.keys.filter({ $0.namespace == namespace }).sorted() {
      guard case .endpoint(let service, _) = key else { continue }
      counts[service, default: 0] += 1
      ranked.append((counts[service, default: 0], service, key))
    }
    let gone = ranked.sorted { ($0.turn, $0.service) < ($1.turn, $1.service) }.dropFirst(most)
    for (_, _, key) in gone { withdraw(key) }
    return Set(gone.map(\.service))
  }

  private mutating func withdraw(_ key: Key) {
    if let address = allocations[key] {
      (released[address], withdrawn[address]) = (key, key.owner)
    }
    release(key)
  }

  /// Takes over what was written elsewhere, such as by the peer that acted before: the key has that
  /// address from now on, if it may be allotted and is free.
  public mutating func adopt(_ address: IPAddress, for key: Key) {
    guard allocations[key] != address, isUsable(address), holders[address] == nil,
      allocations[key] != nil || free > 0
    else { return }
    release(key)
    absent[key] = nil
    assign(address, to: key)
  }

  /// Returns the key that has an address.
  public func holder(of address: IPAddress) -> Key? { holders[address] }

  /// Keeps a free address from other keys, like an address that `releaseEndpoints` gave up.
  public mutating func reserve(_ address: IPAddress, for key: Key) {
    guard isUsable(address), released[address]?.owner != key.owner else { return }
    released[address] = key
    if holders[address] == nil { withdrawn[address] = key.owner }
    if key.isNamed, allocations[key] == nil {
      absent[key] = Absence(address: address, order: nextOrder)
    }
  }

  private var nextOrder: Int { (absent.values.map(\.order).max() ?? 0) + 1 }

  public mutating func release(_ key: Key) {
    guard let address = allocations.removeValue(forKey: key) else { return }
    holders[address] = nil
    // A node takes any address of a full block, and gives it back to the service that had it.
    let former = key.owner == nil ? released[address]?.owner : nil
    if let service = retained[address] ?? former, isUsable(address) {
      (released[address], withdrawn[address]) = (released[address] ?? key, service)
    }
    if let namespace = key.namespace {
      held[namespace] = held[namespace].flatMap { $0 > 1 ? $0 - 1 : nil }
    }
  }

  /// Releases the endpoints that are gone; nodes and services stay.
  ///
  /// - Parameter services: the services whose endpoints `keys` has.
  public mutating func releaseEndpoints(
    of services: Changes<ServiceName> = .all, except keys: Set<Key>
  ) {
    let gone = allocations.keys.filter { key in
      guard case .endpoint(let service, _) = key else { return false }
      return services.contains(service) && !keys.contains(key)
    }
    let order = nextOrder
    for key in gone {
      if key.isNamed, let address = allocations[key] {
        absent[key] = Absence(address: address, order: order)
      }
      withdraw(key)
    }
  }

  /// Sets the addresses that a lagging member calls, in use or released, with their services.
  public mutating func retain(_ called: [IPAddress: ServiceName]) { retained = called }

  /// Lets any key have the addresses that `releaseEndpoints` gave up, except those that are still in use, and those of
  /// the latest endpoints with a hostname.
  public mutating func forgetReleased(except isInUse: (IPAddress) -> Bool) {
    let surplus = absent.count - min(Self.absenceLimit, Int(clamping: range.count / 4))
    if surplus > 0 {
      let oldest = absent.sorted {
        ($0.value.order, $0.value.address) < ($1.value.order, $1.value.address)
      }
      for (key, _) in oldest.prefix(surplus) { absent[key] = nil }
    }
    withdrawn = withdrawn.filter { isUsable($0.key) && isInUse($0.key) }
    released = released.filter { [absent] in isInUse($0.key) || absent[$0.value]?.address == $0.key
    }
  }
}
