internal import Base

/// Members between whom and this peer connections come about in one direction alone: a router translates addresses, or a
/// firewall lets nothing in.
///
/// A peer that cannot connect asks the other one, by a datagram, to connect. That one then keeps its connection in use,
/// so that changes reach it at once, and so that routers remember its address.
struct Reachability {
  /// Until a member is asked to connect again: twice as long each time.
  static let firstAskInterval: Duration = .seconds(1)
  static let lastAskInterval: Duration = .seconds(64)
  /// Until this peer dials a member again: twice as long each time, so that a short failure leaves no lasting warning.
  static let firstRetryInterval: Duration = .seconds(5)
  static let lastRetryInterval: Duration = .seconds(120)
  /// A member that stays silent about it can connect again, or is gone.
  static let reportLifetime: Duration = .seconds(300)
  /// How often connections are used: routers forget a UDP flow after 30 s.
  static let keepInterval: Duration = .seconds(20)
  /// How long calls may fail without a warning. A member tries again a second after its first request, so this takes two
  /// failures. One call can fail because this peer was starting.
  static let grace: Duration = .milliseconds(500)
  /// The same for a shared address: the time for a load balancer to drop a dead Pod.
  static let sharedAddressGrace: Duration = .seconds(60)

  /// How often a member's new address leads to a new connection. Some members send from several addresses in turn.
  static let moves = TokenBucket.Limit(1, per: .seconds(60), burst: 3)

  private struct Source {
    var address: IPAddress
    var moves = TokenBucket()
    /// No connection has come about since the address changed.
    var hasMoved = false
  }

  private struct Closed {
    var askAt: Instant
    var askInterval = Reachability.firstAskInterval
    var retryAt: Instant
    var retryInterval = Reachability.firstRetryInterval
  }

  /// Members that this peer cannot connect to.
  private var closed: [NodeID: Closed] = [:]
  /// Members that cannot connect to this peer, and until when that is believed.
  private var reports: [NodeID: Instant] = [:]
  /// Members whose calls have not reached this peer, with their first and last request.
  private var misses: [NodeID: (first: Instant, last: Instant)] = [:]

  /// Where the datagrams of members come from.
  private var sources: [NodeID: Source] = [:]

  /// Members that this peer has dialled since it started.
  private var dialled: Set<NodeID> = []

  /// Returns the two members after this peer in the order of IDs, if it has not dialled them yet. So two peers dial each
  /// member: one that always connects first would otherwise never learn that its port is closed.
  func untried(of members: [NodeID], after own: NodeID) -> [NodeID] {
    let ring = members.filter { $0 > own }.sorted() + members.filter { $0 < own }.sorted()
    return ring.prefix(2).filter { !dialled.contains($0) }
  }

  /// No connection to a member came about.
  ///
  /// - Returns: whether to ask it to connect.
  mutating func failed(to node: NodeID, now: Instant) -> Bool {
    dialled.insert(node)
    var member = closed[node] ?? Closed(askAt: now, retryAt: now + Self.firstRetryInterval)
    defer { closed[node] = member }
    guard member.askAt <= now else { return false }
    member.askAt = now + member.askInterval
    member.askInterval = min(member.askInterval * 2, Self.lastAskInterval)
    return true
  }

  /// Returns whether to call a member again soon: it has just been asked for the first time, or has connected since. The
  /// failure may be over then, and the member warns unless it learns that.
  func isWorthRetrying(_ node: NodeID) -> Bool {
    closed[node].map { $0.askInterval <= Self.firstAskInterval * 2 } ?? false
  }

  /// Whether the last call to a member has failed.
  func isClosed(_ node: NodeID) -> Bool { closed[node] != nil }

  /// Notes the source of a member's datagram.
  ///
  /// - Returns: the source before, if that was another.
  mutating func heard(_ node: NodeID, at address: IPAddress) -> IPAddress? {
    let old = exchange(&sources[node, default: Source(address: address)].address, with: address)
    return old == address ? nil : old
  }

  /// A member has left the address of its connections.
  ///
  /// - Returns: whether to replace them.
  mutating func moved(_ node: NodeID, now: Instant) -> Bool {
    guard sources[node]?.moves.take(of: Self.moves, now: now) == true else { return false }
    sources[node]?.hasMoved = true
    closed[node]?.askAt = now
    closed[node]?.askInterval = Self.firstAskInterval
    return true
  }

  func hasMoved(_ node: NodeID) -> Bool { sources[node]?.hasMoved ?? false }

  mutating func connected(to node: NodeID) {
    sources[node]?.hasMoved = false
    dialled.insert(node)
    closed[node] = nil
  }

  /// A member has asked this peer to connect for longer than the grace.
  ///
  /// - Returns: whether it is the first one.
  mutating func reported(by node: NodeID, now: Instant) -> Bool {
    defer { reports[node] = now + Self.reportLifetime }
    return reports.isEmpty
  }

  /// A member asked this peer to connect.
  ///
  /// - Returns: for how long the member has asked without connecting.
  mutating func missed(by node: NodeID, now: Instant) -> Duration {
    let first = misses[node]?.first ?? now
    misses[node] = (first, now)
    return now - first
  }

  /// A member connected to this peer.
  ///
  /// - Returns: whether no member is left that cannot.
  mutating func connected(from node: NodeID, now: Instant) -> Bool {
    closed[node]?.askAt = now
    closed[node]?.askInterval = Self.firstAskInterval
    misses[node] = nil
    sources[node]?.hasMoved = false
    return reports.removeValue(forKey: node) != nil && reports.isEmpty
  }

  /// Members that cannot connect to this peer, ascending.
  func unable(now: Instant) -> [NodeID] {
    reports.filter { now < $0.value }.keys.sorted()
  }

  /// Members that depend on the connections of this peer, ascending.
  func dependents(now: Instant) -> [NodeID] {
    Set(unable(now: now)).union(misses.keys).sorted()
  }

  /// Members to try again, each of them once.
  mutating func retries(now: Instant) -> [NodeID] {
    let due = closed.filter { $0.value.retryAt <= now }
    for (node, member) in due {
      let interval = min(member.retryInterval * 2, Self.lastRetryInterval)
      closed[node]?.retryInterval = interval
      closed[node]?.retryAt = now + interval
    }
    return due.keys.sorted()
  }

  mutating func retain(now: Instant, _ isMember: (NodeID) -> Bool) {
    dialled = dialled.filter(isMember)
    sources = sources.filter { isMember($0.key) }
    closed = closed.filter { isMember($0.key) }
    reports = reports.filter { isMember($0.key) && now < $0.value }
    misses = misses.filter { isMember($0.key) && now - $0.value.last < Self.reportLifetime }
  }
}
