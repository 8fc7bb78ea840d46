internal import Base

/// Limits the TLS handshakes that a gateway has in flight in one role. The clusters take turns.
///
/// A new slice starts all of them at once. On a machine that cannot keep up they would time out together, probes would
/// wait behind them, and the repetitions would keep it from ever catching up. Only a far side that has answered gets a
/// place, so those that cannot be reached take none.
struct HandshakeQueue: Sendable {
  /// The limit of all handshakes in flight.
  static let most = 64
  /// The places above this number are for clusters that have none.
  private static let shared = 48
  /// The limit of those whose turn lasts, without lateness. It halves each time that the lateness doubles.
  fileprivate static let width = 32
  /// The length of a turn, so that far sides that are slow or stall delay the others little.
  fileprivate static let turn: Duration = .milliseconds(250)

  fileprivate struct Running {
    var link: Int
    var cluster: String
    var session: SessionID
    var until: Instant
  }

  /// The clusters that wait, the next one first; and their links, the next one last.
  private var order: [String] = []
  private var waiting: [String: [Int]] = [:]
  private var members: Set<Int> = []
  fileprivate var running: [Running] = []
  /// When a turn ends for which a link waits.
  fileprivate(set) var deadline = Instant.distantFuture

  fileprivate var isEmpty: Bool { order.isEmpty }

  /// - Parameter isUrgent: the link goes before the others.
  fileprivate mutating func add(
    _ link: Int, of cluster: String, isUrgent: Bool, rng: inout SeededGenerator
  ) {
    guard members.insert(link).inserted else { return }
    let count = waiting[cluster]?.count ?? 0
    // In the order of their names, all gateways would call the same one first.
    if count == 0 {
      order.insert(cluster, at: isUrgent ? 0 : .random(in: 0...order.count, using: &rng))
    }
    waiting[cluster, default: []].insert(link, at: isUrgent ? count : 0)
  }

  /// Returns the next link that may have a place.
  fileprivate mutating func next() -> Int? {
    guard running.count < Self.most else { return nil }
    let served = Set(running.count < Self.shared ? [] : running.map(\.cluster))
    guard let index = order.firstIndex(where: { !served.contains($0) }) else { return nil }
    let cluster = order.remove(at: index)
    guard let link = waiting[cluster]?.popLast() else { return nil }
    if waiting[cluster]?.isEmpty == true { waiting[cluster] = nil } else { order.append(cluster) }
    members.remove(link)
    return link
  }
}

extension TunnelControl {
  /// Lets a link's attempt wait for its turn.
  mutating func enqueue(_ role: TLSRole, _ number: Int, _ now: Instant) {
    guard let link = links[number] else { return }
    let cluster = link.config.id.cluster
    let isUrgent = !isQuiet(link, now) || link.initiating?.hasHadTurn == true
    switch role {
    case .client: calls.add(number, of: cluster, isUrgent: isUrgent, rng: &rng)
    case .server:
      // A caller that begins again would take back the place that it has just left, for ever.
      let hasPlace = callers.running.contains { $0.cluster == cluster }
      callers.add(number, of: cluster, isUrgent: isUrgent && !hasPlace, rng: &rng)
    }
  }

  /// Begins TLS for the links whose turn it is. Each role has its own places, or two gateways could wait for each other.
  mutating func admitHandshakes(_ now: Instant, _ effects: inout [TunnelEffect]) {
    if !callers.isEmpty { admit(\.responding, from: \.callers, now, &effects) }
    if !calls.isEmpty { admit(\.initiating, from: \.calls, now, &effects) }
  }

  private mutating func admit(
    _ attempt: WritableKeyPath<Link, Handshake?>, from queue: WritableKeyPath<Self, HandshakeQueue>,
    _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    let lateness = late.any(now)
    let share = timing.latenessLeast / max(lateness, timing.latenessLeast)
    let width = max(1, Int(Double(HandshakeQueue.width) * share))
    let isClient = attempt == \Link.initiating
    var running = self[keyPath: queue].running.filter {
      (isClient ? links[$0.link]?.initiating?.running : links[$0.link]?.responding?.running)
        == $0.session
    }
    self[keyPath: queue].running = running
    while running.count(where: { now < $0.until }) < width, let number = self[keyPath: queue].next()
    {
      guard let link = links[number], let handshake = link[keyPath: attempt],
        handshake.phase == .queued
      else { continue }
      touch(number)
      guard begin(attempt, number, now, &effects) else { continue }
      running.append(
        .init(
          link: number, cluster: link.config.id.cluster, session: handshake.session,
          until: now + HandshakeQueue.turn + lateness * 10))
      self[keyPath: queue].running = running
    }
    let end = self[keyPath: queue].isEmpty ? nil : running.map(\.until).filter { now < $0 }.min()
    self[keyPath: queue].deadline = end ?? .distantFuture
  }
}
